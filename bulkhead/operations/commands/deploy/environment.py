"""Reads each host's application settings and secrets from the current inventory."""

from collections.abc import Mapping, Sequence
from typing import Any

from bulkhead.config.description.own_settings import Settings, own_settings
from bulkhead.config.inventory import Host, Inventory
from bulkhead.config.problem import listed
from bulkhead.config.sources.ansible_values import first_template
from bulkhead.errors import SettingsError
from bulkhead.node.application.service_environment import fits

ENVIRONMENT, SECRETS = "application_environment", "application_secrets"


def of_hosts(inventory: Inventory, hosts: Sequence[Host], *, only_secrets: bool) -> dict[str, Settings]:
    """Raises SettingsError for a missing secret, or a value that cannot be an environment variable."""
    names = (SECRETS,) if only_secrets else (ENVIRONMENT, SECRETS)
    variables = {host.name: {name: host.variables.get(name) or {} for name in names} for host in hosts}
    if templates := [
        name for name in names if any(first_template(host_values[name]) for host_values in variables.values())
    ]:
        empty = {host: _empty(host_values[SECRETS]) for host, host_values in variables.items()}
        for host, values in inventory.evaluated(list(variables), templates).items():
            if isinstance(secrets := values.get(SECRETS), dict):
                # A lookup that finds nothing on the controller must not erase the host's secret.
                values[SECRETS] = {
                    name: value for name, value in secrets.items() if value != "" or name in empty[host]
                }
            variables[host] |= values
    settings = {}
    for host, host_values in variables.items():
        _require_valid(inventory, host, host_values)
        settings[host] = own_settings(
            inventory.application, host_values.get(ENVIRONMENT, {}), host_values[SECRETS]
        )
    return {
        host: {"secrets": host_values["secrets"]} if only_secrets else host_values
        for host, host_values in settings.items()
    }


def _empty(secrets: Any) -> set[str]:
    return {name for name in secrets if secrets[name] == ""} if isinstance(secrets, Mapping) else set()


def _require_valid(inventory: Inventory, host: str, variables: Mapping[str, Any]) -> None:
    for name, values in variables.items():
        if not isinstance(values, Mapping):
            raise SettingsError(
                f"{name} of {host} must be a mapping of names to values.", hint="Example: {NAME: value}"
            )
    secrets = inventory.application.get("secrets") or ()
    # A rollback keeps the host's value of such a secret.
    if ENVIRONMENT in variables and (missing := [name for name in secrets if name not in variables[SECRETS]]):
        is_lab = "lab_state" in inventory.variables
        raise SettingsError(
            f"{SECRETS} has no value for {listed(missing)}, which application.secrets lists.",
            hint=f"Generate one, or add yours to the vault: bulkhead {'lab.up' if is_lab else 'secrets'}",
        )
    used = {**variables.get(ENVIRONMENT, {})}
    used |= {name: value for name, value in variables[SECRETS].items() if name in secrets}
    if invalid := [str(name) for name, value in used.items() if not fits(str(name), value)]:
        raise SettingsError(
            f"The setting {listed(invalid)} of {host} is not a valid environment variable.",
            hint="Use a string of at most 128 KiB. Quote `true` and `false`.",
        )
