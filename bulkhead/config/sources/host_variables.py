"""One inventory variable of many hosts, read once for each run of Ansible. For filters.

`hostvars[host]` combines all variables of that host on every access, which takes milliseconds. If each
host's template read the address of every host that way, the time would grow with the square of their number.
"""

import contextlib
import json
import os
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

from ansible import constants
from ansible.vars.hostvars import HostVars


def values_of(name: str, hosts: Iterable[str], hostvars: Mapping[str, Any]) -> dict[str, Any]:
    """The variable's value by host, None where it is not set. Not for secrets, or for what a task sets."""
    if not isinstance(hostvars, HostVars):
        return {host: hostvars[host].get(name) for host in hosts}
    # A file, because each task runs in its own process. Ansible removes the directory when it exits.
    file = Path(constants.DEFAULT_LOCAL_TMP) / f"bulkhead-{name}.json"
    try:
        cached = json.loads(file.read_text())
    except OSError, ValueError:
        cached = {}
    values = {host: cached[host] if host in cached else hostvars[host].get(name) for host in hosts}
    unseen = {host: values[host] for host in values.keys() - cached.keys()}
    if new := {host: value for host, value in unseen.items() if isinstance(value, str | None)}:
        with contextlib.suppress(OSError):
            temporary = file.with_suffix(f".{os.getpid()}")
            temporary.write_text(json.dumps(cached | new))
            temporary.replace(file)
    return values
