"""Retries the connections that sshd closes before its banner, as it does while scanners fill MaxStartups.

OpenSSH's ConnectionAttempts does not cover them. Ansible's strategy loads this: import no paramiko.
"""

import re
import time
from collections.abc import Callable

RETRY_SECONDS = 3.0
PAUSE_SECONDS = 0.25


def retry_dropped[T](connect: Callable[[], T], is_dropped: Callable[[Exception], bool]) -> T:
    """The result of `connect`. Raises other errors at once, and a drop after RETRY_SECONDS."""
    deadline = None
    while True:
        try:
            return connect()
        except Exception as error:
            # From the first drop, because an attempt may first wait that long for its turn at a jump host.
            deadline = deadline or time.monotonic() + RETRY_SECONDS
            if not is_dropped(error) or time.monotonic() + PAUSE_SECONDS >= deadline:
                raise
        time.sleep(PAUSE_SECONDS)  # retry interval


def reports_drop(errors: str) -> bool:
    """Whether the error output of `ssh` says that a server closed the connection before the login."""
    is_closed = re.search(r"kex_exchange_identification|Connection (closed|reset) by", errors)
    # Those also follow when a jump host is down, refuses the login, or cannot reach the host.
    return bool(is_closed) and not re.search(r"ssh: |forwarding failed|Permission denied|Host key", errors)
