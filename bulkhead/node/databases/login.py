"""Logs in to PostgreSQL as the application."""

from __future__ import annotations

import re
from typing import Any

from bulkhead.node.probes.logins import TIMEOUT_SECONDS, refusal

# libpq reports no error code for a failed connection. A server that starts or stops refuses no login.
_REFUSED = re.compile(r"(?:FATAL|ERROR): +(?!the database system|terminating connection)(.+)")
_UNTRUSTED = re.compile(r"certificate verify failed|server certificate for .+")


def database_login(settings: dict[str, Any]) -> str | None:
    return refusal(log_in, settings)


def log_in(environment: dict[str, str]) -> str | None:
    """Why the login is refused. Raises OSError if the server does not respond."""
    import psycopg2

    try:
        psycopg2.connect(
            host=environment["DATABASE_HOST"],
            port=environment["DATABASE_PORT"],
            dbname=environment["DATABASE_NAME"],
            user=environment["DATABASE_USER"],
            password=environment["DATABASE_PASSWORD"],
            sslmode="verify-full",
            sslrootcert=environment["DATABASE_SSLROOTCERT"],
            sslcertmode="disable",
            gssencmode="disable",
            application_name="status",
            connect_timeout=TIMEOUT_SECONDS,
        ).close()
    except psycopg2.OperationalError as error:
        if refused := _REFUSED.search(str(error)):
            return refused[1]
        if untrusted := _UNTRUSTED.search(str(error)):
            return f"certificate: {untrusted[0]}"
        raise ConnectionError(str(error).partition("\n")[0]) from None
    return None
