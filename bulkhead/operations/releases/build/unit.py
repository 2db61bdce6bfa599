"""Runs commands as the build user, each in a transient systemd unit that ends with its SSH session.

Packages run their own code during a build, so root uses no path that this user can change. Role builder adds
the limits and the network rules to these units, in a drop-in.
"""

import re
import secrets
import shlex
from collections.abc import Sequence

from bulkhead.cluster.connections import Result
from bulkhead.config.inventory import Host
from bulkhead.errors import HostError

PROPERTIES = (
    # Other types count an exit by SIGINT or SIGTERM as a success.
    "Type=oneshot",
    "NoNewPrivileges=yes",
    "PrivateTmp=yes",
    "RemoveIPC=yes",
    # Through the bus, a user can ask for a service manager of its own, which would outlive the unit.
    "InaccessiblePaths=-/run/dbus",
    # If the host runs out of memory, the kernel kills the build and not a service.
    "OOMScoreAdjust=1000",
    "OOMPolicy=stop",
    # The build program removes its files on SIGINT. All other processes are killed when it has exited.
    "KillMode=mixed",
    "KillSignal=SIGINT",
    "TimeoutStopSec=15",
)
# Without a terminal, sshd sends no signal when a session closes. It closes standard output, which makes
# `tail` fail. Arguments: the unit, and the options of systemd-run.
SUPERVISE = """\
unit=$1; shift
exec 3<&0
systemd-run --quiet --wait --pipe --expand-environment=no --unit="$unit" "$@" <&3 &
client=$!
tail --follow --sleep-interval=0.05 --pid=$client /dev/null ||
    { kill $client; systemctl stop "$unit" 2>/dev/null; }
wait $client 2>/dev/null; code=$?
[ $code != 0 ] || exit 0
state=$(systemctl show --property=Result,MemoryMax "$unit")
systemctl reset-failed "$unit" 2>/dev/null
case $state in *Result=oom-kill*) printf '\\nout of memory: %s\\n' "$(echo $state)" >&2 ;; esac
exit $code
"""
OUT_OF_MEMORY = re.compile(r"^out of memory: .*MemoryMax=(\w+).*\n\Z", re.MULTILINE)


def home_of(builder: Host) -> str:
    return str(builder.variables.get("builder_directory", "/var/lib/bulkhead-build"))


def _user_of(builder: Host) -> str:
    return str(builder.variables.get("builder_user", "bulkhead-build"))


def command_line(
    builder: Host, command: Sequence[str], seconds: float, properties: Sequence[str] = ()
) -> str:
    """Returns root's shell command that runs `command` in a unit."""
    user = _user_of(builder)
    settings = (
        *PROPERTIES,
        f"User={user}",
        f"Group={user}",
        f"Environment=HOME={home_of(builder)}",
        f"TimeoutStartSec={seconds:.0f}",
        *properties,
    )
    unit = f"bulkhead-build{builder.suffix}-{secrets.token_hex(6)}.service"
    options = [f"--property={setting}" for setting in settings]
    return shlex.join(["sh", "-c", SUPERVISE, "build", unit, *options, "--", *command])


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
