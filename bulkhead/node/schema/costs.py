"""What a change costs: time, from the sizes of its tables, and values that a new type cannot hold."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable
from typing import Any, NamedTuple

from django.db import DatabaseError, transaction

from bulkhead.node.schema.catalog import TEXT, is_wider, query, quote
from bulkhead.node.schema.locks import sqlstate

CHECK_SECONDS = 60
ROW_BYTES = 100  # of a table without statistics


class Work(NamedTuple):
    """Its rates are those of a small host."""

    verb: str
    rows_per_second: float
    bytes_per_second: float


SCAN = Work("checks", 3e6, 200e6)
INDEX = Work("indexes", 500e3, 100e6)
REWRITE = Work("rewrites", 200e3, 30e6)
PYTHON = Work("may update each row of", 2e3, 30e6)


class Estimate:
    def __init__(self, connection: Any) -> None:
        self.connection = connection
        self.steps: list[tuple[float, str, str]] = []

    def add(self, migration: str, work: Work, table: int) -> None:
        sizes = "pg_table_size(oid), greatest(reltuples, pg_stat_get_live_tuples(oid)), reltuples < 0"
        sql = f"SELECT relname, {sizes} FROM pg_class WHERE oid = {table}"
        for name, size, rows, is_new in query(self.connection, sql) if table else ():
            count = rows or (size / ROW_BYTES if is_new and size > 1e6 else 0)
            line = f"{migration} {work.verb} {name} ({count:,.0f} rows, {size / 1e6:,.0f} MB)"
            self.steps.append(
                (max(count / work.rows_per_second, size / work.bytes_per_second), migration, line)
            )

    def seconds(self, *, is_paused: bool) -> float:
        """The whole pause, or the longest migration: each holds its locks until it commits."""
        totals: dict[str, float] = defaultdict(float)
        for seconds, migration, _ in self.steps:
            totals["" if is_paused else migration] += seconds
        return max(totals.values(), default=0)

    def slow(self) -> list[str]:
        return list(
            dict.fromkeys(line for seconds, _, line in sorted(self.steps, reverse=True) if seconds >= 0.5)
        )[:3]


class Conversion(NamedTuple):
    migration: str
    origin: tuple[str, str, str] | None
    type: str
    follows_data_step: bool = False  # which may fix the values first


def check(connection: Any, conversions: Iterable[Conversion]) -> tuple[list[str], list[str]]:
    """The conversions that cut values, and those that fail."""
    losses, failures = [], []
    for migration, origin, new, follows_data_step in conversions:
        if not origin or is_wider(origin[2], new):
            continue
        table, column, old = origin
        subject, value = f"{table}.{column}", quote(column)
        count = f"SELECT count(*) FROM {quote(table)} WHERE "
        try:
            _limited(connection, f"SELECT count({value}::{new}) FROM {quote(table)}")
            is_cut = f"{value}::{new}::{old}::text <> {value}::text"
            if TEXT.fullmatch(old) and not TEXT.fullmatch(new):  # another spelling is no loss
                unlimited = "timestamp" if new == "date" else re.sub(r"\(.*\)", "", new)
                is_cut = f"{value}::{new} <> {value}::{unlimited}"
            if cut := _limited(connection, count + is_cut):
                losses.append(f"{migration} cuts {cut:,} value{'s' * (cut > 1)} of {subject} to {new}")
        except DatabaseError as error:
            if sqlstate(error) == "57014":
                losses.append(
                    f"{migration} may cut values of {subject} to {new}; the table is too large to check"
                )
            elif sqlstate(error).startswith("22"):  # the message has the value, which may be a secret
                failures += [f"{migration}: {subject} has values that do not convert to {new}"] * (
                    not follows_data_step
                )
            elif not sqlstate(error).startswith("42"):  # the migration may create the type or the cast
                raise
    return losses, failures


def _limited(connection: Any, sql: str) -> int:
    with transaction.atomic(connection.alias):
        query(connection, f"SET LOCAL statement_timeout = '{CHECK_SECONDS}s'")
        return int(query(connection, sql)[0][0])
