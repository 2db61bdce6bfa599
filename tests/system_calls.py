"""Adds the system calls that Debian's Python has on hosts, and that a portable build of Python lacks."""

import ctypes
import os

LIBC = ctypes.CDLL(None)


def add_missing() -> None:
    vars(os).setdefault("pidfd_open", lambda pid, flags=0: LIBC.pidfd_open(pid, flags))
    vars(os).setdefault("memfd_create", lambda name: LIBC.memfd_create(name.encode(), 1))  # MFD_CLOEXEC
