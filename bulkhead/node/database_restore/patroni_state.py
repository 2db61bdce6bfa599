"""Deletes Patroni's state of the replaced cluster from etcd."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

from bulkhead.node.etcd_gateway import Gateway, decode, encode, end_of

RESPONSE_SECONDS = 10
# The cluster's settings and its identity stay the same. The rest would keep the restored member from becoming
# the primary: the synchronous members, the last WAL position and the leader key.
KEPT = ("config", "initialize")
# Our own key. A member on an earlier timeline than its value has missed a restore (postgres_watch.py).
RESTORED_TIMELINE = "restored_timeline"


def forget(
    settings: Mapping[str, Any], system_id: str | None = None, exclusive_timeline: int = 0
) -> list[str]:
    """Deletes the keys, and returns their names. With `system_id`, also the identity of another database.

    With `exclusive_timeline`, which is this member's, no other can become the first primary.
    """
    gateway, prefix, keys = _keys(settings)
    if exclusive_timeline:
        # Only members of `failsafe` can be elected, and they compare their WAL only with those of `sync`.
        for name, value in {
            "failsafe": {settings["name"]: f"https://{settings['restapi']['connect_address']}/patroni"},
            "sync": {"leader": settings["name"], "quorum": 0, "sync_standby": None},
            RESTORED_TIMELINE: exclusive_timeline,
        }.items():
            gateway.call("kv/put", key=encode(f"{prefix}{name}"), value=encode(json.dumps(value)))
            keys.pop(name, None)
    is_other = system_id is not None and keys.get("initialize", system_id) != system_id
    old = [name for name in keys if name not in KEPT or (is_other and name == "initialize")]
    for name in old:
        gateway.call("kv/deleterange", key=encode(f"{prefix}{name}"))
    return old


def is_initialized(settings: Mapping[str, Any]) -> bool:
    """Whether Patroni knows a database. If not, the first member without data creates one."""
    return "initialize" in _keys(settings)[2]


def _keys(settings: Mapping[str, Any]) -> tuple[Gateway, str, dict[str, str]]:
    etcd = settings["etcd3"]
    gateway = _healthy_member(etcd)
    gateway.sign_in(etcd["username"], etcd["password"])
    prefix = f"{settings['namespace']}{settings['scope']}/"
    pairs = gateway.call("kv/range", key=encode(prefix), range_end=encode(end_of(prefix))).get("kvs", [])
    keys = {decode(pair["key"]).removeprefix(prefix): decode(pair.get("value", "")) for pair in pairs}
    return gateway, prefix, keys


def _healthy_member(etcd: Mapping[str, Any]) -> Gateway:
    """The first healthy member of etcd. This host's member is tried first."""
    for endpoint in etcd["hosts"]:
        gateway = Gateway(endpoint, etcd["cacert"], RESPONSE_SECONDS)
        try:
            if gateway.healthy():
                return gateway
        except OSError:
            continue
    raise ConnectionError("no member of etcd is healthy")
