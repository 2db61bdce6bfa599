"""A rollout on a fake cluster: the order of its steps, failures, the failure budget, and every outcome."""

from __future__ import annotations

import re
import threading
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any

import pytest
from rollout_fakes import NEW, OLD, POOLS, TARGET, Killed, Played, balancers, node, nodes

from bulkhead.cluster.traffic import Request, unix_now
from bulkhead.errors import (
    CancelledError,
    Error,
    FailedError,
    HeldError,
    HostError,
    LostError,
    PartialError,
    RefusedError,
    RolledBackError,
)
from bulkhead.operations.commands.deploy import node as switcher
from bulkhead.operations.commands.deploy import resume
from bulkhead.operations.commands.deploy.judge.verdict import Bounds
from bulkhead.operations.commands.deploy.judge.watch import TrafficWatch
from bulkhead.operations.commands.deploy.plan import DEPLOY, ROLLBACK, DeployPlan, lines, make_plan
from bulkhead.operations.commands.deploy.prune import spared
from bulkhead.operations.commands.deploy.run import Run
from bulkhead.operations.commands.deploy.settings import Settings
from bulkhead.operations.skeleton import stop as skeleton_stop
from bulkhead.operations.tiers.app_servers import drain
from bulkhead.operations.tiers.app_servers.drain import active_sockets
from bulkhead.operations.tiers.app_servers.pools import ServerPool, drained_in
from bulkhead.operations.tiers.application.cluster import wrong_with
from bulkhead.operations.tiers.application.hosts import Target

SETTINGS = Settings(
    batches="1,100%", at_once="25%", max_failed=0, bake_seconds=0, on_failure="rollback", keep_releases=5,
    bounds=Bounds(error_share=0.02, latency_factor=3.0, least_requests=50),
)  # fmt: skip


@pytest.fixture(autouse=True)
def _no_waits(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(drain, "POLL_SECONDS", 0)
    monkeypatch.setattr(drain, "UP_SECONDS", 0)


class Screen:
    """The screen."""

    def __init__(self) -> None:
        self.lines: list[str] = []

    def step(self, number: int, total: int, where: str, what: str) -> None:
        self.lines.append(f"[{number}/{total}] {where}: {what}")

    def node(self, *_arguments: Any, **_fields: Any) -> None:
        pass

    def say(self, line: str) -> None:
        self.lines.append(line)


class Ledger:
    """Records entries. `kill_at` is the number of the entry after which the controller is killed."""

    def __init__(self, cluster: Played, first: Mapping[str, Any], kill_at: int = 0) -> None:
        self.entries: list[dict[str, Any]] = [{"by": "ann@desk", "at": "today", "event": "began", **first}]
        self.then: dict[str, Callable[[], None]] = {}  # callbacks to run when such an entry is written
        self._cluster = cluster
        self._kill_at = kill_at
        self._writing = threading.Lock()

    def __call__(self, event: str, **fields: Any) -> None:
        if self._cluster.dead:
            raise Killed
        with self._writing:
            self.entries.append({"event": event, **fields})
            number, latest = len(self.entries), self.events[-1]
        if number == self._kill_at:
            self._cluster.kill()
        self.then.get(latest, lambda: None)()

    @property
    def events(self) -> list[str]:
        return [" ".join(filter(None, [entry["event"], entry.get("host")])) for entry in self.entries]


def hosts_of(servers: int = 3, workers: int = 0) -> dict[str, Any]:
    return {
        **{
            f"worker{n}": node(f"worker{n}", has_pools=False, has_queues=True, has_beat=True)
            for n in range(workers)
        },
        **nodes([f"app{n}" for n in range(1, servers + 1)]),
    }


class Operation:
    """An operation planned from the cluster's current state and the ledger, as prepare.py does."""

    def __init__(
        self,
        cluster: Played,
        operations: list[list[Any]] | None = None,
        operation: str = DEPLOY,
        settings: Settings = SETTINGS,
        kill_at: int = 0,
        requests: Sequence[Request] = (),
        target: Target = TARGET,
    ) -> None:
        self.operations = operations if operations is not None else []
        cluster.dead = False
        left = resume.left_by(self.operations)
        held, own = resume.drained_by(left, drained_in(cluster.balancers(), cluster.pools))
        if operation == ROLLBACK:
            target = Target(
                resume.release_before(self.operations, [host.previous for host in cluster.nodes.values()]),
                "o",
            )
            settings = replace(settings, max_failed=1000)
        self.plan: DeployPlan = make_plan(
            operation, target, cluster.nodes, cluster.pools, cluster.balancers(), batches=settings.batches,
            migrate=() if operation == ROLLBACK else ("manage", "migrate"),
            held=held, own=own, before=resume.inherited(left, operation, target.id),
            ran=resume.ran_since(self.operations, target.id if operation == ROLLBACK else None),
        )  # fmt: skip
        self.cluster = cluster
        first = {
            "operation": operation, "release": target.id, "before": dict(self.plan.before),
            "marked": sorted(self.plan.own),
        }  # fmt: skip
        self.ledger = Ledger(cluster, first, kill_at)
        self.operations.append(self.ledger.entries)
        self.screen = Screen()
        self.stopping = threading.Event()
        source = Log(requests) if requests else None
        self.watch = TrafficWatch(source, POOLS)
        self.rollout = Run(self.plan, settings, cluster, self.watch, self.screen, self.ledger, self.stopping)

    def run(self) -> None:
        try:
            self.rollout.run()
        except Killed:
            raise
        except Error as error:
            self.ledger.entries.append({"event": "ended", "result": type(error).__name__})
            raise
        self.ledger.entries.append({"event": "ended", "result": "done"})


class Log:
    """Returns these requests as if they had ended just before the first read."""

    def __init__(self, requests: Sequence[Request]) -> None:
        self._requests = list(requests)

    def read(self) -> list[Request]:
        unread, self._requests = self._requests, []
        return [replace(request, at=unix_now()) for request in unread]


def assert_healthy(cluster: Played, release: str) -> None:
    """Asserts that all hosts run only this release, and that none is drained."""
    assert cluster.releases() == {release}
    assert cluster.drained == set()
    assert all(state.consistent for state in cluster.nodes.values())


# --- success ------------------------------------------------------------------------------------------------


def test_each_host_is_drained_switched_and_undrained() -> None:
    cluster = Played(hosts_of(2))
    cluster.left = {"app1": [2, 1]}
    operation = Operation(cluster)
    operation.run()
    assert_healthy(cluster, NEW)
    assert [call for call in cluster.asked if "app1" in call] == [
        f"migrate app1 {NEW}",
        "drain app1 web",
        f"start app1 {NEW}",
        *["sessions app1 web"] * 3,
        f"switch app1 {NEW}",
        "ready app1 web",
        "probe app1",
    ]
    own = [event for event in operation.ledger.events if "app1" in event]
    assert own == [
        "migrating app1", "migrated app1", "draining app1", "drained app1", "switching app1", "switched app1",
        "back app1",
    ]  # fmt: skip
    assert cluster.least == 1  # one of two at a time


def test_the_only_server_is_never_drained() -> None:
    cluster = Played(hosts_of(1))
    operation = Operation(cluster)
    operation.run()
    assert_healthy(cluster, NEW)
    assert "swapping app1" in operation.ledger.events
    assert not [call for call in cluster.asked if call.startswith("drain")]
    assert cluster.least == 1


@pytest.mark.parametrize("servers", [2, 3, 8, 50])
def test_min_healthy_holds_at_each_moment(servers: int, monkeypatch: pytest.MonkeyPatch) -> None:
    needed = (replace(POOLS[0], min_healthy=servers - 2),)
    monkeypatch.setattr(Played, "pools", needed)
    cluster = Played(hosts_of(servers))
    Operation(cluster).run()
    assert_healthy(cluster, NEW)
    assert cluster.least >= max(1, servers - 2)


def test_workers_switch_first_and_their_schedulers_last() -> None:
    cluster = Played(hosts_of(2, workers=2))
    Operation(cluster).run()
    assert_healthy(cluster, NEW)
    switches = [call for call in cluster.asked if call.startswith("switch")]
    assert switches[:4] == [
        f"switch worker0 {NEW} beat", f"switch worker1 {NEW} beat", f"switch app1 {NEW}",
        f"switch app2 {NEW}",
    ]  # fmt: skip
    assert sorted(switches[4:]) == [f"switch worker0 {NEW}", f"switch worker1 {NEW}"]


def test_three_schedulers_switch_in_parallel() -> None:
    cluster = Played(hosts_of(2, workers=3))
    original, barrier = cluster.switch, threading.Barrier(3)

    def meet(host: str, target: Target, later: Sequence[str] = (), **options: Any) -> str:
        if host.startswith("worker") and not later:
            barrier.wait(10)
        return original(host, target, later, **options)

    cluster.switch = meet  # type: ignore[method-assign]  # only here
    Operation(cluster).run()
    assert_healthy(cluster, NEW)


def test_server_drained_by_an_operator_is_switched_and_stays_drained() -> None:
    cluster = Played(hosts_of(3))
    cluster.drained.add("app2")
    operation = Operation(cluster)
    operation.run()
    assert cluster.releases() == {NEW}
    assert cluster.drained == {"app2"}
    assert (
        "app2 was drained by an operator, and stays drained. To undo: bulkhead undrain app2"
        in operation.rollout.ends()
    )


def test_sessions_past_the_deadline_do_not_block_the_switch(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Played, "pools", (replace(POOLS[0], drain_seconds=0),))
    cluster = Played(hosts_of(2))
    cluster.left = {"app1": [3] * 100}
    operation = Operation(cluster)
    operation.run()
    assert_healthy(cluster, NEW)
    assert "deadline app1" in operation.ledger.events
    assert cluster.without_sessions == ["app2"]


def test_sessions_of_tcp_pools_are_not_waited_for(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Played, "pools", (*POOLS, ServerPool("ssh", 2222, 0, 600)))
    cluster = Played(hosts_of(2))
    Operation(cluster).run()
    assert_healthy(cluster, NEW)
    assert [call for call in cluster.asked if call.startswith("sessions app1")] == ["sessions app1 web"]


# --- failures -----------------------------------------------------------------------------------------------

FAILURES = [
    ("switch", "app1"),
    ("switch", "app2"),
    ("switch", "app3"),
    ("drain", "app2"),
    ("sessions", "app3"),
]


@pytest.mark.parametrize("failing", FAILURES)
def test_failure_rolls_back_all_hosts(failing: tuple[str, str]) -> None:
    cluster = Played(hosts_of(3, workers=1))
    cluster.fails[failing] = "no space left"
    operation = Operation(cluster)
    with pytest.raises(RolledBackError) as failed:
        operation.run()
    assert_healthy(cluster, OLD)
    message = str(failed.value)
    assert f"{failing[1]}: no space left" in message
    assert "Applying jobs.0002... OK" in message
    assert "These migrations were not" in message
    assert cluster.least >= 2
    # It ended cleanly: nothing is open.
    assert not resume.left_by(operation.operations).open  # type: ignore[union-attr]  # it is there


def test_failure_does_not_mention_migrations_if_none_ran() -> None:
    cluster = Played(hosts_of(3))
    cluster.migrated = "Running migrations:\n  No migrations to apply.\n"
    cluster.fails["switch", "app2"] = "no space left"
    with pytest.raises(RolledBackError) as failed:
        Operation(cluster).run()
    assert "migrations" not in str(failed.value)


RAN = "Applying jobs.0002... OK"


def plan_of(operation: Operation) -> str:
    return "\n".join(lines(operation.plan, POOLS, {}, max_failed=0, on_failure="rollback", bake=0))


def test_every_rollback_lists_the_migrations_that_stay_applied() -> None:
    cluster = Played(hosts_of(3))
    operation = Operation(cluster)
    operation.ledger.then["back app1"] = cluster.kill
    with pytest.raises(Killed):
        operation.run()
    # They ran the first time; the second time there are none.
    cluster.migrated = "Running migrations:\n  No migrations to apply.\n"
    cluster.fails["switch", "app2"] = "no space left"
    with pytest.raises(RolledBackError, match=f"These migrations were not reverted:\n    {RAN}\n"):
        Operation(cluster, operation.operations).run()
    Operation(cluster, operation.operations).run()
    back = Operation(cluster, operation.operations, ROLLBACK)
    assert f"later migrations stay applied:\n    {RAN}\n" in plan_of(back)


def test_rollback_lists_only_migrations_since_its_release_was_live() -> None:
    cluster = Played(nodes(["app1", "app2"], sha256={OLD: "o", NEW: "n", FIX.id: "c"}))
    operation = Operation(cluster)
    operation.run()
    assert resume.ran_since(operation.operations, OLD) == [RAN]
    assert resume.ran_since(operation.operations, NEW) == []
    cluster.migrated = ""
    Operation(cluster, operation.operations, target=FIX).run()
    assert resume.ran_since(operation.operations, NEW) == ["(no output)"]
    assert resume.ran_since(operation.operations, OLD) == [RAN, "(no output)"]
    assert resume.ran_since(operation.operations, None) == []


@pytest.mark.parametrize("failing", FAILURES)
def test_hold_keeps_switched_hosts_and_leaves_none_drained(failing: tuple[str, str]) -> None:
    cluster = Played(hosts_of(3))
    cluster.fails[failing] = "no space left"
    operation = Operation(cluster, settings=replace(SETTINGS, on_failure="hold"))
    with pytest.raises(HeldError, match="bulkhead deploy --resume"):
        operation.run()
    assert cluster.drained == set()
    assert cluster.nodes[failing[1]].current == OLD
    before = int(failing[1][-1]) - 1
    assert sum(state.current == NEW for state in cluster.nodes.values()) == before
    # After the fix, it continues from there.
    Operation(cluster, operation.operations).run()
    assert_healthy(cluster, NEW)


def test_max_failed_counts_over_all_batches() -> None:
    cluster = Played(hosts_of(4))
    cluster.fails = {("switch", "app1"): "one", ("switch", "app3"): "two"}
    with pytest.raises(RolledBackError):
        Operation(cluster, settings=replace(SETTINGS, max_failed=1)).run()
    assert_healthy(cluster, OLD)
    cluster.fails = {("switch", "app1"): "one", ("switch", "app3"): "two"}
    operation = Operation(cluster, settings=replace(SETTINGS, max_failed=2))
    with pytest.raises(FailedError, match=f"{NEW} is on all hosts except app1 and app3"):
        operation.run()
    assert cluster.drained == set()
    assert {host for host, state in cluster.nodes.items() if state.current == OLD} == {"app1", "app3"}


def test_unhealthy_release_is_rolled_back_immediately() -> None:
    cluster = Played(hosts_of(3))
    cluster.bad = {(host, NEW) for host in cluster.nodes}
    with pytest.raises(RolledBackError, match="it was not up within"):
        Operation(cluster).run()
    assert_healthy(cluster, OLD)
    assert [call for call in cluster.asked if call == f"switch app2 {NEW}"] == []


def test_release_that_fails_probes_is_rolled_back() -> None:
    cluster = Played(hosts_of(3))
    cluster.wrong = {("app1", NEW)}
    with pytest.raises(RolledBackError, match="/ returned 500"):
        Operation(cluster).run()
    assert_healthy(cluster, OLD)


def test_host_that_cannot_roll_back_is_reported_and_stays_drained() -> None:
    cluster = Played(hosts_of(3))
    cluster.bad = {("app2", NEW), ("app2", OLD)}
    cluster.nodes["app2"] = replace(
        cluster.nodes["app2"], current="cccccccccccc", sha256={NEW: "n", OLD: "o"}
    )
    operation = Operation(cluster)
    with pytest.raises(FailedError) as failed:
        operation.run()
    # It has the bad release: an undrain would give that to users, and a resume is refused.
    assert "NOT SERVING app2: bulkhead rollback" in str(failed.value)
    assert cluster.nodes["app1"].current == OLD
    assert cluster.drained == {"app2"}
    cluster.bad.clear()
    Operation(cluster, operation.operations, ROLLBACK).run()
    assert_healthy(cluster, OLD)


@pytest.mark.parametrize("failing", [("sessions", "app2"), ("switch", "app2")])
def test_failed_redeploy_leaves_no_healthy_server_drained(failing: tuple[str, str]) -> None:
    cluster = Played(nodes(["app1", "app2", "app3"], current=NEW, consistent=False))
    cluster.fails[failing] = "timed out"
    with pytest.raises(RolledBackError) as failed:
        Operation(cluster).run()
    assert "NOT SERVING" not in str(failed.value)
    assert cluster.drained == set()
    assert cluster.releases() == {NEW}


def test_failed_migration_or_upload_switches_nothing() -> None:
    for failing in (("migrate", "app1"), ("send", "app2")):
        cluster = Played(nodes(["app1", "app2", "app3"], sha256={OLD: "o"}))
        cluster.fails[failing] = "permission denied"
        with pytest.raises(FailedError, match="permission denied") as failed:
            Operation(cluster).run()
        assert re.search("(no host|none) was switched", str(failed.value), re.IGNORECASE)
        assert_healthy(cluster, OLD)
        assert not [call for call in cluster.asked if call.startswith(("drain", "switch"))]


def test_parallel_calls_raise_the_most_serious_error() -> None:
    errors: list[Exception] = [skeleton_stop.StoppedError(), LostError("The environment's lock was lost.")]
    raised: list[Exception] = []

    def act(error: Exception) -> None:
        raised.append(error)
        raise error

    with pytest.raises(LostError):
        switcher.in_parallel(act, errors)
    assert len(raised) == 2


def test_lost_lock_aborts_immediately(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = Played(hosts_of(3))

    def lost(*_arguments: Any, **_options: Any) -> str:
        raise LostError("The environment's lock was lost.", hint="bulkhead status")

    monkeypatch.setattr(cluster, "switch", lost)
    with pytest.raises(LostError, match=r"Stopped at step 2 of \d"):
        Operation(cluster).run()
    assert cluster.asked[-1].startswith("sessions")


# --- the verdict --------------------------------------------------------------------------------------------


def requests(server: str, count: int, errors: int = 0) -> list[Request]:
    return [
        Request(0.0, "lb1", "web", server, 500 if number < errors else 200, 20.0, False)
        for number in range(count)
    ]


BAKED = replace(SETTINGS, bake_seconds=1)


def test_canary_errors_are_counted_and_cause_a_rollback() -> None:
    cluster = Played(hosts_of(3))
    log = requests("app1", 200, errors=60) + requests("app2", 200)
    operation = Operation(cluster, settings=BAKED, requests=log)
    with pytest.raises(RolledBackError) as failed:
        operation.run()
    assert_healthy(cluster, OLD)
    assert "worse than the previous release" in str(failed.value)
    assert "200 requests reached the new release; 60 failed." in str(failed.value)
    assert f"switch app2 {NEW}" not in cluster.asked


def test_retried_canary_errors_cause_a_rollback() -> None:
    cluster = Played(hosts_of(3))
    cluster.crashing = {("app1", NEW)}
    log = requests("app1", 200) + requests("app2", 200)
    with pytest.raises(RolledBackError, match="20 of them retried on another server"):
        Operation(cluster, settings=BAKED, requests=log).run()
    assert_healthy(cluster, OLD)


def test_failed_requests_are_counted_without_a_verdict() -> None:
    cluster = Played(hosts_of(3))
    cluster.wrong = {("app1", NEW)}
    # Not every pool has responses, so probes run. Users' requests in the meantime still count.
    log = [replace(request, status=-1, lost=True) for request in requests("app1", 3)]
    with pytest.raises(RolledBackError, match="3 requests reached the new release; 3 failed"):
        Operation(cluster, settings=BAKED, requests=log).run()
    assert_healthy(cluster, OLD)


def test_failed_requests_are_reported_after_a_partial_deploy() -> None:
    cluster = Played(hosts_of(3))
    cluster.wrong = {("app1", NEW)}
    log = [replace(request, status=-1, lost=True) for request in requests("app1", 3)]
    with pytest.raises(FailedError, match="3 requests reached the new release; 3 failed"):
        Operation(cluster, settings=replace(BAKED, max_failed=1), requests=log).run()


def test_server_that_fails_during_the_bake_serves_again_after_the_rollback() -> None:
    cluster = Played(hosts_of(3))
    operation = Operation(cluster, settings=BAKED)

    def die() -> None:
        cluster.bad.add(("app1", NEW))

    operation.ledger.then["verdict"] = die
    with pytest.raises(RolledBackError, match="no longer in service in pool web") as raised_error:
        operation.run()
    assert "NOT SERVING" not in raised_error.value.message
    assert_healthy(cluster, OLD)


def test_too_little_traffic_is_inconclusive_and_probes_decide() -> None:
    cluster = Played(hosts_of(3))
    operation = Operation(cluster, settings=BAKED)
    operation.run()
    assert_healthy(cluster, NEW)
    assert any("INCONCLUSIVE" in line for line in operation.screen.lines)
    verdicts = [entry for entry in operation.ledger.entries if entry["event"] == "verdict"]
    assert [entry["verdicts"]["web"].split(":")[0] for entry in verdicts] == ["inconclusive", "inconclusive"]


def test_healthy_traffic_passes_without_probes() -> None:
    cluster = Played(hosts_of(2))
    log = requests("app1", 200) + requests("app2", 200)
    operation = Operation(cluster, settings=BAKED, requests=log)
    operation.run()
    assert any("pool web: good" in line for line in operation.screen.lines)
    assert "probe app1" not in cluster.asked


ADAPTIVE = replace(SETTINGS, bake_seconds=60, bake_ends_early=True)


def ends_early(operation: Operation) -> bool:
    started = unix_now()
    operation.run()
    return unix_now() - started < ADAPTIVE.bake_seconds


def test_bake_ends_when_traffic_gives_a_verdict() -> None:
    cluster = Played(hosts_of(1))
    assert ends_early(Operation(cluster, settings=ADAPTIVE, requests=requests("app1", 60)))
    assert_healthy(cluster, NEW)
    assert "smoke_test app1" not in cluster.asked


def test_smoke_test_replaces_missing_traffic() -> None:
    cluster = Played(hosts_of(2))
    operation = Operation(cluster, settings=ADAPTIVE)
    assert ends_early(operation)
    assert_healthy(cluster, NEW)
    assert sum("pool web: good: smoke test" in line for line in operation.screen.lines) == 2


def test_smoke_test_catches_a_release_that_fails_sometimes() -> None:
    cluster = Played(hosts_of(3))
    cluster.flaky = {("app1", NEW)}
    with pytest.raises(RolledBackError, match="12 of 50 requests failed"):
        Operation(cluster, settings=ADAPTIVE).run()
    assert_healthy(cluster, OLD)


def test_smoke_test_judges_a_canary_with_too_small_a_share_of_the_traffic() -> None:
    cluster = Played(hosts_of(3))
    cluster.flaky = {("app1", NEW)}
    log = requests("app1", 2) + requests("app2", 200)
    with pytest.raises(RolledBackError, match="12 of 50 requests failed"):
        Operation(cluster, settings=replace(BAKED, bake_ends_early=True), requests=log).run()
    assert f"switch app2 {NEW}" not in cluster.asked


def test_retried_errors_prevent_an_early_end() -> None:
    cluster = Played(hosts_of(3))
    cluster.crashing = {("app1", NEW)}
    with pytest.raises(RolledBackError, match="retried on another server"):
        Operation(cluster, settings=ADAPTIVE, requests=requests("app1", 200) + requests("app2", 200)).run()


@pytest.mark.parametrize(
    ("settings", "errors"), [(BAKED, 0), (replace(BAKED, bake_ends_early=True), 1)], ids=["explicit", "error"]
)
def test_bake_takes_its_full_time(settings: Settings, errors: int) -> None:
    started = unix_now()
    Operation(Played(hosts_of(1)), settings=settings, requests=requests("app1", 200, errors)).run()
    assert unix_now() - started >= settings.bake_seconds


# --- interruptions ------------------------------------------------------------------------------------------


def entries_of_a_full_run() -> int:
    operation = Operation(Played(hosts_of(3, workers=2)))
    operation.run()
    return len(operation.ledger.entries) - 1


@pytest.mark.parametrize("kill_at", range(2, entries_of_a_full_run() + 1))
@pytest.mark.parametrize("then", ["resume", "rollback"])
def test_killed_after_any_entry_of_the_ledger(kill_at: int, then: str) -> None:
    cluster = Played(hosts_of(3, workers=2))
    operation = Operation(cluster, kill_at=kill_at)
    with pytest.raises(Killed):
        operation.run()
    assert len(cluster.serving()) >= 2  # the cluster keeps serving
    left = resume.left_by(operation.operations)
    assert left is not None
    assert left.open
    if then == "resume":
        assert resume.to_resume(left).release == NEW
        Operation(cluster, operation.operations).run()
        assert_healthy(cluster, NEW)
    elif cluster.releases() == {OLD} and not cluster.drained:
        assert resume.release_before(operation.operations, []) == OLD  # nothing to do
    else:
        Operation(cluster, operation.operations, ROLLBACK).run()
        assert_healthy(cluster, OLD)
    assert cluster.least >= 2


@pytest.mark.parametrize("kill_at", range(2, 30))
def test_killed_rollback_is_finished_by_the_next_one(kill_at: int) -> None:
    cluster = Played(hosts_of(3))
    deployed = Operation(cluster)
    deployed.run()
    back = Operation(cluster, deployed.operations, ROLLBACK, kill_at=kill_at)
    try:
        back.run()
    except Killed:
        Operation(cluster, deployed.operations, ROLLBACK).run()
    assert_healthy(cluster, OLD)


def test_failed_resume_also_rolls_back_the_first_run() -> None:
    cluster = Played(hosts_of(3))
    operation = Operation(cluster, kill_at=12)
    with pytest.raises(Killed):
        operation.run()
    assert cluster.nodes["app1"].current == NEW
    cluster.fails["switch", "app3"] = "no space left"
    with pytest.raises(RolledBackError):
        Operation(cluster, operation.operations).run()
    assert_healthy(cluster, OLD)


@pytest.mark.parametrize("done", ["back worker1", "back app1"])
def test_failed_resume_rolls_back_workers_of_the_first_run(done: str) -> None:
    """Until their schedulers move, workers are switched once more, although they have the new release."""
    cluster = Played(hosts_of(3, workers=2))
    operation = Operation(cluster)
    operation.ledger.then[done] = cluster.kill
    with pytest.raises(Killed):
        operation.run()
    cluster.fails["switch", "worker0"] = "no space left"
    with pytest.raises(RolledBackError):
        Operation(cluster, operation.operations).run()
    assert cluster.releases() == {OLD}
    assert cluster.drained == set()


def test_failed_scheduler_switch_rolls_back_its_worker() -> None:
    cluster = Played(hosts_of(2, workers=2))
    operation = Operation(cluster)
    original = cluster.switch

    def fail(host: str, target: Target, later: Sequence[str] = (), **options: Any) -> str:
        if host == "worker0" and target.id == NEW and not later:
            raise HostError(host, "the scheduler does not start")
        return original(host, target, later, **options)

    cluster.switch = fail  # type: ignore[method-assign]  # only here
    with pytest.raises(RolledBackError):
        operation.run()
    assert_healthy(cluster, OLD)


def test_ctrl_c_does_not_interrupt_the_rollback() -> None:
    cluster = Played(hosts_of(3))
    cluster.fails["switch", "app2"] = "no space left"
    operation = Operation(cluster)

    def stop() -> None:
        cluster.left = {"app1": [2, 1]}
        operation.stopping.set()

    operation.ledger.then["rolling back"] = stop
    with pytest.raises(RolledBackError):
        operation.run()
    assert_healthy(cluster, OLD)


def test_deploy_interrupted_during_its_rollback_cannot_be_resumed() -> None:
    cluster = Played(hosts_of(3))
    cluster.fails["switch", "app2"] = "no space left"
    operation = Operation(cluster)
    operation.ledger.then["rolling back"] = cluster.kill
    with pytest.raises(Killed):
        operation.run()
    with pytest.raises(Error, match="its rollback was interrupted"):
        resume.to_resume(resume.left_by(operation.operations))
    Operation(cluster, operation.operations, ROLLBACK).run()
    assert_healthy(cluster, OLD)


def test_rollback_ignores_a_deploy_that_changed_nothing() -> None:
    """B failed and rolled back to A. A scheduled deploy of A then did nothing. B is no rollback target."""
    cluster = Played(hosts_of(2))
    cluster.fails["switch", "app2"] = "no space left"
    operation = Operation(cluster)
    with pytest.raises(RolledBackError):
        operation.run()
    nothing = {"event": "ended", "result": "done", "operation": DEPLOY, "release": OLD, "by": "a", "at": "t"}
    operations = [*operation.operations, [nothing]]
    left = resume.left_by(operations)
    assert left is not None
    assert not left.open
    with pytest.raises(Error, match="no release to roll back to"):
        resume.release_before(operations, [host.previous for host in cluster.nodes.values()])


def test_rollback_skips_a_deploy_that_was_rolled_back() -> None:
    cluster = Played(nodes(["app1", "app2"], sha256={OLD: "o", NEW: "n", FIX.id: "c"}))
    operation = Operation(cluster)
    operation.run()
    cluster.fails["switch", "app2"] = "no space left"
    with pytest.raises(RolledBackError):
        Operation(cluster, operation.operations, target=FIX).run()
    assert_healthy(cluster, NEW)
    Operation(cluster, operation.operations, ROLLBACK).run()
    assert_healthy(cluster, OLD)
    # Again, with a rolled-back deploy in between: the last change is still a rollback.
    cluster.fails["switch", "app2"] = "no space left"
    with pytest.raises(RolledBackError):
        Operation(cluster, operation.operations, target=FIX).run()
    with pytest.raises(Error, match="was already a rollback"):
        resume.release_before(operation.operations, [])


FIX = Target("c" * 12, "c")


def held() -> tuple[Played, Operation]:
    """Two of four hosts run a bad release. All of them have received its fix."""
    cluster = Played(nodes(["app1", "app2", "app3", "app4"], sha256={OLD: "o", NEW: "n", FIX.id: "c"}))
    cluster.fails["switch", "app3"] = "no space left"
    operation = Operation(cluster, settings=replace(SETTINGS, on_failure="hold"))
    with pytest.raises(HeldError):
        operation.run()
    assert [host.current for host in cluster.nodes.values()] == [NEW, NEW, OLD, OLD]
    return cluster, operation


def test_rollback_skips_a_held_release_after_its_fix() -> None:
    cluster, operation = held()
    fix = Operation(cluster, operation.operations, target=FIX)
    assert any(f"app1 and app2 would roll back to {OLD}" in line for line in plan_of(fix).splitlines())
    fix.run()
    assert_healthy(cluster, FIX.id)
    Operation(cluster, operation.operations, ROLLBACK).run()
    assert_healthy(cluster, OLD)


@pytest.mark.parametrize("failing", ["app1", "app2", "app4"])
def test_failed_fix_rolls_back_past_the_held_release(failing: str) -> None:
    cluster, operation = held()
    cluster.fails["switch", failing] = "no space left"
    with pytest.raises(RolledBackError):
        Operation(cluster, operation.operations, target=FIX).run()
    assert_healthy(cluster, OLD)


def test_rollback_targets_are_inherited_from_an_unfinished_deploy() -> None:
    cluster = Played(hosts_of(3))
    operation = Operation(cluster, kill_at=12)
    with pytest.raises(Killed):
        operation.run()
    left = resume.left_by(operation.operations)
    assert resume.inherited(left, DEPLOY, NEW) == dict.fromkeys(cluster.nodes, OLD)
    assert resume.inherited(left, DEPLOY, FIX.id) == dict.fromkeys(cluster.nodes, OLD)
    assert resume.inherited(left, DEPLOY, OLD) == {}  # a release is not its own rollback target
    assert resume.inherited(left, ROLLBACK, OLD) is None


def test_partially_deployed_release_is_a_rollback_target() -> None:
    """A host that is down for weeks must not make each deploy roll back further."""
    cluster = Played(hosts_of(3))
    cluster.fails["switch", "app3"] = "no space left"
    operation = Operation(cluster, settings=replace(SETTINGS, max_failed=1))
    with pytest.raises(PartialError):
        operation.run()
    left = resume.left_by(operation.operations)
    assert resume.to_resume(left).release == NEW
    assert resume.inherited(left, DEPLOY, FIX.id) is None
    assert resume.inherited(left, DEPLOY, NEW) == dict.fromkeys(cluster.nodes, OLD)


def test_deploy_inherits_the_target_of_an_interrupted_rollback() -> None:
    cluster = Played(hosts_of(3))
    operation = Operation(cluster)
    operation.run()
    with pytest.raises(Killed):
        Operation(cluster, operation.operations, ROLLBACK, kill_at=3).run()
    left = resume.left_by(operation.operations)
    assert resume.inherited(left, DEPLOY, FIX.id) == dict.fromkeys(cluster.nodes, OLD)


def test_unfinished_release_is_not_a_rollback_target() -> None:
    """The operator deployed the old one over it."""
    cluster, operation = held()
    Operation(cluster, operation.operations, target=Target(OLD, "o")).run()
    assert_healthy(cluster, OLD)
    with pytest.raises(Error, match="no release to roll back to"):
        resume.release_before(operation.operations, [])


@pytest.mark.parametrize("when", ["drained app2", "switched app1", "back app1", "migrated app1"])
def test_ctrl_c_leaves_no_server_drained_and_suggests_resume(when: str) -> None:
    cluster = Played(hosts_of(3))
    cluster.left = {"app2": [5] * 1000}
    operation = Operation(cluster)
    operation.ledger.then[when] = operation.stopping.set
    with pytest.raises(CancelledError) as raised_error:
        operation.run()
    assert re.search(r"at step \d of 5", raised_error.value.message)
    assert "bulkhead deploy --resume" in raised_error.value.hint
    assert cluster.drained == set()
    assert all(state.consistent for state in cluster.nodes.values())
    cluster.left.clear()
    Operation(cluster, operation.operations).run()
    assert_healthy(cluster, NEW)


def test_resume_keeps_a_later_drain_by_an_operator() -> None:
    cluster = Played(hosts_of(3))
    operation = Operation(cluster, kill_at=6)
    with pytest.raises(Killed):
        operation.run()
    assert cluster.drained == {"app1"}
    cluster.drained.add("app3")
    operation.operations.append(
        [{"operation": "drain", "host": "app3", "pools": ["web"], "event": "began", "by": "bob"}]
    )
    Operation(cluster, operation.operations).run()
    assert cluster.releases() == {NEW}
    assert cluster.drained == {"app3"}


def test_recovered_load_balancer_is_undrained_at_the_end(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = Played(hosts_of(3))
    operation = Operation(cluster)
    original = cluster.balancers
    recovered = balancers(["app1", "app2", "app3"], drained=["app2"], lbs=["lb2"])

    def late() -> Any:
        return (
            {**original(), **recovered} if cluster.asked and cluster.asked[-1] == "probe app3" else original()
        )

    monkeypatch.setattr(cluster, "balancers", late)
    operation.run()
    assert cluster.asked[-1] == "ready app2 web"


# --- the previous release -----------------------------------------------------------------------------------


def test_second_rollback_needs_an_explicit_release() -> None:
    cluster = Played(hosts_of(2))
    operation = Operation(cluster)
    operation.run()
    Operation(cluster, operation.operations, ROLLBACK).run()
    with pytest.raises(Error, match="was already a rollback"):
        resume.release_before(operation.operations, [NEW, NEW])
    with pytest.raises(Error, match="no deploy to resume"):
        resume.to_resume(resume.left_by(operation.operations))


def completed(operation: str, release: str, **before: str | None) -> list[dict[str, Any]]:
    first = {"operation": operation, "release": release, "before": before, "by": "ann@desk", "at": "today"}
    return [{"event": "began", **first}, {"event": "ended", "result": "done"}]


@pytest.mark.parametrize("before", [{"app1": None, "app2": NEW}, {"app1": None, "app2": None}])
def test_rollback_skips_a_deploy_that_only_filled_rebuilt_hosts(before: dict[str, str | None]) -> None:
    operations = [completed(DEPLOY, NEW, app1=OLD, app2=OLD), completed(DEPLOY, NEW, **before)]
    assert resume.release_before(operations, [None, None]) == OLD


def test_rollback_does_not_skip_the_deploy_of_another_release_to_rebuilt_hosts() -> None:
    operations = [completed(DEPLOY, NEW, app1=OLD), completed(DEPLOY, "c" * 12, app1=None)]
    with pytest.raises(Error, match="no release to roll back to"):
        resume.release_before(operations, [None])


def test_rollback_without_a_ledger_uses_the_hosts_previous_release() -> None:
    assert resume.left_by([[{"operation": "drain", "event": "began"}]]) is None
    assert resume.release_before([], [OLD, OLD, NEW]) == OLD
    with pytest.raises(Error, match="no release to roll back to"):
        resume.release_before([], [None])


def test_rollback_targets_of_all_hosts_are_not_pruned() -> None:
    hosts = {"app1": node("app1", OLD, previous="a" * 12), "app2": node("app2", "b" * 12, previous="c" * 12)}
    plan = make_plan(DEPLOY, TARGET, hosts, POOLS, balancers(["app1", "app2"]))
    assert spared(plan) == sorted([NEW, OLD, "a" * 12, "b" * 12, "c" * 12])


# --- reports from hosts -------------------------------------------------------------------------------------

BUSY = (
    "0 0 [::ffff:192.0.2.1]:8001 [::ffff:192.0.2.9]:4000\n\t bbr rto:204 lastsnd:4 lastrcv:9000 lastack:4\n"
)
IDLE = "0 0 192.0.2.1:8001 192.0.2.9:4001\n\t cubic lastsnd:9000 lastrcv:9004 lastack:9000\n"
JUST_NOW = "0 0 192.0.2.1:8001 192.0.2.9:4002\n\t cubic lastrcv:9000\n"


@pytest.mark.parametrize(
    ("output", "count"),
    [("", 0), (IDLE, 0), (BUSY, 1), (JUST_NOW, 1), (IDLE + BUSY + JUST_NOW, 2), ("0 0 a b\n", 1)],
)
def test_idle_keep_alive_connections_are_not_sessions(output: str, count: int) -> None:
    assert active_sockets(output) == count


@pytest.mark.parametrize(
    ("row", "wrong"),
    [
        ([8001, "/readyz", 200, 5, NEW, ""], ""),
        ([8001, "/readyz", 503, 5, NEW, "no database"], "/readyz returned 503: no database"),
        ([8001, "/", 404, 5, NEW, ""], ""),
        ([8001, "/", 500, 5, NEW, "boom"], "/ returned 500: boom"),
        ([8001, "/", 500, 5, NEW, "<html>\n<title>Server Error</title>\n"], "/ returned 500: Server Error"),
        ([8001, "/", 200, 5, OLD, ""], f"/ was served by release {OLD}"),
        ([8001, "/", 200, 5, "", ""], ""),
        ([8001, "/", None, 5, "", "timed out"], "/: timed out"),
        ([8001, "/api/", 400, 5, NEW, "a field is missing"], ""),
        ([8001, "/", 200, 5, "v1.2.3", ""], ""),  # the application's own header of this name
    ],
)
def test_probe_responses_are_classified(row: list[Any], wrong: str) -> None:
    assert wrong_with(row, "/readyz", NEW) == wrong


def test_a_probe_of_an_application_without_health_checks() -> None:
    def wrong(status: int, path: str = "/") -> str:
        return wrong_with([8001, path, status, 5, NEW, "", None], None, NEW, "shop.example")

    assert wrong(302) == wrong(404) == wrong(400, "/api/") == ""
    assert wrong(400) == "/ returned 400 to Host shop.example: add it to ALLOWED_HOSTS"


def test_unsafe_settings_stop_a_deploy_before_the_migrations() -> None:
    cluster = Played(nodes(["app1", "app2"]))
    cluster.fails["check", "app1"] = "DEBUG is on"
    with pytest.raises(RefusedError):
        Operation(cluster).run()
    assert cluster.asked == []


def test_changed_settings_of_the_same_release_roll_out_and_back() -> None:
    cluster = Played(nodes(["app1", "app2"], current=NEW, changed_settings=("GREETING",)))
    cluster.fails["switch", "app2"] = "not ready"
    operation = Operation(cluster)
    assert (operation.plan.hosts, operation.plan.migrate) == (("app1", "app2"), ())
    with pytest.raises(RolledBackError):
        operation.run()
    assert cluster.reverted == ["app2", "app1"]
    assert cluster.serving() == {"app1", "app2"}
