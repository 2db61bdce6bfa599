"""The record of the database hosts that `bulkhead db.promote` has fenced.

Fenced hosts may return with their old data and elect a primary among themselves. They cannot know that they
were replaced, so all other hosts keep the record (role fencing). The one with the highest serial wins.
"""

from collections.abc import Iterable, Mapping
from dataclasses import asdict, dataclass
from typing import Any


@dataclass(frozen=True)
class FencedHost:
    name: str
    address: str
    since: str  # UTC


@dataclass(frozen=True)
class Fence:
    serial: int = 0
    hosts: tuple[FencedHost, ...] = ()

    def of(self, address: str) -> FencedHost | None:
        """By address: a replacement may have the name of a fenced host."""
        return next((fenced for fenced in self.hosts if fenced.address == address), None)

    def data(self) -> dict[str, Any]:
        return {"serial": self.serial, "hosts": [asdict(host) for host in self.hosts]}


def parse(record: Mapping[str, Any] | None) -> Fence:
    if not record:
        return Fence()
    return Fence(int(record["serial"]), tuple(FencedHost(**host) for host in record["hosts"]))


def newest(fences: Iterable[Fence]) -> Fence:
    return max(fences, key=lambda fence: fence.serial, default=Fence())
