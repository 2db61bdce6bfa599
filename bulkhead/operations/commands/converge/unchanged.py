"""Finds the plays that have nothing to do, and records those that ran (ADR 41)."""

import json
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from bulkhead.cluster import recording
from bulkhead.cluster.connections import Connections
from bulkhead.cluster.programs import Probe
from bulkhead.config.inventory import Host, Inventory
from bulkhead.config.problem import listed
from bulkhead.errors import Error
from bulkhead.node.probes.converged import digest

PROBE = Probe("converged")
PROBE_SECONDS = 90
REASON_CHARACTERS = 70
SILENT = "no response"

Pending = dict[str, dict[str, str]]  # by play and host: why it must run; empty if only because others must


class Records:
    """The hosts' records of site.yml's plays. Preflight has written today's inputs into `directory`."""

    def __init__(
        self, inventory: Inventory, connections: Connections, directory: Path, variables: Mapping[str, Any]
    ) -> None:
        """`variables`: the extra variables of the run, which are inputs too."""
        self._inventory, self._connections, self._directory = inventory, connections, directory
        self._extra = json.dumps(variables, sort_keys=True)
        self._read_inputs()

    def _read_inputs(self) -> None:
        plays = json.loads((self._directory / recording.INPUTS).read_text())
        self._independent = {name for name, play in plays.items() if play["independent"]}
        self._parts = {name: play["part_of"] for name, play in plays.items() if "part_of" in play}
        self._inputs: dict[str, dict[str, str]] = {
            name: {host: own and digest(own + self._extra) for host, own in play["digests"].items()}
            for name, play in plays.items()
        }

    def everything(self) -> Pending:
        return {play: dict.fromkeys(hosts, "") for play, hosts in self._inputs.items() if hosts}

    def others(self, pending: Pending) -> dict[str, list[str]]:
        """The hosts of each play that are not pending."""
        return {
            play: [host for host in hosts if host not in pending.get(play, ())]
            for play, hosts in self._inputs.items()
        }

    def pending(self, *, besides: Pending | None = None) -> Pending:
        """Compares the hosts with their records."""
        candidates = {play: set(hosts) for play, hosts in self.others(besides or {}).items()}

        def verify(host: Host) -> dict[str, str]:
            plays = (play for play, hosts in candidates.items() if host.name in hosts)
            return self._call(host, verify={play: self._inputs[play][host.name] for play in plays})

        results = self._connections.map_hosts(self._inventory.everyone.values(), verify)
        pending = {}
        for play, hosts in self._inputs.items():
            reasons = {}
            for host in filter(candidates[play].__contains__, hosts):
                result = results.get(host)
                reasons[host] = result[play] if isinstance(result, dict) else SILENT
            if differing := {host: reason for host, reason in reasons.items() if reason}:
                pending[play] = (
                    differing if play in self._independent else dict.fromkeys(hosts, "") | differing
                )
        for part in self._parts.keys() & pending.keys():  # it runs inside its play
            play = self._parts[part]
            pending[play] = dict.fromkeys(pending[part], "") | pending.get(play, {})
        return {play: pending[play] for play in self._inputs if play in pending}

    def forget(self, pending: Pending) -> None:
        """Removes the records of plays that are about to run, on the hosts that respond."""

        def remove(host: Host) -> None:
            self._call(host, save={play: None for play, hosts in pending.items() if host.name in hosts})

        silent = {host for hosts in pending.values() for host, reason in hosts.items() if reason == SILENT}
        hosts = [host for name, host in self._inventory.everyone.items() if name not in silent]
        self._connections.map_hosts(hosts, remove)

    def unfinished(self, ran: Pending) -> list[str]:
        """The plays that did not reach their end, each with those hosts. Call it before `save`."""
        checks = {host: recording.read(self._directory, host) for host in set().union(*ran.values())}
        plays = {
            play: [host for host in hosts if recording.END_OF_PLAY not in checks[host].get(play, ())]
            for play, hosts in ran.items()
        }
        return [f"{play} ({listed(hosts)})" for play, hosts in plays.items() if hosts]

    def save(self, ran: Pending) -> dict[str, Error]:
        """Records the plays on the hosts that reached their end. Returns the failures by host."""
        finished = self._directory / recording.FINISHED
        if not finished.exists():
            return {}
        unreachable = json.loads(finished.read_text())
        finished.unlink()
        self._read_inputs()  # as the run saw them: the operator may have edited the project meanwhile
        # Without some of its hosts, a play may have left work for later.
        plays = [play for play in ran if play in self._independent or not unreachable]

        def store(host: Host) -> None:
            checks = recording.take(self._directory, host.name)
            own = (play for play in plays if host.name in ran[play])
            self._call(host, save={play: self._record(play, host, checks.get(play, [])) for play in own})

        hosts = [host for name, host in self._inventory.everyone.items() if name not in unreachable]
        results = self._connections.map_hosts(hosts, store)
        return {host: result for host, result in results.items() if isinstance(result, Error)}

    def _record(self, play: str, host: Host, checks: list[recording.Check]) -> dict[str, Any] | None:
        inputs = self._inputs.get(play, {}).get(host.name)
        if not inputs or recording.END_OF_PLAY not in checks:
            return None
        # Checks that never pass come first, so that no other is evaluated in vain.
        checks = sorted(checks, key=lambda check: check.kind not in (recording.UNCOVERED, recording.CHANGED))
        checks.remove(recording.END_OF_PLAY)
        return {"inputs": inputs, "checks": [list(check) for check in checks]}

    def _call(self, host: Host, **request: Mapping[str, Any]) -> dict[str, str]:
        if not any(request.values()):
            return {}
        request = {"save": {}, "verify": {}, **request}
        result = PROBE.run(self._connections, host, secrets=request, seconds=PROBE_SECONDS)
        return dict(json.loads(result.stdout))


def describe(pending: Pending) -> list[str]:
    """One line for each play: its hosts, and the first reason."""
    lines = []
    for play, reasons in pending.items():
        if not (hosts := [host for host, reason in reasons.items() if reason]):
            continue  # only one of its parts has work
        # bulkhead_check starts its commands with a comment that names the role.
        reason = re.sub(r"(?s)^[a-z ]+ of # (.*?)\n.*", r"live state of \1", reasons[hosts[0]])
        reason = " ".join(reason.split())
        reason = reason if len(reason) <= REASON_CHARACTERS else f"{reason[:REASON_CHARACTERS]}..."
        lines.append(f"  {play} ({listed(hosts)}): {reason}")
    return lines
