"""A ticket tells any host that a key holds the environment's lock, and the lock's number.

A database host signs it after it has read the lock in etcd, which most other hosts cannot reach.
"""

from __future__ import annotations

import hmac
import subprocess
import sys
import time

from bulkhead.node.access.caller import Caller
from bulkhead.node.errors import Forbidden
from bulkhead.node.fencing import FENCE, OVERTAKEN

SECONDS = 90  # the lock's lease, and a margin for the hosts' clocks


def issue(caller: Caller, cluster: str, revision: int) -> str:
    claim = f"{cluster}:{revision}:{int(time.time()) + SECONDS}"
    return f"{claim}:{_signature(caller, claim)}"


def require(caller: Caller) -> None:
    """Returns only if the caller is a deployer who holds the lock, and no later operation was here."""
    caller.require_deployer()
    claim, _, signature = caller.ticket.rpartition(":")
    if not hmac.compare_digest(signature.encode(), _signature(caller, claim).encode()):
        raise Forbidden("this command needs the environment's lock")
    cluster, revision, expires = claim.split(":")
    if time.time() > int(expires):
        raise Forbidden("the environment's lock has expired, or this host's clock is wrong")
    # The installed programs know the format of the host's data.
    script = FENCE.format(
        cluster=cluster, revision=revision, overtaken=OVERTAKEN, format="$format", command=""
    )
    if code := subprocess.run(["sh", "-c", script], stdin=subprocess.DEVNULL, check=False).returncode:
        sys.exit(code)


def _signature(caller: Caller, claim: str) -> str:
    secret: str = caller.host["deploys"]["ticket_secret"]
    return hmac.digest(secret.encode(), f"{caller.key} {claim}".encode(), "sha256").hex()
