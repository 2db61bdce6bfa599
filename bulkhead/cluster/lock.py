"""The environment's lock: one operation at a time, from any machine.

It is a key in the cluster's etcd with a lease. The controller renews the lease while the operation runs, so
the lock of a dead controller expires. Later locks have higher etcd revisions. Every command that changes a
host carries the revision, and hosts reject commands from an operation older than the last one they saw. So a
controller that sleeps during an operation cannot interfere with the next one when it wakes up. (Fencing
tokens: Martin Kleppmann, "How to do distributed locking", 2016.)
"""

import hashlib
import json
import secrets
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

from bulkhead import FORMAT
from bulkhead.cluster import ledger
from bulkhead.cluster.connections import Connections, Input, Result
from bulkhead.cluster.etcd import PREFIX, Call, Etcd, SilentError
from bulkhead.config.inventory import Host, Inventory
from bulkhead.errors import (
    CommandError,
    Error,
    FailedError,
    LostError,
    NewerError,
    OvertakenError,
    RefusedError,
    SettingsError,
)
from bulkhead.node.etcd_gateway import decode, encode
from bulkhead.terminal import screen, signals

KEY = f"{PREFIX}lock"
# A random value that names this etcd's sequence of revisions. Its cluster id cannot: an etcd bootstrapped
# again on the same addresses has the same id, and hosts would mistake its low revisions for old operations.
EPOCH = f"{PREFIX}epoch"
LEASE_SECONDS = 60
RENEW_SECONDS = 15.0
# Time for a command to reach its host before the lease expires.
MARGIN_SECONDS = 10.0
OVERTAKEN = 77  # exit code when a host has seen a later operation
# This clock continues while a laptop sleeps, as the lease does. On macOS, the monotonic clock does.
CLOCK = getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC)

# The host stores the last operation that it saw, as "CLUSTER REVISION". A new epoch restarts revisions.
FENCE = """\
set -e; umask 022; mkdir -p /var/lib/bulkhead; cd /var/lib/bulkhead
format=$(cat format 2>/dev/null || echo 1)
if [ "$format" -gt {format} ]; then echo "format: $format" >&2; exit {overtaken}; fi
exec 9>>fence.lock; flock 9; seen=$(cat fence 2>/dev/null || true)
case $seen in "{cluster} "*)
  if [ "${{seen#* }}" -gt {revision} ]; then
    echo "fence: revision ${{seen#* }} was here" >&2; exit {overtaken}
  fi
esac
if [ "$seen" != "{cluster} {revision}" ]; then echo "{cluster} {revision}" >fence.new; mv fence.new fence; fi
exec 9>&-; cd /; set +e
{command}"""


@dataclass(frozen=True)
class Holder:
    """The operation that holds the lock."""

    id: str
    operation: str
    by: str
    since: str  # UTC

    def __str__(self) -> str:
        return f"{self.by} has been running {self.operation} since {self.since}"


@dataclass(frozen=True)
class Token:
    """Orders an operation among the others."""

    cluster: str
    revision: int

    def before(self, command: str) -> str:
        """Wraps a shell command so that it runs only if the host has seen no later operation."""
        return FENCE.format(
            cluster=self.cluster, revision=self.revision, overtaken=OVERTAKEN, format=FORMAT, command=command
        )


def now_seconds() -> float:
    return time.clock_gettime(CLOCK)


class Lock:
    """A held lock. `keep` renews it until the `stop` event."""

    def __init__(self, store: Etcd, lease: str, token: Token, requested_at: float) -> None:
        self.token = token
        self._store = store
        self._lease = lease
        self._until = requested_at + LEASE_SECONDS
        self._reason = ""
        self._expired = False
        self._expects_outage = False

    def expect_outage(self) -> None:
        """For an operation that restarts etcd's only member: failed renewals no longer lose the lock.

        Nobody can take the lock while etcd is down, and etcd gives every lease its full time again when it
        starts. If the lease expires anyway, the next renewal reports it, and hosts still check the token."""
        self._expects_outage = True

    def require(self) -> None:
        """Raises LostError unless the lock will still be held when a command reaches its host."""
        is_overdue = now_seconds() > self._until - MARGIN_SECONDS
        if self._expired or (is_overdue and not self._expects_outage):
            raise LostError(
                "The environment's lock was lost: "
                + (
                    self._reason
                    or f"no renewal for {LEASE_SECONDS - MARGIN_SECONDS:g} s (was this machine suspended?)"
                )
                + ". The operation stopped.",
                hint="Check the cluster, then run the command again: bulkhead status",
            )

    def keep(self, stop: threading.Event, pause: Callable[[float], bool] | None = None) -> None:
        wait = pause or stop.wait
        while not wait(RENEW_SECONDS) and not self._expired:
            requested_at = now_seconds()
            try:
                (response,) = self._store.calls(("lease/keepalive", {"ID": self._lease}))
            except Error as error:  # retried; require() reports it if the lease runs out
                self._reason = f"it could not be renewed ({error.message.splitlines()[0]})"
                continue
            if int(response.get("result", {}).get("TTL", 0)) <= 0:
                self._expired = True
                self._reason = "it expired before it was renewed"
            else:
                self._until, self._reason = requested_at + LEASE_SECONDS, ""

    def release(self) -> None:
        """Raises an Error if etcd does not respond; the lock then expires."""
        if not self._expired:
            self._store.calls(("lease/revoke", {"ID": self._lease}))


@dataclass(frozen=True)
class Held:
    """The current holder of the lock."""

    holder: Holder
    revision: int


def held(store: Etcd) -> Held | None:
    (response,) = store.calls(("kv/range", {"key": encode(KEY)}))
    return parse(response)


def parse(response: Mapping[str, Any]) -> Held | None:
    """Parses etcd's response to a range over the lock's key."""
    entries = response.get("kvs") or []
    return Held(_holder(entries[0]), int(entries[0]["create_revision"])) if entries else None


def take(store: Etcd, operation: str) -> Lock:
    """Takes the lock. Raises RefusedError if another operation has it, SilentError if etcd does not
    respond."""
    holder = Holder(
        id=secrets.token_hex(8),
        operation=operation,
        by=ledger.who(),
        since=time.strftime("%Y-%m-%d %H:%M:%S UTC", time.gmtime()),
    )
    requested_at = now_seconds()
    granted, response, epoch = store.calls(
        ("lease/grant", {"TTL": LEASE_SECONDS}),
        _create(KEY, json.dumps(vars(holder)), lease="$LEASE"),
        _create(EPOCH, holder.id),
    )
    name = holder.id if epoch.get("succeeded") else decode(_existing(epoch)["value"])
    # A digest, because it goes into a shell command.
    cluster = f"{response['header']['cluster_id']}-{hashlib.sha256(name.encode()).hexdigest()[:8]}"
    if response.get("succeeded"):
        return Lock(store, granted["ID"], Token(cluster, int(response["header"]["revision"])), requested_at)
    entry = _existing(response)
    # A retry can find its own lock, if only the response to the first attempt was lost.
    if _holder(entry) == holder:
        return Lock(store, entry["lease"], Token(cluster, int(entry["create_revision"])), requested_at)
    store.calls(("lease/revoke", {"ID": granted["ID"]}))
    raise _taken(_holder(entry))


def _create(key: str, value: str, **more: str) -> Call:
    """A transaction that creates the key, or returns the existing one."""
    return "kv/txn", {
        "compare": [{"key": encode(key), "target": "CREATE", "result": "EQUAL", "create_revision": "0"}],
        "success": [{"requestPut": {"key": encode(key), "value": encode(value), **more}}],
        "failure": [{"requestRange": {"key": encode(key)}}],
    }


def _existing(response: Mapping[str, Any]) -> Mapping[str, Any]:
    entry: Mapping[str, Any] = response["responses"][0]["response_range"]["kvs"][0]
    return entry


def reset(store: Etcd) -> None:
    """Drops the lock and starts a new epoch, after etcd has continued from one member's older data."""
    store.calls(*(("kv/deleterange", {"key": encode(key)}) for key in (KEY, EPOCH)))


def _holder(entry: Mapping[str, Any]) -> Holder:
    return Holder(**json.loads(decode(entry["value"])))


def _taken(other: Holder) -> RefusedError:
    return RefusedError(
        f"Another operation holds the environment's lock: {other}.",
        hint=f"Wait until it finishes. If its controller is gone, the lock expires within {LEASE_SECONDS} s.",
    )


class Actions:
    """Runs commands that change hosts: only under the lock, and never after a later operation."""

    def __init__(self, connections: Connections, lock: Lock | None) -> None:
        self._connections = connections
        self.lock = lock

    def run(
        self,
        host: Host,
        command: str,
        *,
        input: Input = None,
        timeout_seconds: float,
        check: bool = True,
    ) -> Result:
        if self.lock is None:
            return self._connections.run(
                host, command, input=input, timeout_seconds=timeout_seconds, check=check
            )
        self.lock.require()
        result = self._connections.run(
            host,
            self.lock.token.before(command),
            input=input,
            shown=command,
            timeout_seconds=timeout_seconds,
            check=False,
        )
        if result.code == OVERTAKEN and result.stderr.startswith("fence:"):
            raise OvertakenError(
                host.name,
                "a newer operation has changed this host, so this one stopped.",
                hint="Check the cluster: bulkhead status",
            )
        if result.code == OVERTAKEN and result.stderr.startswith("format:"):
            raise NewerError(
                host.name,
                f"its data has {result.stderr.strip().replace(':', '')}, and this Bulkhead knows formats "
                f"up to {FORMAT}.",
                hint="Use the version of Bulkhead that converged the cluster last.",
            )
        if check and result.code:
            raise CommandError(host.name, command, result.code, result.stderr or result.stdout)
        return result


@contextmanager
def locked(
    inventory: Inventory,
    connections: Connections,
    operation: str,
    *,
    dry_run: bool = False,
    without: str | None = None,
    may_go_without: bool = False,
    if_possible: bool = False,
) -> Iterator[Actions]:
    """Takes the lock for one operation and yields the runner that changes hosts.

    `without` is the operator's reason to run without the lock when etcd is down. A dry run takes no lock, and
    an environment without databases has no etcd for one. `if_possible` is for operations that create or
    repair etcd: they continue without the lock if etcd cannot give it, but not if another operation has it.
    """
    if without is not None and not without.strip():
        raise SettingsError("--without-lock needs a reason, which goes into the ledger.")
    if without and not dry_run:
        ledger.write(inventory, operation, "without lock", reason=without)
    if dry_run or without or not inventory.hosts("databases"):
        yield Actions(connections, None)
        return
    try:
        lock: Lock | None = take(Etcd(inventory, connections), operation)
    except FailedError as error:
        if not if_possible:
            raise _unavailable(error, inventory.command_line.of(operation), may_go_without) from None
        lock = None
    if lock is None:
        screen.console().print("etcd is not available, so this runs without the environment's lock.")
        yield Actions(connections, None)
        return
    stop = threading.Event()
    keeper = threading.Thread(target=lock.keep, args=(stop,), daemon=True)
    keeper.start()
    try:
        with ledger.shared(Etcd(inventory, connections), lock.token.revision):
            yield Actions(connections, lock)
    finally:
        stop.set()
        try:
            with signals.undisturbed():  # a second Ctrl-C here would leave the lock until it expires
                lock.release()
        except Error as error:
            screen.console().print(
                f"The environment's lock could not be released ({error.message.splitlines()[0]}). "
                f"It expires within {LEASE_SECONDS} s.",
                soft_wrap=True,
            )


def _unavailable(error: FailedError, again: str, may_go_without: bool) -> Error:
    if not isinstance(error, SilentError):
        return error
    command = f"{again} --without-lock 'REASON'"
    return RefusedError(
        f"Cannot take the environment's lock: {error.message}",
        hint="Repair etcd first: bulkhead status"
        + (f"\n  Or, if no other operation is running: {command}" if may_go_without else ""),
    )
