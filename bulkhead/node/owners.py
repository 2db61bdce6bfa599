"""The owners of the virtual IPs, as address-guard reports them to cloud-addresses on the same host."""

from __future__ import annotations

import json
from dataclasses import dataclass
from pathlib import Path

# A Unix datagram socket of cloud-addresses.
REPORTS = Path("/run/bulkhead-cloud-addresses/owners.socket")


@dataclass(frozen=True)
class Owners:
    """`at`: seconds since boot, sleep included. By then this load balancer owned the addresses `here`, others
    owned those `elsewhere`, and the load balancers in `silent` had been unreachable for a second."""

    at: float = 0.0
    here: frozenset[str] = frozenset()
    elsewhere: frozenset[str] = frozenset()
    silent: frozenset[str] = frozenset()

    def differ(self, other: Owners) -> bool:
        return (self.here, self.elsewhere, self.silent) != (other.here, other.elsewhere, other.silent)

    def encode(self) -> bytes:
        sets = {name: sorted(getattr(self, name)) for name in ("here", "elsewhere", "silent")}
        return json.dumps({"at": self.at, **sets}).encode()

    @classmethod
    def decode(cls, data: bytes) -> Owners:
        report = json.loads(data)
        return cls(
            float(report["at"]),
            frozenset(report["here"]),
            frozenset(report["elsewhere"]),
            frozenset(report["silent"]),
        )
