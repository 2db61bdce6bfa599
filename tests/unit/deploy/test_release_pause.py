"""A host's steps in a pause for a migration, also when they are interrupted."""

import pytest

from bulkhead.node.errors import Busy
from bulkhead.node.peers import PeerGroup
from bulkhead.node.release import catch_up, marks, schema, services, settings
from bulkhead.node.schema.plan import BUSY, PAUSE, READY, SchemaPlan
from tests.unit.deploy.simulated_host import NEW, OLD, SimulatedHost, coloured

ENTRY = "shop.wsgi:application"
STEPS = (f"pause {NEW} {ENTRY}", f"close {NEW}", f"reopen {NEW}", f"flip {NEW} --only workers")
BACK = (f"pause {OLD} {ENTRY} --return", f"close {OLD}", f"reopen {OLD}", f"revert {OLD}")
BEFORE, AFTER = {(OLD, "red")}, {(NEW, "blue")}


@pytest.fixture
def host(tmp_path, monkeypatch):
    host = SimulatedHost(tmp_path, monkeypatch)
    host.ways = {}  # what the database says about each release
    monkeypatch.setattr(services.Service, "check_loaded", services.Service.check_ready)
    monkeypatch.setattr(
        schema, "analyse", lambda _, release, *__, **___: SchemaPlan(host.ways.get(release, PAUSE))
    )
    settings.stage(host.node, NEW, coloured("blue"))
    return host


def work(host):
    return host.versions("pools"), host.versions("queues") | host.versions("beat") | host.versions(
        "processes"
    )


def test_background_work_stops_first_and_starts_last(host):
    seen = []
    for step in (*STEPS, *BACK):
        host.run(step)
        seen.append(work(host))
    assert seen == [
        (BEFORE, set()), (set(), set()), (AFTER, set()), (AFTER, AFTER),
        (AFTER, set()), (set(), set()), (BEFORE, set()), (BEFORE, BEFORE),
    ]  # fmt: skip
    host.require_settled(OLD, "red")


def test_new_release_is_loaded_before_the_close_and_not_again(host):
    host.run(*STEPS[:2])
    assert host.versions() == AFTER
    host.run(*STEPS[2:], f"finish {NEW} --keep 5")
    assert len(host.started) == len(set(host.started))
    host.require_settled(NEW, "blue")


def test_closed_host_serves_nothing_after_a_boot(host):
    host.run(*STEPS[:2])
    host.reboot()
    assert not host.versions()


@pytest.mark.parametrize("reboots", [False, True])
@pytest.mark.parametrize("count", range(1, 8))
@pytest.mark.parametrize(("fit", "colour"), [(OLD, "red"), (NEW, "blue")])
def test_expired_lease_serves_the_release_that_fits(host, fit, colour, count, reboots):
    host.run(*(*STEPS, *BACK)[:count])
    if reboots:
        host.reboot()
    host.ways[fit] = READY
    host.let_lease_expire()
    host.require_settled(fit, colour)


def test_host_stays_closed_until_a_release_fits(host):
    host.run(*STEPS[:2])
    host.let_lease_expire()
    assert work(host) == (set(), set())
    host.ways[NEW] = BUSY
    with pytest.raises(Busy):
        host.let_lease_expire()
    host.ways[NEW] = READY
    host.run("settle --if-expired")
    host.require_settled(NEW, "blue")


def test_host_that_was_left_out_serves_nothing_until_the_pause_has_a_result(host):
    node, group = host.node, PeerGroup.__new__(PeerGroup)
    object.__setattr__(group, "host", "host3")
    missed = {"host3": marks.fingerprint(node, coloured("red"))}
    mark = {"serial": 5, "release": NEW, "sha256": "", "missed": missed, "paused": True}
    catch_up.accept(node, "host3", mark)
    catch_up.catch_up(node, group)
    assert not host.versions()
    catch_up.accept(node, "host3", mark | {"serial": 6, "release": OLD, "paused": False})
    catch_up.catch_up(node, group)
    host.require_settled(OLD, "red")


def test_host_that_ends_a_pause_by_itself_tells_those_that_were_left_out(host):
    host.run(*STEPS[:2])
    marks.publish(host.node, {"serial": 5, "release": NEW, "missed": {"host3": {}}, "paused": True})
    host.ways[OLD] = READY
    host.let_lease_expire()
    mark = marks.newest(host.node)
    assert (mark["serial"], mark["release"], mark["paused"], [*mark["missed"]]) == (6, OLD, False, ["host3"])
