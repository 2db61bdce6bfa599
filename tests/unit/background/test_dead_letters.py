"""Which dead letters a command selects. The scenario `rabbitmq` runs the commands."""

import datetime
from types import SimpleNamespace
from typing import Any

import pytest

from bulkhead.cluster.dead_letters import DeadLetter
from bulkhead.errors import SettingsError
from bulkhead.node.probes.dead_letters import describe
from bulkhead.operations.commands.dead_letters import Selection

LETTERS = [
    DeadLetter("1", "a1", "shop.mail", "", "mail", "rejected", 0),
    DeadLetter("2", "a2", "shop.pdf", "", "mail", "rejected", 0),
    DeadLetter("3", "b1", "shop.pdf", "", "default", "delivery_limit", 0),
]


def selection(ids: Any = None, task: Any = None, queue: Any = None, limit: Any = None) -> Selection:
    return Selection.of(ids, task, queue, limit)


@pytest.mark.parametrize(
    ("options", "ids"),
    [
        ({}, ["a1", "a2", "b1"]),
        ({"ids": "a"}, ["a1", "a2"]),
        ({"ids": "a2, b1"}, ["a2", "b1"]),
        ({"task": "shop.pdf", "queue": "mail"}, ["a2"]),
        ({"task": "shop"}, []),
    ],
)
def test_a_message_must_match_every_option(options: dict[str, str], ids: list[str]) -> None:
    assert [letter.id for letter in selection(**options).matching(LETTERS)] == ids


@pytest.mark.parametrize(
    "options", [{"ids": ""}, {"ids": "a1,"}, {"task": ""}, {"queue": ""}, {"limit": "0"}]
)
def test_an_empty_option_is_refused(options: dict[str, str]) -> None:
    with pytest.raises(SettingsError):
        selection(**options)


@pytest.mark.parametrize(("task", "everything"), [(None, False), ("shop.pdf", True)])
def test_a_change_needs_either_a_filter_or_all(task: str | None, everything: bool) -> None:
    with pytest.raises(SettingsError):
        selection(task=task).require_scope(everything)


def test_cause_is_the_latest_death_and_key_is_stable() -> None:
    at = datetime.datetime.fromisoformat("1970-01-02T00:00")
    deaths = [{"queue": "mail", "reason": "rejected", "time": at}, {"queue": "old", "reason": "expired"}]
    headers = {"task": "shop.mail", "id": "a1", "x-death": deaths}
    first, second = (
        DeadLetter(**describe(SimpleNamespace(body=b"", properties={"application_headers": headers | more})))
        for more in ({}, {"x-delivery-count": 1})
    )
    assert (first.queue, first.cause, first.time) == ("mail", "rejected by a worker", 86400)
    assert first == second


def test_a_receipt_names_the_queue_and_the_cause_of_its_task() -> None:
    headers = {
        "x-death": [{"queue": "celery_running.mail.host1.0", "reason": "expired"}],
        "bulkhead_receipt": {"token": "t", "queue": "mail", "cause": "interrupted"},
    }
    letter = DeadLetter(**describe(SimpleNamespace(body=b"", properties={"application_headers": headers})))
    assert (letter.queue, letter.reason) == ("mail", "interrupted")


def test_a_message_without_headers_has_its_key_as_id() -> None:
    letter = DeadLetter(**describe(SimpleNamespace(body=b"x", properties={})))
    assert (letter.id, letter.task, letter.cause) == (letter.key, "", "unknown")
