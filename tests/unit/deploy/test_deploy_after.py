"""The application's `after` command, and the services that switch last."""

from __future__ import annotations

import pytest
from rollout_fakes import NEW, OLD, POOLS, TARGET, Played, balancers, node, nodes

from bulkhead.errors import PartialError
from bulkhead.operations.commands.deploy import resume
from bulkhead.operations.commands.deploy.plan import DEPLOY, ROLLBACK, DeployPlan, lines, make_plan
from tests.unit.deploy.test_deploy_run import SETTINGS, Operation, hosts_of

WARM = ("python", "manage.py", "warm")


class Deploy(Operation):
    """With the application's `after`, as prepare.py plans it."""

    def __init__(self, cluster: Played, operations: list[list[object]]) -> None:
        last = resume.left_by(operations)
        super().__init__(cluster, operations)
        after, owed = resume.last_command(last, DEPLOY, NEW, WARM)
        planned = make_plan(
            DEPLOY, TARGET, cluster.nodes, POOLS, cluster.balancers(), after=after, owes_after=owed
        )
        object.__setattr__(self.plan, "after", planned.after)

    def run(self) -> None:
        self.rollout.run()
        try:
            self.rollout.finish()
        except PartialError:
            self.ledger.entries.append({"event": "ended", "result": "PartialError"})
            raise
        self.ledger.entries.append({"event": "ended", "result": "done"})


def test_after_command_runs_once_and_is_retried_only_if_it_failed() -> None:
    cluster = Played(hosts_of(2))
    operations: list[list[object]] = []
    cluster.fails[("after", "app1")] = "`release after` failed: no cache"
    with pytest.raises(PartialError) as failed:
        Deploy(cluster, operations).run()
    assert f"Release {NEW} is deployed and stays live" in failed.value.message
    assert "no cache" in failed.value.message
    assert failed.value.hint.endswith("bulkhead deploy --resume")
    assert cluster.releases() == {NEW}
    left = resume.left_by(operations)
    assert left is not None
    assert (left.open, left.finished) == (True, False)

    cluster.asked.clear()
    again = Deploy(cluster, operations)
    again.run()
    assert cluster.asked == [f"after app1 {NEW} {' '.join(WARM)}"]
    assert again.screen.lines[-2:] == [f"[2/2] app1: {' '.join(WARM)}", "  warmed"]

    # The same release again: no command is pending.
    assert Deploy(cluster, operations).plan.after == ()


def test_resume_does_not_repeat_a_finished_after_command() -> None:
    first = {"event": "began", "operation": DEPLOY, "release": NEW, "by": "ann", "at": "today"}
    entries = [first, {"event": "finished", "host": "app1"}]
    assert resume.last_command(resume.left_by([entries]), DEPLOY, NEW, WARM) == ((), False)
    carried = [{**first, "finished": True}]
    assert resume.last_command(resume.left_by([carried]), DEPLOY, NEW, WARM) == ((), False)
    assert resume.last_command(resume.left_by([[first]]), DEPLOY, NEW, WARM) == (WARM, True)
    assert resume.last_command(resume.left_by([[first]]), DEPLOY, OLD, WARM) == (WARM, False)
    assert resume.last_command(resume.left_by([[first]]), ROLLBACK, OLD, WARM) == ((), False)


def shown(plan: DeployPlan) -> str:
    return "\n".join(lines(plan, POOLS, {}, max_failed=0, on_failure="rollback", bake=0))


def test_plan_lists_the_last_steps() -> None:
    worker = node("worker1", has_pools=False, has_queues=True, has_singles=True)
    hosts = {"worker1": worker, **nodes(["app1"])}
    plan = make_plan(DEPLOY, TARGET, hosts, POOLS, balancers(["app1"]), after=WARM)
    assert "last: the single processes on worker1" in shown(plan)
    assert "then run on worker1: python manage.py warm" in shown(plan)
    assert "rolls nothing back" in shown(plan)


def test_single_processes_switch_after_all_servers() -> None:
    cluster = Played({**hosts_of(1), "worker1": node("worker1", has_pools=False, has_singles=True)})
    assert SETTINGS.max_failed == 0
    Operation(cluster).run()
    switches = [call for call in cluster.asked if call.startswith("switch")]
    assert switches == [f"switch worker1 {NEW} singles", f"switch app1 {NEW}", f"switch worker1 {NEW}"]
