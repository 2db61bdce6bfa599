"""Maintenance mode of this load balancer: haproxy-maintenance on [NETWORK...] | off

Clients in the networks still reach the site. The setting survives a reboot.
"""

from __future__ import annotations

import sys

from bulkhead.node.errors import Refusal
from bulkhead.node.instance import SUFFIX
from bulkhead.node.load_balancers.haproxy_block import checked, put
from bulkhead.node.load_balancers.haproxy_socket import LateError, locked

ON = {"0.0.0.0/32": "on"}  # templates/haproxy/access.cfg.j2 looks this address up


def main(arguments: list[str]) -> int:
    if arguments != ["off"] and arguments[:1] != ["on"]:
        print(__doc__, file=sys.stderr)
        return 2
    try:
        allowed = {checked("client", network): "allowed" for network in arguments[1:]}
        with locked():
            put(f"maintenance{SUFFIX}", allowed | ON if arguments[0] == "on" else {})
    except (Refusal, LateError, PermissionError) as error:
        print(f"haproxy-maintenance: {error}", file=sys.stderr)
        return 2
    return 0
