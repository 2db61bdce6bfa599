"""The monitors: whether an alert would reach anyone, and what only they remember."""

from bulkhead.cluster.monitor_state import (
    Alertmanager,
    Prometheus,
    Target,
    parse_alertmanager,
    parse_prometheus,
)
from bulkhead.config import opt_out
from bulkhead.config.monitoring import HEARTBEAT, RECEIVERS, targets_of
from bulkhead.config.problem import listed
from bulkhead.node.monitors import probe
from bulkhead.status.audit import UNKNOWN, Audit
from bulkhead.status.codes import Code
from bulkhead.status.host_facts import HostFacts
from bulkhead.status.tier import Fields, Response, TierStatus

PROMETHEUS, ALERTMANAGER = "prometheus.service", "prometheus-alertmanager.service"
# After a start or a reload, targets, peers and the first alerts take this long to appear.
SETTLE_SECONDS = 90


def monitors(audit: Audit) -> None:
    """Call it last: a target that is down is not reported if its host already has a finding."""
    nodes = audit.nodes("monitors")
    if not nodes:
        if opt_out.is_required(opt_out.NOTIFICATIONS, audit.inventory.variables):
            _report_no_receiver(audit, "the cluster has no monitors")
        return
    explained = {name for finding in audit.findings for name in finding.subject.split(",")}
    receivers = _receivers(audit, nodes[0])
    for node in audit.reached("monitors"):
        _check_responses(audit, node)
        if node.prometheus:
            _check_prometheus(audit, node.host, node.prometheus)
            _check_notifications(audit, node.host, node.prometheus, receivers)
            _check_targets(audit, node.host, node.prometheus, explained)
        if node.alertmanager:
            _check_alertmanager(audit, node, node.alertmanager, receivers)
    silences = {
        silence.id: silence for node in nodes if node.alertmanager for silence in node.alertmanager.silences
    }
    for silence in silences.values():
        hint = f"bulkhead silence --expire {silence.short_id}"
        audit.report(Code.alerts_silenced, silence.short_id, f"silenced: {silence}", hint)


def _report_alerts(audit: Audit) -> None:
    alerts = {
        alert for node in audit.reached("monitors") if node.prometheus for alert in node.prometheus.alerts
    }
    for name, application in sorted(alerts):
        if name == "ClusterWasDown":
            message = "all hosts were down at once, and have booted within the last 10 min"
            audit.report(Code.cluster_was_down, audit.environment, message, "bulkhead logs --since 1h")
        else:
            site = application or audit.inventory.cluster.application_name
            message = f"the front page of {site} has worked before, and now returns 404"
            hint = "roll back or restore it; if that is intended, add `page` to checks.waive, and converge"
            audit.report(Code.front_page_missing, site, message, hint)


def _receivers(audit: Audit, node: HostFacts) -> set[str] | None:
    """The names in the inventory, or None if operations cannot read them. Reports missing kinds."""
    receivers = audit.inventory.host(node.host).variables.get(RECEIVERS) or {}
    if not isinstance(receivers, dict) or not all(isinstance(entry, dict) for entry in receivers.values()):
        return None  # a template, or a mistake that preflight reports
    kinds = {str(receiver.get("kind")) for receiver in receivers.values()}
    if not kinds - {HEARTBEAT}:
        if not opt_out.is_required(opt_out.NOTIFICATIONS, audit.inventory.variables):
            return set(receivers)
        _report_no_receiver(audit, "the monitors have no receiver")
    if HEARTBEAT not in kinds:
        message = "the monitors send no heartbeat, so no one is notified if they fail"
        hint = (
            f"{audit.converge('monitors')}   # after you have added one to {RECEIVERS} (docs/monitoring.md)"
        )
        audit.report(Code.monitor_no_heartbeat, audit.environment, message, hint)
    return set(receivers)


def _report_no_receiver(audit: Audit, reason: str) -> None:
    hint = f"set up a receiver (docs/monitoring.md), or add {opt_out.NOTIFICATIONS} to {opt_out.VARIABLE}"
    audit.report(Code.monitor_no_receiver, audit.environment, f"{reason}, so alerts reach no one", hint)


def _check_responses(audit: Audit, node: HostFacts) -> None:
    for part, unit in (("prometheus", PROMETHEUS), ("alertmanager", ALERTMANAGER)):
        # A unit that is not active is already reported.
        if getattr(node, part) is None and node.services.get(unit) == "active":
            message = f"{node.host}: {part.title()} does not respond: {node.unknown.get(part, UNKNOWN)}"
            audit.silent(node, part, message, audit.journal(node.host, unit), Code.monitor_unresponsive)


def _check_prometheus(audit: Audit, host: str, prometheus: Prometheus) -> None:
    if not prometheus.reload_succeeded:
        message = f"{host}: Prometheus could not load its new configuration"
        audit.report(Code.monitor_rules_failing, host, message, audit.journal(host, PROMETHEUS))
    elif prometheus.failing_rules:
        message = f"{host}: Prometheus cannot evaluate some rules, so their alerts cannot fire"
        audit.report(Code.monitor_rules_failing, host, message, audit.journal(host, PROMETHEUS))


def _check_notifications(audit: Audit, host: str, prometheus: Prometheus, receivers: set[str] | None) -> None:
    failed = prometheus.failing_receivers if receivers is None else prometheus.failing_receivers & receivers
    # A monitor does not try again once another has delivered, so an old failure says little about it.
    working_elsewhere = {
        name
        for name in failed - prometheus.recent_failures
        for other in audit.reached("monitors")
        if other.prometheus and name not in other.prometheus.failing_receivers
    }
    if names := sorted(failed - working_elsewhere):
        message = f"{host}: the last notification to {listed(names)} failed"
        audit.report(Code.monitor_notifications_failing, host, message, "bulkhead alerts.test")
    if names := sorted(working_elsewhere):
        message = f"{host}: the last notification to {listed(names)} failed, but not on another monitor"
        audit.report(Code.monitor_notification_missed, host, message, "bulkhead alerts.test")


def _check_targets(audit: Audit, host: str, prometheus: Prometheus, explained: set[str]) -> None:
    expected = targets_of(audit.inventory)
    differing = {target for target in expected ^ prometheus.targets if target[0] not in explained}
    if differing and prometheus.configured_seconds > SETTLE_SECONDS:
        message = f"{host}: Prometheus's targets differ from the inventory in {_described(differing)}"
        audit.report(Code.monitor_outdated, host, message, audit.converge("site"))
    if down := {target for target in expected.intersection(prometheus.down) if target[0] not in explained}:
        message = f"{host} has not scraped {_described(down)} for 5 min: {prometheus.down[min(down)]}"
        audit.report(Code.monitor_target_down, host, message, audit.converge("site"))


def _described(targets: set[Target]) -> str:
    return listed(f"{job} on {host}" for host, job in sorted(targets))


def _check_alertmanager(
    audit: Audit, node: HostFacts, alertmanager: Alertmanager, receivers: set[str] | None
) -> None:
    host = node.host
    # Bulkhead's own receivers start with an underscore.
    loaded = {name for name in alertmanager.receivers if not name.startswith("_")}
    if receivers is not None and (differing := receivers ^ loaded):
        message = f"{host}: Alertmanager's receivers differ from the inventory in {listed(sorted(differing))}"
        audit.report(Code.monitor_outdated, host, message, audit.converge("monitors"))
    if alertmanager.uptime_seconds <= SETTLE_SECONDS:
        return
    if (
        not alertmanager.has_heartbeat
        and node.prometheus
        and node.prometheus.configured_seconds > SETTLE_SECONDS
    ):
        message = f"{host}: Alertmanager receives no alerts from Prometheus"
        audit.report(Code.monitor_alerts_lost, host, message, audit.journal(host, PROMETHEUS))
    settled = [
        other
        for other in audit.nodes("monitors")
        if other.alertmanager and other.alertmanager.uptime_seconds > SETTLE_SECONDS
    ]
    if alertmanager.members < len(settled):
        message = f"{host}: Alertmanager cannot reach its peer on port 9094, so notifications arrive twice"
        audit.report(Code.monitor_partitioned, host, message, audit.journal(host, ALERTMANAGER))


def _parse(response: Response) -> Fields:
    return {
        "prometheus": response.parsed("prometheus", parse_prometheus),
        "alertmanager": response.parsed("alertmanager", parse_alertmanager),
    }


def _check(audit: Audit) -> Fields:
    _report_alerts(audit)
    monitors(audit)
    return {}


STATUS = TierStatus("monitors", probe, parse=_parse, check=_check)
