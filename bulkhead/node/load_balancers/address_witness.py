"""Relays VIP ownership between load balancers: address-witness OWN-ADDRESS PORT ADDRESS...

Each load balancer sends its addresses many times a second, and gets those of the others with their age. The
witness decides nothing and forgets an address after a few seconds. It responds only to PORT of each ADDRESS.
"""

from __future__ import annotations

import contextlib
import json
import signal
import socket
import sys
import time
from typing import Any

FORGET_SECONDS = 5.0
LONGEST_MESSAGE = 65_535  # UDP's maximum, because a truncated message cannot be parsed


class Board:
    """The last claim of each load balancer."""

    def __init__(self) -> None:
        self.claims: dict[str, tuple[float, Any]] = {}

    def answer(self, message: dict[str, Any], now: float) -> dict[str, Any]:
        node = str(message["node"])
        self.claims[node] = (now, message["owns"])
        return {
            "claims": {
                other: {"age": round(now - at, 3), "owns": owns}
                for other, (at, owns) in self.claims.items()
                if other != node and now - at < FORGET_SECONDS
            }
        }


def main(arguments: list[str]) -> int:
    if len(arguments) < 3:
        print(__doc__, file=sys.stderr)
        return 2
    own_address, port, *allowed = arguments
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    board = Board()
    family = socket.AF_INET6 if ":" in own_address else socket.AF_INET
    with socket.socket(family, socket.SOCK_DGRAM) as service:
        service.bind((own_address, int(port)))
        while True:
            data, sender = service.recvfrom(LONGEST_MESSAGE)
            # Any user of a load balancer can send from its address, but its guard occupies this port.
            if sender[0] not in allowed or sender[1] != int(port):
                continue
            try:
                response = board.answer(json.loads(data), time.clock_gettime(time.CLOCK_BOOTTIME))
            except (ValueError, KeyError, TypeError):
                continue  # not one of ours
            with contextlib.suppress(OSError):  # an unreachable host retries
                service.sendto(json.dumps(response).encode(), sender)
