"""A lease in etcd, which one process of the cluster holds at a time.

The holder must stop its work before etcd can grant the lease to another host. So it measures the TTL from
just before its last renewal request, which is never later than etcd does.
"""

from __future__ import annotations

import contextlib
import json
import os
import time
from collections.abc import Mapping, Sequence
from typing import Any

from bulkhead.node.etcd_gateway import EtcdError, Gateway, decode, encode, end_of

# If the holder's host fails, another host takes over after this time.
TTL_SECONDS = 10
RENEW_SECONDS = 1.0
# An etcd election takes up to 3 s, and a member that is down costs another second.
RESPONSE_SECONDS = 1.0
UNAUTHENTICATED = 16  # gRPC's code: the member does not know the token, for example after its restart


class LostError(Exception):
    """The lease has expired, so another host may hold it."""


class Members:
    """The members of etcd, from the application's settings. Each call goes to one of them."""

    def __init__(self, settings: Mapping[str, str]) -> None:
        self.prefix = settings["ETCD_PREFIX"]
        self._endpoints = settings["ETCD_ADDRESSES"].split(",")
        self._ca_path = settings["ETCD_CA_FILE"]
        self._login = settings["ETCD_USER"], settings["ETCD_PASSWORD"]
        self._gateway: Gateway | None = None

    def call(self, path: str, /, **body: Any) -> dict[str, Any]:
        """Raises OSError if the member does not respond. The next call tries the next member."""
        try:
            return self._signed_in().call(path, **body)
        except OSError:
            self._gateway = None
            self._endpoints.append(self._endpoints.pop(0))
            raise
        except EtcdError as error:
            if error.code != UNAUTHENTICATED:
                raise
            self._gateway = None
            return self._signed_in().call(path, **body)

    def _signed_in(self) -> Gateway:
        if self._gateway is None:
            gateway = Gateway(self._endpoints[0], self._ca_path, RESPONSE_SECONDS)
            gateway.sign_in(*self._login)
            self._gateway = gateway
        return self._gateway

    def read(self, directory: str) -> dict[str, tuple[Any, int]]:
        """The directory's values and their revisions, by name."""
        response = self.call("kv/range", key=encode(directory), range_end=encode(end_of(directory)))
        return {
            decode(pair["key"]).removeprefix(directory): (
                json.loads(decode(pair["value"])),
                int(pair["mod_revision"]),
            )
            for pair in response.get("kvs", [])
        }


def unchanged(key: str, revision: int) -> dict[str, Any]:
    """A condition of `Lease.take`. Revision 0: the key does not exist."""
    return {"key": encode(key), "target": "MOD", "result": "EQUAL", "mod_revision": str(revision)}


def put(key: str, value: Any, lease: str = "0") -> dict[str, Any]:
    return {"key": encode(key), "value": encode(json.dumps(value)), "lease": lease}


class Lease:
    def __init__(self, members: Members, key: str) -> None:
        self._members = members
        self._key = key
        self._id = ""
        self.renewed = 0.0  # time.monotonic() just before the last renewal request

    def take(
        self,
        value: Any,
        *,
        conditions: Sequence[Mapping[str, Any]] = (),
        puts: Mapping[str, Any] | None = None,
    ) -> bool:
        """Whether this process holds the lease now. `puts` are written with it, and outlive it."""
        requested_at = time.monotonic()
        self._id = self._members.call("lease/grant", TTL=TTL_SECONDS)["ID"]
        response = self._members.call(
            "kv/txn",
            compare=[unchanged(self._key, 0), *conditions],
            success=[
                {"requestPut": put(self._key, value, self._id)},
                *({"requestPut": put(key, content)} for key, content in (puts or {}).items()),
            ],
        )
        if not response.get("succeeded"):
            self.give_up()
            return False
        self.renewed = requested_at
        return True

    def renew(self) -> None:
        """Raises LostError if the lease has expired, and OSError or EtcdError if that is not known."""
        requested_at = time.monotonic()
        response = self._members.call("lease/keepalive", ID=self._id).get("result", {})
        if int(response.get("TTL", 0)) <= 0:
            raise LostError
        self.renewed = requested_at

    def write(self, value: Any) -> None:
        self._members.call("kv/put", **put(self._key, value, self._id))

    def give_up(self) -> None:
        """Releases the lease at once. If etcd does not respond, the lease expires by itself."""
        lease, self._id = self._id, ""
        if lease:
            with contextlib.suppress(OSError, EtcdError):
                self._members.call("lease/revoke", ID=lease)


def here() -> dict[str, str]:
    """The host and release that identify a holder."""
    return {"host": os.environ.get("NODE_NAME", "?"), "release": os.environ.get("RELEASE_ID", "?")}
