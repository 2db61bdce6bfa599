"""The units of the build user (node/build_unit.py), as the controller starts them."""

import re
import shlex
from collections.abc import Sequence

from bulkhead.cluster.connections import Result
from bulkhead.config.inventory import Host
from bulkhead.errors import HostError
from bulkhead.node.build_unit import argv

OUT_OF_MEMORY = re.compile(r"^out of memory: .*MemoryMax=(\w+).*\n\Z", re.MULTILINE)


def home_of(builder: Host) -> str:
    return str(builder.variables.get("builder_directory", "/var/lib/bulkhead-build"))


def _user_of(builder: Host) -> str:
    return str(builder.variables.get("builder_user", "bulkhead-build"))


def command_line(
    builder: Host, command: Sequence[str], seconds: float, properties: Sequence[str] = ()
) -> str:
    """Returns root's shell command that runs `command` in a unit."""
    user, home, suffix = _user_of(builder), home_of(builder), builder.suffix
    return shlex.join(
        argv(command, user=user, home=home, suffix=suffix, seconds=seconds, properties=properties)
    )


def memory_error(builder: Host, problem: str, result: Result) -> HostError | None:
    """Returns the error for a command that the kernel killed for lack of memory, or None."""
    match = OUT_OF_MEMORY.search(result.stderr)
    if not match:
        return None
    limit = f" Its limit is {int(match[1]) // 2**20} MB." if match[1].isdecimal() else ""
    return HostError(
        builder.name,
        f"{problem}: the build ran out of memory.{limit}",
        hint="No host was changed. If this host has memory to spare, raise builder_memory_megabytes in "
        "group_vars/builders. Otherwise add a larger builder. Then run: bulkhead converge builders",
    )
