"""The lock and the ledger, for a viewer."""

from __future__ import annotations

import json
from typing import Any

from bulkhead.node.access.caller import Caller, items
from bulkhead.node.errors import Forbidden

# What a limited viewer sees of other operations. The rest can quote another application's output.
PUBLIC_FIELDS = (
    *("operation", "environment", "application", "suffix", "at", "by", "event", "result", "seconds"),
    *("release", "host", "hosts", "step", "steps"),
)


def read(caller: Caller, _arguments: list[str], request: dict[str, Any]) -> None:
    """Like the probe `etcd`, for two calls and with etcd's read-only user."""
    from bulkhead.node.databases import ledger
    from bulkhead.node.etcd_gateway import decode, encode
    from bulkhead.node.probes import etcd

    lock = ["kv/range", {"key": encode(ledger.LOCK)}]
    entries = ["kv/range", {"key": encode(ledger.START), "range_end": encode(ledger.END), "keys_only": False}]
    calls = items(json.loads(request["request"])["calls"], 2)
    if any(call not in (lock, entries) for call in calls):
        raise Forbidden("a viewer may read only the lock and the ledger in etcd")
    login = caller.host["logins"]["etcd"]
    responses = etcd.send(caller.host["node_address"], login["name"], [login["password"]], calls)
    for call, response in zip(calls, responses, strict=True):
        for pair in response.get("kvs", []) if call == entries else []:
            pair["value"] = encode(json.dumps(visible(caller, json.loads(decode(pair["value"])))))
    print(json.dumps(responses))


def visible(caller: Caller, entry: dict[str, Any]) -> dict[str, Any]:
    names = [application.name for application in caller.applications]
    if not caller.is_limited or entry.get("application") in names:
        return entry
    return {field: entry[field] for field in PUBLIC_FIELDS if field in entry}
