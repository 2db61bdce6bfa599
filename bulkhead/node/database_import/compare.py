"""Compares the tables of two databases while one takes writes and replicates to the other.

Rows are compared by a hash of their text, in buckets. A bucket that is equal once is done. In the others, a
row counts as different only if the first database had it before and after the second one was read, and the
second one did not have it, although every earlier change had arrived. So a change in transit does not count
as a difference.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Sequence

from bulkhead.node.database_import.pair import Side, Table, caught_up

ROWS_IN_BUCKET = 256
MOST_BUCKETS = 1 << 20
ROUNDS = 3
# The row's alias must not be the name of a column.
HASHES = """
    SELECT ('x' || left(md5(bulkhead_row::text), 15))::bit(60)::bigint AS hash
    FROM ONLY {table} AS bulkhead_row"""
# Before PostgreSQL 12, the text of a float has other digits. Rows of such tables are only counted.
SAME_FLOATS = 120000
COUNTED = "SELECT 0::bigint AS hash FROM ONLY {table}"
FLOATS = """
    SELECT count(*) FROM pg_attribute
    WHERE attrelid = %s::regclass AND attnum > 0 AND atttypid IN ('float4'::regtype, 'float8'::regtype)"""


def compare(out: Side, into: Side, names: Sequence[str], catch_up_seconds: float) -> dict[str, int]:
    """The number of different rows of each table that has some. `out` is the active database."""
    counts = {}
    for table in out.tables():
        if table.name in names and (rows := differences(out, into, table, catch_up_seconds)):
            counts[table.name] = rows
    return counts


def differences(out: Side, into: Side, table: Table, catch_up_seconds: float) -> int:
    buckets = 1
    while buckets < MOST_BUCKETS and buckets * ROWS_IN_BUCKET < table.rows:
        buckets *= 2
    old = min(out.version, into.version) < SAME_FLOATS
    hashed = (COUNTED if old and out.value(FLOATS, table.name) else HASHES).format(table=table.name)
    ours = sums(out, hashed, buckets)
    caught_up(out, into, catch_up_seconds)
    theirs = sums(into, hashed, buckets)
    unequal = [bucket for bucket in ours.keys() | theirs.keys() if ours.get(bucket) != theirs.get(bucket)]
    missing: Counter[int] | None = None
    extra: Counter[int] = Counter()
    for _ in range(ROUNDS):
        if not unequal or (missing is not None and not missing and not extra):
            return 0
        before = hashes(out, hashed, buckets, unequal)
        caught_up(out, into, catch_up_seconds)
        replicated = hashes(into, hashed, buckets, unequal)
        after = hashes(out, hashed, buckets, unequal)
        now_missing, now_extra = (before & after) - replicated, replicated - (before | after)
        extra = now_extra if missing is None else extra & now_extra
        missing = now_missing if missing is None else missing & now_missing
    return max(sum((missing or extra).values()), sum(extra.values()))


def sums(side: Side, hashed: str, buckets: int) -> dict[int, tuple[int, int]]:
    """The number of rows in each bucket, and the sum of their hashes."""
    rows = side.rows(f"SELECT hash & {buckets - 1}, count(*), sum(hash) FROM ({hashed}) AS h GROUP BY 1")
    return {bucket: (count, int(total)) for bucket, count, total in rows}


def hashes(side: Side, hashed: str, buckets: int, wanted: Collection[int]) -> Counter[int]:
    rows = side.rows(
        f"SELECT hash, count(*) FROM ({hashed}) AS h"
        f" WHERE hash & {buckets - 1} = ANY (%s::bigint[]) GROUP BY 1",
        list(wanted),
    )
    return Counter(dict(rows))
