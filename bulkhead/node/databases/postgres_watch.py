"""Watches this host's member of the PostgreSQL cluster, as a service beside Patroni.

A standby cannot catch up once the primary has removed the WAL that it needs next, and Patroni leaves it
running or starting forever. This program first lets it fetch the WAL from the archive. If that does not help,
it has Patroni re-clone the member, one member at a time. It does not while Patroni is paused, or if the
member has WAL that the primary's history lacks: that may be the last copy of a row. A member that has missed
a restore is re-cloned anyway, because the operator has discarded its rows.

For `bulkhead status`, it writes facts to STATE that Patroni does not report: why a member does not stream,
a clone's progress, whether an import is unfinished, and which members have every acknowledged row when there
is no primary.

It also keeps retained WAL from filling the disk (wal_guard.py), and reports the queue in WAL_STATE. And it
ends a shutdown that waits for a dead repository (shutdown_guard.py), and speeds up a failover (follow.py).
"""

from __future__ import annotations

import argparse
import base64
import http.client
import json
import os
import re
import ssl
import subprocess
import threading
import time
import urllib.parse
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import Any, NoReturn

import psycopg2
import yaml

from bulkhead.node.database_restore.patroni_state import RESTORED_TIMELINE
from bulkhead.node.databases import follow
from bulkhead.node.databases.shutdown_guard import ShutdownGuard
from bulkhead.node.databases.wal_guard import MEGABYTE, WalGuard
from bulkhead.node.etcd_gateway import EtcdError, Gateway, decode, encode
from bulkhead.node.files import replace
from bulkhead.node.http_client import Connection
from bulkhead.node.processes import capture
from bulkhead.node.tls import client_context

SETTINGS = Path("/etc/patroni/config.yml")
STATE = Path(os.environ.get("RUNTIME_DIRECTORY", "/run/postgres-watch")) / "state.json"
WAL_STATE = STATE.with_name("wal.json")
# The member's restore_command reads the archive only while this exists. Otherwise an unreachable repository
# would delay each promotion.
FROM_ARCHIVE = STATE.with_name("from-archive")
POLL_SECONDS = 5
RESPONSE_SECONDS = 5
# A standby requests WAL every 5 s. An older error may refer to a previous primary.
FRESH_SECONDS = 20
# Grace period between Patroni accepting a clone and starting it, and between its completion and streaming.
SETTLE_SECONDS = 60

CLONING = "creating replica"
# Errors of PostgreSQL's own processes and of clones. A client's error is prefixed with the client's name.
ERROR = r"^(\[\d+\]|pg_\w+: error:.*) (FATAL|PANIC): "
ADMINISTRATOR = "due to administrator command"
# The primary permanently refuses to stream. A diverged member that has fetched its history no longer starts.
REMOVED = "has already been removed"
CANNOT_CATCH_UP = re.compile(rf"{REMOVED}|this server's history|does not contain minimum recovery point")
LOCK = "SELECT pg_try_advisory_lock(hashtext('bulkhead clone'))"
CLONES = """
    SELECT host(client_addr), backup_streamed, backup_total
    FROM pg_stat_progress_basebackup JOIN pg_stat_activity USING (pid)"""
# The subscription of `bulkhead db.import` stays until --finish. The inactive side is read-only.
IMPORTS = """
    SELECT EXISTS (SELECT FROM pg_db_role_setting AS r WHERE r.setdatabase = s.subdbid
                   AND 'default_transaction_read_only=on' = ANY (r.setconfig))
    FROM pg_subscription AS s WHERE subname = 'bulkhead_import'"""
_COLLATIONS = """
    SELECT datname, CASE datlocprovider WHEN 'i' THEN datlocale ELSE 'C' END,
           datcollversion <> pg_database_collation_actual_version(oid)
    FROM pg_database WHERE NOT datistemplate ORDER BY 1"""

# Patroni, etcd or the primary may be down or send an incomplete response.
EXPECTED = (
    OSError,
    ValueError,
    LookupError,
    subprocess.SubprocessError,
    EtcdError,
    psycopg2.Error,
)

Position = tuple[int, int]  # timeline, WAL position


def place(text: str) -> int:
    """PostgreSQL's `16/B374D848` as a number."""
    high, low = text.split("/")
    return (int(high, 16) << 32) + int(low, 16)


def has_own_rows(positions: list[Position], leader_timeline: int, history: list[list[Any]]) -> bool:
    """Whether the member may have gone further on its timeline than the primary, whose history is given."""
    ends = {int(line[0]): int(line[1]) for line in history}
    return any(
        timeline != leader_timeline and position > ends.get(timeline, 0) for timeline, position in positions
    )


def exchange(address: str, context: ssl.SSLContext, path: str, body: Any, headers: dict[str, str]) -> Any:
    connection = Connection(address, seconds=RESPONSE_SECONDS, tls=context)
    response = connection.fetch(path, headers, None if body is None else json.dumps(body))
    text = response.text
    # Patroni describes a member that does not serve with status 503 and JSON; a refusal is plain text.
    if text.startswith(("{", "[")):
        return json.loads(text)
    if response.status != http.client.OK:
        raise OSError(f"{path}: {text or response.status}")
    return text


@dataclass(frozen=True)
class Patroni:
    """This host's Patroni, by its own settings."""

    settings: dict[str, Any]

    @property
    def name(self) -> str:
        return str(self.settings["name"])

    @cached_property
    def _context(self) -> ssl.SSLContext:
        control = self.settings["ctl"]
        return client_context(control["cacert"], (control["certfile"], control["keyfile"]))

    def request(self, path: str, body: Any = None) -> Any:
        login = "{username}:{password}".format_map(self.settings["ctl"]["authentication"])
        headers = {"Authorization": f"Basic {base64.b64encode(login.encode()).decode()}"}
        return exchange(self.settings["restapi"]["connect_address"], self._context, path, body, headers)

    def is_primary(self, member: follow.Member) -> bool:
        """By PostgreSQL's own state. Patroni's /primary succeeds earlier, while writes would be refused."""
        address = urllib.parse.urlsplit(member["api_url"]).netloc
        try:
            status = exchange(address, self._context, "/patroni", None, {})
            return (status["role"], status["state"]) == ("primary", "running")
        except EXPECTED:
            return False

    def synchronous(self) -> Any:
        """Patroni's record of the last primary and of the standbys that vote with it, from etcd."""
        return self._read("sync")

    def has_missed_restore(self, member: dict[str, Any]) -> bool:
        try:
            return bool(self._read(RESTORED_TIMELINE) > max(self.positions(member))[0])
        except EXPECTED:  # usually, there is no such key
            return False

    def _read(self, name: str) -> Any:
        etcd = self.settings["etcd3"]
        gateway = Gateway(etcd["hosts"][0], etcd["cacert"], RESPONSE_SECONDS)
        gateway.sign_in(etcd["username"], etcd["password"])
        key = f"{self.settings['namespace']}{self.settings['scope']}/{name}"
        return json.loads(decode(gateway.call("kv/range", key=encode(key))["kvs"][0]["value"]))

    def _control(self) -> dict[str, str]:
        paths = self.settings["postgresql"]
        command = [f"{paths['bin_dir']}/pg_controldata", "-D", paths["data_dir"]]
        output = capture(command, env={"LC_ALL": "C"}, check=True)
        return dict(re.findall(r"^(.+?): +(.+)$", output.stdout, re.MULTILINE))

    def has_shutdown_checkpoint(self) -> bool:
        return self._control()["Database cluster state"] == "shut down"

    def positions(self, member: dict[str, Any]) -> list[Position]:
        """How far this member's data and WAL go, whether PostgreSQL responds or not."""
        control = self._control()
        received = member.get("xlog", {}).get("received_location") or 0
        recovered = place(control["Minimum recovery ending location"])
        return [
            (int(control["Latest checkpoint's TimeLineID"]), place(control["Latest checkpoint location"])),
            (int(control["Min recovery ending loc's timeline"]), recovered),
            (member.get("timeline") or 0, received),
        ]

    def session(self, leader: dict[str, Any]) -> Any:
        """A session on the primary."""
        login = self.settings["postgresql"]["authentication"]["rewind"]
        session = psycopg2.connect(
            host=leader["host"],
            port=leader["port"],
            dbname="postgres",
            user=login["username"],
            password=login["password"],
            sslmode=login["sslmode"],
            sslrootcert=login["sslrootcert"],
            connect_timeout=RESPONSE_SECONDS,
            application_name="postgres-watch",
        )
        session.autocommit = True
        return session


def last_error() -> str:
    """PostgreSQL's latest fatal error in the journal."""
    command = ["journalctl", "--quiet", "--output=cat", "--unit=patroni.service"]
    search = [f"--since=-{FRESH_SECONDS}s", f"--grep={ERROR}"]
    output = capture([*command, *search]).stdout
    lines = [line for line in output.splitlines() if ADMINISTRATOR not in line]
    return re.split(r"(?:FATAL|PANIC|ERROR): +", lines[-1])[-1] if lines else ""


def known_to_leader(members: list[dict[str, Any]]) -> dict[str, Any]:
    """The active side of an unfinished import, the progress of each clone, and the collations."""
    names = {member["host"]: member["name"] for member in members}
    session = psycopg2.connect(host="/run/postgresql", dbname="postgres", user="postgres")
    try:
        with session.cursor() as cursor:
            cursor.execute(IMPORTS)
            imports = ["copied" if closed else "switched" for (closed,) in cursor]
            cursor.execute(CLONES)
            clones = {names[host]: [done, total] for host, done, total in cursor if host in names}
            cursor.execute(_COLLATIONS)
            facts = {"clones": clones, "import": "".join(imports), "collations": cursor.fetchall()}
            return {name: value for name, value in facts.items() if value}
    finally:
        session.close()


class Watch:
    def __init__(self) -> None:
        self._error = ""
        self._lock: Any = None  # a session on the primary, which closes if this program or its host dies
        self._settled_at = 0.0
        self._following = threading.Thread()

    def inspect(self, patroni: Patroni) -> dict[str, Any]:
        """Returns the facts that Patroni does not report. Starts a clone if this member needs one."""
        member, cluster = patroni.request("/patroni"), patroni.request("/cluster")
        leader = next((peer for peer in cluster["members"] if peer["role"] == "leader"), None)
        is_streaming = member.get("replication_state") == "streaming"
        if leader is None or leader["name"] == patroni.name or is_streaming:
            FROM_ARCHIVE.unlink(missing_ok=True)
        if leader is None:
            return {"synchronous": patroni.synchronous()}
        if leader["name"] == patroni.name:
            return known_to_leader(cluster["members"])
        self._follow_if_dead(patroni, leader, cluster["members"])
        if member["state"] == CLONING:
            self._settled_at = time.monotonic() + SETTLE_SECONDS
            return {}
        if is_streaming:
            self._error, self._settled_at = "", 0.0
            self._unlock()
            return {}
        if time.monotonic() < self._settled_at:
            return {}
        self._unlock()
        if patroni.has_missed_restore(member):
            self._error = "it has the data from before a restore"
            return {"error": self._error, "not_cloned": self._clone(patroni, leader)}
        error = last_error()
        self._error = error or self._error
        facts = {"error": self._error}
        has_archive = "recovery_conf" in patroni.settings["postgresql"]
        if REMOVED in error and has_archive and not FROM_ARCHIVE.exists():
            print(f"Fetching WAL from the archive: {error}", flush=True)
            FROM_ARCHIVE.touch()
            self._settled_at = time.monotonic() + 2 * FRESH_SECONDS
            return {}
        if CANNOT_CATCH_UP.search(error):
            has_diverged = has_own_rows(
                patroni.positions(member), leader["timeline"], patroni.request("/history")
            )
            facts["not_cloned"] = "own rows" if has_diverged else self._clone(patroni, leader)
        return facts

    def _follow_if_dead(
        self, patroni: Patroni, leader: dict[str, Any], members: list[dict[str, Any]]
    ) -> None:
        """The dead primary keeps its lease for several rounds of this program."""
        others = [peer for peer in members if peer["name"] not in (leader["name"], patroni.name)]
        if others and not self._following.is_alive() and not follow.is_reachable(leader):
            arguments = (leader, others, patroni.is_primary)
            self._following = threading.Thread(target=follow.await_successor, args=arguments, daemon=True)
            self._following.start()

    def _clone(self, patroni: Patroni, leader: dict[str, Any]) -> str:
        """Has Patroni clone this member, or returns why not."""
        self._lock = patroni.session(leader)
        with self._lock.cursor() as cursor:
            cursor.execute(LOCK)
            locked = cursor.fetchone() == (True,)
        cluster = patroni.request("/cluster")
        if cluster.get("pause"):
            self._unlock()
            return "paused"
        if not locked or any(peer["state"] == CLONING for peer in cluster["members"]):
            self._unlock()
            return "another clone"
        print(f"Cloning from {leader['name']}: {self._error}", flush=True)
        patroni.request("/reinitialize", {"force": True})
        self._settled_at = time.monotonic() + SETTLE_SECONDS
        return ""

    def _unlock(self) -> None:
        if self._lock is not None:
            self._lock.close()
            self._lock = None


def guard_wal(guard: WalGuard, wal: Path) -> None:
    if not (wal / "archive_status").exists():  # before a clone or a restore
        WAL_STATE.unlink(missing_ok=True)
        return
    try:
        guard.check(wal)
    except (OSError, psycopg2.Error) as error:
        print(f"Cannot release WAL: {' '.join(str(error).split())}", flush=True)
    replace(WAL_STATE, json.dumps(guard.report(wal)))


def main(_arguments: list[str]) -> NoReturn:
    parser = argparse.ArgumentParser(prog="postgres-watch", description=__doc__)
    parser.add_argument("--reserve-megabytes", type=int, default=0, help="free disk space to maintain")
    parser.add_argument("--keep-megabytes", type=int, default=1024, help="PostgreSQL's wal_keep_size")
    options = parser.parse_args(_arguments)
    watch, guard = Watch(), WalGuard(options.reserve_megabytes * MEGABYTE, options.keep_megabytes * MEGABYTE)
    shutdown = ShutdownGuard()
    while True:
        try:
            patroni = Patroni(yaml.load(SETTINGS.read_text(), yaml.CSafeLoader))
            data = Path(patroni.settings["postgresql"]["data_dir"])
            shutdown.check(data, patroni.has_shutdown_checkpoint)
            guard_wal(guard, data / "pg_wal")
            facts = watch.inspect(patroni)
        except EXPECTED as error:
            facts = {"unknown": f"{type(error).__name__}: {error}"}
        replace(STATE, json.dumps(facts))
        time.sleep(POLL_SECONDS)  # polling interval
