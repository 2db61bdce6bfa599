"""Brings Garage's layout, its bucket and its keys in line with the inventory. Prints each change."""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Any, TypeVar

from bulkhead.node import waiting
from bulkhead.node.errors import Refusal
from bulkhead.node.object_stores.bucket import LOCAL_PORT, Bucket
from bulkhead.node.object_stores.garage import BUCKET, Garage, GarageError
from bulkhead.node.object_stores.login import bucket_refusal

T = TypeVar("T")
KEY_NAME = "application"
ACCESS = {"read": True, "write": True, "owner": False}
CAPACITY = 10**12  # only a weight: all members get the same share
WAIT_SECONDS = 120
_COPY_SECONDS = 3600


def retry(action: Callable[[], T], seconds: float = WAIT_SECONDS) -> T:
    return waiting.retry(action, OSError, seconds=seconds, poll_seconds=1)


def identity(garage: Garage) -> dict[str, Any]:
    id, version = garage.on_node("GetNodeInfo")["nodeId"], garage.call("GetClusterLayout")["version"]
    return {"name": garage.name, "id": id, "version": version}


def plan_layout(
    current: Mapping[str, str], reported: Mapping[str, str], names: Sequence[str], *, accept_loss: bool
) -> dict[str, str]:
    """The id of each member by its name. A host that is not in this converge keeps its id."""
    known = {**current, **reported}
    if unknown := [name for name in names if name not in known]:
        raise Refusal(f"the object store needs {', '.join(unknown)} in this converge; run: bulkhead converge")
    layout = {name: known[name] for name in names}
    leaving = [name for name, id in current.items() if id not in layout.values()]
    # A host that has a new id has lost its files already.
    if len(leaving) > 1 and not set(leaving) <= set(names) and not accept_loss:
        raise Refusal(
            f"{', '.join(leaving)} may have the only copies of some uploads. Remove one at a time. "
            "If they are lost, set `garage_accept_lost_members: true` for one converge"
        )
    return layout


def apply(garage: Garage, identities: Sequence[Mapping[str, Any]], *, accept_loss: bool) -> None:
    if max(identities, key=lambda member: member["version"])["name"] != garage.name:
        return
    reported = {member["name"]: member["id"] for member in identities}
    current = {peer.name: peer.id for peer in garage.peers()}
    layout = plan_layout(current, reported, list(garage.members), accept_loss=accept_loss)
    for name in reported.keys() - {garage.name}:
        retry(partial(garage.connect, name, reported[name]))
    if layout != current:
        roles: list[object] = [{"id": id, "remove": True} for id in {*current.values()} - {*layout.values()}]
        roles += [{"id": id, "zone": name, "capacity": CAPACITY, "tags": []} for name, id in layout.items()]
        version = garage.call("UpdateClusterLayout", {"roles": roles})["version"]
        garage.call("ApplyClusterLayout", {"version": version + 1})
        print(f"members: {', '.join(layout)}")
    _skip_departed(garage)
    if len({*current.values()} - {*layout.values()}) > 1:
        _copy_metadata(garage)
    retry(partial(create_bucket, garage))


def _copy_metadata(garage: Garage) -> None:
    """Two empty members are a quorum. Until they have the metadata, they report that files do not exist."""

    def require_copied() -> None:
        time.sleep(2)  # a worker shows its queue only after its first step
        workers = garage.on_node("ListWorkers", {})
        if any(worker["name"].endswith(" sync") and worker["queueLength"] for worker in workers):
            raise GarageError("the new members still lack metadata; check: sudo garage worker list")

    garage.repair("tables")
    retry(require_copied, _COPY_SECONDS)


def _skip_departed(garage: Garage) -> None:
    """Garage would wait forever for the members of the old layout."""
    status = garage.call("GetClusterStatus")
    if departed := [node for node in status["nodes"] if node["draining"]]:
        # Without two of them, the old layout has no quorum from which to copy.
        lacks_quorum = sum(not node["isUp"] for node in departed) > 1
        request = {"version": status["layoutVersion"], "allowMissingData": lacks_quorum}
        garage.call("ClusterLayoutSkipDeadNodes", request)


def create_bucket(garage: Garage) -> None:
    id = garage.key["id"]
    if not any(garage.bucket in bucket["globalAliases"] for bucket in garage.call("ListBuckets")):
        garage.call("CreateBucket", {"globalAlias": garage.bucket})
    if not any(key["id"] == id for key in garage.call("ListKeys")):
        garage.call(
            "ImportKey", {"accessKeyId": id, "secretAccessKey": garage.key["secret"], "name": KEY_NAME}
        )
    bucket = garage.call("GetBucketInfo", globalAlias=garage.bucket)
    if id not in _allowed(bucket):
        garage.call("AllowBucketKey", {"bucketId": bucket["id"], "accessKeyId": id, "permissions": ACCESS})
        print("added the application's key")
    if bucket["websiteAccess"] != garage.published:
        index = {"indexDocument": ".no-index"} if garage.published else {}
        garage.call(
            "UpdateBucket", {"websiteAccess": {"enabled": garage.published, **index}}, id=bucket["id"]
        )
        print("published" if garage.published else "private")


def delete_bucket(garage: Garage) -> None:
    if garage.bucket == BUCKET:
        raise Refusal("the first application's bucket cannot be deleted")
    for bucket in garage.call("ListBuckets"):
        if garage.bucket in bucket["globalAliases"]:
            create_bucket(garage)  # a rotation may have changed the key since the application was removed
            Bucket(garage.key).delete_all()
            garage.call("CleanupIncompleteUploads", {"bucketId": bucket["id"], "olderThanSecs": 0})
            garage.call("DeleteBucket", {}, id=bucket["id"])


def _allowed(bucket: Mapping[str, Any]) -> set[str]:
    """The application's keys. Keys that an operator has added are left alone."""
    keys = (key for key in bucket["keys"] if key["name"] == KEY_NAME)
    return {key["accessKeyId"] for key in keys if key["permissions"]["read"] and key["permissions"]["write"]}


def revoke(garage: Garage) -> None:
    """Keeps the keys, without permissions. A deleted one could not return with an older secrets file."""
    bucket = garage.call("GetBucketInfo", globalAlias=garage.bucket)
    for id in _allowed(bucket) - {garage.key["id"]}:
        garage.call("DenyBucketKey", {"bucketId": bucket["id"], "accessKeyId": id, "permissions": ACCESS})
        print("revoked an old key")


def verify(garage: Garage) -> None:
    """Raises OSError unless this member is set up as the inventory says, and accepts the key."""
    if {peer.name for peer in garage.peers()} != garage.members.keys():
        raise GarageError("its members differ from the inventory")
    bucket = garage.call("GetBucketInfo", globalAlias=garage.bucket)
    if garage.key["id"] not in _allowed(bucket) or bucket["websiteAccess"] != garage.published:
        raise GarageError("the bucket's permissions differ from the inventory")
    url = f"http://127.0.0.1:{LOCAL_PORT}/{garage.bucket}"
    if reason := bucket_refusal(url, garage.key["id"], garage.key["secret"], seconds=30):
        raise GarageError(f"the application cannot log in: {reason}")
