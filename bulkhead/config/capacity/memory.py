"""Divides the memory of a host among its tiers, by the tier records. Roles and preflight both use it."""

from collections.abc import Iterable, Mapping

from bulkhead.config.tiers import TIERS, Memory

# For the kernel, sshd and the journal.
SYSTEM_MEGABYTES = 256
# The pools and the queues of a host have one share, which sizes.py divides further.
APPLICATION = "application"
STEP_MEGABYTES = 32


def consumers(groups: Iterable[str]) -> dict[str, Memory]:
    """The memory records of a host's tiers, by group. Tiers that run the application count as one."""
    tiers = (TIERS[group] for group in groups)
    return {
        APPLICATION if tier.runs_application else tier.group: tier.memory for tier in tiers if tier.memory
    }


def divide(
    megabytes: int, groups: Iterable[str], minimums: Mapping[str, int] | None = None
) -> dict[str, int]:
    """Each consumer's share: by weight, but at least its minimum, which `minimums` can raise.

    A host's only consumer gets all of it, and leaves room for the system itself. If the minimums do not fit,
    each gets its minimum, and preflight refuses the host.
    """
    records = consumers(groups)
    if len(records) < 2:
        return dict.fromkeys(records, megabytes)
    shares = {name: max(record.minimum, (minimums or {}).get(name, 0)) for name, record in records.items()}
    weights = {name: record.weight for name, record in records.items()}
    free = megabytes - SYSTEM_MEGABYTES
    while total := sum(weights.values()):
        portions = {name: free * weight // total for name, weight in weights.items()}
        short = [name for name, portion in portions.items() if portion < shares[name]]
        if not short:
            rounded = {name: portion - portion % STEP_MEGABYTES for name, portion in portions.items()}
            return shares | {name: max(shares[name], portion) for name, portion in rounded.items()}
        for name in short:
            free -= shares[name]
            del weights[name]
    return shares


def for_application(megabytes: int, groups: Iterable[str]) -> int:
    """The size of a host on which the application, alone, would have as much memory as on this one."""
    shares = divide(megabytes, groups)
    return shares[APPLICATION] + SYSTEM_MEGABYTES if len(shares) > 1 else megabytes
