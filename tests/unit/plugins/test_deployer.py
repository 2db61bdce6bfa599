"""A deployer's key against a real sshd on loopback, with the real release program and etcd."""

import json
import shlex
import shutil
import threading
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from cluster_fakes import inventory

from bulkhead.cluster import history, ledger, lock
from bulkhead.cluster.connections import Connections
from bulkhead.cluster.etcd import Etcd
from bulkhead.config.inventory import Inventory
from bulkhead.errors import ForbiddenError
from bulkhead.node.access import tickets
from bulkhead.node.access.caller import Caller
from bulkhead.node.etcd_gateway import Gateway, create, encode
from bulkhead.node.fencing import OVERTAKEN
from bulkhead.node.platforms import this_platform
from bulkhead.node.waiting import poll_until
from tests.crafted_releases import RELEASE, escapes, member, upload
from tests.unit.databases.test_etcd_reset import member as etcd_member  # noqa: F401
from tests.unit.plugins.restricted_keys import Operator, Restricted, restricted  # noqa: F401
from tests.unit.plugins.test_sshd import client, key, start  # noqa: F401

pytestmark = pytest.mark.real_programs
needs_etcd = pytest.mark.skipif(not shutil.which("etcd"), reason="needs etcd; the scenario deploys has it")

BUILDER = {"user": "build-blog", "directory": "/var/lib/b", "shares_host": True, "secrets": {"TOKEN": "own"}}
BLOG = {"entries": ["blog:app"], "after": ["notify"], "ports": [8101], "builder": BUILDER}
DEPLOYS = {
    "ticket_secret": "secret",
    "etcd": {"name": "root", "password": "password"},
    "servers": {"app1": "127.0.0.1"},
    "applications": {"blog": BLOG, "shop": BLOG | {"ports": [8001]}},
}
SETTINGS = {"values": {"COLOUR": "red"}, "aliases": {}, "secrets": {"KEY": "own"}}
MANIFEST = member("release.json", json.dumps({**this_platform(), "id": RELEASE, "application": "blog"}))
STATIC = member("app/static/site.css", "body {}")


@pytest.fixture
def ann(restricted: Restricted, tmp_path: Path) -> Operator:  # noqa: F811
    operator = restricted("deployer", deploys=DEPLOYS)
    for directory in ("srv/releases", "etc/blog", "outside"):
        (tmp_path / directory).mkdir(parents=True)
    host = {"application": "blog", "directory": f"{tmp_path}/srv", "groups": [], "migrate": []}
    host |= {"environment_file": f"{tmp_path}/etc/blog/environment", "migrate_deadline_seconds": "1"}
    (tmp_path / "etc/bulkhead/release-blog.json").write_text(json.dumps(host))
    (tmp_path / "etc/blog/settings.json").write_text(json.dumps(SETTINGS))
    (tmp_path / "outside/secret").write_text("secret")
    (tmp_path / "release-blog").touch()
    operator.stand_in("sync", "")
    return operator


def ticket(ann: Operator, revision: int = 5, **changes: Any) -> str:
    settings = json.loads((ann.directory / "etc/bulkhead/entry.json").read_text())
    return tickets.issue(replace(Caller.of(*settings["keys"], settings), **changes), "cluster", revision)


@pytest.fixture
def connections(ann: Operator) -> Iterator[Connections]:
    """Those of a deployer who holds the lock."""
    with Connections() as connections:
        connections.ticket = ticket(ann)
        yield connections


def test_release_gets_safe_modes_and_the_hosts_settings(ann: Operator, connections: Connections) -> None:
    setuid = member("app/program", "x", mode=0o6777, uid=1234, gid=1234)
    result = connections.run(ann.host, f"release-blog receive {RELEASE}", input=upload(MANIFEST, setuid))
    assert json.loads(result.stdout) == {"missing": []}
    tree = ann.directory / "srv/releases" / RELEASE
    status = (tree / "app/program").stat()
    assert (status.st_mode & 0o7777, status.st_uid, status.st_gid) == (0o755, 0, 0)
    own = {"values": {"LD_PRELOAD": "x"}, "aliases": {"A": "ETCD_PASSWORD"}, "secrets": {"KEY": "new"}}
    for sent, staged in ((own, SETTINGS), ({"secrets": own["secrets"]}, {"secrets": {}})):
        connections.run(ann.host, f"release-blog configure {RELEASE}", input=json.dumps(sent))
        assert json.loads((tree / "settings.staged.json").read_text()) == staged


def test_crafted_archives_are_refused(ann: Operator, connections: Connections) -> None:
    outside = ann.directory / "outside"
    for name, members in escapes(str(outside)).items():
        request = upload(MANIFEST, STATIC, *members)
        result = connections.run(ann.host, f"release-blog receive {RELEASE}", input=request, check=False)
        assert result.stderr.startswith("release: "), name
        assert not (ann.directory / "srv/releases" / RELEASE).exists(), name
    assert [(file.name, file.stat().st_nlink) for file in outside.iterdir()] == [("secret", 1)]


def test_commands_need_a_valid_ticket(ann: Operator, connections: Connections, monkeypatch: Any) -> None:
    command = f"release-blog receive {RELEASE}"
    forged = ticket(ann).replace(":5:", ":6:")
    with monkeypatch.context() as earlier:
        earlier.setattr(tickets, "SECONDS", -1)
        expired = ticket(ann)
    for connections.ticket in ("", forged, expired, ticket(ann, key="another"), "'a;b:1:9999999999:'"):
        with pytest.raises(ForbiddenError, match="lock"):
            connections.run(ann.host, command, input=upload(MANIFEST))
    (ann.directory / "fence").write_text("cluster 6\n")
    connections.ticket = ticket(ann)
    assert connections.run(ann.host, command, input=upload(MANIFEST), check=False).code == OVERTAKEN
    assert not list((ann.directory / "srv/releases").iterdir())


def test_crafted_arguments_are_refused(ann: Operator, connections: Connections) -> None:
    def probe(name: str, **order: object) -> tuple[str, object]:
        return shlex.join([name, json.dumps(order)]), {}

    row = {"id": RELEASE, "commit": "", "lock_name": "", "lock": ""}
    attempts: list[tuple[str, object]] = [
        *((f"release-blog {action}", {}) for action in ("run id", "detach 12345678", "retire", "drain", "")),
        *(
            (f"{name} prefer app1 5", {})
            for name in ("release", "build-release", "haproxy-marks", "live-release")
        ),
        (f"release-blog check {RELEASE} os:system", {}),
        (f"release-blog after {RELEASE} sh -c id", {}),
        (f"release-blog receive {RELEASE}", {"sha256": "", "layers": {}}),
        ("release-blog mark", {"serial": 1, "paused": False, "release": "../../etc", "missed": {}}),
        ("build-release-blog --property=User=root", {}),
        ("haproxy-marks-blog maint app1 5", {}),
        ("haproxy-marks-blog prefer 'app1);shutdown' 5", {}),
        ("runtime_api 'experimental-mode on; set var proc.held_until expr date(30)'", {}),
        ("runtime_api 'experimental-mode on; set var proc.held_until.blog expr date(1); show env'", {}),
        probe("pinned", server="app1", host="blog", asks=[[8001, "/"]]),
        probe("pinned", server="127.0.0.1", host="blog", asks=[[8101, "/"]]),
        probe("outcomes", identifier="sudo", ago=1, limit=1, cursor=""),
        probe("outcomes", identifier="bulkhead-tasks", ago=1, limit=1, cursor=""),
        ("live-release-blog", row | {"lock_name": "../../.bashrc"}),
        ("live-release-blog", row | {"commit": "--upload-pack=id"}),
    ]
    for command, request in attempts:
        with pytest.raises(ForbiddenError):
            connections.run(ann.host, command, input=json.dumps(request))


def test_build_has_the_hosts_user_and_secrets(ann: Operator, connections: Connections) -> None:
    ann.stand_in("systemd-run", 'echo "$@"; cat')
    order = json.dumps({"secrets": {"TOKEN": "other"}, "user": "root"})
    output = connections.run(ann.host, "build-release-blog build", input=f"{order}\nlayers").stdout
    options, received, rest = output.splitlines()
    assert {"--property=User=build-blog", "--property=NoNewPrivileges=yes"} <= set(options.split())
    assert "--property=BindPaths=/srv/blog/build:/srv/blog/releases" in options
    assert (json.loads(received)["secrets"], rest) == (BUILDER["secrets"], "layers")


def test_viewer_cannot_use_a_ticket(restricted: Restricted) -> None:  # noqa: F811
    viewer = restricted("viewer", deploys=DEPLOYS)
    take = {"request": json.dumps({"calls": [["lock/take", {"id": "0" * 16, "operation": "deploy"}]]})}
    with Connections() as connections:
        connections.ticket = ticket(viewer)
        for command in (f"release-blog flip {RELEASE}", "build-release-blog about", "applied", "etcd"):
            with pytest.raises(ForbiddenError, match="viewer"):
                connections.run(viewer.host, command, input=json.dumps(take))


@pytest.fixture
def gateway(etcd_member: str, tmp_path: Path) -> Gateway:  # noqa: F811
    root = Gateway(etcd_member, f"{tmp_path}/ca.crt")
    root.call("auth/user/add", name="root", password="password")
    root.call("auth/role/add", name="root")
    root.call("auth/user/grant", user="root", role="root")
    root.call("auth/enable")
    root.sign_in("root", "password")
    return root


@pytest.fixture
def cluster(restricted: Restricted, gateway: Gateway, etcd_member: str, tmp_path: Path) -> Inventory:  # noqa: F811
    operator = restricted("deployer", int(etcd_member.partition(":")[2]), deploys=DEPLOYS)
    hosts = inventory({"databases": ["app1"]}, release_store=str(tmp_path / "store"))
    return replace(hosts, everyone={"app1": operator.host})


@needs_etcd
def test_lock_and_ledger_name_the_keys_owner(cluster: Inventory, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(lock, "RENEW_SECONDS", 1)
    with Connections() as connections:
        store = Etcd(cluster, connections)
        with lock.locked(cluster, connections, "deploy") as actions:
            first = connections.ticket
            assert (held := lock.held(store))
            assert (held.holder.by, held.revision) == ("ann", actions.lock and actions.lock.token.revision)
            with pytest.raises(lock.TakenError):
                lock.take(store, "rollback")
            ledger.write(cluster, "deploy", "began", suffix="-blog", release=RELEASE, before={}, restore={})
            assert poll_until(lambda: connections.ticket != first, seconds=30, poll_seconds=0.1)
            ledger.write(cluster, "deploy", "ended", suffix="-blog", result="done", seconds=1)
        assert not lock.held(store)
        assert [(entry.by, entry.result) for entry in history.read(store)] == [("ann", "done")]
        assert "restore" not in ledger.read(store)[held.revision][0]


@needs_etcd
def test_deployer_writes_only_its_own_entries(cluster: Inventory) -> None:
    entry = {"operation": "deploy", "environment": "test", "event": "staged", "suffix": "-blog"}
    with Connections() as connections:
        store = Etcd(cluster, connections)
        revision = lock.take(store, "deploy").token.revision
        own = ledger.key_of(revision, 1)
        for name, change in (
            *((name, {}) for name in (lock.KEY, "/service/leader", ledger.key_of(revision - 1, 1))),
            (own, {"suffix": ""}),
            (own, {"operation": "db.restore"}),
            (own, {"event": "retired"}),
            (own, {"restore_point": "now; id"}),
        ):
            with pytest.raises(ForbiddenError):
                store.calls(("kv/put", {"key": encode(name), "value": encode(json.dumps(entry | change))}))
        store.calls(("kv/deleterange", {"key": encode(lock.KEY)}))
        assert lock.held(store)


@needs_etcd
def test_deployer_waits_for_an_admins_lock_and_cannot_revoke_it(cluster: Inventory, gateway: Gateway) -> None:
    lease = gateway.call("lease/grant", TTL=60)["ID"]
    holder = json.dumps({"id": "1", "operation": "converge", "by": "admin", "since": "today"})
    gateway.call("kv/txn", **create(lock.KEY, holder, lease=lease))
    with Connections() as connections:
        Etcd(cluster, connections).calls(("lease/revoke", {"ID": lease}))
        with pytest.raises(lock.TakenError, match="admin"), lock.locked(cluster, connections, "deploy"):
            pass
        assert not connections.ticket
        threading.Timer(2, lambda: gateway.call("lease/revoke", ID=lease)).start()
        with lock.locked(cluster, connections, "deploy", wait_seconds=60):
            assert connections.ticket
