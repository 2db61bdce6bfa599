"""Comparing two tables while clients write to one: a change still being replicated is not a difference."""

import importlib
import sys
from collections import Counter
from collections.abc import Collection
from dataclasses import dataclass, field
from types import ModuleType
from typing import Any

import pytest

database: Any = sys.modules.setdefault("psycopg2", ModuleType("psycopg2"))  # installed only on hosts
database.Error = getattr(database, "Error", Exception)
database.errors = getattr(database, "errors", ModuleType("psycopg2.errors"))
extensions: Any = sys.modules.setdefault("psycopg2.extensions", ModuleType("psycopg2.extensions"))
extensions.quote_ident = extensions.parse_dsn = None
compare: Any = importlib.import_module("bulkhead.node.database_import.compare")
pair: Any = importlib.import_module("bulkhead.node.database_import.pair")

TABLE = pair.Table("public.orders", 100, 8192, 1)


@dataclass
class Side:
    """One bucket of rows. Each read returns the next state, and the last state repeats."""

    states: list[Collection[int]]
    version: int = 150000
    looks: int = field(default=0)

    def inspect(self) -> Counter[int]:
        state = self.states[min(self.looks, len(self.states) - 1)]
        self.looks += 1
        return Counter(state)


@pytest.fixture(autouse=True)
def no_database(monkeypatch: pytest.MonkeyPatch) -> None:
    def sums(side: Side, _hashed: str, _buckets: int) -> dict[int, tuple[int, int]]:
        rows = side.inspect()
        return {0: (rows.total(), sum(rows.elements()))}

    monkeypatch.setattr(compare, "sums", sums)
    monkeypatch.setattr(compare, "hashes", lambda side, *_: side.inspect())
    monkeypatch.setattr(compare, "caught_up", lambda *_: 0.0)


def differences(out: list[Collection[int]], into: list[Collection[int]]) -> int:
    return int(compare.differences(Side(out), Side(into), TABLE, 1))


def test_equal_tables() -> None:
    assert differences([{1, 2}], [{1, 2}]) == 0


def test_change_in_flight_is_not_a_difference() -> None:
    # A row is written after the first read of the source, and again between the other reads.
    assert differences([{1, 2}, {1, 2, 3}, {1, 2, 3, 4}], [{1, 2, 3}, {1, 2, 3, 4}]) == 0
    # A row changes all the time, and the copy is always one change ahead or behind.
    assert differences([{1}, {2}, {3}, {4}, {5}, {6}, {7}], [{9}, {3}, {5}, {6}]) == 0


def test_persistent_difference_is_counted() -> None:
    assert differences([{1, 2}], [{1}]) == 1
    assert differences([{1}], [{1, 2, 3}]) == 2
    assert differences([{1, 2}], [{1, 5}]) == 1  # one row, changed in the copy
    assert differences([[1, 1]], [[1]]) == 1  # rows that are equal, in a table without a key
    assert differences([{1, 2}, {1, 2, 7}, {1, 2, 8}, {1, 2, 9}], [{1}]) == 1
