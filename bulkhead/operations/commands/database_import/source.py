"""The source database: its URL, and its password from the places that libpq reads."""

import getpass
import ipaddress
import os
import re
import sys
import urllib.parse
from dataclasses import dataclass, field
from pathlib import Path

from bulkhead.errors import SettingsError

EXAMPLE = "postgresql://postgres@192.0.2.7/shop"
OPTIONS = ("sslmode", "sslrootcert")


@dataclass(frozen=True)
class Source:
    host: str
    port: int
    database: str
    user: str
    options: tuple[tuple[str, str], ...] = ()
    password: str = field(default="", repr=False)

    def __str__(self) -> str:
        return f"{self.database} on {self.host}"

    @property
    def conninfo(self) -> str:
        """The connection string for libpq and subscriptions. It contains the password."""
        values = {
            "host": self.host,
            "port": str(self.port),
            "dbname": self.database,
            "user": self.user,
            "password": self.password,
            **dict(self.options),
        }
        return " ".join(f"{name}={_quoted(value)}" for name, value in values.items() if value)


def _quoted(value: str) -> str:
    escaped = value.replace("\\", "\\\\").replace("'", "\\'")
    return f"'{escaped}'"


def parse(url: str) -> Source:
    """The source without its password. Raises SettingsError for an incomplete URL."""
    try:
        parts = urllib.parse.urlsplit(url)
        port = parts.port or 5432
    except ValueError as error:
        raise _invalid_url(f"is not valid ({error})") from None
    if parts.scheme not in ("postgresql", "postgres"):
        raise _invalid_url("must start with postgresql://")
    if parts.password is not None:
        raise SettingsError(
            "The URL contains a password, which is now exposed in the process list and the shell's history.",
            hint="Change that password. Then leave it out of the URL: Bulkhead takes it from PGPASSWORD, "
            "from --passfile or ~/.pgpass, or asks for it.",
        )
    database = urllib.parse.unquote(parts.path.removeprefix("/"))
    if not (parts.hostname and parts.username and database):
        missing = [
            name
            for name, value in (("user", parts.username), ("host", parts.hostname), ("database", database))
            if not value
        ]
        raise _invalid_url(f"has no {' and no '.join(missing)}")
    options = urllib.parse.parse_qsl(parts.query, keep_blank_values=True)
    if unknown := [name for name, _ in options if name not in OPTIONS]:
        raise _invalid_url(
            f"has the unknown option {unknown[0]}; the supported ones are {' and '.join(OPTIONS)}"
        )
    if parts.hostname in ("localhost", "::1") or parts.hostname.startswith("127."):
        raise _invalid_url(
            f"has the host {parts.hostname}, which the cluster's hosts would resolve to themselves"
        )
    user = urllib.parse.unquote(parts.username or "")
    given = dict(options)
    if not given.get("sslmode") and (given.get("sslrootcert") or not _is_private(parts.hostname)):
        # libpq's default would send a superuser's password and all data to whoever responds.
        given = {"sslmode": "verify-full", "sslrootcert": given.get("sslrootcert") or "system"}
    return Source(parts.hostname, port, database, user, tuple(given.items()))


def _is_private(host: str) -> bool:
    try:
        return not ipaddress.ip_address(host).is_global
    except ValueError:  # a name, which the hosts may resolve differently
        return False


def _invalid_url(problem: str) -> SettingsError:
    return SettingsError(f"The URL of the source {problem}.", hint=f"Example: bulkhead db.import {EXAMPLE}")


def password_of(source: Source, passfile: str | None) -> str:
    """From --passfile, PGPASSWORD or ~/.pgpass. Otherwise prompts for it."""
    if passfile is not None:
        if not Path(passfile).is_file():
            raise SettingsError(f"There is no file {passfile}.", hint="Correct --passfile.")
        password = in_passfile(Path(passfile), source)
        if password is None:
            raise SettingsError(
                f"{passfile} has no line for {source.user} at {source.host}:{source.port}/{source.database}.",
                hint="The line format is HOST:PORT:DATABASE:USER:PASSWORD.",
            )
        return password
    if from_environment := os.environ.get("PGPASSWORD"):
        return from_environment
    default_file = Path(os.environ.get("PGPASSFILE") or Path.home() / ".pgpass")
    password = in_passfile(default_file, source) if default_file.is_file() else None
    if password is not None:
        return password
    if not sys.stdin.isatty():
        raise SettingsError(
            f"The password of {source.user} is missing, and there is no terminal to ask for it.",
            hint=f"Write it to {default_file}, as HOST:PORT:DATABASE:USER:PASSWORD.",
        )
    return getpass.getpass(f"Password for {source.user} at {source}: ")


def in_passfile(file: Path, source: Source) -> str | None:
    """The password from a .pgpass file, in which * matches any value and \\ escapes : and \\."""
    if file.stat().st_mode & 0o077:
        raise SettingsError(f"Other users can read {file}.", hint=f"Run: chmod 600 {file}")
    wanted = (source.host, str(source.port), source.database, source.user)
    for line in file.read_text(encoding="utf-8").splitlines():
        fields = [
            re.sub(r"\\(.)", r"\1", value) if value != "*" else None
            for value in re.findall(r"(?:^|:)((?:\\.|[^:\\])*)", line)
        ]
        if line.startswith("#") or len(fields) != 5:
            continue
        if all(field in (None, value) for field, value in zip(fields, wanted, strict=False)):
            return fields[4]
    return None
