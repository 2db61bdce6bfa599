"""What node/release/schema.py asks of the application's Python, after it has loaded the entry point."""

from __future__ import annotations

import sys
from collections.abc import Mapping
from dataclasses import asdict
from typing import Any

import django
from django.apps import apps
from django.db import DEFAULT_DB_ALIAS, DatabaseError, connections
from django.db.migrations.executor import MigrationExecutor

from bulkhead.node.errors import Refusal
from bulkhead.node.schema import hook, locks
from bulkhead.node.schema.analysis import Analysis, pending
from bulkhead.node.schema.clean_up import clean_up
from bulkhead.node.schema.plan import BUSY, SchemaPlan
from bulkhead.node.schema.shape import shapes

CONNECT_SECONDS = 10


def respond(request: Mapping[str, Any]) -> dict[str, Any] | None:
    """None unless the database is PostgreSQL."""
    if (connection := _connection()) is None:
        return None
    try:
        own, others = shapes(connection, request)
        result: dict[str, Any] = {"shape": asdict(own)}
        if request["action"] != "shape":
            locks.limit_wait(connection, locks.DEFAULT_WAIT_SECONDS)
        if request["action"] == "clean_up":
            if None in others:
                raise Refusal(
                    "nothing was cleaned up: a release to keep is not on this host, or does not load"
                )
            options = {name: request[name] for name in ("dry_run", "accept_loss")}
            result["lines"] = clean_up(connection, list(filter(None, others)), **options)
        elif request["action"] == "analyse" and locks.is_migrating(connection):
            result["plan"] = asdict(SchemaPlan(BUSY))
        elif request["action"] == "analyse":
            executor = MigrationExecutor(connection)
            migrations = pending(executor) if request["migrates"] else None
            result["plan"] = asdict(Analysis(executor, own, others, migrations).plan)
    except Refusal as refusal:
        return {"error": str(refusal)}
    except DatabaseError as error:
        return {
            "error": f"could not inspect the database: {str(error).splitlines()[0]}; run: bulkhead status"
        }
    return result


def reverse() -> None:
    """Undoes or redoes recorded changes, for a deploy or rollback that runs no migration."""
    try:
        if connection := _connection():
            hook.run(MigrationExecutor(connection), None, lambda: None)
    except Refusal as refusal:
        sys.exit(f"migrate: {refusal}")


def _connection() -> Any:
    if not apps.ready:  # the entry point has failed, and a second attempt shows why
        apps.loading, apps.app_configs = False, {}
        django.setup()
    connection = connections[DEFAULT_DB_ALIAS]
    if connection.vendor != "postgresql":
        return None
    connection.settings_dict["OPTIONS"].setdefault("connect_timeout", CONNECT_SECONDS)
    return connection
