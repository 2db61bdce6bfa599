"""The promises of docs/team.md. Each role works with its key and an inventory without secrets.

The tests share one converge that adds the keys. The last one removes them.
"""

from __future__ import annotations

import json
import shlex
import signal
import urllib.request
from collections.abc import Iterator

import pytest
import yaml

from bulkhead.cluster import ledger, lock
from bulkhead.cluster.connections import Connections
from bulkhead.cluster.etcd import Etcd
from bulkhead.config import inventory
from bulkhead.config.role import ACCOUNT, VARIABLE
from bulkhead.errors import ForbiddenError, HostError, RefusedError
from bulkhead.node.errors import Forbidden
from bulkhead.node.etcd_gateway import encode
from tests.crafted_releases import RELEASE, escapes, member, upload
from tests.lab_operator import (
    COMMAND_SECONDS,
    RECOVERY_SECONDS,
    STATE,
    bulkhead,
    container,
    healthy_status,
    on,
    run,
)
from tests.load import Load
from tests.restricted_operator import Operator
from tests.scenario import wait_until
from tests.sequence.site import Site

HOSTS = ("host1", "host2", "host3")
OPERATORS = STATE / "inventory/group_vars/all/operators.yml"
ROLES = {"ci": "deployer", "ben": "viewer"}
OUTSIDE = "/root/roles"  # on host1
SSH_FAILED = 255


def remove_keys() -> None:
    if OPERATORS.exists():
        OPERATORS.unlink()
        bulkhead("converge", "--yes")


@pytest.fixture(scope="module")
def operators(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, Operator]]:
    healthy_status()
    team = {name: Operator.create(name, role, tmp_path_factory.mktemp(name)) for name, role in ROLES.items()}
    entries = [operator.entry for operator in team.values()]
    OPERATORS.write_text(yaml.safe_dump({"base_operators": entries}))
    try:
        bulkhead("converge", "--yes")
        yield team
    finally:
        remove_keys()


@pytest.fixture
def deployer(operators: dict[str, Operator]) -> Operator:
    return operators["ci"]


@pytest.fixture
def viewer(operators: dict[str, Operator]) -> Operator:
    return operators["ben"]


def editions(*hosts: str) -> set[int]:
    return {int(on(host, "cat /srv/journal/current/app/edition")) for host in hosts}


def settings() -> str:
    return on("host1", "sort /srv/journal/current/etc/environment | sha256sum")


def test_viewer_reads_without_a_vault(viewer: Operator) -> None:
    healthy_status()
    assert json.loads(viewer.bulkhead("status", "--json"))["database"]["leader"] in HOSTS
    assert on("host1", "basename $(readlink /srv/journal/current)") in viewer.bulkhead("releases")
    assert "deploy" in viewer.bulkhead("ledger")
    assert "celery" in viewer.bulkhead("queues")
    assert "host1" in viewer.bulkhead("logs", "--lines", "500")
    with viewer.start("dashboard", "--no-browser") as dashboard:
        try:
            url = dashboard.stdout.readline().split()[-1]
            for path in ("api/alerts", "api/page?page=hosts&range=900"):
                with urllib.request.urlopen(url + path, timeout=60) as response:
                    assert json.load(response)
        finally:
            dashboard.send_signal(signal.SIGINT)


def test_deployer_waits_for_the_lock_deploys_and_rolls_back(deployer: Operator, viewer: Operator) -> None:
    before, hosts_settings, (edition, deploy) = editions(*HOSTS), settings(), deployer.new_edition()
    cluster = inventory.load()
    with Load(Site(cluster), pause_seconds=0.7).running() as load:
        load.wait_until_steady()
        with load.counted("a deployer's deploy and rollback") as counts:
            with Connections() as connections, lock.locked(cluster, connections, "converge"):
                waiting = deployer.start(*deploy, "--wait", "300")
                deployer.bulkhead(*deploy, exit_code=RefusedError.exit_code)
            output, _ = waiting.communicate(timeout=COMMAND_SECONDS)
            print(output)
            assert waiting.returncode == 0
            assert (editions(*HOSTS), settings()) == ({edition}, hosts_settings)
            recorded = "SELECT id FROM bulkhead.releases ORDER BY since DESC LIMIT 1"
            live = on("host1", f"cd / && runuser -u postgres -- psql -XqtA -c {shlex.quote(recorded)}")
            assert live == on("host1", "basename $(readlink /srv/journal/current)")
            print(deployer.bulkhead("rollback", "--yes"))
    assert not counts.failed
    assert editions(*HOSTS) == before
    last = json.loads(viewer.bulkhead("ledger", "--json"))[-2:]
    assert [(row["name"], row["by"], row["result"]) for row in last] == [
        ("deploy", "ci", "done"),
        ("rollback", "ci", "done"),
    ]


@pytest.mark.parametrize("name", ROLES)
def test_key_has_no_shell_and_forwards_nothing(operators: dict[str, Operator], name: str) -> None:
    operator = operators[name]
    for command in ("", "id", '"; id; "', "$(id)", "sudo id", "scp -t /tmp", "python3 -"):
        assert operator.ssh("--", "host1", command).returncode == Forbidden.code, command
    assert operator.ssh("-s", "host1", "sftp").returncode == Forbidden.code
    assert "PTY allocation request failed" in operator.ssh("-tt", "host1").stderr
    assert "administratively prohibited" in operator.ssh("-W", "127.0.0.1:22", "host1").stderr
    listener = operator.ssh("-NR", "127.0.0.1:0:127.0.0.1:22", "-oExitOnForwardFailure=yes", "host1")
    assert "forwarding failed" in listener.stderr
    assert operator.ssh("host1", "true", user="bulkhead").returncode == SSH_FAILED


def test_changes_need_a_deployer_who_holds_the_lock(deployer: Operator, viewer: Operator) -> None:
    with viewer.connected() as (cluster, connections), pytest.raises(ForbiddenError):
        Etcd(cluster, connections).calls(("lock/take", {"id": "0" * 16, "operation": "deploy"}))
    for operator in (deployer, viewer):
        for ticket in ("", "--ticket cluster:999999999:9999999999:00"):
            assert operator.ssh("--", "host1", f"{ticket} release lease end").returncode == Forbidden.code


def test_crafted_arguments_are_refused(deployer: Operator) -> None:
    probe = {"server": "host1", "host": "host1", "asks": [[22, "/"]]}
    commands = (
        "release run id",
        "release retire",
        f"release after {RELEASE} sh -c id",
        f"release check {RELEASE} os:system",
        "release-blog list",
        "build-release --property=User=root",
        "haproxy-marks maint host1 1",
        "runtime_api 'show env'",
        "postgres-backup",
        shlex.join(["pinned", json.dumps(probe)]),
        shlex.join(["outcomes", json.dumps({"identifier": "sudo"})]),
        shlex.join(["node", json.dumps({"suffix": "", "parts": ["main"]})]),
    )
    entry = json.dumps({"operation": "db.restore", "environment": "defaults", "event": "staged"})
    with (
        deployer.connected() as (cluster, connections),
        lock.locked(cluster, connections, "deploy") as actions,
    ):
        for command in commands:
            with pytest.raises(ForbiddenError):
                actions.run(cluster.host("host1"), command, input="{}", timeout_seconds=60)
        for call in (
            ("kv/range", {"key": encode("/service/"), "range_end": encode("/service0")}),
            ("kv/put", {"key": encode("/bulkhead/other"), "value": encode(entry)}),
            (
                "kv/put",
                {"key": encode(ledger.key_of(actions.lock.token.revision, 1)), "value": encode(entry)},
            ),
            ("auth/user/list", {}),
        ):
            with pytest.raises(ForbiddenError):
                Etcd(cluster, connections).calls(call)
    for user in ("journal", "bulkhead-build", ACCOUNT):
        for file in (
            "/etc/bulkhead/entry.json",
            "/etc/bulkhead/pki/node.key",
            "/etc/pgbackrest/pgbackrest.conf",
        ):
            on("host1", f"test -e {file} && runuser -u {user} -- test ! -r {file}")


def test_crafted_archives_are_refused(deployer: Operator) -> None:
    manifest = json.loads(on("host1", "cat /srv/journal/current/release.json")) | {"id": RELEASE}
    valid = [member("release.json", json.dumps(manifest)), member("app/staticfiles/empty")]
    tree = f"/srv/journal/releases/{RELEASE}"
    on("host1", f"mkdir -p {OUTSIDE} && touch {OUTSIDE}/secret")
    try:
        with deployer.connected() as (cluster, connections), lock.locked(cluster, connections, "deploy"):
            host, receive = cluster.host("host1"), f"release receive {RELEASE}"
            for name, members in escapes(OUTSIDE).items():
                result = connections.run(host, receive, input=upload(*valid, *members), check=False)
                assert result.stderr.startswith("release: "), (name, result)
            on("host1", f"test ! -e {tree}")
            setuid = member("app/program", "x", mode=0o6777, uid=1234, gid=1234)
            connections.run(host, receive, input=upload(*valid, setuid))
        assert on("host1", f"stat --format='%a %u %g' {tree}/app/program") == "755 0 0"
        assert on("host1", f"stat --format='%n %h' {OUTSIDE}/*") == f"{OUTSIDE}/secret 1"
    finally:
        on("host1", f"rm -rf {tree} {OUTSIDE} && /usr/local/lib/bulkhead/release prune --keep 100")


def test_both_roles_work_with_a_dead_host(deployer: Operator, viewer: Operator) -> None:
    # A standby, and not the builder with the warm cache.
    dead = "host2" if healthy_status()["database"]["leader"] == "host1" else "host1"
    survivors = [host for host in HOSTS if host != dead]
    before, (edition, deploy), cluster = editions(*HOSTS), deployer.new_edition(), inventory.load()
    site, address = Site(cluster), cluster.host(survivors[0]).address
    run("podman", "kill", container(dead))
    try:
        findings = json.loads(viewer.bulkhead("status", "--json", exit_code=None))["findings"]
        assert dead in json.dumps(findings)
        assert survivors[0] in viewer.bulkhead("logs", "--lines", "500", exit_code=None)
        wait_until(lambda: site.request("GET", "/", address), RECOVERY_SECONDS, "a response", poll_seconds=1)
        print(deployer.bulkhead(*deploy, "--bake", "0", "--skip", dead))
        assert editions(*survivors) == {edition}
        assert json.loads(viewer.bulkhead("ledger", "--json"))[-1]["by"] == "ci"
    finally:
        run("podman", "start", container(dead))
    healthy_status()
    assert editions(dead) == {edition}
    deployer.bulkhead("rollback", "--yes")
    assert editions(*HOSTS) == before


def test_removed_keys_have_no_access(operators: dict[str, Operator], deployer: Operator) -> None:
    with deployer.connected() as (cluster, connections):
        connections.run(cluster.host("host1"), "true")
        with pytest.MonkeyPatch.context() as admin:
            admin.delenv(VARIABLE)
            remove_keys()
        with pytest.raises(HostError, match="sudo"):  # the connection is still open
            connections.run(cluster.host("host1"), "true")
    for operator in operators.values():
        assert [operator.ssh(host, "true").returncode for host in HOSTS] == [SSH_FAILED] * len(HOSTS)
    healthy_status()
