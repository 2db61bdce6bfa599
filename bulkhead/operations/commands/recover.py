"""`bulkhead recover`: rebuilds an environment on empty hosts from its backups.

It is a sequence of other operations, each with its own lock and ledger entry. Each stage first checks what is
missing, so repeating the command continues an interrupted recovery, and nothing that survived is replaced.
"""

import time
from collections.abc import Mapping
from dataclasses import dataclass, replace
from datetime import UTC, datetime

from bulkhead.cluster import fencing, volume_backups
from bulkhead.cluster.connections import Connections
from bulkhead.cluster.history import RESTORE, Entry, past_operations
from bulkhead.cluster.lock import Actions
from bulkhead.cluster.ssh_settings import ssh_command
from bulkhead.config.inventory import Inventory, store_of
from bulkhead.config.problem import listed
from bulkhead.errors import FATAL, CancelledError, FailedError, RefusedError, SettingsError
from bulkhead.operations.commands import failover
from bulkhead.operations.commands.deploy import run as deploy
from bulkhead.operations.commands.deploy.request import DeployRequest
from bulkhead.operations.commands.restore import run as restore
from bulkhead.operations.commands.volume_backups.recover import recover_volumes
from bulkhead.operations.releases.build.run import find_or_build
from bulkhead.operations.releases.store import live_release, local
from bulkhead.operations.releases.store.shared import fetch
from bulkhead.operations.skeleton import playbooks
from bulkhead.operations.skeleton.moment import LATEST, Moment, parse_target
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.tiers.databases import stored
from bulkhead.operations.tiers.databases.restore import clients, history
from bulkhead.operations.tiers.databases.restore.cluster import Databases
from bulkhead.operations.tiers.load_balancers import move
from bulkhead.status import facts
from bulkhead.status.tiers.databases.backups import KEY, has_place
from bulkhead.terminal.screen import clock

NAME = "recover"


@dataclass(frozen=True)
class RecoverRequest:
    to: str | None = None
    database_only: bool = False
    revision: str | None = None  # of the source, instead of the recorded one


def operate(operation: Operation, connections: Connections, request: RecoverRequest) -> None:
    inventory = operation.inventory
    moment = parse_target(request.to or LATEST, datetime.now(UTC).astimezone())
    databases = inventory.hosts("databases")
    if not databases or not databases[0].variables.get(KEY) or not has_place(inventory):
        raise SettingsError(
            f"The inventory has no databases with backups ({inventory.sources}).",
            hint=f"It needs the same {KEY} and backup location as before the loss (docs/backups.md).",
        )
    if not request.database_only:
        playbooks.check()
    # With an absolute time, so that a repeated command restores the same one.
    name = f"{NAME} --to '{moment.typed}'" if moment else NAME
    if request.database_only:
        name += " --database-only"
    name += f" --revision {request.revision}" if request.revision else ""
    operation = replace(operation, name=name, kind=NAME)
    recovery = Recovery(operation, connections, request, moment)
    try:
        recovery.run()
    except KeyboardInterrupt:
        raise CancelledError("Stopped (Ctrl-C).", hint=f"To continue, run: {operation.command}") from None
    except FATAL:
        raise
    except FailedError as error:
        if operation.command not in error.hint:
            error.hint = "\n  ".join(filter(None, [error.hint, f"Then continue: {operation.command}"]))
        raise


class Recovery:
    def __init__(
        self, operation: Operation, connections: Connections, request: RecoverRequest, moment: Moment | None
    ) -> None:
        self._operation, self._connections, self._request, self._moment = (
            operation,
            connections,
            request,
            moment,
        )
        self._inventory, self._say = operation.inventory, operation.say
        self._started = time.monotonic()
        self._disks = stored.survey(connections, self._inventory.everyone.values())
        self._unreachable = [name for name in self._inventory.everyone if name not in self._disks]

    def run(self) -> None:
        if self._unreachable:
            self._say(f"Skipping {listed(self._unreachable)}, which cannot be reached.")
        if not self._database():
            return
        self._stage("Converge")
        if self._request.database_only:
            self._converge("databases")
        else:
            self._converge("site", "--skip-tags", "preflight", garage_accept_lost_members=True)
        if login := clients.log_in(self._inventory, self._connections):
            self._say(f"{login} logs in to the database.")
        if self._request.database_only:
            clients.record_release(self._inventory, self._connections, self._ledger(), self._say)
        else:
            self._volumes()
            for inventory in self._inventory.per_application:
                self._application(inventory)
        elapsed = clock(time.monotonic() - self._started).strip()
        self._say(f"\nRecovered {self._inventory.environment_name} in {elapsed}. Check it: bulkhead status")
        if self._unreachable:
            self._say(f"When {listed(self._unreachable)} can be reached again, run: bulkhead converge")

    def _stage(self, title: str) -> None:
        self._say(f"\n{clock(time.monotonic() - self._started).strip()}  {title}")

    def _converge(self, playbook: str, *arguments: str, **variables: bool) -> None:
        limit = ("--limit", ",".join(self._disks)) if self._unreachable else ()
        playbooks.apply(
            self._operation,
            self._connections,
            playbook,
            [*arguments, *limit],
            variables,
            command=self._operation.command,
        )

    def _ledger(self) -> list[list[Entry]]:
        try:
            return past_operations(self._inventory, self._connections)
        except FailedError:  # etcd is gone too
            return []

    def _database(self) -> bool:
        """Restores the database unless it has survived. Returns False at the end of a dry run."""
        members = fencing.members(self._inventory, self._connections)
        with_data = [host.name for host in members if (disk := self._disks.get(host.name)) and disk.postgres]
        interrupted = history.progress(self._ledger())
        if interrupted is not None and interrupted.open:
            if not interrupted.plan.recovers:
                raise RefusedError(
                    f"A restore was interrupted: {interrupted.summary}.",
                    hint=restore.next_commands(interrupted),
                )
            return self._restore(restore.RestoreRequest(resume=True))
        if not with_data:
            if not self._prepare():
                return False
        elif self._holds_backed_up_database(with_data):
            self._say(
                "The database is running, so it is not restored. To rewind it, use `bulkhead db.restore`."
            )
            return self._operation.confirm(f"Recover the rest of {self._inventory.environment_name}?")
        target = self._moment.typed if self._moment else LATEST
        return self._restore(restore.RestoreRequest(target, no_backup=True, recovers=True))

    def _holds_backed_up_database(self, with_data: list[str]) -> bool:
        """False if the database is not the one in the backups. Refuses if it has no primary."""
        databases = Databases(self._inventory, self._connections, Actions(self._connections, None))
        primary = databases.leader()
        if primary is None:
            raise RefusedError(
                f"PostgreSQL has no primary, but the data on {listed(with_data)} may be newer than "
                "the backups.",
                hint=f"If the other database hosts are permanently lost: bulkhead db.promote {with_data[0]}\n"
                "  If the data is damaged: bulkhead db.restore --to latest",
            )
        return not databases.member(primary).foreign

    def _prepare(self) -> bool:
        """Sets up the database hosts so that they can read the backups, and starts no database."""
        members = self._inventory.hosts("databases")
        for host in members:
            if host.name not in self._disks:
                raise RefusedError(
                    f"{host.name} cannot be reached. A recovery needs every database host of the inventory.",
                    hint=f"Create it, or replace it in the inventory. Test it: {ssh_command(host)}",
                )
        if self._operation.dry_run:
            self._say(
                "No database host has data. A recovery sets them up, shows the backup that it would restore, "
                "and asks.\nDry run: nothing was changed."
            )
            return False
        self._stage("Set up the database hosts")
        disks = {host.name: self._disks[host.name] for host in members}
        if _has_lost_etcd(disks) and not self._ledger():
            for host in members:
                self._connections.run(host, stored.DELETE_ETCD, timeout_seconds=stored.DELETE_SECONDS)
        # The empty database hosts have no record of fenced hosts, but those that survived may have.
        fencing.remember(
            self._connections, fencing.read(self._connections, self._inventory.everyone.values())
        )
        self._converge("recovery", "--skip-tags", "pgbouncer", postgres_recovering=True)
        return True

    def _restore(self, request: restore.RestoreRequest) -> bool:
        self._stage("Restore the database")
        restore.operate(replace(self._operation, kind=RESTORE), self._connections, request)
        return not self._operation.dry_run

    def _volumes(self) -> None:
        if not volume_backups.hosts(self._inventory):
            return
        self._stage("Restore the volumes")
        at = self._moment.at if self._moment else None
        with self._operation.locked(self._connections) as actions:
            recover_volumes(self._operation, self._connections, actions, at)

    def _application(self, inventory: Inventory) -> None:
        connections, is_first = self._connections, inventory.footprint.is_first
        self._stage(f"Deploy {inventory.application_name if inventory.has_several else 'the application'}")
        revision = self._request.revision if is_first else None
        hosts = [*inventory.hosts("app_servers"), *inventory.hosts("workers")]
        nodes = facts.probe_hosts(inventory, connections, hosts, patient=True).values()
        running = {node.release.current if node.release else None for node in nodes if not node.unreachable}
        live = live_release.read(inventory, connections)
        is_current = running == {live.id} if live else None not in running
        if is_current and not revision:
            self._say(f"Release {listed(sorted(map(str, running)))} is already live.")
            return
        if not is_first and live is None:  # its database is empty
            self._say(f"It had no release at that time. Run: {inventory.command_line('deploy')}")
            return
        release = _release(inventory, connections, self._operation, live, revision)
        if running == {None} and is_first and inventory.hosts("load_balancers"):
            # New load balancers start one at a time, so the first has all addresses. No client notices.
            home = Operation(inventory.cluster, "lb.failback", yes=True)
            failover.operate(home, connections, move.home, drain_deadline="5")
        options = {"bake": 0, "no_migrate": True, "max_failed": len(self._unreachable)}
        request = DeployRequest("deploy", release, options=options, yes=True, overwrite=True)
        deploy.operate(inventory, connections, request)
        self._say(
            "No migration ran. To deploy the current source and its migrations, run: "
            + inventory.command_line("deploy")
        )


def _has_lost_etcd(disks: Mapping[str, stored.Stored]) -> bool:
    """Whether too few members have data to form a quorum again."""
    return 2 * sum(disk.etcd for disk in disks.values()) <= len(disks)


def _release(
    inventory: Inventory,
    connections: Connections,
    operation: Operation,
    live: live_release.LiveRelease | None,
    revision: str | None,
) -> str:
    """The release that was live at the restored time: from the store, or rebuilt from its commit."""
    release_store, say = store_of(inventory), operation.say
    if live is None:
        say("The backups do not record which release was live.")
    else:
        say(
            f"Release {live.id} was live at that time{f', from commit {live.commit}' if live.commit else ''}."
        )
        fetch(inventory, live.id)
        if not revision and local.stored(release_store, live.id):
            return live.id
        if live.lock:
            local.keep_lock(release_store / local.LOCKS / live.lock_name.rpartition("/")[2], live.lock)
    wanted = revision or (live.commit if live else "")
    try:
        built = find_or_build(inventory, connections, say, revision=wanted)
    except SettingsError as error:
        raise FailedError(
            error.message,
            hint=f"{error.hint}\n  Or add --revision with another commit, tag or branch."
            f"\n  Or deploy the source as it is: {inventory.command_line('deploy', '--no-migrate')}",
        ) from None
    if not wanted:
        say("Using the application's source as it is now. It may expect migrations that the database lacks.")
    elif live and built.id != live.id and not revision:
        difference = (
            "uncommitted changes"
            if live.commit.endswith("-dirty")
            else "its description, or Bulkhead's version"
        )
        say(f"The rebuilt release is {built.id}. It has the same commit, but differs in {difference}.")
    return built.id
