"""The lock and the ledger in etcd. Viewers read them, and deployers write their own operations.

It has the input and output of the probe `etcd`, but sends only calls that it builds itself.
"""

from __future__ import annotations

import hashlib
import json
import time
from collections.abc import Callable
from typing import Any

from bulkhead.node.access import entries, tickets
from bulkhead.node.access.caller import Caller, items, text
from bulkhead.node.databases.ledger import END, EPOCH, KEPT, LEASE_SECONDS, LOCK, START
from bulkhead.node.errors import Forbidden
from bulkhead.node.etcd_gateway import Gateway, create, decode, encode
from bulkhead.node.fencing import cluster_name
from bulkhead.node.probes import etcd

Body = dict[str, Any]


def calls(caller: Caller, request: dict[str, Any]) -> None:
    wanted = items(json.loads(request["request"])["calls"], 1000)
    for path, body in wanted:
        if path not in CALLS:
            raise Forbidden(f"{caller.name} may not call {path!r:.80} in etcd")
        if path == "kv/range":
            _range(body)
        else:
            caller.require_deployer()
    login = caller.host["deploys"]["etcd"] if caller.is_deployer else caller.host["logins"]["etcd"]
    with etcd.session(caller.host["node_address"], login["name"], [login["password"]]) as gateway:
        print(json.dumps([CALLS[path](caller, gateway, body) for path, body in wanted]))


def _range(body: Body) -> Body:
    lock, ledger = {"key": encode(LOCK)}, {"key": encode(START), "range_end": encode(END)}
    if body not in (lock, ledger | {"keys_only": False}, ledger | {"keys_only": True}):
        raise Forbidden("only the lock and the ledger can be read in etcd")
    return body


def read(caller: Caller, gateway: Gateway, body: Body) -> Body:
    response = gateway.call("kv/range", **_range(body))
    for pair in response.get("kvs", []) if body.get("keys_only") is False else []:
        pair["value"] = encode(json.dumps(entries.visible(caller, json.loads(decode(pair["value"])))))
    return response


def take(caller: Caller, gateway: Gateway, body: Body) -> Body:
    """The `lock` as etcd stores it. With a `ticket` if this run holds it."""
    run = text(body["id"], r"[0-9a-f]{16}")
    holder = {
        "id": f"{caller.key}:{run}",
        "operation": text(body["operation"], r"(deploy|rollback)( [0-9a-f]{12})?( --resume)?"),
        "by": caller.name,
        "since": time.strftime("%Y-%m-%d %H:%M:%S UTC", time.gmtime()),
    }
    if not gateway.call("kv/range", key=encode(LOCK)).get("kvs"):
        lease = gateway.call("lease/grant", TTL=LEASE_SECONDS)["ID"]  # it expires if another was faster
        gateway.call("kv/txn", **create(LOCK, json.dumps(holder), lease=lease))
        gateway.call("kv/txn", **create(EPOCH, hashlib.sha256(lease.encode()).hexdigest()[:16]))
    (lock,) = gateway.call("kv/range", key=encode(LOCK)).get("kvs") or [None]
    is_own = lock and json.loads(decode(lock["value"]))["id"] == holder["id"]
    return {"lock": lock, "ticket": _ticket(caller, gateway, lock) if is_own else ""}


def _ticket(caller: Caller, gateway: Gateway, lock: Body) -> str:
    epoch = gateway.call("kv/range", key=encode(EPOCH))
    name = cluster_name(epoch["header"]["cluster_id"], decode(epoch["kvs"][0]["value"]))
    return tickets.issue(caller, name, int(lock["create_revision"]))


def _own_lock(caller: Caller, gateway: Gateway) -> Body:
    """Empty unless the caller's key holds it."""
    locks = gateway.call("kv/range", key=encode(LOCK)).get("kvs", [])
    own = (lock for lock in locks if json.loads(decode(lock["value"]))["id"].startswith(f"{caller.key}:"))
    return next(own, {})


def renew(caller: Caller, gateway: Gateway, body: Body) -> Body:
    lock = _own_lock(caller, gateway)
    if not lock or lock["lease"] != body["ID"]:
        return {}
    return gateway.call("lease/keepalive", ID=lock["lease"]) | {"ticket": _ticket(caller, gateway, lock)}


def release(caller: Caller, gateway: Gateway, body: Body) -> Body:
    lock = _own_lock(caller, gateway)
    return gateway.call("lease/revoke", ID=lock["lease"]) if lock and lock["lease"] == body["ID"] else {}


def write(caller: Caller, gateway: Gateway, body: Body) -> Body:
    if not (lock := _own_lock(caller, gateway)):
        raise Forbidden("writing the ledger needs the environment's lock")
    key = text(decode(body["key"]), rf"{START}{int(lock['create_revision']):020}/00\d{{4}}")
    entry = entries.checked(caller, json.loads(decode(body["value"])))
    return gateway.call("kv/put", key=encode(key), value=encode(json.dumps(entry)))


def prune(_caller: Caller, gateway: Gateway, _body: Body) -> Body:
    keys = gateway.call("kv/range", key=encode(START), range_end=encode(END), keys_only=True).get("kvs", [])
    operations = sorted({decode(pair["key"]).rpartition("/")[0] for pair in keys})
    if len(operations) <= KEPT:
        return {}
    return gateway.call("kv/deleterange", key=encode(START), range_end=encode(operations[-KEPT]))


CALLS: dict[str, Callable[[Caller, Gateway, Body], Body]] = {
    "kv/range": read,
    "lock/take": take,
    "lease/keepalive": renew,
    "lease/revoke": release,
    "kv/put": write,
    "kv/deleterange": prune,
}
