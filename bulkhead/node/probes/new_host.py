"""Prints JSON about a host that `bulkhead new` may use. Changes nothing.

Without arguments: its system, memory, network and listeners. With arguments ADDRESS:PORT: those that it
cannot reach.
"""

import contextlib
import json
import os
import platform
import re
import shutil
import socket
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from bulkhead.node.processes import capture

CONNECT_SECONDS = 3
# In a container, MemTotal is the memory of the whole machine.
MEMORY_LIMITS = ("/sys/fs/cgroup/memory.max", "/sys/fs/cgroup/memory/memory.limit_in_bytes")
# Other hosts cannot reach the bridges of containers and virtual machines.
LOCAL_INTERFACE = re.compile(r"lo$|docker|br-|podman|cni|virbr|lx[cd]br")
PUBLIC_KEY = re.compile(r"(?!\s*#).*\b(ssh|ecdsa)-\S+ +AAAA")


def output(*command: str) -> str:
    return capture(command, check=True).stdout


def memory_megabytes() -> int:
    sizes = [os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")]
    for file in MEMORY_LIMITS:
        with contextlib.suppress(OSError, ValueError):
            sizes.append(int(Path(file).read_text()))
    return min(sizes) // 2**20


def login_keys() -> list[str]:
    """The SSH keys of the account that ran sudo, if they are where the role base manages them."""
    try:
        text = Path("/home", os.environ["SUDO_USER"], ".ssh/authorized_keys").read_text(errors="replace")
    except (KeyError, OSError):
        return []
    return sorted({line.strip() for line in text.splitlines() if PUBLIC_KEY.match(line)})


def facts() -> dict[str, Any]:
    system = dict(re.findall(r'(?m)^(\w+)="?([^"\n]*)', Path("/etc/os-release").read_text()))
    routes = json.loads(output("ip", "-4", "-json", "route"))
    listeners = [line.split()[3] for line in output("ss", "-Hltn").splitlines()]
    return {
        "system": f"{system.get('ID')} {system.get('VERSION_ID', '')}".strip(),
        "architecture": platform.machine(),
        "has_systemd": Path("/run/systemd/system").is_dir(),
        "is_managed": Path("/var/lib/bulkhead").is_dir(),
        "memory_megabytes": memory_megabytes(),
        "free_disk_gigabytes": shutil.disk_usage("/var").free // 10**9,
        "login_keys": login_keys(),
        "ports": sorted({int(listener.rpartition(":")[2]) for listener in listeners}),
        "mounts": [line.split()[1] for line in Path("/proc/mounts").read_text().splitlines()],
        "interfaces": {
            address["local"]: link["ifname"]
            for link in json.loads(output("ip", "-4", "-json", "address", "show", "up"))
            for address in link.get("addr_info", ())
            if address.get("scope") == "global" and not LOCAL_INTERFACE.match(link["ifname"])
        },
        "networks": [route["dst"] for route in routes if route["dst"] != "default"],
        "default_interface": next(
            (route.get("dev", "") for route in routes if route["dst"] == "default"), ""
        ),
    }


def is_reachable(peer: str) -> bool:
    address, _, port = peer.partition(":")
    try:
        socket.create_connection((address, int(port)), CONNECT_SECONDS).close()
    except ConnectionRefusedError:
        return True  # nothing listens yet, but no firewall dropped the packet
    except OSError:
        return False
    return True


def unreachable(peers: list[str]) -> list[str]:
    with ThreadPoolExecutor(len(peers)) as threads:
        results = threads.map(is_reachable, peers)
        return [peer for peer, is_open in zip(peers, results, strict=True) if not is_open]


def main(_request: object) -> None:
    print(json.dumps(unreachable(sys.argv[1:]) if sys.argv[1:] else facts()))
