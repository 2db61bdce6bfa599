"""Runs on the primary of the PostgreSQL cluster, as its superuser: one step of `bulkhead db.import`.

main() takes the settings as JSON, among them the step, and prints the result as JSON. A refusal goes to
standard error, with code 3: then nothing was changed, or it was undone.
"""

import contextlib
import json
import math
import sys
from typing import Any

import psycopg2
from psycopg2.extensions import parse_dsn

from bulkhead.node.database_import.compare import compare
from bulkhead.node.database_import.finish import finish, tidy
from bulkhead.node.database_import.inspection import inspect, progress
from bulkhead.node.database_import.objects import FORWARD
from bulkhead.node.database_import.pair import CONNECT_SECONDS, OURS, Late, Refused, Side, caught_up
from bulkhead.node.database_import.schema import require_same_schema
from bulkhead.node.database_import.start import complete, start
from bulkhead.node.database_import.switch import hand_over, reopen, settle
from bulkhead.node.disks.budget import room_bytes
from bulkhead.node.errors import REFUSED

DATA = "/var/lib/postgresql"
UNREACHABLE = 4


def run(settings: dict[str, Any]) -> Any:
    step = settings["step"]
    if step == "reach":
        return {"why": unreachable(settings["conninfo"]), "free": max(room_bytes(DATA), 0)}
    cluster = Side({"dbname": settings["database"]}, cluster=True, owner=settings["owner"])
    if step == "tidy":
        return tidy(cluster)
    # During an import, the cluster's subscription has the connection string.
    conninfo = settings["conninfo"] or next(
        (text for _, name, _, text in cluster.rows(OURS) if name == FORWARD), ""
    )
    settings["conninfo"] = conninfo
    reason = unreachable(conninfo) if conninfo else ""
    source = Side(parse_dsn(conninfo), cluster=False) if conninfo and not reason else None
    if step == "look":
        return {**inspect(source, cluster), "unreachable": reason, "where": where(conninfo)}
    if step == "complete":
        return complete(cluster, settings.get("seconds", math.inf))
    if step == "finish":
        return finish(source, cluster)
    if source is None:
        print(f"the source is unreachable: {reason}", file=sys.stderr)
        sys.exit(UNREACHABLE)
    if step == "start":
        return start(source, cluster, settings)
    if step == "progress":
        return progress(source, cluster)
    if step == "catch_up":
        with contextlib.suppress(Late):
            caught_up(source, cluster, settings["seconds"])
        return None
    if step == "schema":
        return require_same_schema(source, cluster)
    if step == "compare":
        return compare(source, cluster, settings["tables"], settings["patience"])
    if step == "reopen":
        return reopen(source, cluster)
    if step == "settle":
        return settle(source, cluster, settings)
    return hand_over(source, cluster, settings)


def unreachable(conninfo: str) -> str:
    """Why this host cannot log in to the source; empty if it can."""
    try:
        psycopg2.connect(conninfo, connect_timeout=CONNECT_SECONDS, application_name="bulkhead").close()
    except psycopg2.OperationalError as error:
        return " ".join(str(error).split())
    return ""


def where(conninfo: str) -> str:
    """The source as messages name it, without its password."""
    parameters = parse_dsn(conninfo) if conninfo else {}
    return f"{parameters.get('dbname', '')} on {parameters.get('host', '')}" if parameters else ""


def main(settings: dict[str, str]) -> None:
    try:
        result = run(json.loads(settings["request"]))
    except Refused as error:
        print(error, file=sys.stderr)
        sys.exit(REFUSED)
    except psycopg2.Error as error:
        print(" ".join(str(error).split()), file=sys.stderr)
        sys.exit(1)
    print(json.dumps(result, default=float))
