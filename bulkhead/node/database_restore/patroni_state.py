"""Deletes Patroni's state of the replaced cluster from etcd."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from bulkhead.node.etcd_gateway import Gateway, decode, encode, end_of

ANSWER_SECONDS = 10
# The cluster's settings and its identity stay the same. The rest would keep the restored member from leading:
# the synchronous members, the last WAL position and the leader's lease.
KEPT = ("config", "initialize")


def forget(settings: Mapping[str, Any]) -> list[str]:
    """Deletes the keys, and returns their names."""
    etcd = settings["etcd3"]
    gateway = _answering(etcd)
    gateway.sign_in(etcd["username"], etcd["password"])
    prefix = f"{settings['namespace']}{settings['scope']}/"
    answer = gateway.call("kv/range", key=encode(prefix), range_end=encode(end_of(prefix)), keys_only=True)
    names = [decode(pair["key"]).removeprefix(prefix) for pair in answer.get("kvs", [])]
    old = [name for name in names if name not in KEPT]
    for name in old:
        gateway.call("kv/deleterange", key=encode(f"{prefix}{name}"))
    return old


def _answering(etcd: Mapping[str, Any]) -> Gateway:
    """The first healthy member of etcd. This host's member is tried first."""
    for endpoint in etcd["hosts"]:
        gateway = Gateway(endpoint, etcd["cacert"], ANSWER_SECONDS)
        try:
            if gateway.healthy():
                return gateway
        except OSError:
            continue
    raise ConnectionError("no member of etcd is healthy")
