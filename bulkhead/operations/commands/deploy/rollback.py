"""Rolls back a failed deploy: every switched host returns to its previous release."""

from __future__ import annotations

from dataclasses import replace

from bulkhead.config.problem import listed
from bulkhead.errors import FATAL, FailedError, RolledBackError
from bulkhead.operations.commands.deploy.node import in_parallel
from bulkhead.operations.commands.deploy.progress import OUTPUT_CHARACTERS, Progress


class Rollback:
    def __init__(self, progress: Progress) -> None:
        self._progress, self._plan = progress, progress.plan

    def run(self) -> None:
        """Always raises: RolledBackError, or FailedError if a host could not roll back."""
        progress, target = self._progress, self._plan.target.id
        command_line = self._plan.command_line
        progress.going_back = True
        # A host that already had this release and these settings has nothing to roll back.
        switched = [
            host
            for host in reversed(progress.switched)
            if self._plan.before.get(host) != target or self._plan.nodes[host].changed_settings
        ]
        hosts = [*switched, *self._unfinished()]
        progress.write("rolling back", nodes=hosts)
        progress.say(f"Rolling back {listed(hosts)}" if hosts else "No other host needs a rollback")
        width = max((batch.at_once for batch in self._plan.batches), default=1)
        for start in range(0, len(hosts), width):
            in_parallel(self.switch_back, hosts[start : start + width])
        progress.sweep()
        remaining = [host for host in hosts if host in progress.switched]
        restored = {release for release in self._plan.before.values() if release}
        if len(restored) == 1:  # a host that has died meanwhile would return with the failed release
            progress.mark_left_out(restored.pop())
        # Counted only now: requests reached the release until its last host was drained.
        details = progress.failures() + progress.cost() + progress.migrations_that_stay()
        message = f"Release {target} failed:{details}"
        if stranded := sorted({*remaining, *progress.not_serving, *progress.switcher.left_drained}):
            if not any(map(self._plan.before.get, stranded)):
                raise FailedError(
                    f"{message}{progress.out_of_service()}",
                    hint=f"Fix the cause, then run: {command_line('deploy')}",
                )
            raise FailedError(
                f"{message}\n  Not rolled back: {listed(stranded)}.{progress.out_of_service()}",
                hint=f"Check them with `bulkhead status`, then run: {command_line('rollback')}",
            )
        raise RolledBackError(
            f"{message}\n  All switched hosts were rolled back.{progress.out_of_service()}",
            hint=f"Fix the cause, then deploy again. To see what runs where, run: {command_line('releases')}",
        )

    def switch_back(self, host: str) -> None:
        progress, node = self._progress, self._plan.nodes[host]
        before = self._plan.rollback_target(node)
        if before is None:
            progress.say(f"{host} has no previous release, so it keeps {self._plan.target.id}")
            return
        progress.show(host, "rolling back")
        held = host in self._plan.held
        try:
            # Not stoppable: after Ctrl-C the host would return to its pools with the bad release.
            progress.switcher.switch(
                replace(node, current=self._plan.target.id), before, held=held, stoppable=False
            )
        except FATAL:
            raise
        except FailedError as error:
            progress.not_serving.add(host)
            progress.say(f"FAILED {host}: its rollback failed: {error.message}")
            progress.write("failure", host=host, said=error.message[-OUTPUT_CHARACTERS:])
        else:
            progress.went_back(host, before.id)

    def _unfinished(self) -> list[str]:
        """Returns the hosts that run an earlier, unfinished deploy's release and are not switched yet."""
        return [
            host
            for host, node in self._plan.nodes.items()
            if host not in (*self._progress.switched, *self._progress.failed)
            and (before := self._plan.rollback_target(node)) is not None
            and before.id != node.current
        ]
