"""Runs commands as the build user, each in a transient systemd unit that ends with its SSH session.

Packages run their own code during a build, so root uses no path that this user can change. Role builder adds
the limits and the network rules to these units, in a drop-in.
"""

from __future__ import annotations

import os
from collections.abc import Sequence

TIMEOUT_SECONDS = 7200  # a first build may compile packages, and downloads all layers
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


def hiding_releases(application: str) -> list[str]:
    """A release is built at its final path, and a build must not see or change the releases in service."""
    return [f"BindPaths=/srv/{application}/build:/srv/{application}/releases"]


def argv(
    command: Sequence[str], *, user: str, home: str, suffix: str, seconds: float, properties: Sequence[str]
) -> list[str]:
    """Root's command that runs `command` in a unit."""
    settings = (
        *PROPERTIES,
        f"User={user}",
        f"Group={user}",
        f"Environment=HOME={home}",
        f"TimeoutStartSec={seconds:.0f}",
        *properties,
    )
    unit = f"bulkhead-build{suffix}-{os.urandom(6).hex()}.service"
    options = [f"--property={setting}" for setting in settings]
    return ["sh", "-c", SUPERVISE, "build", unit, *options, "--", *command]
