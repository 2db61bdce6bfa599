"""The scenario's cluster, its client, and the commands that an operator runs."""

import json
import os
import shlex
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import yaml

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.etcd import Etcd
from bulkhead.cluster.lock import KEY
from bulkhead.config import inventory as inventories
from bulkhead.config.places import FILES, project
from bulkhead.node.etcd_gateway import encode
from bulkhead.node.waiting import poll_until
from bulkhead.status.audit import Audit
from bulkhead.status.facts import probe_hosts
from bulkhead.status.host_facts import Facts
from bulkhead.status.tiers.databases.members import database
from tests.numbered_rows import Rows, written
from tests.scenario import wait_until

STATE = Path(os.environ["BULKHEAD_STATE"])
APPLICATION = "forge"
NUMBERS = f"SET ROLE {APPLICATION}; DROP TABLE IF EXISTS numbers; CREATE TABLE numbers (run text, number int)"
COMMAND_SECONDS = 1200

inventory = inventories.load()
connections = Connections()
MEMBERS = {host.name: host for host in inventory.hosts("databases")}


def secrets() -> dict[str, Any]:
    return dict(yaml.safe_load((STATE / "inventory/group_vars/all/secrets.yml").read_text()))


def login() -> dict[str, str]:
    """The application's current login."""
    user = APPLICATION + secrets().get("login_suffix", "")
    return {"dbname": APPLICATION, "user": user, "password": secrets()["postgres_application_password"]}


def now() -> str:
    return f"{datetime.now(UTC):%Y-%m-%d %H:%M:%S.%f} UTC"


def archive_everything(primary: str) -> None:
    """Waits for PostgreSQL's own archiver."""
    last = sql(primary, "SELECT pg_walfile_name(pg_switch_wal() - 1)")
    is_archived = f"SELECT count(*) FROM pg_ls_archive_statusdir() WHERE name = '{last}.done'"
    wait_until(lambda: sql(primary, is_archived) == "1", 120, "the last WAL is archived", poll_seconds=1)


def recreate(*hosts: str) -> None:
    """Replaces the hosts by empty ones."""
    containers = [f"bulkhead-restore-{host}" for host in hosts]
    subprocess.run(["podman", "rm", "--force", "--time=0", *containers], check=True)
    subprocess.run(
        ["ansible-playbook", FILES / "lab/create.yml"], check=True, cwd=project(), stdout=subprocess.DEVNULL
    )
    connections.close()


def judged() -> tuple[str | None, Audit]:
    """Returns the primary if the cluster is healthy, and the status findings."""
    audit = Audit(
        inventory,
        Facts(seconds=0, nodes=probe_hosts(inventory, connections, [*MEMBERS.values()]), responses={}),
    )
    view = database(audit)
    is_healthy = view is not None and all(member.is_healthy for member in view.members)
    return (view.leader if view and is_healthy else None), audit


def wait_until_healthy() -> str:
    """Returns the primary."""
    leader = poll_until(lambda: judged()[0], seconds=240, poll_seconds=1)
    assert leader, "the primary or a standby is not healthy"
    return leader


def sql(host: str, statement: str, database: str = APPLICATION) -> str:
    """Runs SQL as an operator on the host."""
    command = f"cd / && sudo -u postgres psql --no-psqlrc -qtA -d {database} -c {shlex.quote(statement)}"
    return connections.run(MEMBERS[host], command).stdout.strip()


def backups(host: str) -> list[dict[str, Any]]:
    command = "cd / && sudo -u postgres pgbackrest --stanza=restore info --output=json"
    stanzas: list[dict[str, Any]] = json.loads(connections.run(MEMBERS[host], command).stdout)
    return stanzas[0]["backup"] if stanzas else []


def free_lock() -> None:
    """Frees a killed controller's lock at once. Its lease would take a minute to expire."""
    Etcd(inventories.load(), connections).calls(("kv/deleterange", {"key": encode(KEY)}))


def start(*arguments: str) -> subprocess.Popen[str]:
    program = Path(sys.executable).parent / "fab"
    sources = os.environ["ANSIBLE_INVENTORY"]
    if arguments[0] == "converge":  # it requires a complete inventory
        sources += f",{Path(__file__).with_name('load_balancer.yml')}"
    return subprocess.Popen(
        [program, *arguments],
        cwd=project(),
        env=os.environ | {"ANSIBLE_INVENTORY": sources},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )


def bulkhead(*arguments: str, code: int = 0) -> str:
    """Runs the command and returns its output."""
    running = start(*arguments)
    output, _ = running.communicate(timeout=COMMAND_SECONDS)
    print(f"$ bulkhead {shlex.join(arguments)}\n{output}")
    assert running.returncode == code, output
    return output


class Numbers(Rows):
    """Rows with the Unix time of each acknowledgement."""

    def until(self, at: float) -> set[int]:
        return {number for number, seconds in self.acknowledged.items() if seconds < at}


@contextmanager
def numbering(run: str) -> Iterator[Numbers]:
    """client1 numbers rows for as long as the block runs, and connects again by itself."""
    settings = {
        "hosts": [host.address for host in MEMBERS.values()],
        "authority": secrets()["pki_ca_certificate"],
        "connection": login(),
    }
    since = time.time() - time.monotonic()  # all hosts have this machine's clock
    with written(Numbers(run), "client1", settings) as numbers:
        yield numbers
    numbers.acknowledged = {number: seconds + since for number, seconds in numbers.acknowledged.items()}
