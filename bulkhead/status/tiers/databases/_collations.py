"""Databases that sort text differently than their indexes or the description say."""

from __future__ import annotations

from bulkhead.status.codes import Code
from bulkhead.status.judge import Judge


def check(judge: Judge) -> None:
    application = judge.inventory.application
    name, described = application.get("name", ""), application.get("collation")
    for node in judge.reached("databases"):
        if not (node.patroni and node.patroni.writable):
            continue
        watch = node.patroni.watch
        if name in watch.stale_collations:
            message = f"the collation version of the database {name} has changed: its indexes can miss rows"
            hint = "rebuild the indexes (docs/databases.md#sort-order)"
            judge.report(Code.postgres_collation_outdated, node.host, message, hint)
        actual = watch.collations.get(name)
        if described and actual and described.lower() != actual.lower():
            message = f"the database {name} has the collation {actual}, but the description has {described}"
            hint = f"set `collation: {actual}`, or reload the data (docs/databases.md#sort-order)"
            judge.report(Code.postgres_collation_differs, node.host, message, hint)
