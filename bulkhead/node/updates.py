"""What patching would change on this host: pending packages, outdated services, and the need to reboot."""

from __future__ import annotations

import contextlib
import os
import re
import subprocess
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from bulkhead.node.processes import capture

PROC = Path("/proc")
BOOT = Path("/boot")
REBOOT_REQUIRED = Path("/run/reboot-required")
CONTAINER = Path("/run/systemd/container")
LISTS = Path("/var/lib/apt/lists")
# The simulation's result changes only when one of these does.
APT_STATE = (Path("/var/lib/dpkg/status"), LISTS, Path("/etc/apt/preferences.d"))
CACHE = Path("/run/bulkhead/updates")
# Restarting the message bus disconnects its clients permanently.
DBUS = frozenset({"dbus.service", "dbus-broker.service"})
# Stopping one of these takes an interface or a tunnel down, and with it the SSH session of the restart.
NETWORK = re.compile(
    r"(networking|(.*-)?ifup|dhcpcd|dhclient|NetworkManager|wpa_supplicant|openvpn.*|tailscaled)[@.]"
)
# Restarting these closes login sessions or runs a job again. They wait for the next reboot.
NEVER_RESTARTED = re.compile(r"(.*getty|user)@|(systemd-logind|cloud-.*|unattended-upgrades)\.")

# Prints the upgrade's plan, then the available versions of its packages. Needs no lock and no network.
SIMULATION = """\
export LC_ALL=C
plan=$(apt-get --simulate --with-new-pkgs upgrade 2>&1) || plan="$plan
E: apt-get exited with $?"
printf '%s\\n' "$plan"
printf '%s\\n' "$plan" | awk '$1 == "Inst" { print $2 }' | xargs --no-run-if-empty apt-cache policy
"""


@dataclass(frozen=True)
class Update:
    name: str
    installed: str | None  # None: a new dependency, such as the next kernel
    candidate: str
    security: bool


def pending() -> list[Update]:
    """What `apt-get upgrade --with-new-pkgs` would install from the current package lists."""
    return parse(capture(["sh", "-c", SIMULATION]).stdout)


def apt_state() -> str:
    """A cache key that changes whenever the result of pending() may."""
    return " ".join(str(path.stat().st_mtime_ns) for path in APT_STATE if path.exists())


def cached_pending(wait_seconds: float) -> list[Update] | None:
    """Like pending(), but runs apt only after a change of the packages or lists, and at low priority.

    Returns None if apt needs longer than `wait_seconds`. It then finishes in the background."""
    key = apt_state()

    def cached() -> str | None:
        cached_key, _, output = (CACHE.read_text() if CACHE.exists() else "").partition("\n")
        return output if cached_key == key else None

    if cached() is None:
        CACHE.parent.mkdir(parents=True, exist_ok=True)
        # Containers share their cores, and a dozen runs of apt at once would make every host time out.
        delay = 4 + os.urandom(1)[0] % 16 if CONTAINER.exists() else 0
        script = f'sleep {delay}; {{ echo "$1"; {SIMULATION}}} > "$0.new"; mv "$0.new" "$0"'
        command = ["flock", "--nonblock", f"{CACHE}.lock", "nice", "-n", "19", "sh", "-c", script]
        null = subprocess.DEVNULL  # an inherited pipe would keep the SSH session open
        process = subprocess.Popen(
            [*command, CACHE, key], stdin=null, stdout=null, stderr=null, start_new_session=True
        )
        with contextlib.suppress(subprocess.TimeoutExpired):
            process.wait(0 if delay else wait_seconds)
    output = cached()
    return None if output is None else parse(output)


def parse(output: str) -> list[Update]:
    """The updates in the output of SIMULATION. Raises RuntimeError if apt failed."""
    if error := re.search(r"^E: (.*)", output, re.MULTILINE):
        raise RuntimeError(f"apt-get: {error[1]}")
    # Versions are listed newest first, and *** marks the installed one. Any newer one counts, because a
    # point release can supersede a security fix that this host has not installed.
    security = {
        name
        for name, versions in re.findall(r"^(\S+):\n((?: .*\n)+)", output, re.MULTILINE)
        if re.search(r" \S+-security/", versions.partition("***")[0])
    }
    planned = re.findall(r"^Inst (\S+) (?:\[(\S+)\] )?\((\S+)", output, re.MULTILINE)
    return [Update(name, old or None, new, name in security) for name, old, new in planned]


def lists_age_seconds() -> int | None:
    """The age of apt's index of the security archive; None without one. apt dates it as the server does."""
    times = [path.stat().st_mtime for path in LISTS.glob("*-security_*Release")]
    return max(0, int(time.time() - max(times))) if times else None


def reboot_reasons() -> list[str]:
    """Why this host needs a reboot; empty if it does not.

    The mark file is not enough: packages may create it but need not (Debian Policy 9.12), and a kernel does
    only through a hook of unattended-upgrades."""
    reasons = []
    if REBOOT_REQUIRED.exists():
        names = REBOOT_REQUIRED.with_suffix(".pkgs")
        packages = sorted(set(names.read_text().split())) if names.exists() else []
        reasons.append(f"requested by {', '.join(packages) or REBOOT_REQUIRED}")
    if kernel := _newer_kernel():
        reasons.append(f"kernel {kernel} is installed")
    if _runs_replaced_code(PROC / "1"):
        reasons.append("systemd runs replaced code")
    outdated = {
        unit for unit, process in _service_processes() if _needs_reboot(unit) and _runs_replaced_code(process)
    }
    return reasons + [f"{unit.removesuffix('.service')} runs replaced code" for unit in sorted(outdated)]


def outdated_units() -> list[str]:
    """System services that run a deleted or replaced executable or library, unless they need a reboot."""
    outdated = {unit for unit, process in _service_processes() if _runs_replaced_code(process)}
    return sorted(unit for unit in outdated if not _needs_reboot(unit))


def restartable_units() -> list[str]:
    """The outdated services that `bulkhead patch` restarts."""
    return list(filter(is_restartable, outdated_units()))


def is_restartable(unit: str) -> bool:
    command = ["systemctl", "show", "--property=Type", "--property=Transient", unit]
    properties = capture(command).stdout.split()
    return not NEVER_RESTARTED.match(unit) and not {"Type=oneshot", "Transient=yes"} & {*properties}


def _needs_reboot(unit: str) -> bool:
    return unit in DBUS or bool(NETWORK.match(unit))


def _newer_kernel() -> str | None:
    """The installed kernel of the running flavour that a reboot would start instead."""
    if CONTAINER.exists():
        return None
    running = os.uname()
    installed = [path.name.removeprefix("vmlinuz-") for path in BOOT.glob("vmlinuz-*")]
    alike = [release for release in installed if _flavour(release) == _flavour(running.release)]
    newest = max(alike, key=_numbers, default=running.release)
    if _numbers(newest) > _numbers(running.release):
        return newest
    # A new revision of the package can keep the kernel's release name.
    if running.release in installed and (revision := re.search(r" Debian (\S+)", running.version)):
        query = ["dpkg-query", "--show", "--showformat=${Version}", f"linux-image-{running.release}"]
        version = capture(query).stdout
        if version and version != revision[1]:
            return version
    return None


def _flavour(release: str) -> str:
    """`cloud-amd64` of `6.12.48+deb13-cloud-amd64`."""
    return "".join(re.split(r"-(?=[a-z])", release, maxsplit=1)[1:])


def _numbers(release: str) -> list[int]:
    return [int(number) for number in re.findall(r"\d+", release.removesuffix(_flavour(release)))]


def _service_processes() -> Iterator[tuple[str, Path]]:
    """Each process of a system service, as the unit's name and the process's directory in /proc."""
    for process in PROC.glob("[0-9]*"):
        with contextlib.suppress(OSError):  # it has exited
            groups = (process / "cgroup").read_text()
            if units := re.findall(r"/system\.slice/(?:[^/\n]+\.slice/)*([^/\n]+\.service)", groups):
                yield units[-1], process


def _runs_replaced_code(process: Path) -> bool:
    try:
        maps = (process / "maps").read_text(errors="replace")
    except OSError:  # it has exited, or this is a container without CAP_SYS_PTRACE
        return False
    return bool(re.search(r"^\S+ ..x. \S+ \S+ \d+ +/(?:usr|lib\w*)/.* \(deleted\)$", maps, re.MULTILINE))
