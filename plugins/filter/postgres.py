"""Filters of role postgres."""

import base64
import hashlib
import hmac
import ipaddress
import re
from collections.abc import Callable, Iterable, Mapping
from typing import Any

from ansible.errors import AnsibleFilterError

from bulkhead.config.description import extensions

ITERATIONS = 4096  # PostgreSQL's default (scram_iterations)
NO_LESS_THAN_PRIMARY = (
    "max_connections",
    "max_locks_per_transaction",
    "max_prepared_transactions",
    "max_wal_senders",
    "max_worker_processes",
)


def scram_verifier(password: str, salt_text: str) -> str:
    """The SCRAM verifier that PostgreSQL stores for a password (RFC 5803).

    The salt is derived from a text with cluster and role, so that a second run gives the same verifier.
    """
    if not password.isascii() or not password.isprintable():
        raise AnsibleFilterError("PostgreSQL passwords must have printable ASCII characters only")
    salt = hashlib.sha256(salt_text.encode()).digest()[:16]
    salted = hashlib.pbkdf2_hmac("sha256", password.encode(), salt, ITERATIONS)
    stored = hashlib.sha256(hmac.digest(salted, b"Client Key", "sha256")).digest()
    server = hmac.digest(salted, b"Server Key", "sha256")
    salt_, stored_, server_ = (base64.b64encode(value).decode() for value in (salt, stored, server))
    return f"SCRAM-SHA-256${ITERATIONS}:{salt_}${stored_}:{server_}"


def host_network(address: str) -> str:
    """An address in the format of pg_hba.conf, with its prefix length."""
    try:
        return str(ipaddress.ip_network(address))
    except ValueError as error:
        raise AnsibleFilterError(f"{address!r} is not an IP address, which pg_hba.conf needs") from error


def restart_leader_first(members: list[dict[str, Any]]) -> bool:
    """Whether the primary must restart first to apply its pending settings.

    A standby cannot run with lower values of these settings than its primary.
    """
    reasons = [member.get("pending_restart_reason", {}) for member in members]
    values = [reason[name] for reason in reasons for name in NO_LESS_THAN_PRIMARY if name in reason]
    return any(int(value["new_value"]) < int(value["old_value"]) for value in values)


def sql_literal(text: str) -> str:
    return "'" + str(text).replace("'", "''") + "'"


def sql_identifier(name: str) -> str:
    return '"' + str(name).replace('"', '""') + '"'


def current_logins(databases: Iterable[Mapping[str, Any]]) -> list[str]:
    return [str(database.get("login") or database["owner"]) for database in databases]


def old_logins(roles: Iterable[str], databases: Iterable[Mapping[str, Any]]) -> list[str]:
    """The roles that a rotation has replaced: OWNER, OWNER_2, OWNER_3 ..."""
    used = current_logins(databases)
    owners = "|".join(re.escape(str(database["owner"])) for database in databases)
    return [role for role in roles if role not in used and re.fullmatch(rf"({owners})(_\d+)?", role)]


def _extensions(databases: Iterable[Mapping[str, Any]]) -> list[str]:
    return [str(name) for database in databases for name in database.get("extensions") or []]


def extension_packages(
    databases: Iterable[Mapping[str, Any]], version: int | str, more: Mapping[str, str]
) -> list[str]:
    """The Debian packages of the databases' extensions."""
    names = _extensions(databases)
    unknown = [name for name in names if not extensions.is_known(name, more)]
    if unknown:
        raise AnsibleFilterError(
            f"the extension {unknown[0]} is not known: set its package in postgres_extension_packages"
        )
    return extensions.packages(names, version, more)


def preloaded_libraries(databases: Iterable[Mapping[str, Any]], more: Iterable[str]) -> str:
    """The value of shared_preload_libraries."""
    names = _extensions(databases)
    needed = [name for name in extensions.PRELOADED if name in names]
    return ",".join(dict.fromkeys([*needed, *map(str, more)]))


def database_extensions(databases: Iterable[Mapping[str, Any]]) -> list[dict[str, str]]:
    """Each extension with its database, without the passwords of `postgres_databases`."""
    return [
        {"database": str(database["name"]), "name": str(name)}
        for database in databases
        for name in database.get("extensions") or []
    ]


class FilterModule:
    def filters(self) -> dict[str, Callable[..., Any]]:
        return {
            "current_logins": current_logins,
            "database_extensions": database_extensions,
            "extension_packages": extension_packages,
            "host_network": host_network,
            "old_logins": old_logins,
            "preloaded_libraries": preloaded_libraries,
            "restart_leader_first": restart_leader_first,
            "scram_verifier": scram_verifier,
            "sql_identifier": sql_identifier,
            "sql_literal": sql_literal,
        }
