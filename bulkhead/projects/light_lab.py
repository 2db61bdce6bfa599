"""The light lab: as many small application servers as this machine holds, for tests of scale."""

import re
from pathlib import Path

import yaml

from bulkhead.config.places import FILES
from bulkhead.errors import RefusedError

SETTINGS = FILES / "lab/light"
OTHER_HOSTS = 4  # in its hosts.yml: two load balancers, a database and a builder
HOST_COUNTS = range(OTHER_HOSTS + 3, OTHER_HOSTS + 200 + 1)
# The last byte of each server's address. 101 to 103 are the virtual IPs.
SERVER_ADDRESSES = (*range(21, 101), *range(104, 255))
# Estimates of the memory in use during a deploy, when two releases run.
SERVER_MEGABYTES = 180
OTHERS_MEGABYTES = 2048  # with the controller
MEMINFO = Path("/proc/meminfo")


def hosts_file(count: int) -> str:
    """The text of hosts.yml. A server has the same address for every count, so that a lab can grow."""
    inventory = yaml.safe_load((SETTINGS / "hosts.yml").read_text())
    inventory["all"]["children"]["app_servers"]["hosts"] = {
        f"app{number}": {"ansible_host": f"198.18.0.{byte}"}
        for number, byte in enumerate(SERVER_ADDRESSES[: count - OTHER_HOSTS], start=1)
    }
    return yaml.safe_dump(inventory, explicit_start=True, sort_keys=False)


def require_memory(count: int, existing: int) -> None:
    """Raises RefusedError unless this machine has the memory to grow from `existing` hosts to `count`."""
    available = re.search(r"^MemAvailable: +(\d+) kB", MEMINFO.read_text(), re.MULTILINE)
    if count <= existing or not available:
        return
    megabytes = int(available[1]) // 1024
    fixed, present = (0, existing) if existing else (OTHERS_MEGABYTES, OTHER_HOSTS)
    needed = fixed + (count - present) * SERVER_MEGABYTES
    if needed > megabytes:
        most = present + (megabytes - fixed) // SERVER_MEGABYTES
        fits = most in HOST_COUNTS and most > existing
        raise RefusedError(
            f"A lab of {count} hosts needs {needed / 1024:.1f} GiB more memory, "
            f"and this machine has {megabytes / 1024:.1f} GiB available.",
            hint=f"Run `bulkhead lab.up --hosts {most}`, or free memory." if fits else "Free memory first.",
        )
