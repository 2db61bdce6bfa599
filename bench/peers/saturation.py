"""Saturates a proxy's servers with requests for a real page, using wrk."""

from __future__ import annotations

import json
import os
import subprocess
from pathlib import Path

from bulkhead.status.outside import public_name
from peers import Endpoint

CONNECTIONS = 32  # more than the pool has threads
SECONDS, WARM_UP_SECONDS = 10, 2


def saturate(endpoint: Endpoint, seconds: int = SECONDS) -> dict[str, float]:
    """Returns the figures of summary.lua."""
    address = endpoint.addresses[0]
    command = [
        *("nice", f"--adjustment={-os.nice(0)}"),  # a starved client would measure its own delays
        *("wrk", "--threads=1", f"--connections={CONNECTIONS}", f"--duration={seconds}", "--timeout=20"),
        f"--script={Path(__file__).with_name('summary.lua')}",
        f"--header=Host: {public_name(endpoint.inventory, address)}",
        f"https://{address}:{endpoint.port}/",
    ]
    return dict(json.loads(subprocess.check_output(command, text=True).splitlines()[-1]))
