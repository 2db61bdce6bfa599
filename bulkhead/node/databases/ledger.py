"""Reads the environment's lock and ledger from etcd. bulkhead/cluster/lock.py and ledger.py write them."""

from __future__ import annotations

import json
from dataclasses import dataclass
from typing import Any

from bulkhead.node.etcd_gateway import Gateway, decode, encode, end_of

LOCK = "/bulkhead/lock"
# A random value that names this etcd's sequence of revisions. Its cluster id cannot: an etcd bootstrapped
# again on the same addresses has the same id, and hosts would mistake its low revisions for old operations.
EPOCH = "/bulkhead/epoch"
LEASE_SECONDS = 60
KEPT = 200  # operations
START = "/bulkhead/ledger/"
END = end_of(START)


@dataclass(frozen=True)
class Row:
    key: str
    entry: dict[str, Any]  # empty if only keys were requested

    @property
    def revision(self) -> int:
        """That of the lock under which the operation ran."""
        return int(self.key.split("/")[-2])


def lock(gateway: Gateway) -> dict[str, Any]:
    """etcd's response. It has "kvs" only while the lock is held."""
    return gateway.call("kv/range", key=encode(LOCK))


def rows(gateway: Gateway, start: str = START, end: str = END, **options: Any) -> list[Row]:
    """The entries from `start` to before `end`. `options` are those of etcd's range request."""
    pairs = gateway.call("kv/range", key=encode(start), range_end=encode(end), **options).get("kvs", [])
    return [Row(decode(pair["key"]), json.loads(decode(pair.get("value", "")) or "{}")) for pair in pairs]
