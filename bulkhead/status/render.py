"""Renders the view for a terminal of 80 columns or more, or as plain text without a terminal."""

from collections.abc import Sequence

from rich.console import Console, Group, RenderableType
from rich.padding import Padding
from rich.table import Table
from rich.text import Text

from bulkhead.status.audit import Finding
from bulkhead.status.codes import NOTICE, Code
from bulkhead.status.report import View
from bulkhead.status.tiers.catalog import CATALOG
from bulkhead.status.widgets import (
    BAD,
    QUIET,
    section,
    styled,
)

# Neither set has a finding with a remedy of its own, such as a promotion or a change of DNS.
_OF_DEAD_HOST = {Code.host_endpoint_failing, Code.backup_failed, Code.wal_archive_lag}
_OF_LOST_QUORUM = {
    *(Code.ledger_unreachable, Code.service_awaits_quorum, Code.patroni_unregistered),
    *(Code.postgres_no_sync_standby, Code.replication_stopped, Code.postgres_replica_misrouted),
    *(Code.scheduler_inactive, Code.process_inactive, Code.cache_no_primary_etcd),
    *(Code.endpoint_failing, Code.pool_down, Code.pool_degraded, Code.pool_errors, Code.path_failing),
    *(Code.server_down, Code.worker_disconnected, Code.queue_no_consumer, Code.queue_no_quorum),
}
OF_APPLICATION = (
    "ADDRESSES",
    "TRAFFIC, LAST 5 MIN",
    "POOLS",
    "QUEUES",
    "CACHE",
    "WORKERS",
    "PROCESSES",
    "TIMERS",
    "RELEASES",
)


def render(view: View, console: Console) -> None:
    console.print(screen(view), crop=False)


def screen(view: View) -> RenderableType:
    shown = [
        section(title, body)
        for title, body in _sections(view)
        if not (view.applications and title in OF_APPLICATION)
    ]
    for name, own in view.applications.items():
        shown += [
            section(f"{name}: {title}", body) for title, body in _sections(own) if title in OF_APPLICATION
        ]
    return Group(_head(view), verdict(view.findings), *shown, _notices(view.notices), closing(view.findings))


def _sections(view: View) -> list[tuple[str, RenderableType]]:
    return [(title, body) for tier in CATALOG for title, exists, body in tier.sections(view) if exists]


def _head(view: View) -> RenderableType:
    reachable = view.host_count - len(view.unreachable)
    head = Text()
    head.append(view.environment, style="bold")
    head.append(
        f"  {reachable} of {view.host_count} hosts reachable", style="" if not view.unreachable else BAD
    )
    head.append(f"  ({view.seconds:.1f} s)\n", style=QUIET)
    head.append(view.sources, style=QUIET)
    if view.operation:
        head.append(f"\n{view.operation}", style="bold")
    return head


def verdict(findings: tuple[Finding, ...]) -> RenderableType:
    """Dead hosts with their symptoms, then the other findings, worst first, each with its command."""
    if not findings:
        return Text("\nHEALTHY", style="bold green")
    lines: list[RenderableType] = [Text(f"\n{headline(findings)}", style=BAD)]
    causes, symptoms, others = _split_causes(findings)
    lines += (line for finding in causes for line in _finding(finding))
    if symptoms:
        lines.append(Text("   Likely symptoms:", style=QUIET))
        lines += (Padding.indent(_finding(finding)[0], 3) for finding in symptoms)
    lines += (line for finding in others for line in _finding(finding))
    return Group(*lines)


def _notices(notices: tuple[Finding, ...]) -> RenderableType:
    lines = [line for notice in notices for line in _finding(notice)]
    return Group(Text("\nNOTICES", style="bold"), *lines) if notices else Group()


def closing(findings: tuple[Finding, ...]) -> RenderableType:
    """The last line of a long screen, because a terminal shows only the end."""
    return (
        Text(f"\n{headline(findings)}: see the top of this screen", style=BAD)
        if findings
        else Text("", end="")
    )


def headline(findings: tuple[Finding, ...]) -> str:
    causes, _, others = _split_causes(findings)
    problems = sum(not finding.late for finding in causes + others)
    if not problems:
        return "NO PROBLEMS FOUND, BUT SOME CHECKS TIMED OUT"
    title = "1 PROBLEM" if problems == 1 else f"{problems} PROBLEMS"
    return title + (", CLIENTS AFFECTED" if any(finding.outage for finding in findings) else "")


def _finding(finding: Finding) -> list[RenderableType]:
    mark, style = "!!" if finding.outage else " ?" if finding.late else " !", BAD
    if finding.severity == NOTICE:
        mark, style = " -", "yellow"
    grid = Table.grid(padding=(0, 1, 0, 0))
    grid.add_row(styled(mark, style), styled(finding.what))
    # A command stays on one line, however long, so that it can be copied.
    return [grid, Text(f"   {finding.hint}", style="cyan", no_wrap=True, overflow="ignore")]


def _split_causes(findings: Sequence[Finding]) -> tuple[list[Finding], list[Finding], list[Finding]]:
    """The causes, their likely symptoms, and all other findings."""
    dead = [finding for finding in findings if finding.code == Code.host_unreachable.name]
    quorum = [finding for finding in findings if dead and finding.code == Code.etcd_no_quorum.name]
    hosts = {finding.subject for finding in dead}

    def is_symptom(finding: Finding) -> bool:
        if any(code.name == finding.code for code in _OF_DEAD_HOST):
            return finding.subject in hosts
        return bool(quorum) and any(code.name == finding.code for code in _OF_LOST_QUORUM)

    causes, symptoms = dead + quorum, list(filter(is_symptom, findings))
    return causes, symptoms, [finding for finding in findings if finding not in causes + symptoms]
