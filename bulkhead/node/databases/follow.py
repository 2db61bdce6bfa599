"""Repoints a standby to the next primary. Patroni does that only after 2 s, and commits wait meanwhile."""

from __future__ import annotations

import socket
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from bulkhead.node.processes import capture
from bulkhead.node.waiting import attempts

# The same change as Patroni's, from the first address to the second. It skips a file that Patroni has started
# to write.
FOLLOW = """set -e; umask 077
cd "$(sed -n 's/^  data_dir: //p' /etc/patroni/config.yml)"
change() {
    text=$(<"$1")
    case $text in *"$2"*) printf '%s\\n' "${text/"$2"/"$3"}" >"$1.new" && mv "$1.new" "$1" ;; esac
}
change ~postgres/.pgpass.patroni "$1:" "$2:"
change postgresql.conf " host=$1 " " host=$2 "
kill -HUP "$(head -n 1 postmaster.pid)"
"""
FAILOVER_SECONDS = 40
CONNECT_SECONDS = 2
POLL_SECONDS = 0.1

Member = Mapping[str, Any]  # as in Patroni's /cluster


def is_reachable(member: Member) -> bool:
    try:
        socket.create_connection((member["host"], member["port"]), CONNECT_SECONDS).close()
    except OSError:
        return False
    return True


def await_successor(old: Member, others: Sequence[Member], is_primary: Callable[[Member], bool]) -> None:
    """Follows the one of the other standbys that Patroni promotes. Patroni alone chooses it."""
    for _ in attempts(seconds=FAILOVER_SECONDS, poll_seconds=POLL_SECONDS):
        if new := next(filter(is_primary, others), None):
            capture(["bash", "-c", FOLLOW, "follow", old["host"], new["host"]])
            print(f"Following {new['name']}, which has replaced {old['name']}", flush=True)
            return
