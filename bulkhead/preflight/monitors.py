"""The monitors: their receivers, rules and limits, and what they require of the application."""

import difflib
from collections.abc import Iterator, Mapping
from typing import Any
from urllib.parse import urlsplit

from bulkhead.config import alert_rules
from bulkhead.config.monitoring import RECEIVERS, SECRETS, endpoints_of
from bulkhead.config.problem import Problem, listed, shown
from bulkhead.config.receivers import SECRET_KINDS, Email, Receivers
from bulkhead.config.schema import plain, problems_with
from bulkhead.config.tiers import TIERS
from bulkhead.preflight.cluster import Cluster

# Prometheus treats a retention of 0 as unlimited, and needs room for its write-ahead log.
MINIMUMS = {
    "monitor_retention_days": 1,
    "monitor_retention_megabytes": 512,
    "monitor_memory_megabytes": 256,
    "monitor_repeat_hours": 1,
}
MAX_REPEAT_HOURS = 120  # Alertmanager forgets a notification after this time


def check(cluster: Cluster) -> list[Problem]:
    hosts, rules = cluster.group("monitors"), (_receivers, _rules, _limits)
    if not hosts:
        return []
    problems = [problem for host in hosts for rule in rules for problem in rule(cluster, host)]
    return [*problems, *_differences(cluster), *_application(cluster)]


def _receivers(cluster: Cluster, host: str) -> Iterator[Problem]:
    receivers, secrets = (cluster.hosts[host].get(name, {}) for name in (RECEIVERS, SECRETS))
    if not isinstance(receivers, Mapping) or not isinstance(secrets, Mapping):
        return  # preflight/arguments.py reports it
    variables = {RECEIVERS: receivers}
    if problems := problems_with(Receivers, variables, "", cluster.origin):
        yield from problems
    elif not cluster.is_broken(SECRETS):
        for name, receiver in Receivers.model_validate(plain(variables)).monitor_receivers.items():
            if not isinstance(receiver, Email) or receiver.user:
                yield from _secret(cluster, name, secrets.get(name), SECRET_KINDS.get(receiver.kind, "URL"))


def _secret(cluster: Cluster, name: str, secret: Any, kind: str) -> Iterator[Problem]:
    """Never shows the value."""
    path = f"{SECRETS}.{name}"
    if not secret:
        hint = f"Add it to the environment's vault: `{SECRETS}: {{{name}: ...}}`."
        yield Problem(path, f"the {kind} of the receiver {name} is missing", path, hint)
    elif not isinstance(secret, str) or not secret.isprintable():
        yield Problem(cluster.where(path, secret), "must be one line of text", path, "Put it in quotes.")
    elif kind == "URL" and not is_url(secret):
        message = "must be a URL that starts with https:// or http://, in ASCII and without spaces"
        yield Problem(cluster.where(path, secret), message, path, "Correct it in the environment's vault.")


def is_url(text: str) -> bool:
    try:
        url = urlsplit(text)
        has_server = bool(url.hostname) and url.port != 0
    except ValueError:
        return False
    return url.scheme in ("http", "https") and has_server and text.isascii() and " " not in text


def _rules(cluster: Cluster, host: str) -> Iterator[Problem]:
    files = cluster.hosts[host].get("monitor_rule_files")
    if isinstance(files, list):
        try:
            alert_rules.custom_groups(map(str, files))
        except alert_rules.RuleFileError as error:
            hint = "List files in Prometheus's format, relative to the project."
            yield Problem(cluster.where("monitor_rule_files", files), str(error), "monitor_rule_files", hint)
    url = cluster.hosts[host].get("monitor_source_url")
    if url and isinstance(url, str) and (not is_url(url) or "{" in url):
        message = f"must be a URL that starts with https:// or http://, not {shown(plain(url))}"
        yield Problem(cluster.where("monitor_source_url", url), message, url, "Correct it, or remove it.")
    disabled = cluster.hosts[host].get("monitor_disabled_alerts")
    if isinstance(disabled, list) and disabled:
        known = alert_rules.alert_names(alert_rules.built_in_groups())
        for name in map(str, disabled):
            place = cluster.where("monitor_disabled_alerts", disabled)
            if name == "Heartbeat":
                yield Problem(place, "`bulkhead status` needs the alert Heartbeat", name, "Remove it here.")
            elif name not in known:
                similar = difflib.get_close_matches(name, known, n=1)
                hint = f"Did you mean {similar[0]}?" if similar else "docs/alerts.md lists the names."
                yield Problem(place, f"Bulkhead has no alert {name}", name, hint)


def _limits(cluster: Cluster, host: str) -> Iterator[Problem]:
    for name, minimum in MINIMUMS.items():
        value = cluster.hosts[host].get(name)
        if isinstance(value, int) and value < minimum:
            message = f"must be at least {minimum}, not {value}"
            yield Problem(cluster.where(name, value), message, str(value), "Raise it.")
    hours = cluster.hosts[host].get("monitor_repeat_hours")
    if isinstance(hours, int) and hours > MAX_REPEAT_HOURS:
        message = f"must be at most {MAX_REPEAT_HOURS}, not {hours}"
        yield Problem(cluster.where("monitor_repeat_hours", hours), message, str(hours), "Lower it.")


def _differences(cluster: Cluster) -> Iterator[Problem]:
    first, *others = cluster.group("monitors")
    for name in (RECEIVERS, "monitor_rule_files", "monitor_disabled_alerts"):
        if any(cluster.hosts[host].get(name) != cluster.hosts[first].get(name) for host in others):
            message = f"differs between {listed([first, *others])}, so either one's failure would lose alerts"
            yield Problem(name, message, name, "Set it in group_vars, not per host.")


def _application(cluster: Cluster) -> Iterator[Problem]:
    application = cluster.application
    if application is None:
        return
    if application.name == "prometheus":
        message = "the application cannot have the name prometheus: monitoring has an account of this name"
        yield Problem(cluster.at("name"), message, application.name, "Choose another name.")
    for group, ports in (
        ("app_servers", {("pools", name, "port"): pool.port for name, pool in application.pools.items()}),
        (
            "load_balancers",
            {
                ("pools", name, "listen_port"): pool.listen_port
                for name, pool in application.tcp_pools.items()
            },
        ),
    ):
        taken = _monitoring_ports(cluster, group)
        for path, port in ports.items():
            if port in taken:
                message = f"monitoring uses the port {port} on {taken[port]}"
                yield Problem(cluster.at(*path), message, str(port), "Choose another port.")


def _monitoring_ports(cluster: Cluster, group: str) -> dict[int, str]:
    """The ports that monitoring adds to the hosts of a group, each with one such host."""
    ports: dict[int, str] = {}
    for host in cluster.group(group):
        tiers = cluster.tiers_of(host)
        endpoints = endpoints_of(tiers, cluster.variable("application"))
        ports |= {endpoint.port: host for endpoint in endpoints if endpoint.exporter}
        if "monitors" in tiers:
            ports |= {port.first: host for port in TIERS["monitors"].all_ports}
    return ports
