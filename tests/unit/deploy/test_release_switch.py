"""A host's steps in a deploy: start, flip, and finish or revert, also when they are interrupted."""

import contextlib
import itertools
from unittest import mock

import pytest

from bulkhead.node.errors import Refusal
from bulkhead.node.peers import PeerGroup
from bulkhead.node.release import catch_up, marks, services, settings, verify
from tests.unit.deploy.simulated_host import NEW, OLD, Killed, SimulatedHost, coloured

BEFORE = (OLD, "red")
REVERT = (f"revert {OLD} --only pools", f"revert {OLD}")
code_and_settings = pytest.mark.parametrize("release", [NEW, OLD], ids=["code", "settings"])


@pytest.fixture
def host(tmp_path, monkeypatch):
    return SimulatedHost(tmp_path, monkeypatch)


def steps(release):
    """Of a deploy: start, flip, flip, stop-old, finish."""
    flips = [f"flip {release} --only {part}" for part in services.PARTS]
    return [f"start {release} --fallback {OLD}", *flips, f"stop-old {release}", f"finish {release} --keep 5"]


def deploy(host, release, count=None):
    settings.stage(host.node, release, coloured("blue"))
    host.run(*steps(release)[:count])


def always_serves(host):
    def observe():
        for pool in host.node.pools:
            assert any(host.works(unit) for unit in host.running if unit.startswith(f"{pool.prefix}@"))

    host.observe = observe


@code_and_settings
def test_each_flip_moves_only_its_own_work(host, release):
    always_serves(host)
    after, work = {(release, "blue")}, []
    settings.stage(host.node, release, coloured("blue"))
    for step in steps(release):
        host.run(step)
        work.append((host.versions("queues"), host.versions("pools")))
    assert work == [({BEFORE}, {BEFORE}), (after, {BEFORE}), *[(after, after)] * 3]
    host.require_settled(release, "blue")
    assert host.node.previous == (OLD if release == NEW else None)
    verify.verify(host.node)


@code_and_settings
@pytest.mark.parametrize("count", range(5))
def test_revert_after_any_step_leaves_nothing_of_the_deploy(host, release, count):
    always_serves(host)
    deploy(host, release, count)
    host.run(REVERT[0])
    assert host.versions("pools") == {BEFORE}
    host.started.clear()
    host.run(REVERT[1])
    assert not any(unit.startswith(f"{pool.prefix}@") for unit in host.started for pool in host.node.pools)
    host.require_settled(*BEFORE)
    assert (settings.last_applied(host.node), host.node.previous) == (coloured("red"), None)


def test_revert_starts_only_the_commands_that_have_no_gate(host):
    deploy(host, NEW, 3)
    assert host.versions("processes") == {(NEW, "blue")}
    host.started.clear()
    host.run(*REVERT)
    assert [host.running[unit].service.kind for unit in host.started] == ["processes"]


@code_and_settings
@pytest.mark.parametrize("reboots", [False, True])
@pytest.mark.parametrize("outcome", ["finish", "revert"])
def test_kill_at_any_point_leaves_one_release(tmp_path, monkeypatch, release, reboots, outcome):
    *lines, finish = steps(release)
    lines += [finish] if outcome == "finish" else REVERT
    for point in itertools.count():
        (tmp_path / str(point)).mkdir()
        host, remaining = SimulatedHost(tmp_path / str(point), monkeypatch), iter(range(point))

        def kill(remaining=remaining):
            if next(remaining, None) is None:
                raise Killed

        settings.stage(host.node, release, coloured("blue"))
        host.observe, is_complete = kill, False
        with contextlib.suppress(Killed):
            for line in lines:
                host.run(line)
            is_complete = True
        host.observe = lambda: None
        if reboots:
            host.reboot()
        assert len(host.versions("pools")) == 1
        host.let_lease_expire()
        (version,) = host.versions()
        assert version == BEFORE or (line, version) == (finish, (release, "blue"))
        host.require_settled(*version)
        if is_complete:
            return


def test_switch_without_a_fallback_completes_when_its_lease_expires(host):
    host.run(f"start {NEW}")
    host.let_lease_expire()
    host.require_settled(NEW, "red")


def test_finished_switch_is_not_undone_by_an_outage(host):
    deploy(host, NEW, 3)
    with mock.patch.object(marks, "complete", side_effect=Killed), pytest.raises(Killed):
        host.run(steps(NEW)[-1])
    host.is_broken = lambda instance: instance.name == NEW
    host.let_lease_expire()
    host.is_broken = lambda _: False
    host.require_settled(NEW, "blue")


def test_late_timer_does_not_end_a_lease_that_runs(host):
    deploy(host, NEW, 3)
    host.run("settle --if-expired")
    assert host.versions("pools") == {(NEW, "blue")}


def test_step_after_an_expired_lease_is_refused(host):
    deploy(host, NEW, 2)
    host.let_lease_expire()
    with pytest.raises(Refusal, match="not started"):
        host.run(steps(NEW)[2])
    host.require_settled(*BEFORE)


@code_and_settings
def test_converge_ends_an_unfinished_switch(host, release, capsys):
    deploy(host, release, 3)
    with pytest.raises(Refusal, match="unfinished switch"):
        verify.verify(host.node)
    host.run("settle", "settings", "ensure")
    assert capsys.readouterr().out.endswith("\nunchanged\n")
    host.require_settled(*BEFORE)
    verify.verify(host.node)


@code_and_settings
def test_release_that_is_not_ready_gets_no_work(host, release):
    always_serves(host)
    host.is_broken = lambda instance: instance.colour == "blue"
    settings.stage(host.node, release, coloured("blue"))
    with pytest.raises(Refusal, match="is refused"):
        host.run(f"switch {release}")
    host.require_settled(*BEFORE)


@code_and_settings
def test_deploy_repairs_a_broken_host(host, release):
    host.is_broken = lambda instance: instance.colour == "red"
    deploy(host, release)
    host.require_settled(release, "blue")


def test_revert_keeps_the_new_release_if_the_old_one_is_broken(host):
    deploy(host, NEW, 3)
    host.is_broken = lambda instance: instance.name == OLD
    with pytest.raises(Refusal):
        host.run(REVERT[0])
    host.require_settled(NEW, "blue")


def test_failed_revert_leaves_nothing_with_the_new_settings(host):
    deploy(host, OLD, 4)
    host.is_broken = lambda _: True
    with pytest.raises(Refusal):
        host.run(REVERT[0])
    host.is_broken = lambda _: False
    host.require_settled(*BEFORE)


def test_reload_during_a_change_of_settings_is_reverted_too(host, monkeypatch):
    deploy(host, OLD, 1)
    monkeypatch.setattr(services, "reload_workers", host.hang_up)
    host.run("reload --kinds pools", *REVERT)
    host.require_settled(*BEFORE)


def test_settings_count_as_unknown_while_they_change(host):
    deploy(host, OLD, 1)
    assert settings.listing(host.node)["running"] == {}


@code_and_settings
@pytest.mark.parametrize("reverts", [False, True])
def test_instances_whose_gates_never_close_are_stopped(host, release, reverts):
    always_serves(host)
    host.ungated = set(host.running)
    deploy(host, release, 3)
    assert host.versions("pools") == host.versions("queues") == {(release, "blue")}
    host.run(*(REVERT if reverts else steps(release)[3:]))
    host.require_settled(*(BEFORE if reverts else (release, "blue")))


def test_drained_host_switches_only_its_pools(host):
    host.run("drain --by ann")
    deploy(host, NEW)
    assert {instance.service.kind for instance in host.running.values()} == {"pools"}
    host.run("undrain")
    host.require_settled(NEW, "blue")


def test_only_the_newest_release_needs_every_command(host):
    """A rollback may return to a release that predates the command."""
    host.is_broken = lambda instance: instance.service.kind == "processes"
    with pytest.raises(Refusal, match="process-events"):
        host.run(f"switch {NEW}")
    host.is_broken = lambda _: False
    host.run(f"switch {NEW}")
    host.is_broken = lambda instance: instance.service.kind == "processes"
    host.run(f"switch {OLD}")
    assert host.node.current == OLD


# --- a host that has missed a deploy ---

GROUP = PeerGroup("one", {"one": "127.0.0.2", "two": "127.0.0.3"}, 0)


def mark(node, release):
    missed = {"one": marks.fingerprint(node, coloured("red"))}
    return {"serial": 1, "release": release, "sha256": "", "missed": missed}


@code_and_settings
def test_host_that_died_in_a_failed_deploy_catches_up_at_its_boot(host, release, monkeypatch):
    deploy(host, release, 3)
    host.running.clear()
    monkeypatch.setattr(catch_up, "poll", lambda *_: mark(host.node, OLD))
    catch_up.check_at_start(host.node, GROUP)
    assert host.lease == "dead"
    host.reboot()
    assert not host.running
    catch_up.catch_up(host.node, GROUP)
    host.require_settled(*BEFORE)


@code_and_settings
def test_abandoned_deploy_leaves_a_stale_host_out_of_service(host, release):
    catch_up.accept(host.node, "one", mark(host.node, "c" * 12))
    settings.stage(host.node, release, coloured("blue"))
    host.run(f"start {release}", f"flip {release}")
    host.let_lease_expire()
    host.reboot()
    assert not host.running
    assert marks.listing(host.node)["behind"]
    assert settings.last_applied(host.node) == coloured("red")


def test_deploy_returns_a_stale_host_to_service(host):
    catch_up.accept(host.node, "one", mark(host.node, "c" * 12))
    deploy(host, NEW)
    host.require_settled(NEW, "blue")
    assert not marks.listing(host.node)["behind"]
