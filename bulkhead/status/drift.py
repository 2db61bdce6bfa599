"""Changes of the application's description that have not reached the hosts."""

from collections.abc import Mapping

from bulkhead.config.description.own_settings import converged_fields, differing, own_settings
from bulkhead.config.inventory import Host
from bulkhead.config.problem import listed
from bulkhead.config.sources.ansible_values import first_template
from bulkhead.node.application.service_environment import digests
from bulkhead.status import operations
from bulkhead.status.audit import Audit
from bulkhead.status.codes import Code


def drift(audit: Audit) -> None:
    """Adds one finding for fields that need a converge, and one for settings that need a deploy."""
    fields: dict[str, list[str]] = {}
    settings: dict[str, list[str]] = {}
    for node in audit.facts.nodes.values():
        if node.release and node.release.description and not node.release.behind:
            host = audit.inventory.host(node.host)
            expected = converged_fields(host.variables.get("application", {}))
            fields[node.host] = differing(node.release.description, expected)
            settings[node.host] = _changed_settings(host, node.release.settings or {})
    if hosts := [name for name in fields if fields[name]]:
        names = listed(sorted({f"application.{field}" for name in hosts for field in fields[name]}))
        message = f"a converge is due: {names} changed since the last converge of {listed(hosts)}"
        audit.report(Code.converge_pending, hosts, message, audit.converge("site"))
    elif (hosts := [name for name in settings if settings[name]]) and not operations.open_rollout(audit):
        names = listed(sorted({setting for name in hosts for setting in settings[name]}))
        message = f"changed settings have not reached {listed(hosts)}: {names}"
        audit.report(Code.settings_pending, hosts, message, audit.command_line("settings.apply"))


def _changed_settings(host: Host, applied: Mapping[str, str]) -> list[str]:
    """Only Ansible can evaluate templates, which takes too long here. So only their names count."""
    environment, secrets = (
        host.variables.get(f"application_{kind}") or {} for kind in ("environment", "secrets")
    )
    if not isinstance(environment, Mapping) or not isinstance(secrets, Mapping):
        return []
    expected = digests(own_settings(host.variables.get("application", {}), environment, secrets))
    templates = {name for name, value in {**environment, **secrets}.items() if first_template(value)}
    return [
        name
        for name in differing(applied, expected)
        if name not in templates & applied.keys() & expected.keys()
    ]
