"""Memory use, peaks and OOM kills of the applications on this host, from cgroup v1 or v2 (ADR 49).

The kernel's own peak includes the page cache, and its counters vanish with the unit. So this program samples
them, and keeps a history. Entries are named `shop-web` for a service, `shop` for an application, and `*`.
"""

from __future__ import annotations

import contextlib
import json
import re
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from bulkhead.node.files import replace

ALL = "*"
UNITS = Path("/etc/systemd/system")
DROP_IN = "10-memory.conf"  # sorts before an operator's override.conf
PIN = "20-old-slice.conf"  # keeps an instance that started outside the ceiling in its slice
PINS = Path("/run/systemd/system")
HISTORY_DAYS = 7

_SETTINGS = Path("/etc/bulkhead")
_CGROUPS = Path("/sys/fs/cgroup")
_PROC = Path("/proc")
_HISTORY = Path("/var/lib/bulkhead-memory/history.json")
_INTERVAL_SECONDS = 2
_MEGABYTE = 2**20


def slice_of(application: str) -> str:
    return "system-applications.slice" if application == ALL else f"system-applications-{application}.slice"


def memory_use(_settings: object = None) -> dict[str, dict[str, Any]]:
    """The entries by name, for `bulkhead status` and role release. Changes nothing."""
    return _sample(_load())


def _sample(history: dict[str, Any]) -> dict[str, dict[str, Any]]:
    """Adds the current values to the history, and returns the entries."""
    now = int(time.time())
    today = now // 86400
    boot = _read(_PROC / "sys/kernel/random/boot_id").strip()
    entries = {}
    for name, unit, cgroups in _units():
        record = history.setdefault(name, {"days": {}, "counters": {}, "last_kill": None})
        days = {day: own for day, own in record["days"].items() if today - int(day) <= HISTORY_DAYS}
        day = days.setdefault(str(today), {"peak": 0, "kills": 0})
        used, counters, outside = 0, {}, {}
        for cgroup in cgroups:
            with contextlib.suppress(OSError):  # it is not running
                key = f"{boot} {cgroup.stat().st_ino}"
                counters[key] = before = record["counters"].get(key, 0)
                current, peak, counters[key] = _measure(cgroup)
                used, day["peak"] = max(used, current), max(day["peak"], peak)
                if (kills := counters[key] - before) > 0:
                    day["kills"] += kills
                    record["last_kill"] = now
                if slice_of(ALL) not in cgroup.parts:
                    outside[cgroup.name] = cgroup.parent.name
        record.update(days=days, counters=counters)
        drop_in = _limit(UNITS / f"{unit}.d" / DROP_IN)
        pinned = {instance: _limit(PINS / f"{instance}.d" / PIN) for instance in outside}
        entries[name] = {
            "used": used if counters else None,
            "peak": max(own["peak"] for own in days.values()),
            "kills": sum(own["kills"] for own in days.values()),
            "last_kill": record["last_kill"],
            "limit": drop_in or _limit(UNITS / unit),
            "has_drop_in": bool(drop_in),
            "outside": outside,
            "pinned_limit": max(filter(None, pinned.values()), default=None),
        }
    for name in history.keys() - entries.keys():
        del history[name]
    return entries


def _units() -> Iterator[tuple[str, str, list[Path]]]:
    """The name, the unit file and the cgroups of each entry."""
    system = (_CGROUPS / "memory" if (_CGROUPS / "memory").is_dir() else _CGROUPS) / "system.slice"
    yield ALL, slice_of(ALL), [system / slice_of(ALL)]
    for settings in sorted(_SETTINGS.glob("release*.json")):
        if not (application := json.loads(_read(settings) or "{}").get("application")):
            continue
        own = system / slice_of(ALL) / slice_of(application)
        yield application, own.name, [own]
        for file in sorted(UNITS.glob(f"{application}-*.service")):
            if _read(file).startswith("# Managed by the role") and _limit(file):
                name = file.stem.removesuffix("@")
                default = system / "system-{}.slice".format(name.replace("-", r"\x2d"))
                pattern = file.name.replace("@", "@*")
                yield name, file.name, [*own.glob(pattern), *default.glob(pattern)]


def _measure(cgroup: Path) -> tuple[int, int, int]:
    """Megabytes that the kernel cannot reclaim, now and at the peak, and the number of OOM kills."""
    stat = _numbers((cgroup / "memory.stat").read_text())
    if "anon" in stat:
        used, events, bounds = stat["anon"] + stat["shmem"], "memory.events", ("memory.peak", "memory.max")
    else:
        used = stat["total_rss"] + stat["total_shmem"]
        events, bounds = "memory.oom_control", ("memory.max_usage_in_bytes", "memory.limit_in_bytes")
    # A process's high-water mark shows a spike between two samples. Those of several need not coincide.
    pids = [pid for file in cgroup.rglob("cgroup.procs") for pid in _read(file).split()]
    processes = (_numbers(_read(_PROC / pid / "status")) for pid in pids)
    peak = used + 1024 * max((own.get("VmHWM", 0) - own.get("VmRSS", 0) for own in processes), default=0)
    # The sum is too high if other processes have grown since the spike.
    for bound in (_read(cgroup / name).strip() for name in bounds):
        if bound.isdecimal():
            peak = max(used, min(peak, int(bound)))
    return used // _MEGABYTE, peak // _MEGABYTE, _numbers((cgroup / events).read_text())["oom_kill"]


def _numbers(text: str) -> dict[str, int]:
    return {name: int(value) for name, value in re.findall(r"^(\w+):?[ \t]+(\d+)", text, re.MULTILINE)}


def _limit(file: Path) -> int | None:
    match = re.search(r"^MemoryMax=(\d+)M$", _read(file), re.MULTILINE)
    return int(match[1]) if match else None


def _read(file: Path) -> str:
    try:
        return file.read_text(errors="replace")
    except OSError:
        return ""


def _load() -> dict[str, Any]:
    try:
        return dict(json.loads(_read(_HISTORY)))
    except (TypeError, ValueError):
        return {}


def main(_arguments: list[str]) -> int:
    history, saved = _load(), ""
    while True:
        _sample(history)
        if (text := json.dumps(history)) != saved:
            saved = text
            try:
                replace(_HISTORY, text)
            except OSError as error:
                print(f"cannot write {_HISTORY}: {error.strerror}", file=sys.stderr, flush=True)
        time.sleep(_INTERVAL_SECONDS)  # sampling interval
