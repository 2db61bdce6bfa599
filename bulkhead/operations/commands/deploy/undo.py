"""Ends a rollout that has failed or was interrupted. It leaves a release serving that fits the schema."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import NoReturn

from bulkhead.config.problem import listed
from bulkhead.errors import CancelledError, FailedError, HeldError, PartialError, RolledBackError
from bulkhead.node.release.services import PARTS, POOLS
from bulkhead.node.schema.plan import LIVE, PAUSE, READY, UNKNOWN, SchemaPlan
from bulkhead.operations.commands.deploy import plan_text, prune
from bulkhead.operations.commands.deploy.left_out import Marker
from bulkhead.operations.commands.deploy.migrate import Migrator, PauseError
from bulkhead.operations.commands.deploy.plan import DeployPlan
from bulkhead.operations.commands.deploy.progress import Progress
from bulkhead.operations.commands.deploy.verification.verifier import Verifier
from bulkhead.operations.tiers.application.cluster import DeployCluster

KEEP_ALL = 10**6  # releases


@dataclass(frozen=True)
class Undo:
    plan: DeployPlan
    cluster: DeployCluster
    verifier: Verifier
    progress: Progress
    mark_left_out: Marker
    migrator: Migrator

    def details(self, *, is_live: bool = True) -> str:
        """The last lines of every error."""
        progress, summary = self.progress, self.verifier.summary()
        hosts = progress.not_rolled_back() + progress.out_of_service(is_live=is_live)
        return f"{hosts}\n  {summary}" if summary else hosts

    # --- how the command ends -------------------------------------------------------------------------------

    def reject(self, *, holds: bool) -> NoReturn:
        """The release is bad, or too many hosts have failed. `holds`: the operator decides what follows."""
        progress = self.progress
        failed = f"Release {self.plan.target.id} failed:{progress.failures()}"
        if holds and not self.migrator.is_holding:
            self._hold(failed)
        if self.plan.is_reversible or self.plan.pauses:
            self._roll_back(failed)
        self._undo(progress.started, failed)
        fixtures = f". To load data that it needs, run: {self.plan.command_line('app.run', 'COMMAND')}"
        raise FailedError(
            f"{failed}\n  No host had another release to roll back to.{self.details(is_live=False)}",
            hint=f"Fix the cause, then run: {progress.retry}{fixtures * self.plan.is_first}",
        )

    def abandon(self, error: PauseError) -> NoReturn:
        """The pause has failed before the new release served."""
        progress = self.progress
        failed = error.message + progress.failures()
        self._undo(self._affected_hosts(), failed)
        raise FailedError(
            f"{failed}\n  No host was switched.{self.details(is_live=False)}",
            hint=f"Fix the cause, then run: {progress.retry}",
        ) from None

    def cancel(self) -> NoReturn:
        progress, outcome = self.progress, "This command has switched no host."
        stopped = f"Stopped (Ctrl-C) at step {progress.step} of {self.plan.steps}."
        if progress.started:
            self._undo(self._affected_hosts(), stopped)
            outcome = "The switch was undone." if self.plan.is_reversible else "The switch is unfinished."
        raise CancelledError(
            f"{stopped} {outcome}{progress.failures()}{self.details(is_live=False)}",
            hint=f"To continue: {progress.resume}{progress.or_roll_back}",
        ) from None

    def _roll_back(self, failed: str) -> NoReturn:
        progress, hosts = self.progress, self._affected_hosts()
        self._undo(hosts, failed, announces=True)
        failing = [f"\n  The restored release fails too: {line}" for line in self.verifier.still_failing()]
        if failing or progress.not_rolled_back():
            raise FailedError(
                f"{failed}{''.join(failing)}{self.details(is_live=False)}",
                hint=f"Fix the cause (see `bulkhead status`), then run: {progress.retry}"
                f"{progress.or_roll_back}",
            )
        unknown = self.migrator.has_migrated and self.plan.schema.way == UNKNOWN
        raise RolledBackError(
            f"{failed}\n  All switched hosts were rolled back.{' The migration was not undone.' * unknown}"
            f"{self.details(is_live=False)}",
            hint=f"Fix the cause, then run: {progress.retry}",
        )

    def _hold(self, failed: str) -> NoReturn:
        """Leaves both releases running until the operator decides, except on hosts that cannot serve."""
        progress = self.progress
        broken = progress.failed.keys() - progress.rejected
        self.leave_out([host for host in progress.started if host in broken])
        progress.reasons(self.cluster.lease(progress.started, "end"))
        progress.write("held", nodes=list(progress.switched))
        raise HeldError(
            f"{failed}\n  The deploy is on hold. "
            f"Switched servers: {listed(progress.switched)}.{self.details(is_live=False)}",
            hint=f"To continue: {progress.resume}{progress.or_roll_back}",
        )

    def _keep_new_release(self, failed: str, schema: SchemaPlan) -> NoReturn:
        """The previous release cannot return, so the new one serves if it can."""
        plan, progress, release = self.plan, self.progress, self.plan.target.id
        why = plan_text.indented([*schema.losses, *schema.slow] if schema.way == PAUSE else schema.reasons)
        failed = "\n".join([failed, f"  Release {plan.previous} does not fit the schema any more:", *why])
        choices = [f"deploy a fix: {progress.command('deploy')}"]
        if schema.way in (PAUSE, LIVE):
            rollback = progress.command("rollback", str(plan.previous), *plan_text.consents(schema))
            choices.append(f"roll back at that cost: {rollback}")
        if restore := self.migrator.restore_command:
            choices.append(f"discard every write since the migration: {restore}, then roll back")
        hint = "Choose one:" + "".join(f"\n    {choice}" for choice in choices)
        hosts = [host for host in progress.started if host not in progress.down]
        hosts = [host for host in hosts if host not in progress.failed.keys() - progress.rejected]
        hosts = hosts if hosts and self.migrator.fits_new_release() else []
        if self.migrator.is_holding:
            unready = progress.reasons(self.migrator.reopen(release, hosts))
            hosts = [host for host in hosts if host not in unready]
        if not any(plan.nodes[host].has_pools for host in hosts):
            self.migrator.end_pause(is_serving=False)
            raise FailedError(
                f"{failed}\n  NO RELEASE SERVES: users get the maintenance page."
                f"{self.details(is_live=False)}",
                hint=hint,
            ) from None
        self.migrator.end_pause()
        self.verifier.stop_steering()
        progress.reasons(self.cluster.flip(hosts, release, *PARTS))
        progress.reasons(self.cluster.finish(hosts, release, KEEP_ALL, prune.spared(plan)))
        progress.left_out = self.mark_left_out(release, set(progress.failed) - set(hosts))
        raise PartialError(f"{failed}\n  Release {release} stays live.{self.details()}", hint=hint) from None

    # --- what the hosts do ----------------------------------------------------------------------------------

    def leave_out(self, hosts: Sequence[str]) -> None:
        """Hosts that have failed return to their release. After a pause, their lease makes them try again."""
        if self.plan.pauses:
            self.progress.started = [host for host in self.progress.started if host not in hosts]
        else:
            self._revert(hosts)

    def _affected_hosts(self) -> list[str]:
        return list(dict.fromkeys((*self.progress.started, *self.plan.switched_earlier)))

    def _undo(self, hosts: Sequence[str], failed: str, *, announces: bool = False) -> None:
        """Raises an error that starts with `failed` if the hosts cannot return."""
        plan, progress, migrator = self.plan, self.progress, self.migrator
        schema = migrator.for_previous_release()
        if schema.way not in (READY, UNKNOWN, LIVE, PAUSE) or plan_text.consents(schema):
            self._keep_new_release(failed, schema)
        if announces:
            progress.write("rolling back", nodes=hosts)
            progress.say(f"Rolling back {listed(hosts)}")
        if plan.previous and schema.way in (LIVE, PAUSE):
            try:
                migrator.migrate_back(plan.previous, schema)
            except PauseError as error:
                self._keep_new_release(failed, SchemaPlan(UNKNOWN, [error.message]))
        if plan.previous and migrator.is_holding:  # the revert reports its failures
            migrator.reopen(plan.previous, [host for host in hosts if plan.fallback(host) == plan.previous])
        migrator.end_pause()
        self._revert(hosts)
        if plan.live:  # a host that has died meanwhile would return with the failed release
            progress.left_out = self.mark_left_out(plan.live, {*progress.failed, *progress.stranded})

    def _revert(self, hosts: Sequence[str]) -> None:
        """Requests go back first, because the old workers may not know the tasks of the new servers."""
        progress = self.progress
        fallbacks = {host: self.plan.fallback(host) for host in hosts}
        serving = {host: release for host, release in fallbacks.items() if host in progress.switched}
        failures = progress.reasons(self.cluster.revert(serving, [POOLS]))
        self.verifier.switched_back(hosts)
        others = {host: release for host, release in fallbacks.items() if host not in failures}
        failures |= progress.reasons(self.cluster.revert(others, PARTS))
        self.verifier.stop_steering()
        progress.stranded |= failures
        progress.started = [host for host in progress.started if host not in hosts]
        progress.switched = [host for host in progress.switched if host not in hosts]
        for release in filter(None, dict.fromkeys(fallbacks.values())):
            reverted = [host for host in hosts if fallbacks[host] == release and host not in failures]
            progress.report(reverted, "rolled back", release)
