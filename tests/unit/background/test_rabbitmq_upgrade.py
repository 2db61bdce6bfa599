"""A converge asks before it upgrades RabbitMQ to a later series."""

from typing import Any
from unittest.mock import create_autospec

import pytest
import yaml
from cluster_fakes import HOSTS, inventory

from bulkhead.cluster.connections import Connections
from bulkhead.config.places import FILES
from bulkhead.config.rabbitmq_versions import DEFAULT
from bulkhead.errors import UnreachableError
from bulkhead.operations.commands.converge.rabbitmq import questions

OLD, HALFWAY = "[khepri_db,'rabbitmq_4.0.0'].", "['rabbitmq_4.0.0','rabbitmq_4.1.0']."
PINNED = "['rabbitmq_4.0.0','rabbitmq_4.1.0','rabbitmq_4.2.0']."


@pytest.mark.parametrize(
    ("flags", "version", "asks"),
    [
        (OLD, None, True),
        (OLD, "", True),
        (OLD, 4.2, True),
        (OLD, "4.0.9", False),
        (HALFWAY, "4.2", True),
        (PINNED, "", False),
        (PINNED, "4.3.5", True),
        ("", "4.2", False),
        (UnreachableError("mq1", "timed out"), "4.2", False),
    ],
)
def test_later_series_needs_an_answer(flags: Any, version: Any, asks: bool) -> None:
    connections = create_autospec(Connections, instance=True)
    connections.map_hosts.return_value = {"mq1": flags}
    cluster = inventory({**HOSTS, "brokers": ["mq1"]}, rabbitmq_version=version)
    asked = [(question.topic, question.yes_answers) for question in questions(cluster, connections)]
    assert asked == [("rabbitmq", True)] * asks


def test_question_and_role_have_the_same_default() -> None:
    defaults = yaml.safe_load((FILES / "roles/rabbitmq/defaults/main.yml").read_text())
    assert defaults["rabbitmq_version"] == DEFAULT
