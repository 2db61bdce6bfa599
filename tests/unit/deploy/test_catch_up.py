"""A host that missed a deploy: the deploy's mark, the host's decision, and the copy from a peer."""

import json
import socket
import subprocess
import threading
from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import Mock

import cluster_fakes
import pytest
import rollout_fakes
from rollout_fakes import TARGET

from bulkhead.cluster.connections import map_hosts
from bulkhead.errors import FailedError, HostError, SettingsError
from bulkhead.node.errors import Refusal
from bulkhead.node.peers import PeerGroup, write_json
from bulkhead.node.platforms import this_platform
from bulkhead.node.release import catch_up, host, marks, settings, switch, systemd, transfer
from bulkhead.operations.commands.deploy import left_out
from bulkhead.operations.commands.deploy.plan import DEPLOY, build_plan
from tests.unit.deploy import test_release_settings as releases
from tests.unit.deploy.test_release_settings import CONVERGED, DEPLOYED, NEW, OLD, environment

node = releases.node
GROUP = PeerGroup("one", {"one": "127.0.0.2", "two": "127.0.0.3"}, 0)


@pytest.fixture(autouse=True)
def _without_systemd(monkeypatch, tmp_path):
    monkeypatch.setattr(systemd, "systemctl", lambda *_, **__: "")
    monkeypatch.setattr(systemd, "BOOT_LINKS", tmp_path / "boot")
    monkeypatch.setattr(host, "LOCK_FILE", tmp_path / "lock")
    monkeypatch.setattr(host, "RUNTIME", tmp_path)


def mark(node, release=NEW, own=CONVERGED, serial=1, name="one"):
    return {
        "serial": serial,
        "release": release,
        "sha256": "",
        "missed": {name: marks.fingerprint(node, own)},
    }


def is_out(node):
    return (node.current_link / marks.STALE).exists()


def test_host_leaves_service_and_returns_with_the_last_deployed_settings(node):
    releases.switch(node, OLD, DEPLOYED)
    catch_up.accept(node, "one", mark(node, own=DEPLOYED))
    assert is_out(node)
    catch_up.catch_up(node, GROUP)
    assert (node.current, is_out(node), marks.listing(node)["behind"]) == (NEW, False, None)
    assert environment(node, NEW)["SIZE"] == "large"


def test_missed_rollback_restores_the_old_settings(node):
    releases.switch(node, NEW, DEPLOYED)
    catch_up.accept(node, "one", mark(node, OLD))
    catch_up.catch_up(node, GROUP)
    assert (node.current, environment(node, OLD)["COLOUR"]) == (OLD, "red")
    assert settings.last_applied(node) == DEPLOYED


def test_mark_is_obeyed_only_once(node):
    catch_up.accept(node, "one", mark(node))
    catch_up.catch_up(node, GROUP)
    switch.switch(node, OLD)
    catch_up.accept(node, "one", mark(node))
    assert not is_out(node)


def test_host_keeps_serving_without_evidence(node):
    for harmless in ({}, marks.NO_MARK, mark(node, name="two"), mark(node, OLD, serial=2)):
        catch_up.accept(node, "one", harmless)
        assert not is_out(node)
    assert marks.newest(node)["serial"] == 2


@pytest.mark.parametrize("release", [OLD, NEW])
def test_changed_secret_needs_a_converge(node, release):
    catch_up.accept(node, "one", mark(node, release, CONVERGED | {"secrets": {"KEY": "2"}}))
    catch_up.catch_up(node, GROUP)
    assert is_out(node)
    assert marks.listing(node)["behind"]["changed"] == ["KEY"]
    releases.converge(node, CONVERGED | {"secrets": {"KEY": "3"}}, "first")
    catch_up.catch_up(node, GROUP, is_converged=True)
    assert (node.current, is_out(node), environment(node, release)["KEY"]) == (release, False, "3")


def test_host_stays_out_if_no_peer_has_the_release(node):
    catch_up.accept(node, "one", mark(node, "c" * 12))
    with pytest.raises(Refusal):
        catch_up.catch_up(node, GROUP)
    assert is_out(node)
    assert "two" in marks.listing(node)["behind"]["error"]


def test_new_machine_ignores_the_mark_of_its_predecessor(node, monkeypatch):
    node.current_link.unlink()
    monkeypatch.setattr(catch_up, "poll", lambda *_: mark(node))
    catch_up.check_at_start(node, GROUP)
    catch_up.accept(node, "one", mark(node))
    assert marks.listing(node)["behind"] is None


def test_mark_has_the_settings_of_the_missing_host(node):
    own = CONVERGED | {"values": {"SHARD": "1"}}
    missed = {"one": left_out.host_specific({"one": own, "two": CONVERGED}, "one")}
    marks.publish(node, {"serial": 1, "release": OLD, "missed": missed})
    assert marks.newest(node) == mark(node, OLD, own)


def create_pki(directory):
    directory.mkdir(exist_ok=True)
    command = "openssl req -x509 -newkey ed25519 -noenc -subj /CN=two -keyout node.key -out node.crt"
    subprocess.run(command.split(), cwd=directory, check=True, capture_output=True)
    (directory / "ca.crt").write_text((directory / "node.crt").read_text())
    return str(directory)


@pytest.fixture
def group(node, tmp_path):
    """`node` is the peer two."""

    def respond(request, stream):
        return transfer.respond(node, request, stream) if request else write_json(stream, "hello")

    group = replace(GROUP, pki=create_pki(tmp_path / "pki"))
    with replace(group, host="two").serve(respond) as server:
        yield replace(group, port=server.server_address[1])
        server.shutdown()


def test_peer_needs_a_known_address_and_a_certificate(group, tmp_path):
    assert replace(group, addresses=group.addresses | {"one": "127.0.0.4"}).poll(["two"]) == {}
    stranger = replace(group, pki=create_pki(tmp_path / "other"))
    (tmp_path / "other/ca.crt").write_text((tmp_path / "pki/ca.crt").read_text())
    assert stranger.poll(["two"]) == {}
    assert group.poll(["two"]) == {"two": "hello"}


def test_server_follows_a_renewal(group, tmp_path):
    assert group.poll(["two"])
    create_pki(tmp_path / "pki")
    assert replace(group, pki=f"{group.pki}/").poll(["two"])  # another path, so that the client loads it too


def test_polls_share_a_connection_until_it_breaks_or_the_certificates_change(group, tmp_path):
    def connection():
        assert group.poll(["two"]) == {"two": "hello"}
        return group._kept["two"]

    first = connection()
    assert connection() is first
    first.shutdown(socket.SHUT_RDWR)
    second = connection()
    assert second is not first
    create_pki(tmp_path / "pki")
    assert connection() is not second


def test_server_closes_a_connection_that_the_old_certificates_authenticated(group, tmp_path):
    with group._connect("two") as connection:
        assert group._poll_on("two", connection) == "hello"
        create_pki(tmp_path / "pki")
        group._poll_on("two", connection)
        assert connection.recv(1) == b""


def test_frozen_peer_is_not_asked_twice(tmp_path):
    requests, thawed = [], threading.Event()

    def respond(request, stream):
        if requests:
            thawed.wait(60)
        write_json(stream, "hello")
        requests.append(request)

    group = replace(GROUP, pki=create_pki(tmp_path))
    with replace(group, host="two").serve(respond) as server:
        group = replace(group, port=server.server_address[1])
        assert group.poll(["two"])
        server.verify_request = Mock(return_value=True)
        assert group.poll(["two"]) == {}
        thawed.set()
        server.shutdown()
    server.verify_request.assert_not_called()


def test_copy_has_the_code_and_no_settings(node, group, tmp_path):
    tree = node.releases / NEW
    (tree / "app/etc").mkdir(parents=True)
    (tree / "app/data").symlink_to("/var/lib/data")
    node.links = {"data": "/var/lib/data"}
    manifest = {**this_platform(), "id": NEW, "application": node.application}
    (tree / "release.json").write_text(json.dumps(manifest))
    settings.stage(node, NEW, DEPLOYED)
    unused = dict.fromkeys(("environment_file", "migrate", "migrate_deadline_seconds", "groups"))
    other = host.ApplicationHost(
        {"application": node.application, "directory": tmp_path / "one", **unused}, []
    )
    other.releases.mkdir(parents=True)
    transfer.fetch(other, group, NEW, "original")
    copied = {str(path.relative_to(other.releases / NEW)) for path in (other.releases / NEW).rglob("*")}
    assert copied == {"app", "app/etc", "release.json", "received.json", "layers.json"}
    assert other.require(NEW)["sha256"] == "original"
    with pytest.raises(Refusal, match="does not have"):
        transfer.fetch(other, group, "../etc", "")


def marked(monkeypatch, nodes, release=TARGET.id, failed=(), dead=(), **plan):
    """The hosts that a deploy's mark names, by the host that stores it."""
    stored = {}

    def reach(_runner, host, *arguments):
        if host.name in dead:
            raise HostError(host.name, "it is down")
        if arguments:
            stored[host.name] = sorted(json.loads(arguments[-1])["missed"])

    monkeypatch.setattr(left_out, "call", reach)
    monkeypatch.setattr(left_out.facts, "listing", reach)
    planned = build_plan(DEPLOY, TARGET, nodes, **plan)
    connections, own = SimpleNamespace(map_hosts=map_hosts), {"app1": {}, "app2": {}}
    left_out.Marker(cluster_fakes.inventory(), connections, None, planned, own)(release, failed)
    return stored


def test_only_hosts_that_the_deploy_did_not_reach_are_marked(monkeypatch):
    one, both = rollout_fakes.nodes(["app1"]), rollout_fakes.nodes(["app1", "app2"])
    assert marked(monkeypatch, both) == {}
    assert marked(monkeypatch, both, failed=["app2"]) == {}
    assert marked(monkeypatch, one, skipped=["app2"]) == {"app1": ["app2"]}
    assert marked(monkeypatch, both, rollout_fakes.OLD, ["app2"], ["app2"]) == {"app1": ["app2"]}
    assert marked(monkeypatch, one, failed=["app1"], lost={"app2": "down"}) == {}


def test_next_deploy_clears_the_mark(monkeypatch):
    assert marked(monkeypatch, rollout_fakes.nodes(["app1"], marks_others=True)) == {"app1": []}


def test_deploy_fails_if_no_host_stores_the_mark(monkeypatch):
    with pytest.raises(FailedError):
        marked(monkeypatch, rollout_fakes.nodes(["app1"]), dead=["app1"], skipped=["app2"])


@pytest.mark.parametrize("option", ["app9", "app1, app2"])
def test_invalid_skip(option):
    with pytest.raises(SettingsError, match=option):
        left_out.parse(cluster_fakes.inventory(), option)
