"""What a restore means for the application: its migrations, its cache, its logins and its release."""

from collections.abc import Callable, Sequence
from datetime import UTC, datetime

from bulkhead.cluster.connections import Connections, Result
from bulkhead.cluster.history import ROLLOUTS, Entry, of_application
from bulkhead.cluster.lock import Actions
from bulkhead.cluster.patroni import as_application
from bulkhead.cluster.programs import Probe, Program
from bulkhead.config.inventory import Host, Inventory
from bulkhead.errors import Error, FailedError
from bulkhead.node.probes.database_login import NOT_CONVERGED
from bulkhead.node.waiting import poll_until
from bulkhead.operations.releases.migrations import RAN, in_entry
from bulkhead.operations.releases.store import live_release
from bulkhead.status import facts

APPLIED = """\
SELECT app || '.' || name FROM django_migrations WHERE applied > to_timestamp({at}) ORDER BY applied, id"""
CACHE = Program("valkey-member")
LOGIN = Probe("database_login")
SECONDS = 20.0
# Load balancers find the new primary within seconds.
LOGIN_SECONDS = 60.0


def migrations_since(
    inventory: Inventory, connections: Connections, host: str, at: float, past: Sequence[Sequence[Entry]]
) -> list[str]:
    """The migrations since `at`: from Django's table, which includes those run outside a deploy, or else from
    the ledger."""
    return [
        f"{own.application_name}: {migration}" if inventory.has_several else migration
        for own in inventory.per_application
        for migration in _migrations(own, connections, host, at, of_application(past, own.suffix))
    ]


def _migrations(
    inventory: Inventory, connections: Connections, host: str, at: float, past: Sequence[Sequence[Entry]]
) -> list[str]:
    command = as_application(str(inventory.application.get("name", "")), "--no-psqlrc", "-qtA")
    try:
        query = APPLIED.format(at=at)
        result = connections.run(inventory.host(host), command, input=query, timeout_seconds=SECONDS)
    except Error:
        return migrations_in(past, at)
    return result.stdout.splitlines()


def migrations_in(past: Sequence[Sequence[Entry]], at: float) -> list[str]:
    since = f"{datetime.fromtimestamp(at, UTC):%Y-%m-%dT%H:%M:%SZ}"
    return [
        line.removeprefix(RAN).partition("...")[0]
        if line.startswith(RAN)
        else f"those of {entries[0]['release']}"
        for entries in past
        for entry in entries
        if entry["event"] == "migrated" and entry["at"] > since
        for line in _lines(entry)
    ]


def _lines(entry: Entry) -> list[str]:
    """One line for each of Django's migrations, or one for all of another program."""
    lines = in_entry(entry)
    return lines if all(line.startswith(RAN) for line in lines) else lines[:1]


def clear_cache(inventory: Inventory, connections: Connections, actions: Actions) -> bool:
    """Returns whether the cache's primary was flushed. Replicas refuse the command, and follow the
    primary."""
    flushed = [_flush(own, connections, actions) for own in inventory.per_application if own.hosts("caches")]
    return bool(flushed) and all(flushed)


def _flush(inventory: Inventory, connections: Connections, actions: Actions) -> bool:
    # Queued jobs are kept, like those in the brokers.
    action = "FLUSHDB" if inventory.application.get("job_queue") else "FLUSHALL"
    flush = CACHE.of(inventory.suffix).command("call", action, "ASYNC")
    results = connections.map_hosts(
        inventory.hosts("caches"), lambda host: actions.run(host, flush, timeout_seconds=SECONDS)
    )
    return any(isinstance(result, Result) for result in results.values())


def log_in(inventory: Inventory, connections: Connections) -> str:
    """Logs in to the primary with the application's own settings, on its servers.

    Returns a host that succeeded, or "" if none is set up. Raises FailedError if any login fails.
    """
    settings = f"/etc/{inventory.application.get('name', '')}/environment"

    def attempt(host: Host) -> Result:
        return LOGIN.run(connections, host, settings, seconds=SECONDS, check=False)

    def reasons() -> dict[str, str]:
        """Why each reachable host cannot log in; empty if it can."""
        results = connections.map_hosts(inventory.hosts("app_servers"), attempt)
        return {
            name: result.stderr.strip().rpartition("\n")[2] or "no reason" if result.code else ""
            for name, result in results.items()
            if isinstance(result, Result) and result.code != NOT_CONVERGED
        }

    last = poll_until(
        reasons, lambda by_host: not any(by_host.values()), seconds=LOGIN_SECONDS, poll_seconds=1.0
    )
    for name, reason in last.items():
        if reason:
            raise FailedError(
                f"{name} cannot log in to the database: {reason}.",
                hint="Check the load balancers and the logins: bulkhead status",
            )
    return next(iter(last), "")


def record_release(
    inventory: Inventory,
    connections: Connections,
    past: Sequence[Sequence[Entry]],
    say: Callable[[str], None],
) -> None:
    """Records the running release, because the restored database may name an earlier one."""
    for own in inventory.per_application:
        _record_release(own, connections, past, say)


def _record_release(
    inventory: Inventory,
    connections: Connections,
    past: Sequence[Sequence[Entry]],
    say: Callable[[str], None],
) -> None:
    servers = facts.probe_hosts(inventory, connections, inventory.hosts("app_servers"), patient=True).values()
    release = next((node.release.current for node in servers if node.release and node.release.current), None)
    if release is not None:
        rollouts = (entries[0] for entries in past if entries[0]["operation"] in ROLLOUTS)
        commits = (str(entry.get("commit", "")) for entry in rollouts if entry.get("release") == release)
        live_release.record(inventory, connections, release, say, max(commits, default=""))
