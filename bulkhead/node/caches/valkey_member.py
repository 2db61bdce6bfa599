"""Manages this host's Valkey as a member of the cache, which has one primary and its replicas.

    valkey-member watch            as a service: makes it the primary or a replica
    valkey-member status           its role, its data and the cache's primary, as JSON
    valkey-member wait [--wait S]  until it is the primary or in sync with it. Exit code 4: timeout
    valkey-member call WORD...     sends a command to it, as its administrator

Exit code 5: Valkey is not running.

The primary's address is in etcd, under a lease. Valkey always starts as a replica of a dummy port, on which
`watch` closes each connection, and gets its real role from this program. When the primary's host dies, its
lease expires and a replica with data takes over. If only Valkey exits, the lease is released immediately.

A member that lost contact with the cache long ago counts as empty, because keys may have been deleted since.
It yields to the others, and deletes its data if it becomes the primary after all. With an append-only
file it deletes only the cache (database 0) and keeps the jobs, and a member without any jobs waits longer.

A primary that cannot renew its lease continues while every other member replicates from it, because then none
of them can be promoted. Otherwise it steps down before the lease expires, and with jobs it refuses writes
at once, because a successor would not have them.
"""

from __future__ import annotations

import argparse
import json
import signal
import socketserver
import sys
import threading
import time
from collections.abc import Mapping
from operator import not_
from pathlib import Path
from typing import Any

from bulkhead.node.caches.valkey import Info, RefusedError, SilentError, StoppedError, Valkey
from bulkhead.node.etcd_gateway import EtcdError
from bulkhead.node.instance import SUFFIX
from bulkhead.node.lease import TTL_SECONDS, Lease, LostError, Members
from bulkhead.node.waiting import poll_until

SETTINGS = "/etc/valkey/member{suffix}.json"
KEY = "primary"
LOOPBACK = "127.0.0.1"

ROUND_SECONDS = 1.0
# A slow command blocks Valkey. After this time it counts as frozen.
SILENT_SECONDS = 5
# A member without data waits this long for one that has some.
EMPTY_SECONDS = 5
# And this long if another one may have jobs on its disk.
WITHOUT_JOBS_SECONDS = 15
# Data are stale after this time without the primary. A failover takes one lease, or two if etcd elects too.
STALE_SECONDS = 3 * TTL_SECONDS
# Time to step down before the lease expires.
MARGIN_SECONDS = 3

NOT_IN_CACHE, NOT_RUNNING = 4, 5  # exit codes


class Watch:
    """Assigns Valkey its role, once per round."""

    def __init__(self, settings: Mapping[str, Any], valkey: Valkey, members: Members) -> None:
        self._address, self._port = str(settings["address"]), str(settings["port"])
        self._others = int(settings["others"])
        self._dummy_primary = (LOOPBACK, str(settings["nobody_port"]))
        self._valkey = valkey
        self._members = members
        self._lease = Lease(members, f"{members.prefix}{KEY}")
        self._holds_lease = False
        self._run_id = ""  # identifies the running Valkey
        self._current_until = 0.0  # when its data become stale
        self._must_flush = False
        self._responded = time.monotonic()
        self._free_since: float | None = None  # since when nobody holds the lease
        self._has_problem = False

    def round(self) -> None:
        """Runs one round. The next round retries any call to Valkey or etcd that failed."""
        problem = ""
        try:
            info = self._inspect()
            try:
                self._assign(info)
            except LostError:  # another member may be the primary by now
                self._holds_lease = False
                self._step_down(info, "The lease has expired")
            except (OSError, EtcdError) as error:
                problem = f"etcd: {error}"
                self._require_replicas(info, self._others)
                step_down_at = self._lease.renewed + TTL_SECONDS - MARGIN_SECONDS
                if info and time.monotonic() > step_down_at and len(info.replicas) < self._others:
                    self._step_down(info, "Neither etcd nor every replica responds")
        except (SilentError, RefusedError) as error:
            problem = str(error)
        if bool(problem) != self._has_problem:
            self._has_problem = bool(problem)
            print(problem or "Valkey and etcd respond again.", flush=True)

    def end(self) -> None:
        """Releases the lease if Valkey has stopped, so that another member takes over at once. Otherwise the
        lease expires later, and the next watch acquires it again."""
        try:
            self._valkey.call("PING")
        except StoppedError:
            self._release()
        except (SilentError, RefusedError):
            pass

    def _inspect(self) -> Info | None:
        try:
            info = self._valkey.inspect()
        except StoppedError:
            self._release()
            return None
        except SilentError:
            if time.monotonic() - self._responded > SILENT_SECONDS:
                self._release()
            return None
        except RefusedError:  # a new password that Valkey has not read yet
            self._responded = time.monotonic()
            return None
        self._responded = time.monotonic()
        if info.facts["run_id"] != self._run_id:
            self._run_id = info.facts["run_id"]
            self._current_until = self._responded + STALE_SECONDS if info.is_primary else 0.0
        # A primary that was frozen for long may have had a successor, unless it still has all replicas.
        if info.hears_primary or (info.is_primary and (self._has_data or len(info.replicas) >= self._others)):
            self._current_until = self._responded + STALE_SECONDS
        return info

    @property
    def _has_data(self) -> bool:
        return time.monotonic() < self._current_until

    def _assign(self, info: Info | None) -> None:
        primary = primary_of(self._members)
        self._require_replicas(info, 0)
        if primary:
            self._free_since = None
        if primary == self._address:
            self._keep(info)
        elif primary and info and info.follows != primary:
            self._replica_of(f"Replicating from {primary}.", primary, self._port)
        elif not primary and info and self._may_promote(info) and self._lease.take(self._address):
            self._holds_lease, self._must_flush = True, not self._has_data
            if not info.is_primary:
                self._replica_of("Promoting to primary.", "NO", "ONE")
            self._flush_stale_data(info)

    def _require_replicas(self, info: Info | None, count: int) -> None:
        """Makes Valkey refuse writes unless it has heard from this many replicas in the last two seconds."""
        if info and info.is_persistent and (count or "min_slaves_good_slaves" in info.facts):
            self._valkey.call(
                "CONFIG", "SET", "min-replicas-to-write", str(count), "min-replicas-max-lag", "2"
            )

    def _keep(self, info: Info | None) -> None:
        if info and not info.is_primary:
            self._release()  # Valkey has restarted without data, and others may still have them
        elif self._holds_lease:
            self._lease.renew()
            if info:
                self._flush_stale_data(info)

    def _flush_stale_data(self, info: Info) -> None:
        """Only a primary accepts the command, so it follows the promotion."""
        if self._must_flush:
            print("Starting with an empty cache: this member has no current data.", flush=True)
            self._valkey.call("FLUSHDB" if info.is_persistent else "FLUSHALL", "ASYNC")
            self._must_flush, self._current_until = False, time.monotonic() + STALE_SECONDS

    def _may_promote(self, info: Info) -> bool:
        """Whether to take the lease, which nobody holds."""
        now = time.monotonic()
        self._free_since = self._free_since or now
        if info.hears_primary:
            return False  # that primary only lost its lease, and will reacquire it
        seconds = WITHOUT_JOBS_SECONDS if info.is_persistent and "db1" not in info.facts else EMPTY_SECONDS
        return self._has_data or not self._others or now - self._free_since > seconds

    def _step_down(self, info: Info | None, reason: str) -> None:
        if info and info.is_primary:
            self._replica_of(f"{reason}: stepping down.", *self._dummy_primary)

    def _replica_of(self, message: str, *primary: str) -> None:
        print(message, flush=True)
        self._valkey.call("REPLICAOF", *primary)

    def _release(self) -> None:
        if self._holds_lease:
            print("Releasing the primary's lease: Valkey is not serving.", flush=True)
            self._holds_lease = False
            self._lease.give_up()


def settings_of(suffix: str) -> dict[str, Any]:
    return dict(json.loads(Path(SETTINGS.format(suffix=suffix)).read_text()))


def clients(settings: Mapping[str, Any], suffix: str) -> tuple[Valkey, Members]:
    return Valkey(settings["user"], settings["password"], suffix), Members(settings["etcd"])


def primary_of(members: Members) -> str:
    """The primary's address, if there is one. Raises OSError or EtcdError if etcd is unavailable."""
    value, _ = members.read(members.prefix).get(KEY, ("", 0))
    return str(value)


def status(valkey: Valkey, members: Members) -> dict[str, Any]:
    info = valkey.inspect()
    try:
        primary: str | None = primary_of(members)
    except (OSError, EtcdError):
        primary = None
    return {**info.report(), "primary": primary}


def wait(valkey: Valkey, members: Members, seconds: int) -> int:
    problem = poll_until(lambda: lacking(valkey, members), not_, seconds=seconds, poll_seconds=ROUND_SECONDS)
    if not problem:
        return 0
    print(
        f"Valkey has not joined the cache after {seconds} s: {problem}. Run `journalctl --unit valkey-watch "
        "--unit valkey-server` on this host.",
        file=sys.stderr,
    )
    return NOT_IN_CACHE


def lacking(valkey: Valkey, members: Members) -> str:
    """Why this member is neither the primary nor in sync with it. Empty if it is."""
    try:
        info = valkey.inspect()
        if info.in_sync:
            return ""
        primary = primary_of(members)
    except (SilentError, RefusedError) as error:
        return str(error)
    except (OSError, EtcdError) as error:
        return f"cannot read the primary from etcd ({error})"
    return f"it has not synced with {primary}" if primary else "there is no primary"


def reject_connections(port: int) -> None:
    """Closes each connection to this port, in the background."""
    server = socketserver.TCPServer(
        (LOOPBACK, port), socketserver.BaseRequestHandler, bind_and_activate=False
    )
    server.allow_reuse_address = True
    server.server_bind()
    server.server_activate()
    threading.Thread(target=server.serve_forever, daemon=True).start()


def watch(settings: Mapping[str, Any], valkey: Valkey, members: Members) -> int:
    reject_connections(int(settings["nobody_port"]))
    watcher = Watch(settings, valkey, members)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    try:
        while True:
            watcher.round()
            time.sleep(ROUND_SECONDS)  # polling interval
    finally:
        watcher.end()


def main(arguments: list[str]) -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    actions = parser.add_subparsers(dest="action", required=True)
    actions.add_parser("watch")
    actions.add_parser("status")
    actions.add_parser("wait").add_argument("--wait", type=int, default=180, metavar="SECONDS")
    actions.add_parser("call").add_argument("command", nargs=argparse.REMAINDER, metavar="WORD")
    options = parser.parse_args(arguments)
    settings = settings_of(SUFFIX)
    valkey, members = clients(settings, SUFFIX)
    if options.action == "watch":
        return watch(settings, valkey, members)
    if options.action == "wait":
        return wait(valkey, members, options.wait)
    try:
        if options.action == "status":
            print(json.dumps(status(valkey, members)))
        else:
            reply = valkey.call(*options.command)
            print(reply if isinstance(reply, str) else json.dumps(reply))
    except (SilentError, RefusedError) as error:
        print(f"valkey-member: {error}", file=sys.stderr)
        return NOT_RUNNING if isinstance(error, StoppedError) else 1
    return 0
