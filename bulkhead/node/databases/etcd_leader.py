"""etcd-leader SETTINGS: keeps etcd's leader off the host of PostgreSQL's primary.

If both die together, etcd's election renews the primary's lease, and the failover takes up to 9 s longer.
Only etcd's root user can transfer the leadership, so this is not a part of postgres-watch.
"""

from __future__ import annotations

import json
import sys
import time
from pathlib import Path
from typing import NoReturn

from bulkhead.node.etcd_gateway import EtcdError, Gateway, decode, encode, end_of

PATRONI = "/service/"
POLL_SECONDS = 10
RESPONSE_SECONDS = 5


def step_down(gateway: Gateway, ca_path: str) -> str:
    """Returns the new leader's name, if this member has handed over."""
    status = gateway.call("maintenance/status")
    own = status["header"]["member_id"]
    if status.get("leader") != own:
        return ""
    members = {member["ID"]: member for member in gateway.call("cluster/member/list")["members"]}
    keys = gateway.call("kv/range", key=encode(PATRONI), range_end=encode(end_of(PATRONI))).get("kvs", [])
    primaries = [decode(pair.get("value", "")) for pair in keys if decode(pair["key"]).endswith("/leader")]
    if members.pop(own)["name"] not in primaries or not members:
        return ""
    # With a member down, the election could cost the quorum for a moment.
    for member in members.values():
        urls = member.get("clientURLs")
        if member.get("isLearner") or not urls:
            return ""
        if not Gateway(urls[0].removeprefix("https://"), ca_path, RESPONSE_SECONDS).healthy():
            return ""
    successor = min(members.values(), key=lambda member: member["name"])
    gateway.call("maintenance/transfer-leadership", targetID=successor["ID"])
    return str(successor["name"])


def main(arguments: list[str]) -> NoReturn:
    gateway, last_error = None, ""
    while True:
        time.sleep(POLL_SECONDS)  # polling interval
        settings = json.loads(Path(arguments[0]).read_text())  # a rotation changes it
        try:
            if gateway is None:  # the session is kept, because each login is a write
                gateway = Gateway(settings["endpoint"], settings["ca_path"], RESPONSE_SECONDS)
                gateway.sign_in("root", settings["password"])
            if successor := step_down(gateway, settings["ca_path"]):
                print(f"This host has the primary, so {successor} now leads etcd.", flush=True)
        except (OSError, EtcdError) as error:
            if str(error) != last_error:
                print(error, file=sys.stderr, flush=True)
            last_error = str(error)
            if isinstance(error, EtcdError):
                gateway = None
