"""The results of an acceptance test: which requests count, and whether the cluster has passed."""

import math
from collections.abc import Sequence
from dataclasses import dataclass, field
from enum import StrEnum

from bulkhead.config.inventory import Inventory
from bulkhead.operations.commands.drills.load import Sample

SHOWN_FAILURES = 10


class Outcome(StrEnum):
    PASSED = "passed"
    FAILED = "failed"
    UNTESTED = "not tested"


@dataclass(frozen=True)
class Check:
    name: str
    outcome: Outcome
    detail: str

    def __str__(self) -> str:
        return f"{self.outcome:10}  {self.name}: {self.detail}".replace("\n", "\n" + " " * 12)


@dataclass
class Reboot:
    """From the start of a host's reboot until it is back in all its tiers, in unix seconds."""

    host: str
    address: str  # the public address that goes down with it, if clients have another
    started: float
    returned: float = math.inf

    def explains(self, sample: Sample) -> bool:
        """Whether the request went to the host's own address while that was expected to be down."""
        overlaps = self.started <= sample.finished and sample.at <= self.returned
        return sample.address == self.address and overlaps


@dataclass
class Results:
    environment: str
    load: str  # for the report
    started: float = 0.0  # of the load
    finished: float = 0.0
    samples: Sequence[Sample] = ()
    reboots: list[Reboot] = field(default_factory=list)
    checks: dict[str, Check] = field(default_factory=dict)  # by name

    @property
    def counted(self) -> list[Sample]:
        """The requests that a healthy cluster must serve."""
        return [
            sample
            for sample in self.samples
            if sample.good or not any(reboot.explains(sample) for reboot in self.reboots)
        ]

    @property
    def verdict(self) -> str:
        outcomes = {check.outcome for check in self.checks.values()}
        if outcomes == {Outcome.PASSED}:
            return "passed"
        return "failed" if Outcome.FAILED in outcomes else "incomplete"


def address_lost_with(inventory: Inventory, host: str) -> str:
    """The host's own public address. Empty for a VIP, a provider's load balancer or the site's only address:
    those must keep serving."""
    own = {address.owner: address.address for address in inventory.own_addresses}
    return own.get(host, "") if len(own) > 1 and inventory.public == inventory.own_addresses else ""


def judge_reboot(reboot: Reboot, samples: Sequence[Sample], *, leaves_dns: bool) -> str:
    """What a completed reboot meant for clients, as text."""
    detail = f"Back in service after {reboot.returned - reboot.started:.0f} s."
    if lost := [sample.at for sample in samples if not sample.good and reboot.explains(sample)]:
        detail += (
            f" Requests to its own address failed for {max(lost) - min(lost):.0f} s ({len(lost)} in all)"
        )
        detail += ", while it was out of DNS." if leaves_dns else ". Without DNS failover, clients notice."
    return detail


def judge_requests(results: Results, allowed: float, *, is_single_host: bool) -> tuple[Outcome, str]:
    """`allowed`: the number of requests that may fail."""
    counted = results.counted
    failed = sorted((sample for sample in counted if not sample.good), key=lambda sample: sample.at)
    summary = f"{len(failed)} of {len(counted)} failed"
    if excused := len(results.samples) - len(counted):
        summary += f", besides the {excused} to a rebooting host"
    if is_single_host:
        return Outcome.UNTESTED, f"The site is down while its only host reboots: {summary}."
    if not results.reboots or not counted:
        return Outcome.UNTESTED, "No host was rebooted under load."
    slowest = max((sample.milliseconds for sample in counted if sample.good), default=0) / 1000
    lines = [f"{summary} (drill_failed allows {allowed:g}). The slowest response took {slowest:.1f} s."]
    lines += [f"{sample.address} {sample}" for sample in failed[:SHOWN_FAILURES]]
    return Outcome.PASSED if len(failed) <= allowed else Outcome.FAILED, "\n".join(lines)
