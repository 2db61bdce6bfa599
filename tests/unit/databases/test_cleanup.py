"""`bulkhead db.cleanup`: what it asks of a host, and when it refuses."""

from contextlib import nullcontext
from types import SimpleNamespace

import pytest
from cluster_fakes import OLDER, RELEASE, inventory

from bulkhead.errors import RefusedError
from bulkhead.operations.commands.databases import cleanup
from bulkhead.operations.skeleton import operation
from bulkhead.operations.tiers.application.hosts import AppNode

APPLICATION = {"name": "shop", "source": "../shop", "wsgi": "shop.wsgi:application"}
COMMAND = f"clean-up {RELEASE} shop.wsgi:application --keep {RELEASE}"
BEGAN = {
    "event": "began",
    "operation": "deploy",
    "release": RELEASE,
    "by": "ann",
    "at": "2027-01-05T21:30:00Z",
}


@pytest.fixture
def cluster(monkeypatch):
    """app1 has missed the last deploy."""
    state = SimpleNamespace(
        nodes={"app1": AppNode("app1", None, missed=RELEASE), "app2": AppNode("app2", RELEASE, OLDER)},
        ledger=[[BEGAN, {"event": "ended", "result": "done"}]],
        output="column orders.note\n",
        calls=[],
        recorded=[],
        lines=[],
    )

    def call(_actions, host, command, _seconds):
        state.calls.append((host.name, command))
        return state.output

    def run(accept_loss=False, **options):
        environment = inventory(application=APPLICATION)
        started = operation.Operation(environment, "db.cleanup", say=state.lines.append, **options)
        cleanup.operate(started, SimpleNamespace(outdated=list), accept_loss=accept_loss)

    monkeypatch.setattr(cleanup, "call", call)
    monkeypatch.setattr(cleanup.facts, "gather", lambda *_: state)
    monkeypatch.setattr(cleanup.history, "past_operations", lambda *_: state.ledger)
    monkeypatch.setattr(operation, "locked", lambda *_, **__: nullcontext())
    monkeypatch.setattr(operation.ledger, "nothing_to_do", lambda *_, **__: None)
    monkeypatch.setattr(
        operation.ledger, "record", lambda _, name, **__: nullcontext(state.recorded.append(name))
    )
    state.run = run
    return state


def test_only_the_live_release_is_kept(cluster):
    cluster.run(yes=True)
    assert cluster.calls == [("app2", f"{COMMAND} --dry-run"), ("app2", COMMAND)]
    assert cluster.recorded == ["db.cleanup"]
    assert all(value in "\n".join(cluster.lines) for value in ("orders.note", OLDER))


def test_consent_to_data_loss_reaches_the_host(cluster):
    cluster.run(accept_loss=True, yes=True)
    assert ["--accept-data-loss" in command for _, command in cluster.calls] == [True, True]


@pytest.mark.parametrize(("output", "options"), [("table a\n", {"dry_run": True}), ("", {"yes": True})])
def test_dry_run_or_empty_plan_changes_nothing(cluster, output, options):
    cluster.output = output
    cluster.run(**options)
    assert (cluster.calls, cluster.recorded) == ([("app2", f"{COMMAND} --dry-run")], [])


@pytest.mark.parametrize(
    "change",
    [
        {"ledger": [[BEGAN]]},
        {"nodes": {"app1": AppNode("app1", OLDER), "app2": AppNode("app2", RELEASE)}},
        {"nodes": {"app1": AppNode("app1", OLDER, unfinished=RELEASE)}},
        {"nodes": {"app1": AppNode("app1", None)}},
    ],
)
def test_refused_unless_exactly_one_release_is_live(cluster, change):
    vars(cluster).update(change)
    with pytest.raises(RefusedError):
        cluster.run(yes=True)
    assert cluster.calls == []
