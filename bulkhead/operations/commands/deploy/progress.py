"""Tracks what each host of a rollout runs, and which have failed. Shows, records and summarizes that."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from typing import Any

from bulkhead.cluster.ledger import Record
from bulkhead.cluster.traffic import unix_now
from bulkhead.errors import FATAL, Error
from bulkhead.operations.commands.deploy.plan import ROLLBACK, DeployPlan
from bulkhead.operations.commands.deploy.timeline import STATES, Event
from bulkhead.terminal.live import View

OUTPUT_CHARACTERS = 2000  # of a command's output and of a failure's reason, in the ledger


class Progress:
    def __init__(self, plan: DeployPlan, view: View, record: Record) -> None:
        self.plan, self.say = plan, view.say
        self._view, self._record = view, record
        self.step = 0
        self.events: list[Event] = []
        self.started: list[str] = []  # hosts that run both releases
        self.switched: list[str] = []  # servers whose requests go to the new one
        self.failed: dict[str, str] = dict(plan.lost)  # with the reason
        self.problems: list[str] = []  # of the release, not of one host
        self.stranded: dict[str, str] = {}  # hosts that could not roll back, with the reason
        self.left_out: list[str] = []  # they catch up when they return
        self.migrations = list(plan.ran)

    def sound(self, hosts: Collection[str]) -> list[str]:
        return [host for host in hosts if host not in self.failed]

    def next_step(self, hosts: Sequence[str] | str, what: str) -> None:
        self.step += 1
        self._view.step(self.step, self.plan.steps, hosts if isinstance(hosts, str) else names(hosts), what)

    def write(self, event: str, **fields: Any) -> None:
        """Writes an entry to the ledger."""
        self._record(event, step=self.step, steps=self.plan.steps, **fields)

    def report(self, hosts: Sequence[str], state: str, release: str | None = None) -> None:
        """Reports the hosts' new state to the ledger, the screen and the timeline."""
        if hosts:
            self.write(state, hosts=list(hosts), **({"release": release} if release else {}))
        for host in hosts:
            if state in STATES:
                self.events.append(Event(unix_now(), host, state))
            self._view.node(host, release, state)

    def fail(self, host: str, reason: str) -> None:
        self.failed[host] = reason  # the final message shows it
        self.events.append(Event(unix_now(), host, "failed"))
        self._view.node(host, state="failed")
        self.write("failure", host=host, said=reason[-OUTPUT_CHARACTERS:])

    def succeeded(self, results: Mapping[str, object]) -> list[str]:
        """Returns the hosts whose result is no error, and records the others as failed."""
        for host, reason in reasons(results).items():
            self.fail(host, reason)
        return self.sound(results)

    # --- parts of the final message ------------------------------------------------------------------------

    def failures(self) -> str:
        """Each cause once, with the hosts that it affects."""
        by_cause: dict[str, list[str]] = {}
        for host, reason in self.failed.items():
            by_cause.setdefault(re.sub(r"\n *Full output: .*", "", reason.replace(host, "")), []).append(host)
        causes = (f"{', '.join(hosts)}: {self.failed[hosts[0]]}" for hosts in by_cause.values())
        return "".join(f"\n  {line}" for line in (*causes, *self.problems))

    def command(self, *arguments: str) -> str:
        """A command that works now: it skips the hosts that are down."""
        down = sorted({*self.plan.skipped, *self.plan.lost, *self.left_out})
        return self.plan.command_line(*arguments, *(["--skip", ",".join(down)] if down else []))

    @property
    def retry(self) -> str:
        """The command that starts this operation again."""
        return self.command("settings.apply" if self.plan.keeps_release else self.plan.operation)

    @property
    def resume(self) -> str:
        return self.retry if self.plan.operation == ROLLBACK else self.command("deploy", "--resume")

    @property
    def resume_or_roll_back(self) -> str:
        return f"To continue: {self.resume}. To roll back: {self.command('rollback')}"

    def out_of_service(self, *, has_new_settings: bool = False) -> str:
        """Returns a line for each host that is out of service, with the command that restores it."""
        outlook = "When it reaches the others, it catches up before it serves again."
        if has_new_settings:
            outlook = "It lacks the new settings. When it is back, run: bulkhead converge"
        lines = [f"Left out {host}. {outlook}" for host in self.left_out]
        lines += [
            f"{host} was drained by an operator, and stays drained. To undo: "
            + self.plan.command_line("undrain", host)
            for host in sorted(self.plan.held)
        ]
        return "".join(f"\n  {line}" for line in lines)


def reasons(results: Mapping[str, object]) -> dict[str, str]:
    """Returns the reason of each error. Raises one that must end the operation."""
    for result in results.values():
        if isinstance(result, FATAL):
            raise result
    return {host: result.reason for host, result in results.items() if isinstance(result, Error)}


def names(hosts: Sequence[str]) -> str:
    """The hosts, or their number if there are many."""
    return ", ".join(hosts) if len(hosts) <= 4 else f"{len(hosts)} hosts"
