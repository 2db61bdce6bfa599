"""Closes sessions that old HAProxy workers keep with a database member that is down.

After a reload the old worker keeps its sessions but checks no servers: clients would stay on a demoted
primary until hard-stop-after. While an old worker exists, this program closes its sessions with members that
the new worker finds down, unless they may only have stalled. A reload starts it.
"""

from __future__ import annotations

import json
import re
import time
from collections.abc import Collection
from pathlib import Path

from bulkhead.node.load_balancers.haproxy_socket import (
    ADMIN_SOCKET,
    MASTER_SOCKET,
    LateError,
    NotRunningError,
    State,
    parse,
    send_command,
)

SETTINGS = Path("/etc/haproxy/bulkhead.json")
POLL_SECONDS = 0.5


def old_workers(processes: str) -> list[str]:
    """Return the process ids below `# old workers` of `show proc`."""
    _, _, after = processes.partition("# old workers")
    lines = after.splitlines()[1:]
    section = lines[: next((n for n, line in enumerate(lines) if line.startswith("#")), len(lines))]
    return [fields[0] for fields in map(str.split, section) if fields]


def down(state: State, pools: Collection[str]) -> list[str]:
    """Return the servers of these pools that are out of service."""
    return [
        name for name, server in state.items() if server["be_name"] in pools and server["srv_op_state"] == "0"
    ]


def sessions(shown: str, servers: Collection[str]) -> list[str]:
    """Return the ids of the sessions with these servers in `show sess`."""
    matches = re.findall(r"^(0x[0-9a-f]+): .*? be=(\S+) srv=(\S+) ", shown, re.MULTILINE)
    return [session for session, pool, server in matches if f"{pool}/{server}" in servers]


def close_sessions(worker: str, servers: Collection[str]) -> None:
    """Close them one at a time: a worker that is stopping refuses `shutdown sessions server`."""
    for session in sessions(send_command(MASTER_SOCKET, f"@!{worker} show sess"), servers):
        send_command(MASTER_SOCKET, f"@!{worker} shutdown session {session}")


def _lost(pools: Collection[str]) -> set[str]:
    servers = down(parse(send_command(ADMIN_SOCKET, "show servers state")), pools)
    return set(servers) - set(
        send_command(ADMIN_SOCKET, "show stalled").split()
    )  # roles/haproxy/files/failover.lua


def close_lost_sessions(pools: Collection[str]) -> bool:
    """Close sessions with members that are down; return whether there is still an old worker."""
    workers = old_workers(send_command(MASTER_SOCKET, "show proc"))
    if workers and (servers := _lost(pools)):
        for worker in workers:
            try:
                close_sessions(worker, servers)
            except LateError as error:  # continue with the others
                print(f"Old worker {worker}: {error}.", flush=True)
    return bool(workers)


def main(_arguments: list[str]) -> int:
    """Run until the last old worker has exited."""
    pools = json.loads(SETTINGS.read_text())["start_down"]
    has_old_workers = True
    while has_old_workers:
        try:
            has_old_workers = close_lost_sessions(pools)
        except LateError as error:
            print(f"{error}. Retrying.", flush=True)
        except NotRunningError as error:
            print(f"{error}. No sessions are left to close.")
            return 0
        time.sleep(POLL_SECONDS)  # polling interval
    return 0
