"""Tracks what each host of a rollout runs, and which have failed. Shows, records and summarizes that."""

import re
from collections.abc import Collection, Mapping, Sequence
from typing import Any

from bulkhead.cluster.ledger import Record
from bulkhead.cluster.traffic import unix_now
from bulkhead.errors import FATAL, Error, UnreachableError
from bulkhead.operations.commands.deploy.plan import DEPLOY, DeployPlan
from bulkhead.operations.commands.deploy.timeline import STATES, Event
from bulkhead.terminal.live import View

OUTPUT_CHARACTERS = 2000  # of a command's output and of a failure's reason, in the ledger


class Progress:
    def __init__(self, plan: DeployPlan, view: View, record: Record) -> None:
        self.plan, self.say = plan, view.say
        self._view, self._record = view, record
        self.started_at = unix_now()
        self.step = 0
        self.events: list[Event] = []
        self.started: list[str] = []  # hosts that run both releases
        # Servers whose requests go to the new one.
        self.switched = [host for host in plan.switched_earlier if plan.nodes[host].has_pools]
        self.failed: dict[str, str] = dict(plan.lost)  # with the reason
        self.rejected: set[str] = set()  # those of them that the canary analysis has failed
        self.down = {*plan.skipped, *plan.lost}
        self.problems: list[str] = []  # of the release, not of one host
        self.stranded: dict[str, str] = {}  # hosts that could not roll back, with the reason
        self.left_out: list[str] = []  # they catch up when they return

    def healthy(self, hosts: Collection[str]) -> list[str]:
        return [host for host in hosts if host not in self.failed]

    def next_step(self, hosts: Sequence[str] | str, description: str) -> None:
        self.step += 1
        self._view.step(
            self.step, self.plan.steps, hosts if isinstance(hosts, str) else names(hosts), description
        )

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
        for host, reason in self.reasons(results).items():
            self.fail(host, reason)
        return self.healthy(results)

    def reasons(self, results: Mapping[str, object]) -> dict[str, str]:
        """Returns the reason of each error. Raises one that must end the operation."""
        for result in results.values():
            if isinstance(result, FATAL):
                raise result
        self.down -= results.keys()
        self.down |= {host for host, result in results.items() if isinstance(result, UnreachableError)}
        return {host: result.reason for host, result in results.items() if isinstance(result, Error)}

    # --- parts of the final message ------------------------------------------------------------------------

    def failures(self) -> str:
        """Each cause once, with the hosts that it affects."""
        by_cause: dict[str, list[str]] = {}
        for host, reason in self.failed.items():
            by_cause.setdefault(re.sub(r"\n *Full output: .*", "", reason.replace(host, "")), []).append(host)
        causes = (f"{', '.join(hosts)}: {self.failed[hosts[0]]}" for hosts in by_cause.values())
        return "".join(f"\n  {line}" for line in (*causes, *self.problems))

    def command(self, *arguments: str) -> str:
        """A command that works now: it skips the hosts that are down, unless no server would remain."""
        has_server = any(node.has_pools and host not in self.down for host, node in self.plan.nodes.items())
        skip = ["--skip", ",".join(sorted(self.down))] if self.down and has_server else []
        return self.plan.command_line(*arguments, *skip)

    @property
    def retry(self) -> str:
        """The command that starts this operation again."""
        return self.command(self.plan.name)

    @property
    def resume(self) -> str:
        is_deploy = self.plan.operation == DEPLOY and not self.plan.keeps_release
        return self.command("deploy", "--resume") if is_deploy else self.retry

    @property
    def or_roll_back(self) -> str:
        """The end of a hint, if `bulkhead rollback` would undo this operation."""
        plan = self.plan
        has_earlier = plan.operation == DEPLOY and set(plan.before.values()) - {None, plan.target.id}
        return f". To roll back: {self.command('rollback')}" if has_earlier else ""

    def not_rolled_back(self) -> str:
        """Returns a line for each host that could not roll back, and will not catch up by itself."""
        hosts = (host for host in self.stranded if host not in self.left_out)
        return "".join(f"\n  {host} could not roll back: {self.stranded[host]}" for host in hosts)

    def out_of_service(self, *, is_live: bool = True) -> str:
        """Returns a line for each host that is out of service, with the command that restores it.

        `is_live`: the others have the new release and settings."""
        outlook = "When it reaches the others, it catches up before it serves again."
        if is_live and any(node.changed_settings for node in self.plan.nodes.values()):
            outlook = "It lacks the new settings. When it is back, run: bulkhead converge"
        lines = [f"Left out {host}. {outlook}" for host in self.left_out]
        lines += [
            f"{host} was drained by an operator, and stays drained. To undo: "
            + self.plan.command_line("undrain", host)
            for host in sorted(self.plan.drained)
        ]
        return "".join(f"\n  {line}" for line in lines)


def names(hosts: Sequence[str]) -> str:
    """The hosts, or their number if there are many."""
    return ", ".join(hosts) if len(hosts) <= 4 else f"{len(hosts)} hosts"
