"""The tier records of bulkhead/config/tiers.py for playbooks and group_vars."""

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from ansible.errors import AnsibleFilterError
from jinja2 import pass_context

from bulkhead.config.backup_hosts import choose
from bulkhead.config.tiers import TIERS, Tier


@pass_context
def tier_hosts(context: Any, groups: Mapping[str, Sequence[str]], **fields: Any) -> list[str]:
    """The hosts of the tiers whose records have these values: `groups | tier_hosts(runs_application=true)`.

    A host that is in several of them is listed once. The variable GROUP_group can rename a tier's group.
    """
    if unknown := sorted(fields.keys() - Tier.__dataclass_fields__.keys()):
        raise AnsibleFilterError(f"A tier has no field {unknown[0]}. See bulkhead/config/tiers.py.")
    names = [
        str(context.get(f"{group}_group") or group)
        for group, tier in TIERS.items()
        if all(getattr(tier, field) == value for field, value in fields.items())
    ]
    return list(dict.fromkeys(host for name in names for host in groups.get(name, ())))


@pass_context
def tier_values(context: Any, groups: Mapping[str, Sequence[str]], field: str, host: str = "") -> list[Any]:
    """The values of a field in the records of a host's tiers: `groups | tier_values('units', host)`. Without
    a host, in those of all tiers that have hosts."""
    values: list[Any] = []
    for group, tier in TIERS.items():
        hosts = tier_hosts(context, groups, group=group)
        if (host in hosts if host else hosts) and (value := getattr(tier, field)):
            values += value if isinstance(value, tuple) else [value]
    return list(dict.fromkeys(values))


@pass_context
def backup_hosts(context: Any, groups: Mapping[str, Sequence[str]], in_use: Sequence[str] = ()) -> list[str]:
    """The hosts that store the backups if there is no bucket."""
    return choose(lambda group: tier_hosts(context, groups, group=group), in_use)


class FilterModule:
    def filters(self) -> dict[str, Callable[..., Any]]:
        return {"backup_hosts": backup_hosts, "tier_hosts": tier_hosts, "tier_values": tier_values}
