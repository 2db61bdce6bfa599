"""`collation` is checked before it becomes a database's, and PostgreSQL agrees with the warnings."""

import copy
import string

import pytest

from bulkhead.config.description.collations import LANGUAGES, hazards
from bulkhead.preflight import collation
from bulkhead.preflight.check import PER_APPLICATION, RULES
from bulkhead.preflight.cluster import Cluster
from tests import loopback
from tests.unit.config.test_application import FORGE


def cluster(tag: str) -> Cluster:
    return Cluster({"db1": {"application": {**copy.deepcopy(FORGE), "collation": tag}}}, {})


@pytest.mark.parametrize(("tag", "meant"), [("dk", "da"), ("cz", "cs"), ("jp-JP", "ja"), ("xyz", "ISO 639")])
def test_unknown_language_is_refused(tag: str, meant: str) -> None:
    assert collation.check in {*RULES} & {*PER_APPLICATION}
    (problem,) = collation.check(cluster(tag))
    assert problem.value == tag
    assert meant in problem.hint


@pytest.mark.parametrize(
    ("tag", "count"),
    [
        *((tag, 0) for tag in ("C", "und", "sv", "de-AT", "pl", "es", "se-NO", "sr")),
        *((tag, 1) for tag in ("da", "da-DK", "cs", "lt", "tr", "se", "sr-Latn", "en-u-kn")),
        ("az", 2),
    ],
)
def test_warnings(tag: str, count: int) -> None:
    assert (collation.check(cluster(tag)), len(collation.warnings(cluster(tag)))) == ([], count)


@pytest.mark.real_programs
def test_every_language_that_postgres_misorders_has_a_hazard() -> None:
    digits = f"regexp_split_to_table('{string.digits}{string.ascii_uppercase}', '')"
    script = f"""
        CREATE TABLE paths AS SELECT a || b AS p FROM {digits} AS a, {digits} AS b;
        SELECT format($$SELECT %L, array_agg(p ORDER BY p COLLATE %2$I) <> array_agg(p ORDER BY p COLLATE "C")
            OR upper('i' COLLATE %2$I) <> 'I' FROM paths$$, split_part(collname, '-', 1), collname)
        FROM pg_collation WHERE collname ~ '^[a-z]+-x-icu$' \\gexec"""
    with loopback.postgres() as (_, options):
        rows = dict(line.split("|") for line in loopback.run("psql", "-qAt", input=script, **options).split())
    assert rows.keys() <= LANGUAGES
    assert rows["da"] == rows["tr"] == "t"
    assert [tag for tag, is_broken in rows.items() if is_broken == "t" and not hazards(tag)] == []
