"""Collects findings: each has a code, a subject, a message and the command to run next.

A finding is a cause. The effects of an unreachable host appear on the screen, but are findings only if the
cluster as a whole lacks something.
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import asdict, dataclass, field
from typing import Any

from bulkhead.cluster.ssh_settings import ssh_command
from bulkhead.config.command_line import CommandLine
from bulkhead.config.inventory import Inventory
from bulkhead.config.problem import listed
from bulkhead.status import codes
from bulkhead.status.codes import Code
from bulkhead.status.host_facts import Facts, HostFacts

UNKNOWN = "?"
# Facts that depend on the host alone: if one times out, the host is busy.
OF_THE_HOST = {"host", "units", "release", "addresses", "disks", "certificates", "version"}


@dataclass(frozen=True)
class Finding:
    outage: bool  # clients are affected
    what: str
    hint: str
    late: bool = False  # a timeout: perhaps nothing is wrong
    code: str = ""
    severity: str = ""
    tier: str = ""
    subject: str = ""  # several names are separated by commas

    @classmethod
    def of(cls, code: Code, subject: str | Iterable[str], message: str, hint: str) -> Finding:
        outage, late = code.severity == codes.CRITICAL, code.severity == codes.UNKNOWN
        names = subject if isinstance(subject, str) else ",".join(subject)
        return cls(outage, message, hint, late, code.name, code.severity, code.tier, names)

    def data(self) -> dict[str, Any]:
        """For `--json`."""
        return {**asdict(self), "mend": self.hint}  # its released name

    @property
    def rank(self) -> tuple[bool, bool]:
        """The worst sorts first."""
        return not self.outage, self.late


@dataclass
class Audit:
    inventory: Inventory
    facts: Facts
    findings: list[Finding] = field(default_factory=list)
    notices: list[Finding] = field(default_factory=list)  # they do not affect the exit code
    non_members: set[tuple[str, str]] = field(default_factory=set)  # group and host; see membership.py
    retired: set[str] = field(default_factory=set)  # hosts that are deliberately out of service
    back_ends: Mapping[str, Callable[..., Any]] = field(default_factory=dict)  # those of every TierStatus
    behind: set[str] = field(default_factory=set)  # hosts that have missed a deploy

    def report(self, code: Code, subject: str | Iterable[str], message: str, hint: str) -> None:
        """Adds a finding or a notice. A host in several tiers gets the same finding only once."""
        finding = Finding.of(code, subject, message, hint)
        if code.severity == codes.NOTICE:
            self.notices.append(finding)
        elif not finding.outage and (
            (code.tier, finding.subject) in self.non_members or finding.subject in self.retired
        ):
            return  # that the host has not joined, or has left, is the cause
        elif not finding.outage and code.tier in (codes.APP, codes.WORK) and finding.subject in self.behind:
            return
        elif not any((other.code, other.what) == (finding.code, message) for other in self.findings):
            self.findings.append(finding)

    def late(self, nodes: list[HostFacts]) -> None:
        """Adds one finding for all hosts: if many time out, the cause is this machine or the network."""
        seconds = max(timeout for node in nodes for timeout in node.late.values())
        hosts = [node.host for node in nodes]
        message = f"{listed(hosts)} did not respond within {seconds:g} s. Check again; if this persists:"
        self.report(Code.host_timeout, hosts, message, self.on(hosts[0], "uptime"))

    def silent(
        self, node: HostFacts, part: str, message: str, hint: str, code: Code = Code.service_stopped
    ) -> None:
        """Reports a service that does not respond: it has stopped, or has timed out."""
        if part not in node.late:
            self.report(code, node.host, message, hint)
        elif not self.busy(node):
            message = (
                f"{node.host}: {part} did not respond within {node.late[part]:g} s. "
                "Check again; if this persists:"
            )
            self.report(Code.service_timeout, node.host, message, hint)

    @property
    def worst_first(self) -> tuple[Finding, ...]:
        return tuple(sorted(self.findings, key=lambda finding: finding.rank))

    @property
    def environment(self) -> str:
        """The subject of findings about the cluster itself."""
        return self.inventory.environment_name

    @property
    def application(self) -> str:
        return str(self.inventory.application.get("name", ""))

    @property
    def pools(self) -> dict[str, Any]:
        """The application's pools, by their names on the load balancers."""
        pools = self.inventory.application.get("pools", {})
        return {self.inventory.footprint.pool(name): pool for name, pool in pools.items()}

    def nodes(self, group: str) -> list[HostFacts]:
        """The group's hosts that were probed: `bulkhead queues` skips some."""
        nodes = self.facts.nodes
        return [nodes[host.name] for host in self.inventory.hosts(group) if host.name in nodes]

    def members(self, group: str) -> list[HostFacts]:
        """The group's hosts, without those that have not joined its cluster."""
        return [node for node in self.nodes(group) if (group, node.host) not in self.non_members]

    def reached(self, group: str) -> list[HostFacts]:
        return [node for node in self.nodes(group) if node.unreachable is None]

    def no_releases(self, node: HostFacts, playbook: str) -> None:
        if not self.busy(node):
            message = f"{node.host} cannot list its releases: {node.unknown.get('release', UNKNOWN)}"
            self.report(Code.releases_unreadable, node.host, message, self.converge(playbook, node.host))

    def busy(self, node: HostFacts) -> bool:
        """Whether the host itself timed out. That is already reported, and says nothing about its
        services."""
        return not OF_THE_HOST.isdisjoint(node.late)

    def any_busy(self, group: str, part: str = "") -> bool:
        """Whether a host of the group, or this fact of it, timed out. Its services then cannot count as
        missing."""
        return any(self.busy(node) or part in node.late for node in self.nodes(group))

    # --- hints ---

    @property
    def command_line(self) -> CommandLine:
        return CommandLine(self.application if self.inventory.has_several else "")

    def on(self, host: str, command: str) -> str:
        return f"{ssh_command(self.inventory.host(host))} {command}"

    def journal(self, host: str, unit: str) -> str:
        return f"bulkhead logs {host} --unit {self.inventory.footprint.unit(unit)}"

    def patronictl(self, host: str, arguments: str = "list") -> str:
        return self.on(host, f"sudo patronictl {arguments}")

    def bring_back(self, host: str) -> str:
        if host not in self.inventory.everyone:
            return f"start {host}, and add it to the inventory again"
        return "bulkhead lab.up" if self.in_lab else ssh_command(self.inventory.host(host))

    def converge(self, playbook: str, host: str = "") -> str:
        if self.in_lab:
            return "bulkhead lab.up"
        tier = "" if playbook == "site" else f" {playbook}"
        return f"bulkhead converge{tier}" + (f" --limit {host}" if host else "")

    @property
    def in_lab(self) -> bool:
        return str(self.inventory.variables.get("lab_state", "")).endswith("/.lab")
