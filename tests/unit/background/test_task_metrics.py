"""Counting the tasks that workers report."""

import json
from types import SimpleNamespace

import pytest

from bulkhead.node.application import gates, task_metrics, task_signals
from bulkhead.node.probes import outcomes
from bulkhead.node.waiting import poll_until


def test_reports_arrive_and_are_dropped_without_a_listener(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)  # a socket's path is limited to 108 bytes
    monkeypatch.setattr(task_metrics, "SOCKET", task_metrics.Path("tasks.sock"))
    task_metrics.send("mail", "early", "failed", 1, None)
    task_metrics.exposition()
    task_metrics.send("mail", 'send"it', "failed", 1.5, 20.0)
    text = poll_until(task_metrics.exposition, lambda text: "send" in text, seconds=30, poll_seconds=0.01)
    assert r'bulkhead_tasks_total{queue="mail",task="send\"it",outcome="failed"} 1' in text
    assert 'bulkhead_task_wait_seconds_bucket{queue="mail",le="60"} 1' in text
    assert "early" not in text


@pytest.mark.parametrize(
    "datagram",
    [
        b"\xff",
        b"[1]",
        b'["q\\n","t","failed",1,1]',
        b'["q","t","x",1,1]',
        b'["q","t","failed",NaN,1]',
        b"[" * 999,
    ],
)
def test_malformed_reports_are_ignored(datagram):
    totals = task_metrics.Totals()
    totals.add(datagram)
    assert totals.text() == task_metrics.Totals().text()


def test_task_names_are_bounded():
    totals = task_metrics.Totals()
    for number in range(task_metrics.MAX_TASKS + 7):
        totals.add(json.dumps(["q", f"task{number}", "succeeded", 0, None]).encode())
    assert 'task="other",outcome="succeeded"} 7' in totals.text()


def test_countdown_does_not_count_as_wait_time():
    request = SimpleNamespace(get={task_signals.PUBLISHED_HEADER: 100.0}.get, eta=None)
    assert task_signals.wait_seconds(request, 700) == 600
    request.eta = "1970-01-01T00:11:30+00:00"
    assert task_signals.wait_seconds(request, 700) == 10


def test_outcome_for_deploys_names_the_release_and_not_its_instance(monkeypatch):
    messages = []
    monkeypatch.setenv("RELEASE_ID", f"0123456789ab{gates.NEXT}")
    monkeypatch.setattr(task_signals.error_log, "send", lambda message, *_: messages.append(message))
    task_signals.log_outcome("mail", 1.5, failed=True)
    assert [outcomes.task_of(message) for message in messages] == [["mail", "0123456789ab", True, 1.5]]
