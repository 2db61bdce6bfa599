"""A host that is in another cluster, or whose cookie is exposed, is refused with a reason and a fix."""

import importlib.util
from pathlib import Path
from typing import Any

import pytest

PLUGIN = Path(__file__).parents[3] / "plugins/filter/rabbitmq.py"
spec = importlib.util.spec_from_file_location("rabbitmq_filters", PLUGIN)
assert spec is not None
assert spec.loader is not None
rabbitmq = importlib.util.module_from_spec(spec)
spec.loader.exec_module(rabbitmq)

COOKIE = {
    "exists": True,
    "path": "/var/lib/rabbitmq/.erlang.cookie",
    "mode": "0400",
    "pw_name": "rabbitmq",
    "uid": 100,
}
NEW = {"exists": False}


def refusals(cookie: dict[str, Any], was_part_of: str) -> list[str]:
    messages: list[str] = rabbitmq.rabbitmq_refusals(cookie, was_part_of, "bulkhead-lab", "mq2")
    return messages


@pytest.mark.parametrize("cookie", [NEW, COOKIE, COOKIE | {"mode": "0600"}])
@pytest.mark.parametrize("was_part_of", ["", "bulkhead-lab"])
def test_new_host_and_existing_member_are_accepted(cookie: dict[str, Any], was_part_of: str) -> None:
    assert refusals(cookie, was_part_of) == []


@pytest.mark.parametrize("mode", ["0440", "0404", "0644", "0410", "1777"])
def test_a_cookie_that_others_can_read_is_refused(mode: str) -> None:
    (refusal,) = refusals(COOKIE | {"mode": mode}, "bulkhead-lab")
    assert refusal.startswith(f"mq2: /var/lib/rabbitmq/.erlang.cookie has mode {mode} and owner rabbitmq")
    assert "chmod 0400 /var/lib/rabbitmq/.erlang.cookie" in refusal


@pytest.mark.parametrize(("owner", "shown"), [({"pw_name": "ada"}, "ada"), ({"pw_name": None}, "user 100")])
def test_cookie_of_another_owner_is_refused(owner: dict[str, Any], shown: str) -> None:
    (refusal,) = refusals(COOKIE | owner, "")
    assert f"owner {shown}" in refusal


def test_member_of_another_cluster_is_refused() -> None:
    (refusal,) = refusals(COOKIE, "bulkhead-staging")
    assert refusal.startswith("mq2 is a broker of the cluster bulkhead-staging, not of")
    assert "ansible_host" in refusal


def installed(*series: str) -> str:
    flags = ",".join(f"'rabbitmq_{name}.0'" for name in series)
    return f"package 4.0.5-6+deb13u2\n[khepri_db,{flags}]."


@pytest.mark.parametrize(
    ("state", "version"),
    [
        ("", "4.3.5"),
        (installed("4.0"), "4.0.9"),
        (installed("4.0"), "4.2.5"),
        (installed("4.0", "4.1", "4.2"), "4.3.5"),
    ],
)
def test_a_version_that_can_read_the_data_is_accepted(state: str, version: str) -> None:
    assert rabbitmq.rabbitmq_version_refusals(state, version, "0" * 64, "mq1") == []


@pytest.mark.parametrize(
    ("state", "version", "sha256", "named"),
    [
        ("", "4.2", "0" * 64, "'4.2'"),
        ("", "4.0.7", "0" * 64, "'4.0.7'"),
        ("", "4.2.5", "", "rabbitmq_archive_sha256"),
        (installed("4.0"), "4.3.5", "0" * 64, "latest release of 4.2"),
        (installed("4.0", "4.2"), "4.1.8", "0" * 64, "data of RabbitMQ 4.2"),
    ],
)
def test_other_versions_are_refused(state: str, version: str, sha256: str, named: str) -> None:
    (refusal,) = rabbitmq.rabbitmq_version_refusals(state, version, sha256, "mq1")
    assert named in refusal


def test_the_consumer_timeout_covers_prefetched_messages() -> None:
    queue = {"prefetch": 1, "time_limit_seconds": 86_400, "drain_deadline_seconds": 86_430}
    assert rabbitmq.rabbitmq_consumer_timeout([]) == rabbitmq.rabbitmq_consumer_timeout([queue]) == 604_800
    assert rabbitmq.rabbitmq_consumer_timeout([queue | {"prefetch": 8}]) > 8 * 86_400 + 86_430
