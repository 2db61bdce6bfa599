"""Scrape targets, alerting rules and receivers for the roles monitor and exporters."""

import ipaddress
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

import yaml
from ansible.errors import AnsibleFilterError
from jinja2 import pass_context

from bulkhead.config import alert_rules
from bulkhead.config.applications import descriptions
from bulkhead.config.monitoring import RECEIVERS, endpoints_of, journal_receivers
from bulkhead.config.receivers import Receivers
from bulkhead.config.schema import plain, problems_with
from bulkhead.config.shape import node_servers
from bulkhead.config.tiers import TIERS, Endpoint

Groups = Mapping[str, Sequence[str]]


def _endpoints(context: Any, groups: Groups, hosts: Iterable[str]) -> dict[str, list[Endpoint]]:
    members = {tier: groups.get(str(context.get(f"{tier}_group") or tier), ()) for tier in TIERS}
    applications = [own or {} for own in descriptions(context)]
    return {
        host: endpoints_of([tier for tier in TIERS if host in members[tier]], *applications) for host in hosts
    }


@pass_context
def exporter_ports(context: Any, groups: Groups, host: str) -> dict[str, int]:
    """The exporters that a host needs, by package name."""
    endpoints = _endpoints(context, groups, [host])[host]
    return {endpoint.exporter: endpoint.port for endpoint in endpoints if endpoint.exporter}


@pass_context
def scrape_jobs(context: Any, groups: Groups, hostvars: Mapping[str, Mapping[str, Any]]) -> list[Any]:
    """The value of monitor_jobs."""
    jobs: dict[str, dict[str, Any]] = {}
    hosts = [host for host in groups["all"] if host != "localhost"]
    for host, endpoints in _endpoints(context, groups, hosts).items():
        variables = hostvars[host]
        (server,) = node_servers([host], {host: variables})
        for endpoint in endpoints:
            parameters: dict[str, list[str]] = {}
            for name, value in endpoint.parameters:
                parameters.setdefault(name, []).append(value)
            job = jobs.setdefault(
                endpoint.job,
                {"name": endpoint.job, "path": endpoint.path, "parameters": parameters, "targets": {}},
            )
            port = variables.get(endpoint.port_variable) if endpoint.port_variable else None
            job["targets"][host] = host_and_port(server["address"], port or endpoint.port)
    return list(jobs.values())


def host_and_port(address: str, port: int) -> str:
    return f"[{address}]:{port}" if ":" in address else f"{address}:{port}"


def certificate_name(name: str) -> str:
    """A name or address as Go prints it from a certificate. client_allowed_sans compares text."""
    try:
        return str(ipaddress.ip_address(str(name)))
    except ValueError:
        return name.lower()


def rule_files(files: Sequence[str], disabled: Sequence[str], source_url: str = "") -> dict[str, str]:
    """The text of the two rule files on a monitor. An alert of the operator replaces ours of its name."""
    try:
        custom = alert_rules.custom_groups(plain(files))
    except alert_rules.RuleFileError as error:
        raise AnsibleFilterError(f"monitor_rule_files: {error}") from None
    built_in = alert_rules.built_in_groups(without={*plain(disabled), *alert_rules.alert_names(custom)})
    for rule in (rule for group in built_in for rule in group["rules"]):
        path = rule.get("annotations", {}).get("runbook_url", "")
        if source_url and path.startswith("docs/"):
            rule["annotations"]["runbook_url"] = f"{source_url.rstrip('/')}/{path}"
    return {
        name: yaml.safe_dump({"groups": groups}, sort_keys=False, width=1000, allow_unicode=True)
        for name, groups in (("bulkhead", built_in), ("custom", custom))
    }


def with_receiver_defaults(receivers: Mapping[str, Any]) -> dict[str, Any]:
    """monitor_receivers with every field. Checks it too, because only site.yml runs preflight."""
    variables = {RECEIVERS: plain(receivers)}
    if problems := problems_with(Receivers, variables, ""):
        raise AnsibleFilterError(" ".join(map(str, problems)))
    return dict(Receivers.model_validate(variables).model_dump(mode="json")[RECEIVERS])


class FilterModule:
    def filters(self) -> dict[str, Callable[..., Any]]:
        filters = (
            exporter_ports,
            scrape_jobs,
            host_and_port,
            certificate_name,
            rule_files,
            with_receiver_defaults,
            journal_receivers,
        )
        return {function.__name__: function for function in filters}
