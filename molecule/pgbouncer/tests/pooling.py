"""The scenario's databases as the application sees them, with psycopg 3 on its host."""

import json
import os
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from itertools import pairwise
from pathlib import Path
from typing import Any

import testinfra
import yaml

from bulkhead.cluster.connections import Connections
from bulkhead.config.inventory import load
from bulkhead.config.places import project
from bulkhead.status.audit import Audit, Finding
from bulkhead.status.facts import probe_hosts
from bulkhead.status.host_facts import Facts
from bulkhead.status.hosts import failed_units
from bulkhead.status.tiers.databases.members import database
from tests import scenario
from tests.scenario import wait_until

SECRETS_FILE = Path(os.environ["BULKHEAD_STATE"]) / "inventory/group_vars/all/secrets.yml"
MEMBERS = ("db1", "db2", "db3")
POOL = 40  # pgbouncer_connections

# Numbers rows until it is stopped, and prints those that were acknowledged, and each error.
WRITER = """
import psycopg, sys, time
url, run = sys.argv[1:]
connection, number = None, 0
while True:
    number += 1
    try:
        if connection is None:
            connection = psycopg.connect(url, autocommit=True, connect_timeout=2, prepare_threshold=0)
        connection.execute("INSERT INTO numbers VALUES (%s, %s)", (run, number))
        print("wrote", number, time.monotonic(), flush=True)
    except psycopg.Error as error:
        print("error", str(error).splitlines()[0], flush=True)
        connection = None
    time.sleep(0.02)  # at most 50 rows a second
"""

converge = partial(scenario.converge, "pgbouncer")


def settings() -> dict[str, str]:
    """What the application has in its environment."""
    return dict(json.loads(on_node("lb1", "cat /root/settings.json")))


def secrets() -> dict[str, Any]:
    return dict(yaml.safe_load(SECRETS_FILE.read_text()))


def on_node(name: str, command: str, *arguments: str) -> str:
    return str(testinfra.get_host(f"ansible://{name}").check_output(command, *arguments)).strip()


def ask(url: str, statement: str) -> str:
    """The result of one statement, or the error."""
    program = "import psycopg, sys; print(*psycopg.connect(sys.argv[1]).execute(sys.argv[2]).fetchone())"
    result = testinfra.get_host("ansible://lb1").run("python3 -c %s %s %s", program, url, statement)
    return str(result.stdout if result.rc == 0 else result.stderr).strip()


def leader() -> str:
    # After a switchover, the former primary does not respond for a few seconds.
    command = "cd / && sudo -u postgres psql -qtAc 'SELECT pg_is_in_recovery()' || true"
    (name,) = (name for name in MEMBERS if on_node(name, command) == "f")
    return name


def superuser(member: str, statement: str, database: str = "postgres") -> str:
    return on_node(member, "cd / && sudo -u postgres psql -qtA -d %s -c %s", database, statement)


def runs(member: str) -> bool:
    """Whether PgBouncer runs there."""
    return bool(testinfra.get_host(f"ansible://{member}").service("pgbouncer").is_running)


def retire() -> None:
    """As the play old_logins of `bulkhead converge`."""
    arguments = "name=pgbouncer tasks_from=retire.yml"
    command = ["ansible", "databases", "--module-name", "include_role", "--args", arguments]
    result = subprocess.run(command, cwd=project(), capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout


def findings() -> list[Finding]:
    """The findings of `bulkhead status` for the database hosts."""
    inventory = load()
    nodes = probe_hosts(inventory, Connections(), inventory.hosts("databases"), patient=True)
    audit = Audit(inventory, Facts(seconds=0, nodes=nodes, responses={}))
    failed_units(audit)
    database(audit)
    return audit.findings


class Numbers:
    """The results of a client that writes continuously."""

    def __init__(self, run: str) -> None:
        self.run = run

    def lines(self, kind: str) -> list[str]:
        lines = on_node("lb1", f"journalctl --boot --unit={self.run} --output=cat").splitlines()
        return [line.removeprefix(f"{kind} ") for line in lines if line.startswith(f"{kind} ")]

    def acknowledged(self) -> set[int]:
        return {int(line.split()[0]) for line in self.lines("wrote")}

    def longest_pause(self) -> float:
        times = [float(line.split()[1]) for line in self.lines("wrote")]
        return max(later - earlier for earlier, later in pairwise(times))

    def missing(self) -> set[int]:
        """Acknowledged rows that the primary does not have."""
        rows = superuser(leader(), f"SELECT number FROM numbers WHERE run = '{self.run}'", "forge")
        return self.acknowledged() - set(map(int, rows.split()))


@contextmanager
def numbering(name: str, url: str) -> Iterator[Numbers]:
    run = f"{name}-{time.time_ns()}"  # unique, because the journal has earlier tests' runs
    superuser(leader(), "SET ROLE forge; CREATE TABLE IF NOT EXISTS numbers (run text, number int)", "forge")
    start = "systemd-run --quiet --collect --unit=%s python3 -c %s %s %s"
    on_node("lb1", start, run, WRITER, url, run)
    numbers = Numbers(run)
    try:
        wait_until(numbers.acknowledged, 20, "the client writes")
        yield numbers
    finally:
        on_node("lb1", "systemctl stop %s", f"{run}.service")
