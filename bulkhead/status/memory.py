"""The applications' memory: use, peaks and OOM kills."""

import time
from collections.abc import Sequence

from rich.console import RenderableType

from bulkhead.config.problem import listed
from bulkhead.node.application.memory_use import ALL, HISTORY_DAYS
from bulkhead.status.audit import Audit
from bulkhead.status.codes import Code
from bulkhead.status.host_facts import MemoryUse
from bulkhead.status.tier import Fields
from bulkhead.status.widgets import BAD, columns, number, styled

_RECENT_SECONDS = 86400


def parse(host: str, entries: Fields) -> tuple[MemoryUse, ...]:
    """The entries of node/application/memory_use.py that run, or have run."""
    totals = dict(entries)
    # With cgroup v1, a slice does not count the kills of its units.
    for name in [*(name for name in entries if _parent(name) == ALL), ALL]:
        own, children = totals[name], [entry for child, entry in totals.items() if _parent(child) == name]
        totals[name] = {
            **own,
            "peak": max(entry["peak"] for entry in (own, *children)),
            "kills": max(own["kills"], sum(child["kills"] for child in children)),
            "last_kill": max(entry["last_kill"] or 0 for entry in (own, *children)) or None,
        }
    return tuple(
        MemoryUse(
            host=host,
            name=name,
            used_megabytes=entry["used"] or 0,
            peak_megabytes=entry["peak"],
            limit_megabytes=entry["pinned_limit"] or entry["limit"],
            kills=entry["kills"],
            last_kill=entry["last_kill"],
            outside_ceiling=bool(entry["outside"]),
        )
        for name, entry in totals.items()
        if entries[name]["used"] is not None or entries[name]["peak"]
    )


def _parent(name: str) -> str | None:
    if name == ALL:
        return None
    return name.partition("-")[0] if "-" in name else ALL


def check(audit: Audit) -> tuple[MemoryUse, ...]:
    rows = tuple(row for node in audit.facts.nodes.values() for row in node.memory)
    killed = [row for row in rows if row.last_kill and time.time() - row.last_kill < _RECENT_SECONDS]
    parents = {(row.host, _parent(row.name)) for row in killed}
    if killed := [row for row in killed if (row.host, row.name) not in parents and row.name != ALL]:
        hosts, names = _hosts_and_names(killed)
        message = f"out of memory: processes of {names} were killed on {listed(hosts)} in the last 24 h"
        hint = audit.on(hosts[0], "sudo journalctl --dmesg --grep oom")
        audit.report(Code.memory_oom_kills, hosts, message, hint)
    if outside := [row for row in rows if row.outside_ceiling and not audit.facts.nodes[row.host].outdated]:
        hosts, names = _hosts_and_names(outside)
        message = f"the old memory limits of {names} apply on {listed(hosts)} until a new release or a reboot"
        audit.report(Code.memory_ceiling_pending, hosts, message, audit.command_line("deploy"))
    return rows


def _hosts_and_names(rows: Sequence[MemoryUse]) -> tuple[list[str], str]:
    return list(dict.fromkeys(row.host for row in rows)), listed(sorted({row.name for row in rows}))


def table(rows: Sequence[MemoryUse]) -> RenderableType:
    """One line for each name: its host with the highest peak, and the kills on all hosts."""
    names = sorted({row.name for row in rows})
    applications = [name for name in names if _parent(name) == ALL]
    if len(applications) == 1:  # the same as the total
        names.remove(applications[0])
    result = columns("", "highest on", "used", f"peak, {HISTORY_DAYS} d", "limit", "kills, all hosts")
    for name in names:
        own = [row for row in rows if row.name == name]
        top, kills = max(own, key=lambda row: row.peak_megabytes), sum(row.kills for row in own)
        sizes = map(number, (top.used_megabytes, top.peak_megabytes, top.limit_megabytes))
        label = "total" if name == ALL else name
        result.add_row(label, top.host, *sizes, styled(str(kills), BAD if kills else ""))
    return result
