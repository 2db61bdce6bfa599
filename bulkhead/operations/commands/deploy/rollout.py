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
    UnreachableError,
)
from bulkhead.node.release.rollout import LEASE_SECONDS
from bulkhead.node.release.services import PARTS, POOLS
from bulkhead.operations.commands.deploy import prune
from bulkhead.operations.commands.deploy.judge.judge import Judge
from bulkhead.operations.commands.deploy.plan import DEPLOY, Batch, DeployPlan, Wave, parts_of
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
        progress = self.progress
        try:
            self._get_ready()
            with self._leases_renewed():
                self._switch_or_undo()
            progress.left_out = self.mark_left_out(self.plan.target.id, progress.failed)
            self._require_all_hosts()
            self._run_after()
        except StoppedError:
            self._cancel()
        except FATAL as error:
            error.message += f"\n  Stopped at step {progress.step} of {self.plan.steps}.{progress.failures()}"
            if progress.started:
                outcome = "undo" if self.plan.is_reversible else "complete"
                error.message += f"\n  The hosts {outcome} the switch within {LEASE_SECONDS} s."
            error.args = (error.message,)
            raise

    def _get_ready(self) -> None:
        try:
            self._stage()
            self._configure()
            self._migrate()
        except UnreachableError as error:  # the one that checks or migrates
            self.progress.down.add(error.host)
            raise FailedError(
                f"{error.message}\n  No host was switched.", hint=f"Restore it, or run: {self.progress.retry}"
            ) from None

    def _switch_or_undo(self) -> None:
        try:
            for wave in self.plan.waves:
                self._start(wave)
                for batch in wave:
                    self._flip(batch)
                if wave is not self.plan.waves[-1]:
                    self._make_room(wave)
            self._verify()
            self._finish()
        except StoppedError:
            self._cancel()
        except FATAL:
            raise
        except FailedError as error:  # the release could not be judged
            if self.plan.operation != DEPLOY:
                raise
            self.progress.problems.append(error.message)
            self._reject()
        except RejectedError:
            self._reject()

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
        except (*FATAL, UnreachableError):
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
        progress, plan, target = self.progress, self.plan, self.plan.target
        parts = {host: own for host, own in parts_of(wave).items() if host not in progress.failed}
        # An interrupted rollback goes on, because the release that it leaves is the bad one.
        fallbacks = {host: plan.before[host] or plan.live for host in parts if plan.operation == DEPLOY}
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
            # Also if the command fails: it may have got that far.
            progress.switched += [host for host in hosts if host not in progress.switched]
        progress.report(hosts, "switching")
        hosts = progress.succeeded(self.cluster.flip(hosts, self.plan.target.id, batch.part))
        progress.report(hosts, "switched" if batch.pools else "workers switched")
        if batch.pools:
            self._watch(batch, self._servers(hosts), since)
        else:
            self.judge.workers_switched(hosts)
        self._require_budget()

    def _watch(self, piece: Batch, servers: Sequence[str], since: float) -> None:
        """Gets the verdict once all pieces of a batch have switched."""
        progress = self.progress
        for host, reason in self.cluster.wait_in_service(servers).items():
            progress.fail(host, reason)
        failed = [host for host in piece.hosts if host in progress.failed and host in progress.switched]
        self.judge.switched(progress.sound(servers), since, failed=failed)
        self._require_budget()
        batch = next(batch for batch in self.plan.batches if batch.name == piece.name)
        judged = self._servers(batch.hosts)
        if self.settings.bake_seconds and judged and piece.hosts[-1] == batch.hosts[-1]:
            later = self.plan.batches[self.plan.batches.index(batch) + 1 :]
            is_last = not any(self._servers(other.hosts) for other in later if other.pools)
            failures = self.judge.verdict(judged, is_last=is_last)
            progress.rejected |= failures.keys()
            progress.write("verdict", nodes=judged, verdicts=self.judge.summaries)
            for host, reason in failures.items():
                progress.fail(host, reason)

    def _servers(self, hosts: Collection[str]) -> list[str]:
        """Those that have not failed, and get users' requests."""
        plan = self.plan
        return [
            host
            for host in self.progress.sound(hosts)
            if plan.nodes[host].has_pools and host not in plan.held
        ]

    def _make_room(self, wave: Wave) -> None:
        """Frees the old release's database connections for the next wave."""
        hosts = self.progress.sound(parts_of(wave))
        self.progress.next_step(hosts, "stop the old release")
        self.progress.succeeded(self.cluster.stop_old(hosts, self.plan.target.id, [wave[0].part]))
        self._require_budget()

    def _verify(self) -> None:
        self._check_stop()
        progress, plan = self.progress, self.plan
        progress.next_step("from outside", f"verify that every application server serves {plan.target.id}")
        progress.problems += self.judge.verify(self._servers(plan.nodes))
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

    def _require_budget(self) -> None:
        """Within the budget, a host that has failed returns to its old release."""
        progress = self.progress
        if len(progress.failed) > self.settings.max_failed:
            raise RejectedError
        if self.plan.operation == DEPLOY and not progress.sound(self.plan.nodes):
            raise RejectedError
        if failed := [host for host in progress.started if host in progress.failed]:
            self._revert(failed)

    def _check_stop(self) -> None:
        # A switch that cannot be undone completes: its hosts would do that anyway.
        if self.stopping.is_set() and (self.plan.is_reversible or not self.progress.started):
            raise StoppedError

    # --- outcomes -------------------------------------------------------------------------------------------

    def _details(self, *, is_live: bool = True) -> str:
        """The last lines of every error."""
        progress, summary = self.progress, self.judge.summary()
        hosts = progress.not_rolled_back() + progress.out_of_service(is_live=is_live)
        return f"{hosts}\n  {summary}" if summary else hosts

    def _require_all_hosts(self) -> None:
        progress, release = self.progress, self.plan.target.id
        if not progress.failed:
            return
        details = progress.failures() + self._details()
        hint = f"Fix the hosts that are up, then run: {progress.resume}"
        if not progress.sound(self.plan.nodes):
            raise FailedError(f"No host has finished its switch to {release}:{details}", hint=hint)
        raise PartialError(
            f"Release {release} is on all hosts except {listed(progress.failed)}:{details}", hint=hint
        )

    def require_working(self) -> None:
        """Raises PartialError if the release that is now live fails."""
        progress = self.progress
        progress.problems += self.judge.still_failing()
        if progress.problems:
            raise PartialError(
                f"Release {self.plan.target.id} is live, but it fails:{progress.failures()}{self._details()}",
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
                f"\n  {error.message}{self._details()}",
                hint=f"Fix the cause, then retry it: {progress.resume}",
            ) from None
        for line in output.splitlines():
            progress.say(f"  {line}")
        progress.write("finished", host=plan.after_on, said=output[-OUTPUT_CHARACTERS:])

    def _revert(self, hosts: Sequence[str]) -> None:
        """Requests go back first, because the old workers may not know the tasks of the new servers."""
        progress = self.progress
        fallbacks = {host: self.plan.fallback(host) for host in hosts}
        serving = {host: release for host, release in fallbacks.items() if host in progress.switched}
        failures = progress.reasons(self.cluster.revert(serving, [POOLS]))
        self.judge.switched_back(hosts)
        others = {host: release for host, release in fallbacks.items() if host not in failures}
        failures |= progress.reasons(self.cluster.revert(others, PARTS))
        self.judge.stop_steering()
        progress.stranded |= failures
        progress.started = [host for host in progress.started if host not in hosts]
        progress.switched = [host for host in progress.switched if host not in hosts]
        for release in filter(None, dict.fromkeys(fallbacks.values())):
            reverted = [host for host in hosts if fallbacks[host] == release and host not in failures]
            progress.report(reverted, "rolled back", release)

    def _undo(self, hosts: Sequence[str]) -> None:
        progress = self.progress
        self._revert(hosts)
        if self.plan.live:  # a host that has died meanwhile would return with the failed release
            progress.left_out = self.mark_left_out(self.plan.live, {*progress.failed, *progress.stranded})

    def _touched(self) -> list[str]:
        return list(dict.fromkeys((*self.progress.started, *self.plan.switched_earlier)))

    def _reject(self) -> NoReturn:
        progress = self.progress
        if self.settings.on_failure == "hold":
            self._hold()
        if self.plan.is_reversible:
            self._roll_back()
        self._undo(progress.started)
        raise FailedError(
            f"Release {self.plan.target.id} failed:{progress.failures()}"
            f"\n  No host had another release to roll back to.{self._details(is_live=False)}",
            hint=f"Fix the cause, then run: {progress.retry}",
        )

    def _roll_back(self) -> NoReturn:
        progress, hosts = self.progress, self._touched()
        progress.write("rolling back", nodes=hosts)
        progress.say(f"Rolling back {listed(hosts)}")
        self._undo(hosts)
        if progress.migrations:
            progress.say("These migrations were not reverted:")
            for line in migrations.counted(progress.migrations):
                progress.say(f"  {line}")
        message = f"Release {self.plan.target.id} failed:{progress.failures()}"
        failing = [f"\n  The restored release fails too: {line}" for line in self.judge.still_failing()]
        if failing or progress.not_rolled_back():
            raise FailedError(
                f"{message}{''.join(failing)}{self._details(is_live=False)}",
                hint=f"Fix the cause (see `bulkhead status`), then run: {progress.retry}"
                f"{progress.or_roll_back}",
            )
        raise RolledBackError(
            f"{message}\n  All switched hosts were rolled back.{self._details(is_live=False)}",
            hint=f"Fix the cause, then run: {progress.retry}",
        )

    def _hold(self) -> NoReturn:
        """Leaves both releases running until the operator decides, except on hosts that cannot serve."""
        progress = self.progress
        broken = progress.failed.keys() - progress.rejected
        self._revert([host for host in progress.started if host in broken])
        progress.reasons(self.cluster.lease(progress.started, "end"))
        progress.write("held", nodes=list(progress.switched))
        raise HeldError(
            f"Release {self.plan.target.id} failed:{progress.failures()}\n  The deploy is on hold. "
            f"Switched servers: {listed(progress.switched)}.{self._details(is_live=False)}",
            hint=f"To continue: {progress.resume}{progress.or_roll_back}",
        )

    def _cancel(self) -> NoReturn:
        progress, outcome = self.progress, "This command has switched no host."
        if progress.started:
            self._undo(self._touched())
            outcome = "The switch was undone." if self.plan.is_reversible else "The switch is unfinished."
        raise CancelledError(
            f"Stopped (Ctrl-C) at step {progress.step} of {self.plan.steps}. {outcome}"
            f"{progress.failures()}{self._details(is_live=False)}",
            hint=f"To continue: {progress.resume}{progress.or_roll_back}",
        ) from None
