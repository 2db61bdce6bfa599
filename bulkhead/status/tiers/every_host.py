"""The checks that do not depend on a host's tier, and the releases and failed units on the screen."""

from rich.console import RenderableType

from bulkhead.cluster import disks
from bulkhead.config import fence
from bulkhead.config.monitoring import journal_receivers
from bulkhead.config.tiers import JOURNAL_PORT
from bulkhead.node.application.memory_use import memory_use
from bulkhead.node.monitors.probe import uploads_journal
from bulkhead.status import drift, hosts, memory, updates
from bulkhead.status.audit import Audit
from bulkhead.status.codes import Code
from bulkhead.status.host_facts import Updates
from bulkhead.status.hosts import Releases
from bulkhead.status.tier import Fields, Request, Response, Section, TierStatus
from bulkhead.status.tiers.load_balancers import addresses
from bulkhead.status.widgets import BAD, QUIET, columns, host_list, styled
lazy from bulkhead.status.report import View


def _releases(rows: tuple[Releases, ...]) -> RenderableType:
    if not rows:
        return styled("no application server is reachable", BAD)
    table = columns("", "", "")
    # Hosts in the same state share a line, so that 200 hosts fit on the screen.
    groups: dict[tuple[str, str], list[Releases]] = {}
    for row in rows:
        groups.setdefault((row.current or "none", _running(row)), []).append(row)
    for (current, running), members in groups.items():
        names = [row.host for row in members]
        healthy = all(row.is_healthy for row in members)
        table.add_row(
            styled(current, BAD if current == "none" or len(groups) > 1 else "bold"),
            host_list(names),
            styled(running, "" if healthy else BAD),
        )
    return table


def _running(row: Releases) -> str:
    """The release that each pool runs, if it is not the current one."""
    parts = []
    for pool, running in row.pools.items():
        if list(running) == [row.current]:
            state = running[row.current or ""]
            parts.append(pool if state == "active/running" else f"{pool} {state}")
        else:
            parts.append(f"{pool}: {', '.join(running) or 'nothing'}")
    return f"runs {', '.join(parts)}" if parts else ""


def _failed(view: View) -> RenderableType:
    if not view.failed_units:
        if len(view.unreachable) == view.host_count:
            return styled("unknown: no host is reachable", BAD)
        return styled("none on the reachable hosts" if view.unreachable else "none", QUIET)
    table = columns("", "")
    for host, units in view.failed_units.items():
        table.add_row(host, styled(", ".join(units), BAD))
    return table


def _sections(view: View) -> list[Section]:
    return [
        ("MEMORY, MB", view.memory, memory.table(view.memory)),
        ("RELEASES", view.app_servers, _releases(view.releases)),
        ("FAILED UNITS", True, _failed(view)),
    ]


def _request(request: Request) -> None:
    request.services.append("bulkhead-disk.service")
    if len(request.inventory.everyone) > 1:
        request.services.append("bulkhead-journal-tls.service")
        request.parts.append(uploads_journal)
    if request.is_in("app_servers") or request.is_in("workers"):
        request.parts.append(memory_use)


def _parse(response: Response) -> Fields:
    parsed = response.parsed
    units = parsed("units", lambda data: (tuple(data["failed"]), dict(data["services"])))
    file_systems = [disk for part in ("disks", "volumes") for disk in parsed(part, disks.parse) or ()]
    return {
        "failed_units": units[0] if units else None,
        "services": units[1] if units else {},
        "disks": tuple({disk.path: disk for disk in file_systems}.values()),
        "certificates": parsed("certificates", dict) or {},
        "fence": parsed("fence", lambda reported: fence.parse(reported["record"])),
        "has_data": parsed("fence", lambda reported: bool(reported["has_data"])),
        "updates": parsed("updates", lambda report: Updates(**report)),
        "uploads_journal": parsed("uploads_journal", bool),
        "firewall": parsed("firewall", bool),
        "memory": parsed("memory_use", lambda entries: memory.parse(response.host, entries)) or (),
        "version": response.parts.get("version"),
    }


def _check_journal_copies(audit: Audit) -> None:
    nodes = audit.facts.nodes
    for sender, receiver in journal_receivers(nodes).items():
        if nodes[sender].uploads_journal is False and nodes[receiver].unreachable is None:
            message = f"{sender} does not upload its journal to {receiver}, port {JOURNAL_PORT.first}"
            hint = audit.journal(sender, "bulkhead-journal-upload")
            audit.report(Code.journal_not_uploaded, sender, message, hint)


def _check_own_databases(audit: Audit) -> None:
    for name in audit.inventory.with_own_database:
        message = f"{name} has its own DATABASE_URL. Bulkhead does not back up or monitor that database"
        audit.report(Code.own_database, name, message, "see docs/application.md#your-own-database")


def _check(audit: Audit) -> Fields:
    fields = {"failed_units": hosts.failed_units(audit), "updates": updates.updates(audit)}
    addresses.redundancy(audit)
    hosts.firewalls(audit)
    drift.drift(audit)
    _check_own_databases(audit)
    _check_journal_copies(audit)
    return {**fields, "memory": memory.check(audit)}


STATUS = TierStatus(request=_request, parse=_parse, check=_check, sections=_sections)
