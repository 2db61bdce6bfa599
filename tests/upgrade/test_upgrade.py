"""Upgrades the lab of a released version under load, and reads the data that it stored.

scripts/upgrade runs these tests in order, with the released checkout as the project.
"""

import json
import re
import shlex
import subprocess
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime
from threading import Event, Thread
from typing import Any

import pytest

from bulkhead import __version__
from bulkhead.cluster.waiting import poll_until
from bulkhead.config.places import FILES, project
from bulkhead.operations.commands.restore.copy import SOCKET
from tests.forge import Forge
from tests.lab_operator import STATE, bulkhead, healthy_status, on, run, status
from tests.trees import Tree

HAS_BACKUPS = (project() / "roles/pgbackrest").exists()  # since 0.2.0
KEEPS_RUNNING = not re.search(r'__version__ = "0\.[12]\.', (project() / "bulkhead/__init__.py").read_text())
needs_backups = pytest.mark.skipif(not HAS_BACKUPS, reason="this release took no backups")


@dataclass(frozen=True)
class Stored:
    """Data that the released version wrote."""

    forge: Forge
    trees: list[Tree]
    ledger: list[dict[str, Any]]
    release: str
    backup_time: str


def released(*arguments: str) -> str:
    """Runs a command of the released version, without this version's environment."""
    command = ["env", "-i", "HOME=/root", "PATH=/usr/sbin:/usr/bin", "scripts/with-environment", "lab", "fab"]
    return run(*command, *arguments)


def live_release() -> str:
    return on("app1", "readlink /srv/forge/current").rpartition("/")[2]


def main_processes() -> dict[str, list[str]]:
    """Those of the services whose restart users could notice."""
    services = "haproxy keepalived patroni etcd rabbitmq-server request-* forge-web@*"
    patterns = shlex.join(f"{name}.service" for name in services.split())
    command = f"systemctl show --property=Id,MainPID {patterns}"
    return {host: sorted(on(host, command).split("\n\n")) for host in ("lb1", "app1", "db1", "mq1")}


def identify(ledger: list[dict[str, Any]]) -> list[tuple[str, ...]]:
    return [(entry["name"], entry["began"], entry["what"], entry["result"]) for entry in ledger]


@contextmanager
def requests_succeed(address: str) -> Iterator[None]:
    """Sends about five requests per second during the block."""
    results: Counter[str] = Counter()
    stop = Event()
    curl = ["curl", "--silent", "--show-error", "--max-time", "30", "--cacert", str(STATE / "ca.crt")]
    curl += ["--output", "/dev/null", "--write-out", "%{http_code}", f"https://{address}/"]

    def request() -> None:
        while not stop.wait(0.2):
            process = subprocess.run(curl, capture_output=True, text=True, check=False)
            succeeded = process.stdout.startswith(("2", "3"))
            results["ok" if succeeded else f"{datetime.now(UTC):%T} {process.stdout} {process.stderr}"] += 1

    client = Thread(target=request)
    client.start()
    try:
        yield
    finally:
        stop.set()
        client.join()
        print(f"requests: {dict(results)}")
    assert set(results) == {"ok"}


@pytest.fixture(scope="module")
def stored() -> Iterator[Stored]:
    forge = Forge("worker1")
    forge.trust()
    alice = forge.person("alice")
    trees = [Tree(forge, alice, "git", "ssh"), Tree(forge, alice, "hg", "https")]
    for tree in trees:
        tree.commit()
        assert tree.push()
    if HAS_BACKUPS:
        released("db.backup", "--yes")
        released("volumes.backup", "--yes")
    backup_time = f"{datetime.now(UTC):%F %T} UTC"
    yield Stored(forge, trees, json.loads(released("ledger", "--json")), live_release(), backup_time)
    forge.connections.close()


@pytest.mark.usefixtures("stored")
def test_status_only_says_that_a_converge_is_due() -> None:
    """Between releases, the last one has the same version, and `status` names any new services."""
    is_older = f'__version__ = "{__version__}"' not in (project() / "bulkhead/__init__.py").read_text()
    expected = [{"version_outdated"}] if is_older else [set(), {"service_not_installed"}]

    def codes(report: dict[str, Any]) -> set[str]:
        return {finding["code"] for finding in report["findings"]}

    report = poll_until(status, lambda report: codes(report) in expected, seconds=60, poll_seconds=3)
    assert bool(report["outdated"]) == is_older
    assert codes(report) in expected, json.dumps(report["findings"], indent=2)


def test_broker_can_be_patched_before_the_converge(stored: Stored) -> None:
    with requests_succeed(stored.forge.public):
        assert "Done: mq1." in bulkhead("patch", "mq1", "--reboot", "--yes")


def test_upgrade_fails_no_request(stored: Stored) -> None:
    """Follows the changelog's steps."""
    with requests_succeed(stored.forge.public):
        bulkhead("secrets")
        bulkhead("check")
        before = main_processes()
        bulkhead("converge")
        if KEEPS_RUNNING:
            assert main_processes() == before
        assert all(address["owners"] == [address["wanted"]] for address in status()["addresses"])
        bulkhead("lb.restart", "--yes", "--drain-deadline=5")
        bulkhead("deploy", "--yes")
    healthy_status()


def test_second_converge_changes_nothing() -> None:
    recap = run("ansible-playbook", str(FILES / "playbooks/site.yml")).partition("PLAY RECAP")[2]
    assert recap.count("changed=0") == recap.count("changed=") > 0, recap


def test_ledger_is_readable(stored: Stored) -> None:
    assert stored.ledger
    assert identify(json.loads(bulkhead("ledger", "--json")))[: len(stored.ledger)] == identify(stored.ledger)


def test_rows_and_repositories_are_readable(stored: Stored) -> None:
    """The account's token and SSH key are rows."""
    for tree in stored.trees:
        assert tree.sees_newest()
        tree.commit()
        assert tree.push()
        tree.prove()


def test_rollback_to_the_old_release(stored: Stored) -> None:
    with (project() / "examples/forge/forge/__init__.py").open("a") as source:
        source.write("# another release\n")
    with requests_succeed(stored.forge.public):
        bulkhead("deploy", "--yes", "--bake", "0")
        assert live_release() != stored.release
        bulkhead("rollback", stored.release, "--yes")
    assert live_release() == stored.release
    healthy_status()


@needs_backups
def test_database_backup_restores(stored: Stored) -> None:
    bulkhead("db.restore", "--to", stored.backup_time, "--into", "db3", "--yes")
    query = shlex.quote("SELECT name FROM repositories_repository")
    names = on("db3", f"cd / && sudo -u postgres psql -h {SOCKET} -qtAc {query} forge").split()
    assert {tree.name for tree in stored.trees} <= set(names)
    bulkhead("db.restore", "--into", "db3", "--remove", "--yes")


@needs_backups
def test_volume_backup_restores(stored: Stored) -> None:
    tree = stored.trees[0]
    volume, _, path = tree.directory.partition("/")
    bulkhead("volumes.restore", volume, "--to", stored.backup_time, "--into", "/var/tmp/restored", "--yes")
    history = tree.words.history.format(directory=f"/var/tmp/restored/{path}")
    assert on("worker1", history).split() == tree.acknowledged[:1]
