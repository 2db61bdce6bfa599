"""A drill's observations, and what follows from them: owners over time, gaps, and dropped connections."""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import pairwise

from bulkhead.config.inventory import VirtualAddress
from bulkhead.operations.commands.drills.load import OPENING, Sample

# A load balancer reports its addresses four times a second, and a report is valid until the next one is due.
# After SILENT_SECONDS without one, it counts as silent: it is frozen, powered off or unreachable.
CLAIM_SECONDS, SILENT_SECONDS = 0.25, 0.8
# A gap is shown if it is this many times the usual interval between responses. Twice happens by chance.
NOTABLE = 3


@dataclass(frozen=True, slots=True)
class Claim:
    """The addresses that a load balancer reported as its own at one moment."""

    at: float
    host: str
    owns: frozenset[str]


@dataclass(frozen=True, slots=True)
class PacketPath:
    """From `at` on, this machine's packets for an address go to this load balancer."""

    at: float
    address: str
    host: str


@dataclass(frozen=True)
class OwnerPeriod:
    """The owners of an address during a period. `silent`: the owner has stopped reporting, and no other host
    has reported the address since."""

    started: float
    finished: float
    owners: tuple[str, ...]
    silent: bool = False

    @property
    def seconds(self) -> float:
        return self.finished - self.started


@dataclass
class Recording:
    addresses: tuple[VirtualAddress, ...]
    balancers: tuple[str, ...]
    struck: str
    before: Mapping[str, str]  # address's name -> owner
    started: float = 0.0
    fault_at: float = 0.0
    healed_at: float = 0.0
    finished: float = 0.0
    moments: tuple[str, str] = ("fault", "healed")  # what fault_at and healed_at are called in the report
    samples: list[Sample] = field(default_factory=list)
    claims: list[Claim] = field(default_factory=list)
    reached: list[PacketPath] = field(default_factory=list)
    pauses: Sequence[tuple[float, float]] = ()  # of requests, while an internal VIP's connections are closed

    def elsewhere(self) -> set[str]:
        """Addresses of the other load balancers. Their clients should be unaffected."""
        return {vip.address for vip in self.addresses if self.before[vip.name] != self.struck}


def spans(recording: Recording, address: str) -> list[OwnerPeriod]:
    """The owners of the address throughout the drill, without gaps."""
    claims = [_claims(recording, host, address) for host in recording.balancers]
    edges = {recording.started, recording.finished}
    edges |= {edge for periods in claims for start, end, _ in periods for edge in (start, end)}
    periods: list[OwnerPeriod] = []
    for start, end in pairwise(
        sorted(edge for edge in edges if recording.started <= edge <= recording.finished)
    ):
        reporting: list[str] = []
        silent: list[str] = []
        for host, claimed in zip(recording.balancers, claims, strict=True):
            reports = next((reports for first, last, reports in claimed if first <= start < last), None)
            if reports is not None:
                (reporting if reports else silent).append(host)
        period = OwnerPeriod(start, end, tuple(reporting or silent), silent=not reporting and bool(silent))
        if periods and (periods[-1].owners, periods[-1].silent) == (period.owners, period.silent):
            periods[-1] = OwnerPeriod(periods[-1].started, end, period.owners, period.silent)
        else:
            periods.append(period)
    return periods


def _claims(recording: Recording, host: str, address: str) -> list[tuple[float, float, bool]]:
    """The periods in which the load balancer had the address: start, end, and whether it was reporting."""
    claims = sorted((claim for claim in recording.claims if claim.host == host), key=lambda claim: claim.at)
    periods: list[tuple[float, float, bool]] = []
    end = Claim(recording.finished, host, frozenset())
    for claim, following in pairwise([*claims, end]):
        if address not in claim.owns:
            continue
        valid_until = following.at
        if following.at - claim.at > SILENT_SECONDS:
            valid_until = claim.at + CLAIM_SECONDS
        if periods and periods[-1][1:] == (claim.at, True):
            periods[-1] = (periods[-1][0], valid_until, True)
        else:
            periods.append((claim.at, valid_until, True))
        if valid_until < following.at:
            periods.append((valid_until, following.at, False))
    return periods


def overlap(recording: Recording, address: str) -> float:
    """Seconds in which more than one load balancer reported the address as its own."""
    return sum(period.seconds for period in spans(recording, address) if len(period.owners) > 1)


def gap(samples: Iterable[Sample], address: str, started: float, finished: float) -> tuple[float, float]:
    """The start and end of the longest time without a successful response on a new connection to the
    address."""
    good = sorted(
        sample.finished
        for sample in samples
        if sample.address == address and sample.kind in OPENING and sample.good
    )
    inside = [at for at in good if started < at < finished]
    # The last successful response before `started` counts too: the gap may have started there.
    edges = [max((at for at in good if at <= started), default=started), *inside, finished]
    return max(pairwise(edges), key=lambda pair: pair[1] - pair[0])


def gaps(recording: Recording) -> dict[str, tuple[float, float]]:
    """The longest gap of each address that got requests."""
    requested = {sample.address for sample in recording.samples if sample.kind in OPENING}
    return {
        vip.address: gap(recording.samples, vip.address, recording.fault_at, recording.finished)
        for vip in recording.addresses
        if vip.address in requested
    }


def resolution(recording: Recording, address: str) -> float:
    """The median seconds between responses before the fault, which limits the precision of a gap."""
    good = sorted(
        sample.finished
        for sample in recording.samples
        if sample.address == address
        and sample.kind in OPENING
        and sample.good
        and sample.finished < recording.fault_at
    )
    steps = sorted(later - earlier for earlier, later in pairwise(good))
    return steps[len(steps) // 2] if steps else 0.0


def notable_gap(recording: Recording) -> tuple[str, float, float] | None:
    """The longest gap: the address's name, start and end. None if no gap stands out from the usual interval
    between responses."""
    names = {vip.address: vip.name for vip in recording.addresses}
    notable = [
        (names[address], started, finished)
        for address, (started, finished) in gaps(recording).items()
        if finished - started > NOTABLE * resolution(recording, address)
    ]
    return max(notable, key=lambda gap: gap[2] - gap[1], default=None)


def since_fault(recording: Recording, samples: Sequence[Sample]) -> list[Sample]:
    return [sample for sample in samples if sample.finished >= recording.fault_at]


def failed(recording: Recording) -> Counter[str]:
    """Failed requests, by kind. `broken` counts those on dropped connections."""
    return Counter(
        sample.kind
        for sample in since_fault(recording, recording.samples)
        if not sample.good and (sample.kind in OPENING or not sample.broken)
    )


def broken(recording: Recording, addresses: Iterable[str] | None = None) -> Counter[str]:
    """Established connections that were dropped, by kind; to these addresses, or to all."""
    wanted = {vip.address for vip in recording.addresses} if addresses is None else set(addresses)
    return Counter(
        sample.kind
        for sample in since_fault(recording, recording.samples)
        if sample.broken and sample.kind not in OPENING and sample.address in wanted
    )


def _backlogs(recording: Recording) -> list[tuple[float, float]]:
    """Each pause, extended until its requests had their responses. Later ones queue behind them."""
    opening = [sample for sample in recording.samples if sample.kind in OPENING]
    return [
        (start, max([end, *(sample.finished for sample in opening if start <= sample.at < end)]))
        for start, end in recording.pauses
    ]


def longest_wait(recording: Recording, *, paused: bool = False) -> float:
    """The latency in ms of the slowest successful response on a new connection since the fault, among the
    requests that met a pause or among the others."""
    backlogs = _backlogs(recording)

    def was_paused(sample: Sample) -> bool:
        return any(sample.at < end and start < sample.finished for start, end in backlogs)

    return max(
        (
            sample.milliseconds
            for sample in since_fault(recording, recording.samples)
            if sample.good and sample.kind in OPENING and was_paused(sample) == paused
        ),
        default=0.0,
    )
