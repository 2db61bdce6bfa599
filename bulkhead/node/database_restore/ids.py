"""Carries the sequences from the old primary to the restored member."""

from __future__ import annotations

import json

from bulkhead.node.database_restore.host import LIVE_SOCKET, psql
from bulkhead.node.database_restore.place import NO_BACKUP, Place, RestoreOrder
from bulkhead.node.databases import sequences
from bulkhead.node.files import replace

FILE = "sequences.json"
DATABASES = (
    "SELECT datname FROM pg_database WHERE datallowconn AND NOT datistemplate AND datname <> 'postgres'"
)
DISCONNECT = """
    SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity
    WHERE backend_type = 'client backend' AND usename <> 'postgres'"""
# A database's owner can set other defaults.
SESSION = "SET role = none; SET search_path = pg_catalog; SET default_transaction_read_only = off;"


def read(place: Place) -> str:
    """The last values by database, as JSON. It locks all clients out first, until Patroni restarts."""
    replace(place.data / "pg_hba.conf", "local all postgres peer\n", 0o600)
    psql(place, LIVE_SOCKET, "SELECT pg_reload_conf()", DISCONNECT)
    return json.dumps(
        {
            name: json.loads(psql(place, LIVE_SOCKET, SESSION, sequences.READ, database=name))
            for name in psql(place, LIVE_SOCKET, DATABASES).splitlines()
        }
    )


def keep(place: Place, id: str, text: str) -> None:
    """Stores the output of read(). It is empty if that failed, as it does in a resumed restore."""
    place.work.mkdir(mode=0o700, parents=True, exist_ok=True)
    if text or _kept(place, id) is None:
        replace(place.work / FILE, json.dumps({id: json.loads(text or "{}")}), 0o600)


def advance(place: Place, order: RestoreOrder) -> None:
    """Sets the sequences of the restored server, before any client can connect."""
    kept = _kept(place, order.id)
    if kept is None and order.backup == NO_BACKUP:  # no other member has served since
        return
    script = place.work / "sequences.sql"
    for name in psql(place, place.socket, DATABASES).splitlines():
        replace(script, SESSION + sequences.advance((kept or {}).get(name, {}), sequences.GAP), 0o600)
        psql(place, place.socket, file=str(script), database=name)


def _kept(place: Place, id: str) -> dict[str, dict[str, object]] | None:
    file = place.work / FILE
    return json.loads(file.read_text()).get(id) if file.exists() else None
