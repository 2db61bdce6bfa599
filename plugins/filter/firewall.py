"""Filters of role firewall."""

from collections.abc import Callable, Sequence
from typing import Any

from ansible.errors import AnsibleFilterError
from jinja2 import pass_context

from bulkhead.config import firewall
from bulkhead.config.schema import plain
from bulkhead.config.sources.host_variables import values_of
from bulkhead.config.tiers import TIERS

OWN_ADDRESSES = ("node_address", "node_address_ipv6")


@pass_context
def firewall_rules(context: Any, host: str, **ports: Sequence[int]) -> list[str]:
    """The host's `accept` statements. `ports` are the keyword arguments of config.firewall.rules()."""
    layout = _layout(context)
    settings, variables = (
        {name: plain(value) for name in names if (value := context.get(name)) is not None}
        for names in (firewall.Settings.model_fields, firewall.VARIABLES)
    )
    # Only site.yml runs preflight.
    if problems := firewall.settings_problems(settings, layout.groups):
        raise AnsibleFilterError(" ".join(map(str, problems)))
    try:
        rules = firewall.rules(str(host), layout, settings | variables, **ports)
        return [statement for rule in rules for statement in rule.statements()]
    except ValueError as error:
        raise AnsibleFilterError(f"A port or an address in the inventory is not valid: {error}") from None


def _layout(context: Any) -> firewall.Layout:
    groups = {
        group: [host for host in hosts if host != "localhost"]
        for group, hosts in plain(context["groups"]).items()
    }
    groups |= {tier: groups.get(str(context.get(f"{tier}_group") or tier), []) for tier in TIERS}
    # Database hosts can have the repositories too.
    groups["backups"] = [
        *groups["backups"],
        *(host["name"] for host in context.get("pgbackrest_hosts") or ()),
    ]
    # A load balancer can send from a virtual IP, if the kernel has made that its first address.
    vips = [str(vip["address"]) for vip in context["cluster_vips"]]
    own = [values_of(name, groups["all"], context["hostvars"]) for name in OWN_ADDRESSES]
    addresses = {}
    for host in groups["all"]:
        addresses[host] = [str(values[host]) for values in own if values[host]]
        addresses[host] += vips if host in groups["load_balancers"] else ()
    return firewall.Layout(groups, addresses)


class FilterModule:
    def filters(self) -> dict[str, Callable[..., Any]]:
        return {"firewall_rules": firewall_rules}
