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

LOOK_SECONDS = 0.05
WORD_SECONDS = 0.25
SIOCGIFCONF = 0x8912
# struct ifreq: a name, then a union whose largest member is 24 bytes long where pointers have 8.
NAME_BYTES, ENTRY_BYTES = 16, 40 if struct.calcsize("P") == 8 else 32
ROOM_BYTES = 512 * ENTRY_BYTES


def owned(control: socket.socket) -> list[str]:
    """The addresses that this host answers for. Skips lo, where an old owner keeps one for its
    connections."""
    room = array.array("B", bytes(ROOM_BYTES))
    where, _length = room.buffer_info()
    given = fcntl.ioctl(control.fileno(), SIOCGIFCONF, struct.pack("iP", ROOM_BYTES, where))
    used = struct.unpack("iP", given)[0]
    found = []
    for start in range(0, used, ENTRY_BYTES):
        entry = room[start : start + ENTRY_BYTES].tobytes()
        # The port comes first in an address, and an alias has its number behind the name.
        if entry[:NAME_BYTES].split(b"\0")[0].split(b":")[0] != b"lo":
            found.append(socket.inet_ntoa(entry[NAME_BYTES + 4 : NAME_BYTES + 8]))
    table = pathlib.Path("/proc/net/if_inet6")
    for line in table.read_text().splitlines() if table.exists() else []:
        number, *_rest, name = line.split()
        if name != "lo":
            found.append(str(ipaddress.IPv6Address(int(number, 16))))
    return sorted(found)


def main() -> None:
    end = time.monotonic() + float(sys.argv[1])
    before: list[str] = []
    spoke = 0.0
    listener = select.poll()
    listener.register(sys.stdout, 0)  # reports only that the reader has disconnected
    due = time.monotonic()
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as control:
        while time.monotonic() < end:
            now = owned(control)
            # Sums of floats are inexact, so print at the check that is nearest to the interval.
            if now != before or due - spoke > WORD_SECONDS - LOOK_SECONDS / 2:
                print(json.dumps([time.time(), now]), flush=True)
                before, spoke = now, due
            # After a freeze, check at once and skip the missed checks.
            at = time.monotonic()
            due = max(due + LOOK_SECONDS, at)
            if listener.poll(1000 * (due - at)):
                sys.exit("Nobody listens any more.")


main()
