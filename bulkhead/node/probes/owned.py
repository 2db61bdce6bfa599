"""Runs on a load balancer: prints its addresses at each change. It also prints them four times a second, so
that the caller can detect silence. The argument is the number of seconds to run.

A line is JSON: [unix seconds, [addresses]]. A check starts no process: twenty a second would load the host.
Checks follow a fixed schedule. Between them, the program watches for the reader to disconnect.
"""

import json
import select
import socket
import sys
import time

import psutil

POLL_SECONDS = 0.05
CLAIM_SECONDS = 0.25


def owned() -> list[str]:
    """The addresses assigned to this host. Skips lo, where an old owner keeps one for its connections."""
    return sorted(
        entry.address.partition("%")[0]
        for interface, entries in psutil.net_if_addrs().items()
        for entry in entries
        if interface.partition(":")[0] != "lo" and entry.family in (socket.AF_INET, socket.AF_INET6)
    )


def main(_request: object) -> None:
    deadline = time.monotonic() + float(sys.argv[1])
    before: list[str] = []
    printed_at = 0.0
    listener = select.poll()
    listener.register(sys.stdout, 0)  # reports only that the reader has disconnected
    due = time.monotonic()
    while time.monotonic() < deadline:
        now = owned()
        # Sums of floats are inexact, so print at the check that is nearest to the interval.
        if now != before or due - printed_at > CLAIM_SECONDS - POLL_SECONDS / 2:
            print(json.dumps([time.time(), now]), flush=True)
            before, printed_at = now, due
        # After a freeze, check at once and skip the missed checks.
        at = time.monotonic()
        due = max(due + POLL_SECONDS, at)
        if listener.poll(1000 * (due - at)):
            sys.exit("The reader has disconnected.")
