"""Deploys and rollbacks, from the command to the ledger. By default, three hosts run every tier."""

import json
from functools import partial
from itertools import count

import pytest
from rollout_fakes import NEW, OLD

from bulkhead.errors import FailedError, LostError, PartialError, RefusedError
from bulkhead.node.waiting import poll_until
from bulkhead.operations.commands.deploy import rollout
from bulkhead.operations.tiers import certificates
from bulkhead.operations.tiers.application.cluster import DeployCluster
from tests.unit.deploy.simulated_hosts import FIX, THREE, Cluster, commands

GREETING = {"GREETING": "hello"}
SEPARATE = {"servers": ("host1", "host2"), "workers": ("host3", "host4"), "at_once": "50%"}
each_layout = pytest.mark.parametrize("layout", [{}, SEPARATE], ids=["shared", "separate, in waves"])


@pytest.fixture
def new_cluster(tmp_path_factory, monkeypatch):
    def create(**layout):
        monkeypatch.undo()
        return Cluster(tmp_path_factory.mktemp("store"), monkeypatch, **layout)

    return create


@pytest.fixture
def cluster(new_cluster):
    return new_cluster()


def on(step, *hosts):
    return [f"{host} {step}" for host in hosts or THREE]


def at_each_call(new_cluster, command, fault, *, after="", **request):
    """Yields a new cluster and the command's error, with the fault before its first call, its second, ..."""
    for number in count():
        cluster = new_cluster()
        if after:
            cluster.succeeds(after)
        cluster.on[number] = partial(fault, cluster)
        error = cluster.bulkhead(command, **request)
        if cluster.on:
            assert number > 10
            return
        yield cluster, error


def assert_advice_works(cluster, hint, index, **request):
    """`index`: of the command to follow, if the hint has several."""
    command = commands(hint)[index]
    cluster.succeeds(command, **request)
    cluster.wait()
    assert cluster.runs_only(OLD if "rollback" in command else NEW), command
    assert not cluster.status_hint()


# --- the order of steps -------------------------------------------------------------------------------------


def test_all_workers_switch_before_the_first_server(cluster):
    cluster.succeeds("deploy")
    assert cluster.steps() == [
        "host1 migrate", *on("start"), *on("flip workers"), "host1 flip pools", "verdict host1",
        *on("flip pools", "host2", "host3"), "verdict host2 host3 last", *on("finish"),
    ]  # fmt: skip
    assert cluster.runs_only(NEW)
    assert cluster.output[-2].startswith(f"Deployed {NEW} to 3 hosts")
    numbers = [line.split()[0] for line in cluster.output if line.startswith("[")]
    assert numbers == [f"[{number}/7]" for number in range(1, 8)]


def test_rollback_switches_the_servers_first_without_migration_or_watch(cluster):
    cluster.succeeds("deploy")
    cluster.succeeds("rollback")
    assert cluster.steps() == [*on("start"), *on("flip pools"), *on("flip workers"), *on("finish")]
    assert cluster.runs_only(OLD)
    assert any("shop.0002_more" in line for line in cluster.output)


def test_each_wave_stops_its_old_release_before_the_next_starts(new_cluster):
    cluster = new_cluster(servers=THREE, workers=("worker1",), at_once="67%")
    cluster.succeeds("deploy")
    assert cluster.steps()[1:-4] == [
        "worker1 start workers", "worker1 flip workers", "worker1 stop-old workers",
        *on("start pools", "host1", "host2"), "host1 flip pools", "verdict host1", "host2 flip pools",
        *on("stop-old pools", "host1", "host2"),
        "host3 start pools", "host3 flip pools", "verdict host2 host3 last",
    ]  # fmt: skip
    assert cluster.runs_only(NEW)


def test_first_release_switches_everywhere_without_a_watch(new_cluster):
    cluster = new_cluster(release=None, at_once="25%")
    cluster.succeeds("deploy")
    assert cluster.steps()[1:] == [*on("start"), *on("flip workers"), *on("flip pools"), *on("finish")]


def test_drained_server_switches_last_and_is_not_judged(cluster):
    cluster.drained = ["host1"]
    cluster.succeeds("deploy --batches 1,2")
    assert cluster.steps()[-8:-3] == [
        "host2 flip pools", "verdict host2", "host3 flip pools", "verdict host3 last", "host1 flip pools",
    ]  # fmt: skip
    assert "bulkhead undrain host1" in cluster.output[-2]


def test_leases_are_renewed_during_the_watch(cluster, monkeypatch):
    monkeypatch.setattr(rollout, "RENEW_SECONDS", 0.01)
    renewed = []
    monkeypatch.setattr(DeployCluster, "lease", lambda _, *call: renewed.append(call))
    expected = (list(THREE), "renew")
    cluster.on["verdict host1"] = lambda: poll_until(
        lambda: expected in renewed, seconds=30, poll_seconds=0.01
    )
    cluster.succeeds("deploy")
    assert expected in renewed


# --- commands that change nothing ---------------------------------------------------------------------------


def test_second_deploy_changes_nothing(cluster):
    cluster.succeeds("deploy")
    cluster.succeeds("deploy")
    assert cluster.calls == on("list")
    cluster.fails("deploy --resume", 3)


def test_dry_run_shows_new_migrations_and_only_stages_the_release_on_one_host(cluster):
    cluster.succeeds("deploy", yes=False, dry_run=True)
    assert "    new: shop.0002_more" in cluster.output
    assert cluster.calls == [*on("list"), "host1 receive", "host1 check", "host1 analyse"]


@pytest.mark.parametrize(
    ("command", "code"),
    [
        (f"deploy {NEW} --resume", 2),
        ("deploy --skip host1,host2,host3", 2),
        ("rollback", 3),
        (f"rollback {FIX}", 3),
    ],
)
def test_impossible_request_changes_nothing(cluster, command, code):
    cluster.fails(command, code)
    assert set(cluster.calls) <= set(on("list"))


def test_json_output_has_one_object_per_line(cluster):
    cluster.succeeds("deploy", as_json=True)
    assert {json.loads(line)["event"] for line in cluster.output} == {"line", "step", "node"}


def test_rejected_settings_stop_a_deploy_before_the_migrations(cluster, monkeypatch):
    def refuse(*_):
        raise RefusedError("DEBUG is on")

    monkeypatch.setattr(DeployCluster, "check", refuse)
    cluster.fails("deploy", 3)
    assert cluster.steps() == []


@pytest.mark.parametrize("call", ["host2 configure", "host1 migrate"])
def test_failure_before_the_start_switches_nothing(cluster, call):
    cluster.refused = {call}
    assert "no space left" in cluster.fails("deploy", 4).message
    assert not any("start" in call for call in cluster.calls)
    assert not cluster.status_hint()


# --- a bad release ------------------------------------------------------------------------------------------


def test_rejected_canary_rolls_back_requests_first_and_starts_nothing(cluster):
    cluster.worse = {("host1", NEW)}
    error = cluster.fails("deploy", 7)
    assert cluster.steps()[-5:] == ["verdict host1", "host1 revert pools", *on("revert")]
    assert cluster.runs_only(OLD)
    assert error.message.endswith("No request failed.")
    assert cluster.calls.count("host1 analyse") == 1  # without a migration, the old release still fits
    assert not cluster.status_hint()


@each_layout
@pytest.mark.parametrize("step", ["start", "flip pools", "flip workers"])
def test_failed_step_rolls_all_hosts_back(new_cluster, layout, step):
    cluster = new_cluster(**layout)
    cluster.refused = {*on(step, "host2", "host4"), "host2 start pools" * (step == "start")}
    assert "no space left" in cluster.fails("deploy", 7).message
    assert cluster.runs_only(OLD)


def test_broken_page_rolls_all_hosts_back(cluster):
    cluster.broken = {NEW}
    assert "/login/" in cluster.fails("deploy", 7).message
    assert cluster.runs_only(OLD)


def test_failed_watch_rolls_back(cluster):
    def fail():
        raise FailedError("No load balancer responds.")

    cluster.on["verdict host1"] = fail
    cluster.fails("deploy", 7)
    assert cluster.runs_only(OLD)


def test_host_that_cannot_roll_back_is_reported(cluster):
    cluster.worse, cluster.refused = {("host1", NEW)}, {"host1 revert pools"}
    assert "host1 could not roll back" in cluster.fails("deploy", 4).message
    cluster.fails("deploy --resume", 3)
    assert_advice_works(cluster, cluster.status_hint(), 0)


def test_failing_release_in_service_is_an_error(cluster):
    cluster.failing, cluster.worse = {OLD, NEW}, {("host1", NEW)}
    assert "9 of 9" in cluster.fails("deploy", 4).message  # the restored one
    cluster.worse = set()
    assert isinstance(cluster.fails("deploy", 4), PartialError)
    cluster.fails("deploy", 4)  # not "nothing to do"
    cluster.fails("rollback", 4)
    assert cluster.runs_only(OLD)


def test_failed_first_release_is_not_reported_as_rolled_back(new_cluster):
    cluster = new_cluster(release=None)
    cluster.broken = {NEW}
    for _ in range(2):
        assert commands(cluster.fails("deploy", 4).hint) == ["bulkhead deploy"]
    cluster.broken = set()
    assert_advice_works(cluster, "bulkhead deploy --resume", 0)


@pytest.mark.parametrize("behind", [None, OLD], ids=["new", "missed a deploy"])
def test_host_without_the_live_release_is_no_canary_and_follows_a_rollback(cluster, behind):
    host = cluster.hosts["host1"]
    host.current = host.consumer = None
    host.releases, host.behind = set(), behind
    cluster.broken = {NEW}
    cluster.on["verify"] = lambda: cluster.output.append(host.rollout["fallback"])
    cluster.fails("deploy", 7)
    assert "verdict host2" in cluster.calls
    assert OLD in cluster.output  # without the controller, it would not complete the switch
    cluster.wait()
    assert cluster.runs_only(OLD)


def test_max_failed_counts_over_all_batches(cluster):
    cluster.worse = {("host1", NEW), ("host3", NEW)}
    cluster.fails("deploy --max-failed 1", 7)
    error = cluster.fails("deploy --max-failed 2", 4)
    assert [host.current for host in cluster.hosts.values()] == [OLD, NEW, OLD]
    cluster.worse = set()
    assert_advice_works(cluster, error.hint, 0)
    assert not any("migrate" in call for call in cluster.calls)


def test_release_that_no_host_takes_is_not_live(cluster):
    cluster.succeeds("deploy")
    cluster.refused, cluster.work_tree = set(on("start")), FIX
    cluster.fails("deploy --max-failed 3", 7)
    assert not isinstance(cluster.fails("rollback", 4), PartialError)
    assert cluster.runs_only(NEW)


@pytest.mark.parametrize("index", [0, 1])
def test_held_deploy_stays_until_the_operator_decides(cluster, index):
    cluster.worse = {("host2", NEW)}
    error = cluster.fails("deploy --batches 1,2 --on-failure hold", 8)
    cluster.wait()
    assert [host.current for host in cluster.hosts.values()] == [NEW, NEW, OLD]
    cluster.worse = set()
    assert_advice_works(cluster, error.hint, index)


def test_hold_reverts_a_host_that_could_not_switch(cluster):
    cluster.refused = {"host2 flip pools"}
    cluster.fails("deploy --on-failure hold", 8)
    assert [host.consumer for host in cluster.hosts.values()] == [NEW, OLD, NEW]


def test_failed_after_command_keeps_the_release_and_is_retried_once(new_cluster):
    cluster = new_cluster(after=["warm"])
    cluster.refused = {"host1 after"}
    error = cluster.fails("deploy", 4)
    assert cluster.runs_only(NEW)
    cluster.refused = set()
    assert_advice_works(cluster, error.hint, 0)
    assert (cluster.steps(), cluster.calls[-1]) == ([], "host1 after")
    cluster.succeeds("deploy")
    assert "host1 after" not in cluster.calls


# --- interruptions ------------------------------------------------------------------------------------------


@each_layout
@pytest.mark.parametrize(
    ("leases_expire", "index"), [(True, 1), (False, 0), (False, 1)], ids=["late resume", "rollback", "resume"]
)
def test_controller_killed_at_any_call(new_cluster, layout, leases_expire, index):
    for cluster, _ in at_each_call(partial(new_cluster, **layout), "deploy", Cluster.kill):
        finished = sum(call.endswith("finish") for call in cluster.calls)
        if leases_expire:
            cluster.wait()
            assert not any(host.rollout for host in cluster.hosts.values())
            # The hosts get `finish` at the same time; only this model calls them in turn.
            assert finished or cluster.runs_only(OLD)
        if cluster.status_hint():
            assert_advice_works(cluster, cluster.status_hint(), index)
        else:
            assert cluster.runs_only(OLD)


@each_layout
def test_controller_killed_at_any_call_of_a_rollback(new_cluster, layout):
    for cluster, _ in at_each_call(partial(new_cluster, **layout), "rollback", Cluster.kill, after="deploy"):
        cluster.wait()
        assert_advice_works(cluster, cluster.status_hint() or "bulkhead rollback", 0)


def test_controller_killed_at_any_call_of_a_first_deploy(new_cluster):
    for cluster, _ in at_each_call(partial(new_cluster, release=None), "deploy", Cluster.kill):
        cluster.wait()
        assert_advice_works(cluster, cluster.status_hint() or "bulkhead deploy", 0)


def test_controller_killed_during_the_automatic_rollback(cluster):
    cluster.worse, cluster.on["host2 revert"] = {("host1", NEW)}, cluster.kill
    cluster.bulkhead("deploy")
    assert commands(cluster.fails("deploy --resume", 3).hint) == [cluster.status_hint()]
    assert_advice_works(cluster, cluster.status_hint(), 0)


@pytest.mark.parametrize(
    ("layout", "host", "command"),
    [
        ({}, "host1", "deploy"),
        ({}, "host1", "deploy --on-failure hold"),
        ({}, "host3", "deploy --max-failed 1"),
        ({}, "host1", "rollback"),
        (SEPARATE, "host3", "deploy"),
    ],
)
def test_advice_works_while_a_host_that_died_at_any_call_stays_dead(new_cluster, layout, host, command):
    after = "deploy" if command == "rollback" else ""
    runs = at_each_call(partial(new_cluster, **layout), command, lambda c: c.dead.add(host), after=after)
    for cluster, error in runs:
        expected = OLD if after else NEW
        if error and error.exit_code == 3:
            assert f"--skip {host}" in error.hint
            cluster.succeeds(f"{command} --skip {host}")
        elif error:
            assert error.exit_code == 8 or len(cluster.serving()) == 1
            assert_advice_works(cluster, error.hint, 0)
        cluster.dead.clear()
        cluster.wait()
        assert cluster.runs_only(expected)


def test_host_that_died_as_the_canary_returns_with_the_old_release(cluster):
    cluster.on["verdict host1"] = lambda: cluster.dead.add("host1")
    assert "could not roll back" not in cluster.fails("deploy", 7).message
    cluster.dead.clear()
    cluster.hosts["host1"].has_lease = False  # it has rebooted
    cluster.wait()
    assert cluster.runs_only(OLD)


@pytest.mark.parametrize(("layout", "index"), [({}, 0), (SEPARATE, 1)], ids=["resume", "rollback"])
def test_ctrl_c_at_any_call_leaves_one_release(new_cluster, layout, index):
    def press(cluster):
        getattr(cluster, "interrupt", lambda: None)()

    for cluster, error in at_each_call(partial(new_cluster, **layout), "deploy", press):
        assert cluster.runs_only(OLD if error else NEW)
        if error:
            assert error.exit_code == 130
            assert_advice_works(cluster, error.hint, index)


def test_ctrl_c_does_not_stop_a_rollback_that_has_started(cluster):
    cluster.succeeds("deploy")
    cluster.on["host1 start"] = lambda: cluster.interrupt()
    cluster.succeeds("rollback")
    assert cluster.runs_only(OLD)


def test_no_host_is_called_after_the_lock_is_lost(cluster):
    def lose():
        raise LostError("The lock was lost.")

    cluster.on["verdict host1"] = lose
    assert isinstance(cluster.fails("deploy", 4), LostError)
    assert cluster.calls[-1] == "host1 flip pools"


def test_failed_fix_returns_to_the_release_before_an_unfinished_deploy(cluster):
    cluster.on["host2 finish"] = cluster.kill
    cluster.bulkhead("deploy")
    cluster.work_tree, cluster.refused = FIX, {"host3 start"}
    cluster.fails("deploy", 7)
    assert cluster.runs_only(OLD)


def test_failed_resume_also_rolls_back_the_hosts_of_the_first_run(cluster):
    cluster.on["host2 finish"] = cluster.kill
    cluster.bulkhead("deploy")
    cluster.broken = {NEW}
    cluster.fails("deploy --resume", 7)
    assert sorted(cluster.steps()[-6:-3]) == on("revert pools")
    assert cluster.runs_only(OLD)


# --- a change of settings -----------------------------------------------------------------------------------


def greetings(cluster):
    return ["GREETING" in " ".join(host.settings) for host in cluster.hosts.values()]


def test_new_settings_restart_the_live_release(cluster):
    cluster.succeeds("settings.apply", values=GREETING)
    assert cluster.runs_only(OLD)
    assert all(greetings(cluster))
    assert not {"receive", "migrate"} & {call.split()[1] for call in cluster.calls if " " in call}


def test_bad_settings_do_not_return_to_an_earlier_release(new_cluster):
    cluster = new_cluster(after=["warm"])
    cluster.refused = {"host1 after"}
    cluster.fails("deploy", 4)  # so the deploy stays open
    cluster.worse = {("host1", NEW)}
    assert commands(cluster.fails("settings.apply", 7, values=GREETING).hint) == ["bulkhead settings.apply"]
    assert cluster.runs_only(NEW)
    assert not any(greetings(cluster))


def test_advice_after_an_interrupted_change_of_settings_ships_no_code(new_cluster):
    for cluster, _ in at_each_call(new_cluster, "settings.apply", Cluster.kill, values=GREETING):
        for command in commands(cluster.status_hint()):
            cluster.succeeds(command)
        assert cluster.runs_only(OLD)
        assert not any(greetings(cluster))
        assert not cluster.status_hint()


def test_failed_renewal_of_certificates_is_an_error_and_the_release_stays(cluster, monkeypatch):
    monkeypatch.setattr(certificates, "renew", lambda *_: False)
    assert isinstance(cluster.fails("deploy", 4), PartialError)
    assert cluster.runs_only(NEW)
