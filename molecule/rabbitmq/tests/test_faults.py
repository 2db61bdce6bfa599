"""Faults with an active publisher and consumer: every confirmed message arrives."""

from collections.abc import Iterator

import pytest
from cluster import (
    MEMBERS,
    NODES,
    ask,
    attempt,
    node,
    numbering,
    podman,
    running,
    wait_until,
    wait_until_healthy,
)

from tests.scenario import only_long

CUT = [
    "nft add table ip cut",
    "nft add chain ip cut in '{ type filter hook input priority 0; }'",
    "nft add chain ip cut out '{ type filter hook output priority 0; }'",
]
DROP = ["in ip saddr {} drop", "out ip daddr {} drop"]
# Longer than the other brokers wait (1.25 times rabbitmq_net_tick_seconds), so they continue without it.
FREEZE_SECONDS = 60


@pytest.fixture(autouse=True)
def healthy_cluster() -> Iterator[None]:
    wait_until_healthy()
    yield
    wait_until_healthy()


def leader(queue: str) -> str:
    """The host that has the queue's leader: losing it is the worst case."""
    return str(ask("mq1", f"queues/forge/forge.{queue}")["leader"]).removeprefix("rabbit@")


def test_killed_broker_loses_no_message() -> None:
    with numbering("killed") as numbers:
        member = leader("killed")
        node(member).check_output("systemctl kill --signal=KILL rabbitmq-server")
        numbers.go_on()
        wait_until_healthy()
        numbers.go_on()


@only_long
def test_returning_broker_catches_up_although_it_is_only_offered_a_snapshot_that_it_has() -> None:
    """RabbitMQ 4.0.5 stalls here, and so does Ra 3 before 3.1.9 (github.com/rabbitmq/ra/pull/641)."""

    def evaluate(member: str, expression: str) -> str:
        return str(node(member).check_output("rabbitmqctl --silent eval %s", expression))

    def metric(member: str, name: str) -> str:
        return evaluate(member, f"maps:get({name}, ra:key_metrics({{rabbitmq_metadata, node()}})).")

    def snapshots_sent() -> int:
        counters = "maps:get({rabbitmq_metadata, node()}, ra_counters:overview())"
        return int(evaluate(leading, f"maps:get(snapshots_sent, {counters})."))

    returning, leading = "mq1", "mq2"
    node(returning).check_output("systemctl restart rabbitmq-server")
    evaluate(leading, "Self = {rabbitmq_metadata, node()}, ra:transfer_leadership(Self, Self).")
    wait_until(lambda: metric(leading, "state") == "leader", 60, f"{leading} leads")
    write = "khepri:put(rabbitmq_metadata, [filler], N, #{async => true})"
    evaluate(leading, f"[{write} || N <- lists:seq(1, 5000)], rabbit_khepri:put([filler], 0).")
    wait_until(lambda: all(int(metric(member, "snapshot_index")) > 0 for member in MEMBERS), 60, "snapshots")
    before = snapshots_sent()
    # The leader's state after it has missed the reply to a snapshot.
    update = f"update_peer, {{rabbitmq_metadata, rabbit@{returning}}}, #{{next_index => 1, match_index => 0}}"
    evaluate(leading, f"rabbitmq_metadata ! {{{update}}}, rabbit_khepri:delete([filler]).")
    committed = int(metric(leading, "commit_index"))

    wait_until(lambda: int(metric(returning, "last_applied")) >= committed, 60, f"{returning} catches up")
    assert snapshots_sent() > before


@only_long
def test_frozen_broker_loses_no_message() -> None:
    with numbering("frozen") as numbers:
        member = leader("frozen")
        podman("pause", member)
        try:
            waited = numbers.go_on()
            # The length of the freeze is under test, so wait for a fixed time.
            if waited < FREEZE_SECONDS:
                numbers.go_on(int(20 * (FREEZE_SECONDS - waited)), seconds=FREEZE_SECONDS + 90)
            others = [name for name in MEMBERS if name != member]
            for other in others:
                wait_until(
                    lambda at=other: running(at) == NODES - {f"rabbit@{member}"},
                    60,
                    f"{other} reports the frozen broker as down",
                )
        finally:
            podman("unpause", member)
        wait_until_healthy()
        numbers.go_on()


@only_long
def test_partitioned_broker_refuses_clients_instead_of_diverging() -> None:
    with numbering("cut") as numbers:
        member = leader("cut")
        others = [name for name in MEMBERS if name != member]
        cut = node(member)
        cut.check_output(
            " && ".join(
                CUT
                + [f"nft add rule ip cut {rule.format(MEMBERS[other])}" for other in others for rule in DROP]
            )
        )
        try:
            numbers.go_on()
            # Its clients still reach the host, but the broker accepts nothing from them.
            wait_until(
                lambda: "Connection refused" in attempt(host=MEMBERS[member]),
                90,
                f"{member} has closed its listeners",
            )
            for other in others:
                wait_until(
                    lambda at=other: running(at) == NODES - {f"rabbit@{member}"},
                    90,
                    f"{other} reports the partitioned broker as down",
                )
            numbers.go_on()
        finally:
            cut.check_output("nft delete table ip cut")
        wait_until_healthy()
        numbers.go_on()


@only_long
def test_publishers_block_during_a_memory_alarm_and_resume_afterwards() -> None:
    """Raises the alarm on every broker: one that has just restarted may miss another's alarm."""
    limit = "rabbitmqctl --silent set_vm_memory_high_watermark absolute "
    written = "grep ^vm_memory_high_watermark /etc/rabbitmq/rabbitmq.conf"
    with numbering("memory") as numbers:
        before = {member: node(member).check_output(written).split()[-1] for member in MEMBERS}
        try:
            for member in MEMBERS:
                node(member).check_output(limit + "16MiB")
            wait_until(
                lambda: all(broker["mem_alarm"] for broker in ask("mq1", "nodes")),
                30,
                "all brokers have the alarm",
            )
            numbers.stand_still()
        finally:
            for member, size in before.items():
                node(member).check_output(limit + size)
        numbers.go_on()
