"""A database of the tests' PostgreSQL."""

from __future__ import annotations

import contextlib
import itertools
import re
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from tests.loopback import run

OWNER = "shop"
NUMBERS = itertools.count()


@dataclass(frozen=True)
class Database:
    options: dict[str, Any]  # of loopback.postgres
    name: str = "postgres"

    @property
    def variables(self) -> dict[str, str]:
        """As an application gets them."""
        address = {"DATABASE_HOST": "127.0.0.1", "DATABASE_PORT": self.options["env"]["PGPORT"]}
        return address | {"DATABASE_NAME": self.name, "DATABASE_USER": OWNER}

    def _psql(self, user: str) -> list[str]:
        return ["psql", "-XAtq", "-v", "ON_ERROR_STOP=1", "-U", user, self.name]

    def sql(self, statements: str, user: str = OWNER) -> list[str]:
        """A line for each row, with | between the columns."""
        return run(*self._psql(user), input=statements, **self.options).splitlines()

    @contextlib.contextmanager
    def session(self, statements: str, user: str = OWNER) -> Iterator[str]:
        """The process ID of a session that has run the statements, and stays open."""
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
        with subprocess.Popen(self._psql(user), **pipes, **self.options) as psql:
            print(f"{statements};\nSELECT pg_backend_pid();", file=psql.stdin, flush=True)
            try:
                yield psql.stdout.readline().strip()
            finally:
                psql.kill()  # a forked process may hold its input open

    def has_session(self, pid: str) -> bool:
        return bool(self.sql(f"SELECT 1 FROM pg_stat_activity WHERE pid = {pid}", "postgres"))

    def copy(self, *, empty: bool = False) -> Database:
        name, template = f"shop{next(NUMBERS)}", "template1" if empty else self.name
        create = f"CREATE DATABASE {name} TEMPLATE {template} OWNER {OWNER} STRATEGY file_copy"
        Database(self.options).sql(create, "postgres")
        return Database(self.options, name)

    def drop(self) -> None:
        Database(self.options).sql(f"DROP DATABASE {self.name} (FORCE)", "postgres")

    def dump(self, *arguments: str) -> str:
        text = run("pg_dump", *arguments, self.name, **self.options)
        return re.sub(r"(?m)^(--.*|\\(un)?restrict .*|)\n", "", text)

    def schema(self) -> str:
        return self.dump("--schema-only")

    def migrations(self) -> list[str]:
        return self.sql("SELECT app || '.' || name FROM django_migrations ORDER BY 1")
