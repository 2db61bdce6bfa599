"""Changes the database's schema during a rollout: beside the running release, or in a pause (ADR 55)."""

import contextlib
import time
from collections.abc import Callable, Sequence
from concurrent.futures import Future
from datetime import UTC, datetime

from bulkhead.config.problem import listed
from bulkhead.errors import FATAL, Error, FailedError, HostError
from bulkhead.node.schema.plan import READY, UNFIT, UNKNOWN, SchemaPlan
from bulkhead.operations.commands.deploy import plan_text
from bulkhead.operations.commands.deploy.left_out import Marker
from bulkhead.operations.commands.deploy.plan import DEPLOY, DeployPlan
from bulkhead.operations.commands.deploy.progress import Progress
from bulkhead.operations.commands.deploy.verification.background import in_background
from bulkhead.operations.releases import migrations
from bulkhead.operations.tiers.application.cluster import DeployCluster, Results
from bulkhead.operations.tiers.load_balancers.site_hold import HOLD_SECONDS


class PauseError(FailedError):
    """A step of a pause failed. The hosts may be closed, and the requests held."""


class Migrator:
    def __init__(
        self, plan: DeployPlan, cluster: DeployCluster, progress: Progress, mark: Marker, accept_loss: bool
    ) -> None:
        self._plan, self._cluster, self._progress, self._mark = plan, cluster, progress, mark
        self._options = ["--accept-data-loss"] * accept_loss
        self._held_since: float | None = None
        self._entry: dict[str, object] = {}  # for the ledger, which must not prolong a pause
        self._rollback_analysis: Future[SchemaPlan] | None = None
        self.has_started = False  # the schema may have changed
        self.has_migrated = False  # it fits the new release
        self.restore_command = ""

    @property
    def is_holding(self) -> bool:
        return self._held_since is not None

    def _host(self, release: str) -> str:
        plan = self._plan
        hosts = self._progress.healthy([plan.migrate_on, *plan.nodes]) or list(plan.nodes)
        hosts = [host for host in hosts if host not in self._progress.down] or hosts
        return min(
            hosts, key=lambda host: release != plan.target.id and release not in plan.nodes[host].sha256
        )

    def _announce(self, host: str) -> None:
        self._progress.next_step(host, " ".join(self._plan.migrate) or "change the schema back")

    # --- to the new release ---------------------------------------------------------------------------------

    def migrate_live(self) -> None:
        plan, progress = self._plan, self._progress
        if not (plan.migrate or plan.changes_schema):
            return
        host, now = self._host(plan.target.id), f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}"
        self._announce(host)
        progress.write("migrating", host=host)
        self.has_started = True
        try:
            self._report(host, *self._forward(host), now if plan.schema.way == UNKNOWN else "")
        except FATAL:
            raise
        except FailedError as error:
            progress.reasons({host: error})
            raise FailedError(
                f"{error.message}\n  No host was switched.", hint=f"Fix the cause, then run: {progress.retry}"
            ) from None
        self.has_migrated = True
        self._write_entry()
        self._rollback_analysis = in_background(
            self._analyse_rollback
        )  # so that a rollback need not wait for it

    def migrate_in_pause(self, raise_if_stopped: Callable[[], None]) -> None:
        """Returns with the requests held, and every host closed."""
        plan, progress = self._plan, self._progress
        release, host = plan.target.id, self._host(plan.target.id)
        progress.started = progress.healthy(plan.nodes)
        progress.next_step(progress.started, f"load {release}, and let background work finish")
        progress.report(progress.started, "starting", release)
        progress.write("migrating", host=host)

        def before_hold() -> None:
            raise_if_stopped()
            self._announce(host)

        self._in_pause(host, release, lambda: self._forward(host, "--paused"), before_hold, is_return=False)
        self.has_migrated = True

    def _forward(self, host: str, *options: str) -> tuple[str, HostError | None]:
        plan = self._plan
        return self._cluster.schema.migrate(
            host, plan.target.id, plan.running, *options, *self._options, migrates=bool(plan.migrate)
        )

    def clean_up(self) -> None:
        """Drops what earlier deploys have kept for a release that is no longer the target of a rollback."""
        plan, release = self._plan, self._plan.target.id
        if not (plan.operation == DEPLOY and plan.schema.leftovers and plan.previous not in (None, release)):
            return
        keep = sorted({release, *filter(None, plan.before.values())})
        try:
            dropped = self._cluster.schema.clean_up(self._host(str(plan.previous)), release, keep)
        except FATAL:
            raise
        except Error as error:
            self._progress.say(f"WARNING: the next deploy tries the clean-up again. {error.message}")
            return
        if dropped:
            self._progress.write("cleaned up", dropped=dropped)
            self._say(["Cleaned up what earlier migrations had kept:", *plan_text.indented(dropped)])

    # --- back to the previous one ---------------------------------------------------------------------------

    def fits_new_release(self) -> bool:
        plan = self._plan
        if not self.has_migrated:
            with contextlib.suppress(HostError):
                host, release = self._host(plan.target.id), plan.target.id
                return (
                    self._cluster.schema.analyse(host, release, [], migrates=bool(plan.migrate)).way == READY
                )
        return self.has_migrated

    def for_previous_release(self) -> SchemaPlan:
        """Returns what the previous release needs of the schema now."""
        return self._rollback_analysis.result() if self._rollback_analysis else self._analyse_rollback()

    def _analyse_rollback(self) -> SchemaPlan:
        plan = self._plan
        if not (self.has_started and plan.changes_schema and plan.previous):
            return SchemaPlan(READY)
        host = self._host(plan.previous)
        try:
            return self._cluster.schema.analyse(host, plan.previous, [plan.target.id], migrates=False)
        except FATAL:
            raise
        except Error as error:
            # Without a pause, it has been serving with this schema.
            return SchemaPlan(
                UNFIT if plan.pauses else READY, [f"that could not be checked: {error.message}"]
            )

    def migrate_back(self, release: str, schema: SchemaPlan) -> None:
        """Returns with the requests held, and every host closed."""
        host, running = self._host(release), [self._plan.target.id]
        self._say(["Changing the schema back, in a pause:", *plan_text.indented(schema.reversals)])
        self._in_pause(
            host,
            release,
            lambda: self._cluster.schema.migrate(host, release, running, "--paused", migrates=False),
            lambda: None,
            is_return=True,
        )

    # --- the pause ------------------------------------------------------------------------------------------

    def _in_pause(
        self,
        host: str,
        release: str,
        migrate: Callable[[], tuple[str, HostError | None]],
        before_hold: Callable[[], None],
        *,
        is_return: bool,
    ) -> None:
        cluster, progress = self._cluster, self._progress
        # A host that has died cannot be closed, and is marked when the others have rolled back.
        hosts = [name for name in progress.started if name not in progress.down]
        migration = in_background(migrate)  # Django starts now, and waits at the gate
        try:
            self._require_all(cluster.pause(hosts, release, is_return=is_return))
            try:
                cluster.schema.gate(host, "await")
            except HostError as error:
                raise migration.result()[1] or error from None
            self._stop_absent_hosts()
            before_hold()
            self._hold()
            self._require_all(cluster.close(hosts, release))
            self.has_started, self.has_migrated = True, False
            cluster.schema.gate(host, "open")
            self._report(host, *migration.result(), is_return=is_return)
        except (*FATAL, PauseError):
            raise
        except HostError as error:
            progress.reasons({host: error})
            raise PauseError(error.message) from None
        finally:
            if not migration.done():
                with contextlib.suppress(Error):
                    cluster.schema.gate(host, "await")
                    cluster.schema.gate(host, "abort")
                    migration.result()

    def _stop_absent_hosts(self) -> None:
        """They leave service when they see the mark, and serve nothing until the pause has a result."""
        plan, down = self._plan, self._progress.down
        absent = self._mark(plan.target.id, down.intersection(plan.nodes), paused=True)
        if running := self._cluster.wait_stopped(absent):
            raise PauseError(f"{listed(running)} was left out, but still runs the application.")

    def _require_all(self, results: Results) -> None:
        """A host that may still run the old release could write what a data step misses."""
        self._progress.succeeded(results)
        if any(isinstance(result, Error) for result in results.values()):
            raise PauseError("Not every host could pause, so the schema was left alone.")

    def _hold(self) -> None:
        if self.is_holding:
            return
        self._held_since = time.monotonic()
        if silent := self._cluster.hold.start():
            self._progress.down |= silent.keys()
            reasons = "".join(f"\n  {host}: {reason}" for host, reason in silent.items())
            raise PauseError(
                f"Not every load balancer holds requests, so the schema was left alone:{reasons}"
            )

    def reopen(self, release: str, hosts: Sequence[str]) -> Results:
        """Gives the release the requests, on each of the servers where it becomes ready."""
        servers = [
            host for host in hosts if self._plan.nodes[host].has_pools and host not in self._progress.down
        ]
        if release == self._plan.target.id:
            self._progress.switched = servers
        return self._cluster.reopen(servers, release)

    def end_pause(self, *, is_serving: bool = True) -> None:
        """Releases the held requests, or else gives them the maintenance page."""
        if self._held_since is None:
            return
        cluster, progress = self._cluster, self._progress
        if (
            is_serving and time.monotonic() - self._held_since > HOLD_SECONDS
        ):  # their checks have failed since
            cluster.wait_in_service(
                progress.healthy([host for host in progress.switched if host not in self._plan.drained])
            )
        silent = cluster.hold.release() if is_serving else cluster.hold.give_up()
        seconds, self._held_since = time.monotonic() - self._held_since, None
        if is_serving:
            beyond = f" After {HOLD_SECONDS} s, users got the maintenance page." * (seconds > HOLD_SECONDS)
            progress.say(f"  The pause took {seconds:.1f} s.{beyond}")
            progress.write("paused", seconds=round(seconds, 1))
        self._say(
            [f"WARNING: {host} may hold requests for another minute: {why}" for host, why in silent.items()]
        )
        self._write_entry()

    # --- reports --------------------------------------------------------------------------------------------

    def _report(
        self, host: str, output: str, error: HostError | None, started: str = "", *, is_return: bool = False
    ) -> None:
        """Raises the error. `started`: the restore point, if the output has none."""
        moment, output = migrations.restore_point(output)
        moment = "" if self._plan.has_own_database else moment or started
        self._say([f"  {line}" for line in migrations.shortened(output) if not error])
        if moment and not self.restore_command:
            self.restore_command = self._plan.command_line("db.restore", "--to", moment)
            self._progress.say(f"  Restore point: {self.restore_command}")
        if error:
            raise error
        if not is_return:
            self._entry = {"host": host, "restore_point": moment, **migrations.ledger_fields(output)}

    def _write_entry(self) -> None:
        if self._entry:
            self._progress.write("migrated", **self._entry)
        self._entry = {}

    def _say(self, lines: Sequence[str]) -> None:
        for line in lines:
            self._progress.say(line)
