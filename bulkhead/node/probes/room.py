"""Prints the free bytes above the reserve, on the file system of the path in the argument."""

import sys

from bulkhead.node.disks.budget import room_bytes


def main(_request: object) -> None:
    print(room_bytes(sys.argv[1]))
