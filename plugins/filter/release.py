"""Filters for the application's environment file."""

from collections.abc import Mapping
from typing import Any

from bulkhead.config.description.derived_settings import derived_settings, direct_settings
from bulkhead.config.description.own_settings import converged_fields, own_settings
from bulkhead.node.application import service_environment


def environment_value(value: Any) -> str:
    """A value in double quotes, escaped for systemd's EnvironmentFile= and POSIX shells."""
    return service_environment.quoted(value)


def environment_misfits(environment: Mapping[str, Any]) -> list[str]:
    """Names of settings that an environment cannot have. Never show their values, which may be secret."""
    return sorted(
        str(name) for name, value in environment.items() if not service_environment.fits(str(name), value)
    )


class FilterModule:
    def filters(self) -> dict[str, Any]:
        return {
            "converged_fields": converged_fields,
            "own_settings": own_settings,
            "derived_settings": derived_settings,
            "direct_settings": direct_settings,
            "environment_value": environment_value,
            "environment_misfits": environment_misfits,
        }
