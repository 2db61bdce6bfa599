"""Many clients share a few connections to PostgreSQL, through a switchover and new passwords."""

import json

import pytest
from pooling import (
    MEMBERS,
    POOL,
    SECRETS_FILE,
    ask,
    converge,
    findings,
    leader,
    numbering,
    on_node,
    retire,
    runs,
    secrets,
    settings,
    superuser,
)

from bulkhead.config.secrets import rotate
from bulkhead.status.audit import Finding
from tests.scenario import end_old_logins, wait_until

CLIENTS = 1500
# Connects all clients, and then lets them run transactions with prepared statements at the same time. Prints
# the number of rows, and of PostgreSQL's connections.
CROWD = """
import asyncio, psycopg, resource, sys
url, clients = sys.argv[1], int(sys.argv[2])
resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
turn = asyncio.Semaphore(20)

async def connect():
    async with turn:
        return await psycopg.AsyncConnection.connect(url, connect_timeout=60, prepare_threshold=0)

async def work(connection, number):
    async with connection.transaction():
        for _ in range(3):
            await connection.execute("INSERT INTO crowd VALUES (%s)", (number,))

async def main():
    connections = await asyncio.gather(*(connect() for _ in range(clients)))
    await asyncio.gather(*(work(*each) for each in zip(connections, range(clients))))
    found = await connections[0].execute(
        "SELECT (SELECT count(*) FROM crowd), count(*) FROM pg_stat_activity WHERE usename = session_user")
    print(*await found.fetchone())

asyncio.run(main())
"""


@pytest.fixture(autouse=True)
def whole() -> None:
    def streams() -> bool:
        return superuser(leader(), "SELECT state FROM pg_stat_replication") == "streaming\nstreaming"

    wait_until(streams, 120, "both standbys stream from the primary")
    wait_until(lambda: ask(settings()["DATABASE_URL"], "SELECT 1") == "1", 20, "the application can log in")


def test_many_clients_share_few_connections() -> None:
    table = "SET ROLE forge; DROP TABLE IF EXISTS crowd; CREATE TABLE crowd (number int)"
    superuser(leader(), table, "forge")
    seen = on_node("lb1", "python3 -c %s %s %s", CROWD, settings()["DATABASE_URL"], str(CLIENTS))
    rows, connections = map(int, seen.split())
    assert rows == 3 * CLIENTS
    assert 1 < connections <= POOL
    assert superuser(leader(), "SHOW max_connections") == "100"


def test_a_switchover_loses_no_acknowledged_row() -> None:
    old = leader()
    with numbering("switchover", settings()["DATABASE_URL"]) as numbers:
        on_node(old, f"patronictl switchover --leader {old} --force")
        before = len(numbers.acknowledged())
        wait_until(lambda: len(numbers.acknowledged()) > before + 20, 30, "the client writes again")
    assert leader() != old
    assert numbers.missing() == set()
    print(f"\nswitchover: no writes for {numbers.longest_pause():.1f} s")


def test_each_port_routes_to_its_role() -> None:
    own = settings()
    assert (own["DATABASE_PORT"], own["DATABASE_DIRECT_PORT"], own["DATABASE_POOLING"]) == (
        "6432",
        "5432",
        "transaction",
    )
    standby = own["DATABASE_URL"].replace(":6432/", f":{own['DATABASE_STANDBY_PORT']}/")
    for url, is_standby in (
        (own["DATABASE_URL"], "False"),
        (own["DATABASE_DIRECT_URL"], "False"),
        (standby, "True"),
    ):
        assert ask(url, "SELECT pg_is_in_recovery()") == is_standby


def test_only_the_application_can_log_in() -> None:
    url = settings()["DATABASE_URL"]
    password = secrets()["postgres_application_password"]
    rewinder = f"//rewinder:{secrets()['postgres_rewind_password']}@"
    for changed, reason in (
        (url.replace(password, "wrong"), "authentication failed"),
        (url.replace("verify-full", "disable"), "SSL required"),
        (url.replace("/forge?", "/postgres?"), "no authentication method"),
        (url.replace(f"//{settings()['DATABASE_USER']}:{password}@", rewinder), "no such user"),
    ):
        assert changed != url
        assert reason in ask(changed, "SELECT 1")
    for member in MEMBERS:
        seen = on_node(member, "cat /etc/pgbouncer/* && ps -eo args && journalctl --boot --output=cat")
        assert password not in seen


def test_status_reports_a_stopped_pgbouncer() -> None:
    member = leader()

    def finding() -> Finding | None:
        stopped = [problem for problem in findings() if problem.code == "pgbouncer_down"]
        return next((problem for problem in stopped if problem.subject == member), None)

    assert finding() is None
    on_node(member, "systemctl stop pgbouncer")
    try:
        wait_until(finding, 60, "status reports the cause")
        stopped_finding = finding()
        assert stopped_finding
        assert stopped_finding.outage
        assert stopped_finding.hint.endswith("sudo systemctl start pgbouncer.service")
    finally:
        on_node(member, "systemctl start pgbouncer")


def test_rotation_refuses_no_client_until_the_old_logins_are_revoked() -> None:
    old = settings()["DATABASE_URL"]
    rotate(SECRETS_FILE)
    with numbering("rotation", old) as numbers:
        result = converge()
        assert result.returncode == 0, result.stdout[-4000:]
        new = settings()["DATABASE_URL"]
        assert (
            ask(new, "SELECT session_user || ' ' || current_user")
            == f"forge{secrets()['login_suffix']} forge"
        )
        assert ask(old, "SELECT 1") == "1"
    assert numbers.lines("error") == []
    end_old_logins("databases", "postgres")
    assert "authentication failed" in ask(old, "SELECT 1")
    assert ask(new, "SELECT 1") == "1"


def test_pooling_is_turned_off_and_on_without_an_error() -> None:
    pooled = settings()["DATABASE_URL"]
    described = {"name": "forge", "source": "examples/forge", "wsgi": "forge.wsgi:application"}
    with numbering("off", pooled) as numbers:
        result = converge("--extra-vars", json.dumps({"application": described}))
        assert result.returncode == 0, result.stdout[-4000:]
        direct = settings()["DATABASE_URL"]
        assert ":5432/" in direct
        assert ask(direct, "SELECT 1") == "1"
        retire()
        assert numbers.lines("error") == []
    assert all(map(runs, MEMBERS))
    for member in MEMBERS:  # as its timer does after an hour
        on_node(member, "systemctl start pgbouncer-retire.service")
    assert not any(map(runs, MEMBERS))
    with numbering("on", direct) as numbers:
        result = converge()
        assert result.returncode == 0, result.stdout[-4000:]
        assert ask(pooled, "SELECT 1") == "1"
    assert numbers.lines("error") == []
