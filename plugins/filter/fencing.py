"""Filters of role fencing."""

import json
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

from bulkhead.config.fence import Fence, newest, parse


def fencing_record(
    states: Iterable[Sequence[str]], addresses: Iterable[str], given: Mapping[str, Any]
) -> dict[str, Any]:
    """The record for all hosts. Each host's state is its record, then a line for each of its data
    directories."""
    by_address = dict(zip(addresses, states, strict=True))
    fence = newest([parse(given), *(parse(json.loads(lines[0])) for lines in by_address.values())])
    rebuilt = {address for address, lines in by_address.items() if len(lines) == 1}
    remaining = tuple(host for host in fence.hosts if host.address not in rebuilt)
    return (fence if remaining == fence.hosts else Fence(fence.serial + 1, remaining)).data()


class FilterModule:
    def filters(self) -> dict[str, Callable[..., Any]]:
        return {"fencing_record": fencing_record}
