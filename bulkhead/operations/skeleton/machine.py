"""Package upgrades and reboots, for rolling operations."""

import textwrap

from bulkhead.cluster.waiting import retry_until
from bulkhead.errors import FATAL, CommandError, Error, FailedError, HostError
from bulkhead.node.waiting import poll_until
from bulkhead.operations.skeleton.facade import Remote

# The output changes with each boot. A host gets a new boot_id; a container keeps its kernel's, and there
# the start time of the first process changes.
STARTED = "cat /proc/sys/kernel/random/boot_id; cut -d ' ' -f 22 /proc/1/stat"
# SSH starts before the services. A unit that fails or hangs is for the tier's health check to find.
BOOTED = "timeout 120 systemctl is-system-running --wait || true"
BOOT_SECONDS = 300.0
BOOT_POLL_SECONDS = 2.0

APT = "DEBIAN_FRONTEND=noninteractive apt-get --quiet --quiet --option DPkg::Lock::Timeout=120"
_NICE = "nice -n 19 env"  # while the host is in service
UPDATE = f"{_NICE} {APT} update"
# Keeps the configuration files that Ansible has written. A new kernel comes as a new package.
_UPGRADE = f"{APT} --assume-yes --option Dpkg::Options::=--force-confold --with-new-pkgs"
DOWNLOAD = f"{_NICE} {_UPGRADE} --download-only upgrade"
LOG = "/var/log/bulkhead-upgrade.log"
# Writes to a file, so that dpkg can finish after the connection is lost.
UPGRADE = f"exec >{LOG} 2>&1; {_UPGRADE} upgrade"
# A package's own message comes before dpkg's, and other packages may follow. Escape codes are removed.
ERRORS = (
    f"{{ grep --text --max-count=3 -B 3 -A 1 -E '^(dpkg: error|E: )' {LOG} || tail -n 8 {LOG}; }}"
    r" | sed 's/\x1b\[[0-9;]*m//g; s/[[:cntrl:]]//g'"
)
# Waits for an upgrade that is still running, and completes one that was killed.
REPAIR = (
    "apt-get --option DPkg::Lock::Timeout=1800 check; "
    "DEBIAN_FRONTEND=noninteractive dpkg --force-confold --configure --pending"
)
# What the upgrade would install.
PREVIEW = "apt-get --simulate --with-new-pkgs upgrade"
UPGRADE_SECONDS = 1800.0
# Of what apt considers unused, only kernels are purged: the operator may rely on the rest. apt never lists
# the running kernel, the newest one, or one that was installed manually. If the purge would take any other
# package with it, nothing is removed.
CLEAN_UP = f"""\
set -e; exec >>{LOG} 2>&1; export LC_ALL=C
{APT} clean
removed() {{ apt-get --simulate "$@" | awk '$1 == "Remv" || $1 == "Purg" {{ print $2 }}' | sort; }}
kernels=$(removed autoremove | grep -E '^linux-(image|headers|kbuild)-[0-9]' | grep -vF "$(uname -r)" || true)
if [ -n "$kernels" ] && [ "$(removed purge $kernels)" = "$kernels" ]; then
  {APT} --assume-yes purge $kernels
fi"""


def run_apt(host: str, machines: Remote, command: str) -> None:
    """Waits for apt's daily refresh: apt's own timeout does not cover the lock of the package lists."""

    def lock_error() -> CommandError | None:
        try:
            machines.work(host, command, UPGRADE_SECONDS)
        except CommandError as error:
            if "/var/lib/apt/lists/lock" not in error.output:
                raise
            return error
        return None

    if error := poll_until(lock_error, lambda error: error is None, seconds=120, poll_seconds=2):
        raise error


def upgrade(host: str, machines: Remote) -> None:
    """Installs the upgrades from the host's current package lists."""
    try:
        machines.work(host, UPGRADE, UPGRADE_SECONDS)
    except CommandError:
        output = machines.work(host, ERRORS, 10)
        raise HostError(
            host,
            f"the upgrade failed. From {LOG}:\n{textwrap.indent(output.rstrip(), '    ')}",
            hint="Fix the cause there.",
        ) from None


def clean_up(host: str, machines: Remote) -> bool:
    """Empties apt's cache and removes old kernels. Returns whether that worked."""
    try:
        machines.work(host, CLEAN_UP, UPGRADE_SECONDS)
    except CommandError:
        return False
    return True


def reboot(host: str, machines: Remote) -> None:
    """Reboots the host and waits until it has started its services."""
    before = machines.work(host, STARTED, 10)
    machines.reboot(host)

    def booted() -> None:
        if machines.work(host, STARTED, 10) == before:
            raise FailedError("it has not rebooted")

    try:
        retry_until(booted, seconds=BOOT_SECONDS, poll_seconds=BOOT_POLL_SECONDS)
    except FATAL:
        raise
    except Error as error:
        raise FailedError(
            f"{host} was rebooted, but is still unreachable after {BOOT_SECONDS:g} s: {error.message}"
        ) from None
    machines.work(host, BOOTED, BOOT_SECONDS)
