"""Runs on every host for `bulkhead status`: reads the parts that it is asked for. It changes only its own
records of disk usage and pending updates. Each part is the function of its name. This program has those of
every host, and imports those of the host's tiers.

The argument is JSON: {"parts": [names], "node_address": "...", "services": [units]}, and what the tiers add.
The request is {"secrets": {...}, "modules": {part: the module that has it}}. The output is JSON: {"parts":
{name: result}, "errors": {name: reason}, "late": {name: seconds}}, where "late" lists the errors that are
only timeouts. Parts run concurrently and share a deadline, so a hung part does not hide the others.

"additional" in the argument lists the settings of other applications. Each has a deadline of its own, and its
result in the output's "additional".
"""

import contextlib
import glob
import importlib
import json
import os
import pathlib
import queue
import re
import subprocess
import sys
import threading
import time
import urllib.parse
from typing import Any

from bulkhead.node.disks.budget import DISK_STATE, reserve_bytes
from bulkhead.node.files import PKI, replace
from bulkhead.node.launch import CONVERGED, INSTALLED
from bulkhead.node.probing import LIMIT, LIMIT_SECONDS, Settings, output

APT_SECONDS = 1.0  # the wait for a new count of updates
# Usage samples of each file system. They are in memory, so a full disk does not affect them.
SAMPLES = pathlib.Path("/run/bulkhead/disks")
SAMPLE_INTERVAL_SECONDS = 600
SAMPLES_KEPT_SECONDS = 86400
# Only these blocks leave the host: an operator's file may also contain a key.
CERTIFICATE = re.compile("-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----")


def units(settings: Settings) -> dict[str, Any]:
    """Failed units of the whole host, and the state of the services that it should run."""
    listed = json.loads(output("systemctl", "list-units", "--state=failed,running", "--output=json"))
    states = {unit["unit"]: unit["active"] for unit in listed}
    return {
        # A preview raises no alert.
        "failed": [
            unit
            for unit, state in states.items()
            if state == "failed" and not unit.startswith("bulkhead-preview")
        ],
        "services": {unit: states.get(unit) or state_of(unit) for unit in settings["services"]},
    }


def state_of(unit: str) -> str:
    text = output("systemctl", "show", "--property=LoadState,ActiveState", unit)
    properties = dict(line.split("=", 1) for line in text.splitlines())
    return "not installed" if properties["LoadState"] == "not-found" else properties["ActiveState"]


def certificates(_settings: Settings) -> dict[str, str]:
    """The host's certificate and CAs in PEM format, by file name. The controller parses them."""
    texts = {}
    for name in ("node.crt.previous", "ca.crt.previous", "node.crt", "ca.crt", "public/node.crt"):
        with contextlib.suppress(FileNotFoundError):
            texts[name] = "\n".join(CERTIFICATE.findall(pathlib.Path(PKI, name).read_text(errors="replace")))
    return texts


def version(_settings: Settings) -> str | None:
    """The digest of the installed programs; empty without any. None: the host was never converged."""
    if not os.path.exists(CONVERGED):
        return None
    return os.path.basename(os.readlink(INSTALLED)) if os.path.islink(INSTALLED) else ""


def updates(_settings: Settings) -> dict[str, Any]:
    """The fields of Updates (status/host_facts.py)."""
    from bulkhead.node.updates import cached_pending, lists_age_seconds, reboot_reasons

    report: dict[str, Any] = {"reboot_reasons": reboot_reasons(), "lists_age_seconds": lists_age_seconds()}
    try:
        pending = cached_pending(APT_SECONDS)
    except (OSError, RuntimeError) as error:
        return {**report, "error": str(error)}
    if pending is not None:
        report["packages"] = [update.name for update in pending]
        report["security"] = [update.name for update in pending if update.security]
    return report


def fence(_settings: Settings) -> dict[str, Any]:
    """This host's record of fenced hosts (config/fence.py), and whether it has database data."""
    record = pathlib.Path("/etc/bulkhead/fenced-hosts.json")
    data = [*glob.glob("/var/lib/postgresql/*/*/PG_VERSION"), *glob.glob("/var/lib/etcd/default/member")]
    return {"record": json.loads(record.read_text()) if record.exists() else None, "has_data": bool(data)}


def firewall(_settings: Settings) -> bool:
    """Whether the rules of role firewall are loaded, and will be after a reboot."""
    if not os.path.exists("/etc/systemd/system/multi-user.target.wants/bulkhead-firewall.service"):
        return False
    chains = [
        entry.get("chain", {}) for entry in json.loads(output("nft", "--json", "list chains"))["nftables"]
    ]
    return any(
        chain.get("table") == "bulkhead_firewall" and chain.get("policy") == "drop" for chain in chains
    )


def disks(settings: Settings) -> list[dict[str, Any]]:
    """The file systems of these paths, with their current and earlier usage."""
    return file_systems(settings["disks"])


def volumes(settings: Settings) -> list[dict[str, Any]]:
    """Like disks(), for network file systems. A separate part, so that a hang hides nothing else."""
    return file_systems(settings["volumes"])


def file_systems(places: dict[str, str]) -> list[dict[str, Any]]:
    by_device: dict[int, dict[str, Any]] = {}
    for pattern, contents in places.items():
        for path in glob.glob(pattern):
            mount_point = os.path.realpath(path)
            device = os.stat(mount_point).st_dev
            if device not in by_device:
                while not os.path.ismount(mount_point):
                    mount_point = os.path.dirname(mount_point)
                by_device[device] = {"path": mount_point, "holds": [], **usage(mount_point)}
                by_device[device] |= {"reserve": reserve_bytes(path), "users": _users(device)}
            if contents not in by_device[device]["holds"]:
                by_device[device]["holds"].append(contents)
    for file_system in by_device.values():
        file_system["earlier"] = remembered(
            file_system["path"], file_system["space"]["used"], file_system["inodes"]["used"]
        )
    return list(by_device.values())


def _users(device: int) -> dict[str, int]:
    """What uses a file system that is filling up, in bytes (disks/disk_watch.py)."""
    try:
        return dict(json.loads((DISK_STATE / "usage.json").read_text()).get(str(device), {}))
    except FileNotFoundError:
        return {}


def usage(path: str) -> dict[str, dict[str, int]]:
    """As `df` counts: `free` leaves out what only root may use."""
    now = os.statvfs(path)
    space = {"used": (now.f_blocks - now.f_bfree) * now.f_frsize, "free": now.f_bavail * now.f_frsize}
    return {"space": space, "inodes": {"used": now.f_files - now.f_ffree, "free": now.f_favail}}


def remembered(path: str, space: int, inodes: int) -> list[list[float]]:
    """Two samples of [seconds ago, space, inodes]: the oldest within a day, and the newest that is at least
    SAMPLE_INTERVAL_SECONDS old. Also records the current usage, in a file that lasts until a reboot."""
    file = SAMPLES / (urllib.parse.quote(path, safe="") + ".json")
    now = time.time()
    try:
        samples = [
            sample for sample in json.loads(file.read_text()) if 0 <= now - sample[0] < SAMPLES_KEPT_SECONDS
        ]
    except (OSError, ValueError):
        samples = []
    if not samples or now - samples[-1][0] >= SAMPLE_INTERVAL_SECONDS:
        SAMPLES.mkdir(parents=True, exist_ok=True)
        replace(file, json.dumps([*samples, [now, space, inodes]]))
    old = [[now - at, *used] for at, *used in samples if now - at >= SAMPLE_INTERVAL_SECONDS]
    return old[:1] + old[1:][-1:]


def is_loaded() -> bool:
    """Whether processes queue for the CPU, now or in the last minute. Slow responses are then expected."""
    average, _, _, tasks, _ = pathlib.Path("/proc/loadavg").read_text().split()
    cores = os.cpu_count() or 1
    return float(average) > cores or int(tasks.partition("/")[0]) > 2 * cores


def main(request: dict[str, Any]) -> None:
    finish(read(json.loads(sys.argv[1]), request["modules"], request["secrets"]))


def read(settings: Settings, modules: dict[str, str], secrets: dict[str, Any]) -> dict[str, Any]:
    for name, module in modules.items():
        globals()[name] = getattr(importlib.import_module(module), name)
    settings = {**settings, "secrets": secrets}
    LIMIT.seconds = settings.get("limit_seconds", LIMIT.seconds)
    if "loaded_limit_seconds" in settings and is_loaded():
        # With five processes waiting for each core, everything takes five times as long.
        scaled = round(LIMIT_SECONDS * os.getloadavg()[0] / (os.cpu_count() or 1))
        longest = settings.get("overloaded_limit_seconds", 0)
        LIMIT.seconds = max(settings["loaded_limit_seconds"], min(scaled, longest))
    report = _read_parts(settings)
    if additional := [{**own, "secrets": secrets} for own in settings.get("additional", ())]:
        from concurrent.futures import ThreadPoolExecutor  # slow import

        with ThreadPoolExecutor(settings["applications_at_once"]) as pool:
            report["additional"] = list(pool.map(_read_parts, additional))
    return report


def finish(report: dict[str, Any]) -> None:
    print(json.dumps(report), flush=True)
    # Exit without waiting for hung parts.
    os._exit(0)


def _read_parts(settings: Settings) -> dict[str, Any]:
    late = f"no response within {LIMIT.seconds:g} s"
    results: queue.SimpleQueue[tuple[str, Any, str | None]] = queue.SimpleQueue()

    def read_part(name: str) -> None:
        try:
            results.put((name, globals()[name](settings), None))
        except (subprocess.TimeoutExpired, TimeoutError):
            results.put((name, None, late))
        except Exception as error:
            message = getattr(error, "strerror", None) or str(error) or type(error).__name__
            results.put((name, None, message))

    deadline = time.monotonic() + LIMIT.seconds
    parts: dict[str, Any] = {}
    errors: dict[str, str] = {}
    waiting = set(settings["parts"])
    for name in settings["parts"]:
        threading.Thread(target=read_part, args=(name,), daemon=True).start()
    while waiting:
        try:
            name, value, problem = results.get(timeout=max(0, deadline - time.monotonic()))
        except queue.Empty:
            errors.update(dict.fromkeys(waiting, late))
            break
        waiting.discard(name)
        if problem is None:
            parts[name] = value
        else:
            errors[name] = problem
    timed_out = {name: LIMIT.seconds for name, reason in errors.items() if reason == late}
    return {"parts": parts, "errors": errors, "late": timed_out}
