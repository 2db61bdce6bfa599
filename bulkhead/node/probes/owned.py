"""Runs on a load balancer: prints its addresses at each change. It also prints them four times a second, so
that the caller can detect silence. The argument is the number of seconds to run.

A line is JSON: [unix seconds, [addresses]]. A check starts no process: twenty a second would load the host.
Checks follow a fixed schedule. Between them, the program watches for the reader to disconnect.
"""

import array
import fcntl
import ipaddress
import json
import pathlib
import select
import socket
import struct
import sys
import time

POLL_SECONDS = 0.05
CLAIM_SECONDS = 0.25
SIOCGIFCONF = 0x8912
# struct ifreq: a name, then a union whose largest member is 24 bytes long where pointers have 8.
NAME_BYTES, ENTRY_BYTES = 16, 40 if struct.calcsize("P") == 8 else 32
BUFFER_BYTES = 512 * ENTRY_BYTES


def owned(control: socket.socket) -> list[str]:
    """The addresses assigned to this host. Skips lo, where an old owner keeps one for its
    connections."""
    buffer = array.array("B", bytes(BUFFER_BYTES))
    pointer, _length = buffer.buffer_info()
    result = fcntl.ioctl(control.fileno(), SIOCGIFCONF, struct.pack("iP", BUFFER_BYTES, pointer))
    used = struct.unpack("iP", result)[0]
    addresses = []
    for start in range(0, used, ENTRY_BYTES):
        entry = buffer[start : start + ENTRY_BYTES].tobytes()
        # The port comes first in an address, and an alias has its number behind the name.
        if entry[:NAME_BYTES].split(b"\0")[0].split(b":")[0] != b"lo":
            addresses.append(socket.inet_ntoa(entry[NAME_BYTES + 4 : NAME_BYTES + 8]))
    table = pathlib.Path("/proc/net/if_inet6")
    for line in table.read_text().splitlines() if table.exists() else []:
        number, *_rest, name = line.split()
        if name != "lo":
            addresses.append(str(ipaddress.IPv6Address(int(number, 16))))
    return sorted(addresses)


def main(_request: object) -> None:
    deadline = time.monotonic() + float(sys.argv[1])
    before: list[str] = []
    printed_at = 0.0
    listener = select.poll()
    listener.register(sys.stdout, 0)  # reports only that the reader has disconnected
    due = time.monotonic()
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as control:
        while time.monotonic() < deadline:
            now = owned(control)
            # Sums of floats are inexact, so print at the check that is nearest to the interval.
            if now != before or due - printed_at > CLAIM_SECONDS - POLL_SECONDS / 2:
                print(json.dumps([time.time(), now]), flush=True)
                before, printed_at = now, due
            # After a freeze, check at once and skip the missed checks.
            at = time.monotonic()
            due = max(due + POLL_SECONDS, at)
            if listener.poll(1000 * (due - at)):
                sys.exit("The reader has disconnected.")
