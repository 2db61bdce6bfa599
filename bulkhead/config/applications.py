"""Additional applications: the variables that each has instead of the first one's (ADR 47).

Roles, preflight and operations all see an application through `overlay`. `bulkhead status` loads this module,
so it must not import pydantic.
"""

import hmac
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import partial
from typing import Any

from bulkhead.config.footprint import Footprint

Variables = Mapping[str, Any]

VARIABLE = "applications"
SCOPE = "application_scope"  # in Ansible: the name of the additional application that a task works on
MAX_SLOT = 20
# In the vault, these end with the application's name.
PASSWORD, SECRETS, SITE_PASSWORD = "application_password", "application_secrets", "site_password"

# What an entry can set besides `application`, `slot` and `removed`, with the defaults.
OPTIONS: Variables = {
    "public_names": [],
    "application_environment": {},
    "redirect_other_names": False,
    "site_login": None,
    "maintenance_page": None,
    "uploads_s3": None,
    "database_copy_from": [],
    "builder_secrets": {},
    "valkey_data_megabytes": 64,
}


def names(variables: Variables, *, removed: bool = False) -> list[str]:
    """The additional applications. Preflight reports the entries that this skips as malformed."""
    entries = variables.get(VARIABLE)
    return [
        str(name)
        for name, entry in (entries.items() if isinstance(entries, Mapping) else ())
        if isinstance(entry, Mapping)
        and isinstance(entry.get("application"), Mapping)
        and isinstance(entry.get("slot"), int)
        and entry["slot"] > 0
        and bool(entry.get("removed")) == removed
    ]


@dataclass(frozen=True)
class Entry:
    """Reads only what is asked for, because an entry's templates can refer to its other values."""

    name: str
    variables: Variables

    def get(self, key: str) -> Any:
        value = self.variables[VARIABLE][self.name].get(key)
        return OPTIONS.get(key) if value is None else value

    @property
    def description(self) -> dict[str, Any]:
        return {**self.get("application"), "name": self.name, "slot": self.get("slot")}

    @property
    def footprint(self) -> Footprint:
        return Footprint(self.name, self.get("slot"))

    def secret(self, name: str) -> Any:
        return self.variables.get(Footprint(self.name).identifier(name))

    def password(self, service: str) -> str:
        """Empty until `bulkhead secrets` has run."""
        key = self.secret(PASSWORD)
        return hmac.digest(str(key).encode(), service.encode(), "sha256").hex() if key else ""


# playbooks/tasks/application.yml lists the same names.
OVERLAY: Mapping[str, Callable[[Entry], Any]] = {
    **{name: partial(Entry.get, key=name) for name in OPTIONS},
    **{
        name: partial(Entry.password, service=name)
        for name in (
            "postgres_application_password",
            "rabbitmq_application_password",
            "valkey_application_password",
            "garage_application_password",
            "etcd_scheduler_password",
        )
    },
    SECRETS: lambda entry: entry.secret(SECRETS) or {},
    SITE_PASSWORD: lambda entry: entry.secret(SITE_PASSWORD),
    "application": lambda entry: entry.description,
    "application_suffix": lambda entry: entry.footprint.suffix,
    "application_user_id": lambda entry: entry.footprint.user_id,
    # A request for an address reaches the first application.
    "public_hosts": lambda entry: [str(name).lstrip("*") for name in entry.get("public_names") or ()],
    "volumes": lambda _: [],
    "builder_user": lambda entry: entry.footprint.builder_user,
    "builder_directory": lambda entry: entry.footprint.builder_directory,
    "release_catch_up_port": lambda entry: entry.footprint.catch_up_port,
    "valkey_port": lambda entry: entry.footprint.cache_port,
}


def overlay(name: str, variables: Variables) -> dict[str, Any]:
    """The variables that differ for this additional application."""
    return {variable: value(Entry(name, variables)) for variable, value in OVERLAY.items()}


def descriptions(variables: Variables) -> list[Any]:
    """The descriptions of all applications, as written."""
    return [variables.get("application"), *(Entry(name, variables).description for name in names(variables))]


def has_cache(description: Variables) -> bool:
    """Whether the cache hosts run a Valkey for it. The first application always has one."""
    return not description.get("slot") or description.get("cache") is not False
