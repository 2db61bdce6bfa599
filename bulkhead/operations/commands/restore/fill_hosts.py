"""The two environments of `bulkhead db.copy`. Each has its own connections, because host names repeat."""

import json
import shlex
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime
from secrets import token_hex
from typing import IO, Any

from bulkhead.cluster import ledger
from bulkhead.cluster.connections import Connections, require_all
from bulkhead.cluster.lock import Actions
from bulkhead.cluster.programs import AS_POSTGRES, Probe, last_line
from bulkhead.cluster.relay import LIMIT_SECONDS, End
from bulkhead.config.description.background import needs_workers
from bulkhead.config.inventory import Host, Inventory
from bulkhead.config.problem import listed
from bulkhead.errors import Error, FailedError, HostError, RefusedError, UnreachableError
from bulkhead.node.databases import sequences
from bulkhead.node.databases.dumps import DUMP_OPTIONS
from bulkhead.operations.commands.restore import copy
from bulkhead.operations.skeleton.facade import Remote
from bulkhead.operations.skeleton.moment import Moment, moment_of, parse
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.tiers.databases.restore import clients
from bulkhead.operations.tiers.databases.restore.cluster import Databases
from bulkhead.operations.tiers.databases.restore.plan import SPARE_BYTES, DatabaseHost
from bulkhead.operations.tiers.databases.restore.program import Order
from bulkhead.operations.tiers.databases.restore.source import Backup
from bulkhead.operations.tiers.workers.cluster import WorkerCluster, require_node
from bulkhead.status.units import byte_count
from bulkhead.terminal import streams
from bulkhead.terminal.text import plural

PROBE = Probe("database_copy", AS_POSTGRES)
TRIAL = Probe("dump_trial", AS_POSTGRES)
STEP_SECONDS = 600.0
INCOMING = "bulkhead.copy"  # as in node/probes/database_copy.py
DUMP = f"nice pg_dump {DUMP_OPTIONS}"
# Not psql, which would execute backslash commands. The swap commits synchronously, and with it all rows.
LOAD = (
    "env PGOPTIONS=-csynchronous_commit=off pg_restore --exit-on-error --no-owner --no-tablespaces"
    f" --host=/run/postgresql --username={INCOMING} --dbname={INCOMING}"
)
# Its input must start with \\restrict. A psql that lacks that command stops there.
_PSQL = (
    "env PGOPTIONS=-csynchronous_commit=off psql --no-psqlrc --quiet --set=ON_ERROR_STOP=1 --output=/dev/null"
    f" --host=/run/postgresql --username={INCOMING} --dbname={INCOMING}"
)
ENTRIES = "/run/postgresql/bulkhead-load.list"
FOREIGN = "--no-privileges --no-publications --no-subscriptions --no-security-labels --exclude-schema=_heroku"


@dataclass(frozen=True)
class Database:
    """The application's database on one server."""

    bytes: int
    extensions: Mapping[str, str]  # name -> schema, in the order of creation
    privileged: Sequence[str]  # extensions that a superuser created
    trusted: Sequence[str]  # extensions that the database's owner can create
    replication: Sequence[str]  # subscriptions and logical slots
    migrations: Sequence[str]
    collation: str = "C"  # or an ICU language tag
    search_path: Sequence[str] = ()  # of the application


@dataclass(frozen=True)
class CopyPlan:
    """The temporary copy in the source environment."""

    host: str
    moment: Moment
    backup: Backup
    order: Order
    members: Mapping[str, DatabaseHost]


def _step(
    actions: Actions,
    host: Host,
    step: str,
    probe: Probe = PROBE,
    seconds: float = STEP_SECONDS,
    **arguments: Any,
) -> Any:
    request = {"step": step, "arguments": arguments}
    result = probe.run(actions, host, secrets=request, seconds=seconds, check=False)
    if result.code:
        raise HostError(host.name, f"step `{step}` failed: {last_line(result.stderr).rstrip('.')}.")
    return json.loads(result.stdout)


def as_postgres(command: str) -> str:
    return f"cd / && sudo -n -- runuser -u postgres -- {command}"


def _from_directory(options: str) -> str:
    """A pg_restore of the directory that arrives as tar. Its table of contents can name any file on the host,
    so it runs as a temporary user. systemd deletes that user's /var/tmp afterwards."""
    script = f"mkdir /var/tmp/dump && cd /var/tmp/dump && tar --extract && pg_restore {options} ."
    sandbox = "-p DynamicUser=yes -p PrivateTmp=yes -p PrivateNetwork=yes"
    return f"sudo -n -- systemd-run --pipe --wait --quiet --collect {sandbox} sh -c {shlex.quote(script)}"


def choose_host(members: Mapping[str, DatabaseHost], taken: Sequence[str]) -> DatabaseHost:
    """The host for the copy: a standby, unless the primary is alone. `taken` hosts have a copy already."""
    standbys = [member for member in members.values() if not member.is_primary] or list(members.values())
    available = [member for member in standbys if member.host not in taken]
    if not available:
        raise _occupied([member.host for member in standbys])
    return min(available, key=lambda member: (bool(member.problem), -member.free_bytes))


def _occupied(hosts: Sequence[str]) -> RefusedError:
    return RefusedError(
        f"There is already a copy on {listed(hosts)}, and a host can have only one.",
        hint=f"If nobody needs it, delete it: bulkhead db.restore --into {hosts[0]} --remove",
    )


class SourceEnvironment(Remote):
    """Holds the lock only while it starts the copy, so that a long load blocks no deploy."""

    def __init__(
        self, name: str, inventory: Inventory, connections: Connections, locked: Actions | None = None
    ) -> None:
        """`locked`: the target's lock, if the source is an application of the same cluster."""
        super().__init__(inventory, connections, Actions(connections, None))
        self.name, self._locked = name, locked
        self._environment = None if locked else name
        self.place = inventory.environment_name if locked else name  # of its hosts
        self._databases = Databases(inventory, connections, self._actions)
        self._database = str(inventory.application["name"])

    @contextmanager
    def _named_in_errors(self) -> Iterator[None]:
        """Otherwise the commands in a hint would be printed with the target's `--environment`."""
        try:
            yield
        except Error as error:
            error.message = f"{self.name}: {streams.typed_again(error.message, self._environment)}"
            error.hint = streams.typed_again(error.hint, self._environment)
            raise

    def plan(self, to: str | None, host: str | None = None) -> CopyPlan:
        moment = None if to is None else parse(to, datetime.now(UTC).astimezone())
        with self._named_in_errors():
            members = self._databases.inspect()
            if moment is None and copy.primary_of(members) is None:
                raise RefusedError(
                    "PostgreSQL has no primary, so its current state cannot be archived.",
                    hint="Add --to with an archived time. See the backups: bulkhead status",
                )
            moment = moment or moment_of(int(min(member.now for member in members.values())))
            if host is not None and host not in members:
                raise RefusedError(f"{host} cannot be reached.", hint="Choose another host, or omit --into.")
            candidates = members if host is None else {host: members[host]}
            member = choose_host(candidates, [name for name in candidates if self._copy_id(name)])
            source = copy.choose_backup(self._databases, moment, members, member.host)
        return CopyPlan(member.host, moment, source.backup, copy.order_for(moment, source), members)

    def inspect_live(self, plan: CopyPlan) -> Database:
        primary = copy.primary_of(plan.members)
        assert primary is not None  # a plan without a target time needs one
        return Database(**self.step(primary.host, "inspect"))

    def start(self, plan: CopyPlan, command: str) -> None:
        """`command` names the operation in this environment's lock and ledger."""
        if self._locked:
            databases = Databases(self._inventory, self._connections, self._locked)
            copy.start(databases, plan.members, plan.host, plan.order)
            return
        operation = Operation(self._inventory, command)
        with self._named_in_errors(), operation.locked(self._connections) as actions:
            if self._copy_id(plan.host):  # started while the operator read the plan
                raise _occupied([plan.host])
            with operation.record(target=plan.order.target) as record:
                databases = Databases(self._inventory, self._connections, actions)
                copy.start(databases, plan.members, plan.host, plan.order)
                record("started", host=plan.host)

    def wait_for_copy(self, plan: CopyPlan, note: Callable[[str], None]) -> Database:
        with self._named_in_errors():
            self._databases.follow(plan.host, copy.COPY, plan.order.id, note)
        return Database(**self.step(plan.host, "inspect", socket=copy.SOCKET))

    def export(self, plan: CopyPlan, privileged: Sequence[str]) -> list[str]:
        """Prepares the copy for the dump, and returns the objects that are left out."""
        return list(self.step(plan.host, "export", socket=copy.SOCKET, privileged=list(privileged)))

    def dump(self, plan: CopyPlan) -> End:
        command = as_postgres(f"{DUMP} --host={copy.SOCKET} {shlex.quote(self._database)}")
        return End(self.host(plan), command, f"pg_dump in {self.name}")

    def host(self, plan: CopyPlan) -> Host:
        return self._inventory.host(plan.host)

    def remove(self, plan: CopyPlan) -> None:
        """Deletes the copy, unless it is somebody else's. One that has only just started has no id yet."""
        with self._named_in_errors():
            if self._copy_id(plan.host) in ("", plan.order.id):
                self._databases.remove(plan.host, copy.COPY)

    def remove_command(self, plan: CopyPlan) -> str:
        return streams.typed_again(f"bulkhead db.restore --into {plan.host} --remove", self._environment)

    def _copy_id(self, host: str) -> str:
        return str((self._databases.state(host, copy.COPY)["wish"] or {}).get("id", ""))

    def step(self, host: str, step: str, probe: Probe = PROBE, **arguments: Any) -> Any:
        with self._named_in_errors():
            return _step(
                self._actions, self._inventory.host(host), step, probe, database=self._database, **arguments
            )


class LiveDatabase(Remote):
    """The application's database. Raises RefusedError unless PostgreSQL has a primary."""

    def __init__(self, inventory: Inventory, connections: Connections, actions: Actions) -> None:
        super().__init__(inventory, connections, actions)
        self.command_line = inventory.command_line
        self.name = inventory.application_name if inventory.has_several else inventory.environment_name
        self.place = inventory.environment_name
        self.database = str(inventory.application["name"])  # also the name of its owner
        self._members = list(inventory.hosts("databases"))
        self.find_primary()

    def find_primary(self) -> None:
        primary = Databases(self._inventory, self._connections, self._actions).leader()
        if primary is None:
            raise RefusedError(f"PostgreSQL of {self.place} has no primary.", hint="See why: bulkhead status")
        self.primary = self._inventory.host(primary)

    def step(self, step: str, probe: Probe = PROBE, seconds: float = STEP_SECONDS, **arguments: Any) -> Any:
        return _step(self._actions, self.primary, step, probe, seconds, **arguments)

    def inspect(self, database: str = "") -> Database:
        return Database(**self.step("inspect", database=database or self.database))

    def require_space(self, size_bytes: int) -> None:
        """Every member stores both databases until the swap. One that is down catches up later."""
        reports = self._connections.map_hosts(
            self._members, lambda host: _step(self._actions, host, "_space")
        )
        # A load repeats this check, and each attempt to reach a dead host would stall it.
        down = [host for host, report in reports.items() if isinstance(report, UnreachableError)]
        self._members = [host for host in self._members if host.name not in down]
        for host, report in reports.items():
            if isinstance(report, Error):
                continue
            free_bytes, spare_bytes = report[0], max(report[1], SPARE_BYTES)
            if free_bytes < size_bytes + spare_bytes:
                needed = f"the new data needs {byte_count(size_bytes)}, " if size_bytes else ""
                raise RefusedError(
                    f"{host} of {self.name} has too little disk space: {needed}{byte_count(free_bytes)} are "
                    f"free, and {byte_count(spare_bytes)} must stay free.",
                    hint="Free space there, or enlarge the disk.",
                )

    def require_lock(self) -> None:
        if self._actions.lock:
            self._actions.lock.require()


class TargetEnvironment(LiveDatabase):
    """Raises RefusedError unless every worker host can be drained."""

    def __init__(
        self, inventory: Inventory, connections: Connections, actions: Actions, *, own_data: bool = False
    ) -> None:
        """`own_data`: the workers may run on the new data, so unreachable ones are left out."""
        super().__init__(inventory, connections, actions)
        self.workers = inventory.hosts("workers") if needs_workers(inventory.application) else []
        self.swapped_at = 0
        self._gap = sequences.GAP if own_data else 0  # other data has no IDs that were handed out here
        self._has_old_cache = False
        self._in_service: list[Host] = []
        if self.workers:
            cluster = WorkerCluster(inventory, connections, actions)
            nodes = cluster.inspect_hosts()
            self.workers = [host for host in self.workers if not (own_data and nodes[host.name].unreachable)]
            for host in self.workers:
                release = require_node(host.name, nodes, cluster).release
                if release and release.drained is None:
                    self._in_service.append(host)

    def now(self) -> int:
        """By the primary's clock, which a point-in-time recovery goes by."""
        return int(self._connections.run(self.primary, "date +%s").stdout)

    def back_up(self, note: Callable[[str], None]) -> str:
        databases = Databases(self._inventory, self._connections, self._actions)
        return databases.back_up_present(self.primary.name, note)

    def archive(self) -> None:
        Databases(self._inventory, self._connections, self._actions).archive_present(self.primary.name)

    def read_dump(self, file: IO[bytes], options: str, *, is_directory: bool = False) -> bytes:
        """The output of a pg_restore that needs only the start of the file, and no database."""
        output = bytearray()
        command = _from_directory(options) if is_directory else as_postgres(f"pg_restore {options}")
        End(self.primary, command, "pg_restore").run(output.extend, file)
        return bytes(output)

    def try_schema(self, statements: Sequence[bytes], extensions: Mapping[str, str], collation: str) -> Any:
        """The report of node/probes/dump_trial.py. The live server is only read."""
        return self.step(
            "try_schema",
            TRIAL,
            LIMIT_SECONDS,
            owner=self.database,
            statements=[statement.decode("latin-1") for statement in statements],
            extensions=list(extensions.items()),
            collation=collation,
        )

    def prepare(self, extensions: Mapping[str, str], collation: str = "C") -> None:
        self.step("prepare", owner=self.database, extensions=list(extensions.items()), collation=collation)

    def load(self) -> End:
        return End(self.primary, as_postgres(LOAD), f"pg_restore in {self.name}")

    def load_entries(self, ids: Sequence[str]) -> End:
        """For a dump from elsewhere. pg_restore need not read it to its end."""
        write = f"runuser -u postgres -- tee {ENTRIES}"
        self._actions.run(self.primary, write, input="\n".join(ids) + "\n", timeout_seconds=STEP_SECONDS)
        command = as_postgres(f"{LOAD} {FOREIGN} --use-list={ENTRIES} && cat >/dev/null")
        return End(self.primary, command, "pg_restore")

    def load_sql(self) -> End:
        return End(self.primary, as_postgres(_PSQL), "psql")

    def load_directory(self) -> End:
        """Its input is a tar archive of the directory, with a file `entries` for --use-list."""
        options = f"--no-owner --no-tablespaces {FOREIGN} --use-list=entries --file=-"
        script = f"{_from_directory(f'{options} --restrict-key={token_hex(32)}')} | ({as_postgres(_PSQL)})"
        return End(self.primary, f"bash -o pipefail -c {shlex.quote(script)}", "pg_restore")

    def adopt(self, search_path: Sequence[str], note: Callable[[str], None]) -> None:
        """Raises HostError unless the application's login then sees every table and row."""
        tables, rows = self.step("adopt", seconds=LIMIT_SECONDS, owner=self.database, path=list(search_path))
        note(f"the application's role sees {plural(tables, 'table')} with {plural(rows, 'row')}")

    def drain(self, record: ledger.Record) -> None:
        """Returns when no worker, scheduler, process or timer runs."""
        cluster = WorkerCluster(self._inventory, self._connections, self._actions)
        outcomes = self._connections.map_hosts(self.workers, lambda host: cluster.drain(host.name))
        record("drained", hosts=list(require_all(outcomes, activity="Stopping the workers")))

    def resume(self) -> list[str]:
        """Undoes `drain`, except on hosts that were drained before. Returns those."""
        cluster = WorkerCluster(self._inventory, self._connections, self._actions)
        outcomes = self._connections.map_hosts(self._in_service, lambda host: cluster.undrain(host.name))
        require_all(outcomes, activity="Starting the workers")
        return [host.name for host in self.workers if host not in self._in_service]

    def swap(self) -> None:
        self.swapped_at = self.now()
        self.step("swap", database=self.database, gap=self._gap)

    def clear_cache(self) -> None:
        if self._inventory.hosts("caches"):
            self._has_old_cache = not clients.clear_cache(self._inventory, self._connections, self._actions)

    def require_cleared_cache(self) -> None:
        if self._has_old_cache:
            raise FailedError(
                f"{self.name} has the new data, but its cache was not emptied, and may serve the old.",
                hint="See why: bulkhead status",
            )

    def log_in(self) -> str:
        """Returns an application server that logged in to the database, if the environment has any."""
        return Databases(self._inventory, self._connections, self._actions).log_in()

    def clean(self) -> None:
        self.step("clean")
