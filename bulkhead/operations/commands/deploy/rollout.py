"""Rolls a release out: it starts everywhere behind closed gates, then takes over batch by batch (ADR 17)."""

import threading
from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass

from bulkhead.cluster.traffic import unix_now
from bulkhead.config.problem import listed
from bulkhead.errors import (
    FATAL,
    FailedError,
    PartialError,
)
from bulkhead.node.release.rollout import LEASE_SECONDS
from bulkhead.node.release.services import PARTS
from bulkhead.operations.commands.deploy import prune
from bulkhead.operations.commands.deploy.left_out import Marker
from bulkhead.operations.commands.deploy.migrate import Migrator, PauseError
from bulkhead.operations.commands.deploy.plan import DEPLOY, Batch, DeployPlan, Wave, parts_of
from bulkhead.operations.commands.deploy.progress import OUTPUT_CHARACTERS, Progress
from bulkhead.operations.commands.deploy.settings import Settings
from bulkhead.operations.commands.deploy.undo import Undo
from bulkhead.operations.commands.deploy.verification.verifier import Verifier
from bulkhead.operations.skeleton.stop import StoppedError
from bulkhead.operations.tiers.application.cluster import DeployCluster

RENEW_SECONDS = LEASE_SECONDS / 4


class RejectedError(Exception):
    """The release is bad, or more hosts failed than --max-failed allows."""


@dataclass(frozen=True)
class Rollout:
    plan: DeployPlan
    settings: Settings
    cluster: DeployCluster
    verifier: Verifier
    progress: Progress
    stopping: threading.Event
    mark_left_out: Marker
    migrator: Migrator
    undo: Undo

    def run(self) -> None:
        """Returns if all hosts have the release. Otherwise the error describes the cluster's state."""
        progress = self.progress
        try:
            self._stage()
            self._configure()
            if not self.plan.pauses:
                self._raise_if_stopped()
                self.migrator.migrate_live()
            with self._leases_renewed():
                self._switch_or_undo()
            progress.left_out = self.mark_left_out(self.plan.target.id, progress.failed)
            self._require_all_hosts()
            self._run_after()
            self.migrator.clean_up()
        except StoppedError:
            self.undo.cancel()
        except FATAL as error:
            error.message += f"\n  Stopped at step {progress.step} of {self.plan.steps}.{progress.failures()}"
            if progress.started and self.plan.pauses:
                error.message += (
                    f"\n  Within {LEASE_SECONDS} s, the hosts serve the release that fits the schema."
                )
            elif progress.started:
                outcome = "undo" if self.plan.is_reversible else "complete"
                error.message += f"\n  The hosts {outcome} the switch within {LEASE_SECONDS} s."
            error.args = (error.message,)
            raise

    def _switch_or_undo(self) -> None:
        try:
            if self.plan.pauses:
                self._switch_in_pause()
            else:
                self._switch_in_waves()
            self._verify()
            self._finish()
        except StoppedError:
            self.undo.cancel()
        except FATAL:
            raise
        except PauseError as error:
            self.undo.abandon(error)
        except FailedError as error:  # the release could not be verified
            if self.plan.operation != DEPLOY:
                raise
            self.progress.problems.append(error.message)
            self.undo.reject(holds=self.settings.on_failure == "hold")
        except RejectedError:
            self.undo.reject(holds=self.settings.on_failure == "hold")

    def _switch_in_waves(self) -> None:
        for wave in self.plan.waves:
            self._start(wave)
            for batch in wave:
                self._flip(batch)
            if wave is not self.plan.waves[-1]:
                self._make_room(wave)

    def _switch_in_pause(self) -> None:
        self._raise_if_stopped()
        progress, servers = self.progress, self.plan.batches[0]
        self.migrator.migrate_in_pause(self._raise_if_stopped)
        progress.next_step(progress.healthy(servers.hosts), "switch the requests")
        since = unix_now()
        progress.succeeded(self.migrator.reopen(self.plan.target.id, progress.started))
        self._enforce_max_failed()
        if not progress.healthy(servers.hosts):
            raise RejectedError
        self.migrator.end_pause()
        progress.report(progress.healthy(servers.hosts), "switched")
        for workers in self.plan.batches[1:]:
            self._flip(workers)
        self._watch(servers, self._servers(servers.hosts), since)
        self._enforce_max_failed()

    @contextmanager
    def _leases_renewed(self) -> Iterator[None]:
        """A host that runs both releases undoes the switch when these renewals stop."""
        ended = threading.Event()

        def renew() -> None:
            while not ended.wait(RENEW_SECONDS):
                self.cluster.lease(list(self.progress.started), "renew")

        threading.Thread(target=renew, daemon=True).start()
        try:
            yield
        finally:
            ended.set()

    # --- before the new release runs ------------------------------------------------------------------------

    def _stage(self) -> None:
        progress = self.progress
        if hosts := progress.healthy(self.plan.to_stage):
            progress.next_step(hosts, f"receive {self.plan.target.id}")
            progress.write("staged", nodes=progress.succeeded(self.cluster.send(hosts, progress.say)))
            self._require_enough_hosts()

    def _configure(self) -> None:
        progress, plan = self.progress, self.plan
        progress.succeeded(self.cluster.configure(progress.healthy(plan.hosts), plan.target.id))
        self._require_enough_hosts()

    def _require_enough_hosts(self) -> None:
        progress = self.progress
        if len(progress.failed) > self.settings.max_failed or not progress.healthy(self.plan.nodes):
            raise FailedError(
                f"Too many hosts failed, and none was switched:{progress.failures()}",
                hint=f"Fix the cause, then run: {progress.retry}",
            )

    # --- while both releases run ----------------------------------------------------------------------------

    def _start(self, wave: Wave) -> None:
        self._raise_if_stopped()
        progress, plan, target = self.progress, self.plan, self.plan.target
        parts = {host: own for host, own in parts_of(wave).items() if host not in progress.failed}
        # An interrupted rollback goes on, because the release that it leaves is the bad one.
        fallbacks = {host: plan.before[host] or plan.live for host in parts if plan.operation == DEPLOY}
        progress.next_step(list(parts), f"start {target.id}")
        progress.started += [host for host in parts if host not in progress.started]
        progress.report(list(parts), "starting", target.id)
        progress.report(progress.succeeded(self.cluster.start(parts, target, fallbacks)), "standby")
        self._enforce_max_failed()

    def _flip(self, batch: Batch) -> None:
        self._raise_if_stopped()
        progress, hosts, since = self.progress, self.progress.healthy(batch.hosts), unix_now()
        progress.next_step(hosts, f"switch the {'requests' if batch.pools else 'workers'}")
        if batch.pools:
            # Also if the command fails: it may have got that far.
            progress.switched += [host for host in hosts if host not in progress.switched]
        progress.report(hosts, "switching")
        hosts = progress.succeeded(self.cluster.flip(hosts, self.plan.target.id, batch.part))
        progress.report(hosts, "switched" if batch.pools else "workers switched")
        if batch.pools:
            self._watch(batch, self._servers(hosts), since)
        else:
            self.verifier.workers_switched(hosts)
        self._enforce_max_failed()

    def _watch(self, piece: Batch, servers: Sequence[str], since: float) -> None:
        """Gets the verdict once all pieces of a batch have switched."""
        progress = self.progress
        for host, reason in self.cluster.wait_in_service(servers).items():
            progress.fail(host, reason)
        failed = [host for host in piece.hosts if host in progress.failed and host in progress.switched]
        self.verifier.switched(progress.healthy(servers), since, failed=failed)
        self._enforce_max_failed()
        batch = next(batch for batch in self.plan.batches if batch.name == piece.name)
        watched = self._servers(batch.hosts)
        if self.settings.bake_seconds and watched and piece.hosts[-1] == batch.hosts[-1]:
            later = self.plan.batches[self.plan.batches.index(batch) + 1 :]
            is_last = not any(self._servers(other.hosts) for other in later if other.pools)
            failures = self.verifier.verdict(watched, is_last=is_last)
            progress.rejected |= failures.keys()
            progress.write("verdict", nodes=watched, verdicts=self.verifier.summaries)
            for host, reason in failures.items():
                progress.fail(host, reason)

    def _servers(self, hosts: Collection[str]) -> list[str]:
        """Those that have not failed, and get users' requests."""
        plan = self.plan
        return [
            host
            for host in self.progress.healthy(hosts)
            if plan.nodes[host].has_pools and host not in plan.drained
        ]

    def _make_room(self, wave: Wave) -> None:
        """Frees the old release's database connections for the next wave."""
        hosts = self.progress.healthy(parts_of(wave))
        self.progress.next_step(hosts, "stop the old release")
        self.progress.succeeded(self.cluster.stop_old(hosts, self.plan.target.id, [wave[0].part]))
        self._enforce_max_failed()

    def _verify(self) -> None:
        self._raise_if_stopped()
        progress, plan = self.progress, self.plan
        progress.next_step("from outside", f"verify that every application server serves {plan.target.id}")
        progress.problems += self.verifier.verify(self._servers(plan.nodes))
        if progress.problems and plan.operation == DEPLOY:
            raise RejectedError

    def _finish(self) -> None:
        self._raise_if_stopped()
        progress, plan, release = self.progress, self.plan, self.plan.target.id
        self.verifier.stop_steering()
        if progress.started:
            progress.next_step(progress.started, "stop the old release")
        # These start something when the old release has stopped, which can still fail the deploy.
        late = [host for host in progress.started if plan.nodes[host].starts_late]
        progress.succeeded(self.cluster.stop_old(late, release, PARTS))
        self._enforce_max_failed()
        results = self.cluster.finish(
            progress.started, release, self.settings.keep_releases, prune.spared(plan)
        )
        finished, progress.started = progress.succeeded(results), []
        progress.report(finished, "back")
        prune.report({host: str(results[host]) for host in finished}, progress.say)

    def _enforce_max_failed(self) -> None:
        """Within the budget, a host that has failed returns to its old release."""
        progress = self.progress
        if len(progress.failed) > self.settings.max_failed:
            raise RejectedError
        if self.plan.operation == DEPLOY and not progress.healthy(self.plan.nodes):
            raise RejectedError
        if failed := [host for host in progress.started if host in progress.failed]:
            self.undo.leave_out(failed)

    def _raise_if_stopped(self) -> None:
        # A switch that cannot be undone completes: its hosts would do that anyway.
        if self.stopping.is_set() and (self.plan.is_reversible or not self.progress.started):
            raise StoppedError

    # --- outcomes -------------------------------------------------------------------------------------------

    def _require_all_hosts(self) -> None:
        progress, release = self.progress, self.plan.target.id
        if not progress.failed:
            return
        details = progress.failures() + self.undo.details()
        hint = f"Fix the hosts that are up, then run: {progress.resume}"
        if not progress.healthy(self.plan.nodes):
            raise FailedError(f"No host has finished its switch to {release}:{details}", hint=hint)
        raise PartialError(
            f"Release {release} is on all hosts except {listed(progress.failed)}:{details}", hint=hint
        )

    def require_working(self) -> None:
        """Raises PartialError if the release that is now live fails."""
        progress = self.progress
        progress.problems += self.verifier.still_failing()
        if progress.problems:
            raise PartialError(
                f"Release {self.plan.target.id} is live, but it fails:{progress.failures()}"
                f"{self.undo.details()}",
                hint="See why with `bulkhead logs --errors`. Then deploy a fix, or a release from "
                f"`{self.plan.command_line('releases')}`{progress.or_roll_back or '.'}",
            )

    def _run_after(self) -> None:
        """Runs the application's `after`, once. Its failure is reported, and rolls nothing back."""
        progress, plan = self.progress, self.plan
        if not plan.after:
            return
        progress.next_step(plan.after_on, " ".join(plan.after))
        progress.write("finishing", host=plan.after_on)
        try:
            output = self.cluster.after(plan.after_on, plan.target.id, plan.after).strip()
        except FATAL:
            raise
        except FailedError as error:
            progress.reasons({plan.after_on: error})
            raise PartialError(
                f"Release {plan.target.id} is deployed and stays live, but its `after` command failed:"
                f"\n  {error.message}{self.undo.details()}",
                hint=f"Fix the cause, then retry it: {progress.resume}",
            ) from None
        for line in output.splitlines():
            progress.say(f"  {line}")
        progress.write("finished", host=plan.after_on, said=output[-OUTPUT_CHARACTERS:])
