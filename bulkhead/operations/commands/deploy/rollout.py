"""Rolls a release out: it starts everywhere behind closed gates, then takes over batch by batch (ADR 17)."""

from __future__ import annotations

import threading
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from typing import NoReturn

from bulkhead.cluster.traffic import unix_now
from bulkhead.config.problem import listed
from bulkhead.errors import (
    FATAL,
    CancelledError,
    FailedError,
    HeldError,
    PartialError,
    RolledBackError,
)
from bulkhead.node.release.rollout import LEASE_SECONDS
from bulkhead.node.release.services import PARTS
from bulkhead.operations.commands.deploy import prune, rollback
from bulkhead.operations.commands.deploy.judge.judge import Judge
from bulkhead.operations.commands.deploy.plan import DEPLOY, ROLLBACK, Batch, DeployPlan, Wave, parts_of
from bulkhead.operations.commands.deploy.progress import OUTPUT_CHARACTERS, Progress
from bulkhead.operations.commands.deploy.settings import Settings
from bulkhead.operations.releases import migrations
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
    judge: Judge
    progress: Progress
    stopping: threading.Event
    # Given the live release and the failed hosts, marks those that have missed it (left_out.py).
    mark_left_out: Callable[[str, Collection[str]], list[str]]

    def run(self) -> None:
        """Returns if all hosts have the release. Otherwise the error describes the cluster's state."""
        try:
            with self._leases_renewed():
                self._run_or_undo()
        except FATAL as error:
            error.message += f"\n  Stopped at step {self.progress.step} of {self.plan.steps}."
            error.message += self.progress.failures()
            error.args = (error.message,)
            raise
        self._require_all_hosts()
        self._run_after()

    def _run_or_undo(self) -> None:
        try:
            self._stage()
            self._configure()
            self._migrate()
            for wave in self.plan.waves:
                self._start(wave)
                for batch in wave:
                    self._flip(batch)
                if wave is not self.plan.waves[-1]:
                    self._make_room(wave)
            self._verify()
            self._finish()
        except RejectedError:
            if self.settings.on_failure == "hold":
                self._hold()
            self._roll_back()
        except StoppedError:
            self._cancel()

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
        if hosts := progress.sound(self.plan.to_stage):
            progress.next_step(hosts, f"receive {self.plan.target.id}")
            progress.write("staged", nodes=progress.succeeded(self.cluster.send(hosts, progress.say)))
            self._require_enough_hosts()

    def _configure(self) -> None:
        """Uploads the settings, and checks them on one application server."""
        progress, plan = self.progress, self.plan
        hosts = progress.succeeded(self.cluster.configure(progress.sound(plan.hosts), plan.target.id))
        self._require_enough_hosts()
        servers = [host for host in hosts if plan.nodes[host].has_pools]
        if servers and plan.operation == DEPLOY:
            self._check_stop()
            self.cluster.check(servers[0], plan.target.id, progress.say)

    def _require_enough_hosts(self) -> None:
        progress = self.progress
        if len(progress.failed) > self.settings.max_failed or not progress.sound(self.plan.nodes):
            raise FailedError(
                f"Too many hosts failed, and none was switched:{progress.failures()}",
                hint=f"Fix the cause, then run: {progress.retry}",
            )

    def _migrate(self) -> None:
        progress, plan = self.progress, self.plan
        if not plan.migrate:
            return
        self._check_stop()
        host = progress.sound([*plan.hosts, *plan.nodes])[0]
        progress.next_step(host, " ".join(plan.migrate))
        progress.write("migrating", host=host)
        try:
            output = self.cluster.migrate(host, plan.target.id).strip()
        except FATAL:
            raise
        except FailedError as error:
            raise FailedError(f"{error.message}\n  No host was switched.", hint=error.hint) from None
        for line in migrations.shortened(output):
            progress.say(f"  {line}")
        progress.write("migrated", host=host, **migrations.ledger_fields(output))
        progress.migrations += migrations.that_ran(output)

    # --- while both releases run ----------------------------------------------------------------------------

    def _start(self, wave: Wave) -> None:
        self._check_stop()
        progress, target = self.progress, self.plan.target
        parts = {host: own for host, own in parts_of(wave).items() if host not in progress.failed}
        # An interrupted rollback goes on, because the release that it leaves is the bad one.
        fallbacks = {host: self.plan.fallback(host) for host in parts if self.plan.operation == DEPLOY}
        progress.next_step(list(parts), f"start {target.id}")
        progress.started += [host for host in parts if host not in progress.started]
        progress.report(list(parts), "starting", target.id)
        progress.report(progress.succeeded(self.cluster.start(parts, target, fallbacks)), "standby")
        self._require_budget()

    def _flip(self, batch: Batch) -> None:
        self._check_stop()
        progress, hosts, since = self.progress, self.progress.sound(batch.hosts), unix_now()
        progress.next_step(hosts, f"switch the {'requests' if batch.pools else 'workers'}")
        if batch.pools:
            progress.switched += hosts  # also if the command fails: it may have got that far
        progress.report(hosts, "switching")
        hosts = progress.succeeded(self.cluster.flip(hosts, self.plan.target.id, batch.part))
        progress.report(hosts, "switched" if batch.pools else "workers switched")
        if batch.pools:
            self._watch(batch, [host for host in hosts if host not in self.plan.held], since)
        else:
            self.judge.workers_switched(hosts)
        self._require_budget()

    def _watch(self, piece: Batch, servers: Sequence[str], since: float) -> None:
        """Gets the verdict once all pieces of a batch have switched."""
        progress = self.progress
        for host, reason in self.cluster.wait_in_service(servers).items():
            progress.fail(host, reason)
        self.judge.switched(progress.sound(servers), since)
        self._require_budget()
        batch = next(batch for batch in self.plan.batches if batch.name == piece.name)
        judged = [host for host in progress.sound(batch.hosts) if host not in self.plan.held]
        if self.settings.bake_seconds and judged and piece.hosts[-1] == batch.hosts[-1]:
            failures = self.judge.verdict(judged, is_last=batch == self.plan.batches[-1])
            progress.write("verdict", nodes=judged, verdicts=self.judge.summaries)
            for host, reason in failures.items():
                progress.fail(host, reason)

    def _make_room(self, wave: Wave) -> None:
        """Frees the old release's database connections for the next wave."""
        hosts = self.progress.sound(parts_of(wave))
        self.progress.next_step(hosts, "stop the old release")
        self.progress.succeeded(self.cluster.stop_old(hosts, self.plan.target.id, [wave[0].part]))
        self._require_budget()

    def _verify(self) -> None:
        self._check_stop()
        progress, plan = self.progress, self.plan
        servers = [host for host, node in plan.nodes.items() if node.has_pools and host not in plan.held]
        progress.next_step("from outside", f"verify that every application server serves {plan.target.id}")
        progress.problems += self.judge.verify(progress.sound(servers))
        if progress.problems and plan.operation == DEPLOY:
            raise RejectedError

    def _finish(self) -> None:
        self._check_stop()
        progress, plan, release = self.progress, self.plan, self.plan.target.id
        self.judge.stop_steering()
        if progress.started:
            progress.next_step(progress.started, "stop the old release")
        # These start something when the old release has stopped, which can still fail the deploy.
        late = [host for host in progress.started if plan.nodes[host].starts_late]
        progress.succeeded(self.cluster.stop_old(late, release, PARTS))
        self._require_budget()
        results = self.cluster.finish(
            progress.started, release, self.settings.keep_releases, prune.spared(plan)
        )
        finished, progress.started = progress.succeeded(results), []
        progress.report(finished, "back")
        prune.report({host: str(results[host]) for host in finished}, progress.say)
        progress.left_out = self.mark_left_out(release, progress.failed)

    def _require_budget(self) -> None:
        """Within the budget, a host that has failed returns to its old release."""
        progress = self.progress
        if len(progress.failed) > self.settings.max_failed:
            raise RejectedError
        if failed := [host for host in progress.started if host in progress.failed]:
            self._revert(failed)

    def _check_stop(self) -> None:
        # A rollback that has started completes: its hosts would do that anyway.
        if self.stopping.is_set() and not (self.plan.operation == ROLLBACK and self.progress.started):
            raise StoppedError

    # --- outcomes -------------------------------------------------------------------------------------------

    def out_of_service(self) -> str:
        has_new_settings = any(node.changed_settings for node in self.plan.nodes.values())
        return self.progress.out_of_service(has_new_settings=has_new_settings)

    def _require_all_hosts(self) -> None:
        progress, release = self.progress, self.plan.target.id
        if progress.failed:
            raise PartialError(
                f"Release {release} is on all hosts except {listed(progress.failed)}:"
                f"{progress.failures()}{self.out_of_service()}\n  {self.judge.summary()}",
                hint=f"Fix them, or leave out those that are down. Then run: {progress.resume}",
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
            raise PartialError(
                f"Release {plan.target.id} is deployed and stays live, but its `after` command failed:"
                f"\n  {error.message}",
                hint=f"Fix the cause, then retry it: {progress.resume}",
            ) from None
        for line in output.splitlines():
            progress.say(f"  {line}")
        progress.write("finished", host=plan.after_on, said=output[-OUTPUT_CHARACTERS:])

    def _revert(self, hosts: Sequence[str]) -> None:
        self.judge.stop_steering()
        rollback.revert(self.cluster, self.progress, hosts, self.judge.switched_back)

    def _undo(self, hosts: Sequence[str]) -> str:
        """Reverts the hosts. Returns a line for each that could not, and will not by itself."""
        progress = self.progress
        self._revert(hosts)
        restored = {release for release in self.plan.before.values() if release}
        if len(restored) == 1:  # a host that has died meanwhile would return with the failed release
            progress.left_out = self.mark_left_out(restored.pop(), {*progress.failed, *progress.stranded})
        stranded = {host: why for host, why in progress.stranded.items() if host not in progress.left_out}
        return "".join(f"\n  {host} was not rolled back: {reason}" for host, reason in stranded.items())

    def _roll_back(self) -> NoReturn:
        progress, hosts = self.progress, rollback.touched(self.progress)
        progress.write("rolling back", nodes=hosts)
        progress.say(f"Rolling back {listed(hosts)}")
        stranded = self._undo(hosts)
        message = f"Release {self.plan.target.id} failed:{progress.failures()}"
        if self.plan.is_first:
            raise FailedError(
                f"{message}\n  There is no earlier release to roll back to.",
                hint=f"Fix the cause, then run: {progress.retry}",
            )
        if progress.migrations:
            progress.say("These migrations were not reverted:")
            for line in migrations.counted(progress.migrations):
                progress.say(f"  {line}")
        failing = "".join(
            f"\n  The restored release fails too: {line}" for line in self.judge.still_failing()
        )
        details = f"{progress.out_of_service()}\n  {self.judge.summary()}"
        if stranded or failing:
            raise FailedError(
                f"{message}{stranded}{failing}{details}",
                hint=f"Run `bulkhead status`. Then deploy a fix, or run: {progress.command('rollback')}",
            )
        raise RolledBackError(
            f"{message}\n  All switched hosts were rolled back.{details}",
            hint=f"Fix the cause, then run: {progress.retry}",
        )

    def _hold(self) -> NoReturn:
        """Leaves both releases running where they are, until the operator decides."""
        progress = self.progress
        never_served = progress.failed.keys() - progress.switched
        self._revert([host for host in progress.started if host in never_served])
        self.cluster.lease(progress.started, "end")
        progress.write("held", nodes=list(progress.switched))
        raise HeldError(
            f"Release {self.plan.target.id} failed:{progress.failures()}\n  The deploy is on hold. "
            f"Switched: {listed(progress.switched)}.{progress.out_of_service()}\n  {self.judge.summary()}",
            hint=progress.resume_or_roll_back,
        )

    def _cancel(self) -> NoReturn:
        progress, hosts = self.progress, list(self.progress.started)
        stranded = self._undo(hosts) if hosts else ""
        raise CancelledError(
            f"Stopped (Ctrl-C) at step {progress.step} of {self.plan.steps}. The hosts run what they ran "
            f"before.{progress.failures()}{stranded}{progress.out_of_service()}",
            hint=progress.resume_or_roll_back,
        ) from None
