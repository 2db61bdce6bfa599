"""Brokers, queues and workers in `bulkhead queues` and `bulkhead status`, with each part down."""

import io
import json
import shlex
from dataclasses import replace
from typing import Any

import pytest
from cluster_fakes import (
    OLDER,
    RELEASE,
    TIERS,
    all_queues,
    all_servers,
    broker_cluster,
    drained_release,
    facts,
    gone,
    outdated,
    queue,
    said,
    statistics,
    tiers,
    worker_release,
)
from cluster_fakes import (
    inventory as plain_inventory,
)
from finding_checks import codes, finding
from rich.console import Console

from bulkhead.cluster import rabbitmq
from bulkhead.cluster.connections import Result
from bulkhead.config.inventory import Host
from bulkhead.errors import RefusedError
from bulkhead.status import queue_screen as command
from bulkhead.status.facts import probe_hosts
from bulkhead.status.host_facts import Facts, HostFacts
from bulkhead.status.render import render
from bulkhead.status.report import DEGRADED, HEALTHY, OUTAGE, View
from bulkhead.status.tiers.brokers.queues import stuck
from bulkhead.status.view import view

LIMIT = 70


def see(gathered: Facts) -> View:
    return view(tiers(), gathered)


def nodes(**changes: Any) -> dict[str, HostFacts]:
    """The brokers, as all of them see the cluster."""
    healthy = facts(TIERS).nodes
    return {name: replace(healthy[name], broker=broker_cluster(name, **changes)) for name in TIERS["brokers"]}


def broker_facts(**changes: Any) -> Facts:
    return facts(TIERS, **nodes(**changes))


def shown(seen: View) -> str:
    output = io.StringIO()
    render(seen, Console(file=output, width=80, highlight=False))
    return output.getvalue()


def table(seen: command.View) -> str:
    output = io.StringIO()
    Console(file=output, width=80, highlight=False).print(command.shown(seen), crop=False)
    return output.getvalue()


# --- stuck queues -------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("found", "cause", "outage"),
    [
        (queue("q"), None, False),
        (queue("q", ready=500, unacked=4, backlog_seconds=600, silent_seconds=0), None, False),
        # A long task blocks the queue, but is within its limit.
        (queue("q", ready=3, unacked=2, backlog_seconds=129, silent_seconds=129), None, False),
        (queue("q", unacked=2, held_seconds=LIMIT + 60, silent_seconds=LIMIT + 60), "held", False),
        # After a quiet hour a task has just started.
        (queue("q", unacked=2, held_seconds=5, silent_seconds=600), None, False),
        # A message that has just arrived.
        (queue("q", ready=1, backlog_seconds=0, silent_seconds=600), None, False),
        (queue("q", ready=1, backlog_seconds=30, silent_seconds=600), "idle", False),
        (queue("q", ready=1, backlog_seconds=600, silent_seconds=10), None, False),
        (queue("q", consumers=0), "no_consumer", True),
        (queue("q", consumers=0, ready=7), "no_consumer", True),
        (queue("q", online=("mq1",), consumers=0), "no_majority", True),
        # Missing figures from a broker do not make the queue count as stuck.
        (queue("q", ready=1, consumers=None, backlog_seconds=None, silent_seconds=None), None, False),
    ],
)
def test_stuck_queue_detection(found: rabbitmq.Queue, cause: str | None, outage: bool) -> None:
    verdict = stuck(found, LIMIT)
    assert (verdict.cause if verdict else None) == cause
    assert verdict is None or verdict.outage == outage


# --- healthy ------------------------------------------------------------------------------------------------


def test_healthy_cluster_has_no_findings() -> None:
    seen = see(facts(TIERS))
    assert seen.findings == ()
    assert seen.exit_code == HEALTHY
    text = shown(seen)
    for expected in ("BROKERS", "QUEUES", "WORKERS", "default, mail", "active", "standby", "HEALTHY"):
        assert expected in text
    assert seen.scheduler == "worker1"
    assert json.loads(json.dumps(seen.data()))["queues"][0]["name"] == "default"


def test_a_cluster_without_these_tiers_shows_nothing_of_them() -> None:
    text = shown(view(plain_inventory(), facts()))
    for expected in ("BROKERS", "QUEUES", "WORKERS"):
        assert expected not in text
    with pytest.raises(RefusedError, match="no brokers"):
        command.see(plain_inventory(), None)  # type: ignore[arg-type]  # unused


def test_the_screen_fits_80_columns() -> None:
    busy = all_queues(
        default={"ready": 123456, "unacked": 16, "in_per_second": 1234.5, "out_per_second": 12.0}
    )
    for text in (
        shown(see(broker_facts(queues=busy))),
        table(command.view(tiers(), broker_facts(queues=busy))),
    ):
        assert max(len(line) for line in text.splitlines()) <= 80
        assert "growing" in text


# --- brokers ------------------------------------------------------------------------------------------------


def test_unreachable_broker_is_one_finding_and_another_reports() -> None:
    two = nodes(
        mq1={"running": False},
        queues=tuple(replace(declared, online=("mq2", "mq3")) for declared in all_queues()),
    )
    seen = see(facts(TIERS, **{**two, "mq1": gone("mq1")}))
    assert codes(seen) == [("host_unreachable", "mq1")]
    text = shown(seen)
    assert "unreachable" in text
    assert "no, needed by default, mail, dead_letters" in " ".join(text.split())
    assert command.view(tiers(), facts(TIERS, **{**two, "mq1": gone("mq1")})).reported_by == "mq2"


def test_stopped_broker_is_a_finding() -> None:
    two = nodes(mq1={"running": False})
    stopped = replace(two["mq1"], broker=None, services={"rabbitmq-server.service": "inactive"})
    seen = see(facts(TIERS, **{**two, "mq1": stopped}))
    assert finding(seen, "service_stopped", "mq1", "rabbitmq-server.service").hint.endswith(
        "sudo systemctl start rabbitmq-server.service"
    )
    assert seen.exit_code == DEGRADED


def test_hung_broker_is_a_finding() -> None:
    silent = replace(nodes()["mq2"], broker=None, metrics=None, unknown={"members": "no answer within 2.5 s"})
    hint = finding(see(facts(TIERS, mq2=silent)), "broker_unresponsive", "mq2", "2.5 s").hint
    assert "bulkhead logs" in hint


def test_partitioned_broker_is_a_finding() -> None:
    apart = nodes(mq3={"running": False})
    apart["mq3"] = replace(
        apart["mq3"], broker=broker_cluster("mq3", mq1={"running": False}, mq2={"running": False})
    )
    assert finding(see(facts(TIERS, **apart)), "broker_partitioned", "mq3")


@pytest.mark.parametrize(
    ("changes", "expected", "hint", "outage"),
    [
        ({"mq2": {"drained": True}}, ("broker_drained", "mq2"), "rabbitmq-member revive", False),
        ({"mq2": {"memory_alarm": True}}, ("broker_memory_alarm", "mq2"), "memory_breakdown", True),
        ({"mq2": {"disk_alarm": True}}, ("broker_disk_alarm", "mq2"), "df -h", True),
        (
            {"queues": all_queues(mail={"online": ("mq1", "mq2")})},
            ("queue_replica_down", "mail", "mq3"),
            "quorum_status",
            False,
        ),
        (
            {"queues": all_queues(mail={"online": ("mq1",)}, default={"online": ("mq1",)})},
            ("queue_no_quorum", "default,mail"),
            "systemctl status",
            True,
        ),
    ],
)
def test_broker_faults(changes: dict[str, Any], expected: tuple[str, ...], hint: str, outage: bool) -> None:
    problem = finding(see(broker_facts(**changes)), *expected)
    assert hint in problem.hint
    assert problem.outage == outage


@pytest.mark.parametrize("listens", [True, False])  # its watch closes the listeners after some seconds
def test_majority_view_wins_in_a_partition(listens: bool) -> None:
    off = {"running": False}
    two = {name: broker_cluster(name, all_queues(), mq1=off) for name in ("mq2", "mq3")}
    healthy = facts(TIERS).nodes
    partitioned = {name: replace(healthy[name], broker=seen) for name, seen in two.items()}
    if listens:
        partitioned["mq1"] = replace(healthy["mq1"], broker=broker_cluster("mq1", mq2=off, mq3=off))
    else:
        refused = {"members": "Connection refused"}
        partitioned["mq1"] = replace(healthy["mq1"], broker=None, metrics=None, unknown=refused)
    seen = see(facts(TIERS, **partitioned))
    assert [broker.state for broker in seen.brokers] == ["not in the cluster", "running", "running"]
    assert codes(seen) == [("broker_partitioned", "mq1")]


def test_lost_broker_quorum_is_an_outage() -> None:
    silent = {name: gone(name) for name in ("mq1", "mq2", "mq3")}
    seen = see(facts(TIERS, **silent))
    # The workers still consume from the brokers, so only this command is cut off or slow.
    assert not finding(seen, "all_brokers_unreachable", "example").outage
    assert seen.exit_code == DEGRADED
    statuses = {unit: "no broker: does not consume" for unit in said() if "queue" in unit}
    lost = {
        name: HostFacts(name, failed_units=(), release=worker_release(status_texts={**said(), **statuses}))
        for name in TIERS["workers"]
    }
    seen = see(facts(TIERS, **silent, **lost))
    assert finding(seen, "broker_no_quorum", "example").outage
    assert "?" in shown(seen)
    assert seen.exit_code == OUTAGE
    single = nodes(mq1={"running": False}, mq2={"running": False})
    assert finding(
        see(facts(TIERS, **{**silent, "mq3": single["mq3"]})), "broker_no_quorum", "example", "1 of 3"
    ).outage


def test_stale_replica_report_is_no_finding() -> None:
    gathered = facts(TIERS, **outdated(facts(TIERS).nodes))
    for seen in (see(gathered), command.view(tiers(), gathered)):
        assert seen.findings == ()
        assert [broker.needed_by for broker in seen.brokers] == [(), (), ()]
        assert {row.state for row in seen.queues} == {"idle", "empty"}


@pytest.mark.parametrize("critical", [None, frozenset({"mail"})])
def test_stale_replica_report_counts_unless_every_broker_refutes_it(critical: frozenset[str] | None) -> None:
    seen = see(facts(TIERS, **outdated(facts(TIERS).nodes, mq3=critical)))
    assert finding(seen, "queue_no_quorum", "mail").outage


def frozen(*leading: rabbitmq.Queue) -> Facts:
    """mq1 has just frozen, and the others' management interfaces wait for it."""
    waiting = {
        name: replace(facts(TIERS).nodes[name], broker=None, unknown={"members": "no answer within 2.5 s"})
        for name in ("mq2", "mq3")
    }
    waiting["mq2"] = replace(waiting["mq2"], metrics=rabbitmq.Metrics((), leading))
    waiting["mq3"] = replace(waiting["mq3"], metrics=rabbitmq.Metrics(("memory",), ()))
    return facts(TIERS, mq1=gone("mq1"), **waiting)


def test_metrics_are_the_fallback_while_a_broker_is_frozen() -> None:
    lead = rabbitmq.Queue("default", "unknown", ready=4, unacked=2, consumers=2)
    seen = see(frozen(lead))
    assert [broker.state for broker in seen.brokers] == ["unreachable", "running", "running"]
    assert [broker.needed_by for broker in seen.brokers] == [None, None, None]
    rows = {row.name: (row.ready, row.unacked, row.consumers, row.state) for row in seen.queues}
    # The queue that the frozen one led has no leader, and nobody knows its depth.
    assert rows == {"default": (4, 2, 2, "waits"), "mail": (None, None, None, "no leader yet")}
    assert codes(seen) == [("broker_memory_alarm", "mq3"), ("host_unreachable", "mq1")]


def test_hung_management_api_is_a_finding() -> None:
    silent = replace(nodes()["mq2"], broker=None, unknown={"members": "no answer within 2.5 s"})
    assert finding(see(facts(TIERS, mq2=silent)), "broker_api_unresponsive", "mq2")


def test_larger_depth_wins_when_metrics_disagree() -> None:
    by_broker = {
        name: rabbitmq.Metrics((), (rabbitmq.Queue("q", "unknown", ready=ready, unacked=0),))
        for name, ready in (("mq1", 0), ("mq2", 7))
    }
    cluster = rabbitmq.from_metrics(by_broker)
    assert cluster is not None
    assert [queue.ready for queue in cluster.queues or ()] == [7]


def at_the_load_balancers(**health: str) -> dict[str, HostFacts]:
    healthy = facts(TIERS).nodes
    changed = [
        replace(server, health=health[server.name]) if server.name in health else server
        for server in all_servers(TIERS)
    ]
    return {"lb1": replace(healthy["lb1"], haproxy=statistics(changed))}


def test_healthy_broker_marked_down_is_misrouted() -> None:
    seen = see(facts(TIERS, **at_the_load_balancers(mq2="down")))
    assert finding(seen, "broker_misrouted", "mq2", "down on lb1, up on lb2")
    away = {**nodes(mq2={"running": False}), "mq2": gone("mq2"), **at_the_load_balancers(mq2="down")}
    assert codes(see(facts(TIERS, **away))) == [("host_unreachable", "mq2")]


# --- queues -------------------------------------------------------------------------------------------------


def test_queue_without_consumers_is_an_outage() -> None:
    seen = see(broker_facts(queues=all_queues(mail={"consumers": 0, "ready": 5})))
    problem = finding(seen, "queue_no_consumer", "mail", "5 messages")
    assert problem.outage
    assert "forge-queue-mail@*" in problem.hint


def test_hint_names_one_drained_worker() -> None:
    empty = nodes(queues=all_queues(mail={"consumers": 0}, default={"consumers": 0}))
    both = {name: HostFacts(name, failed_units=(), release=drained_release()) for name in TIERS["workers"]}
    seen = see(facts(TIERS, **empty, **both))
    assert finding(seen, "queue_no_consumer", "mail").hint == "bulkhead undrain worker1"


def test_a_queue_that_was_never_declared() -> None:
    rest = tuple(declared for declared in all_queues() if declared.name != "mail")
    assert finding(see(broker_facts(queues=rest)), "queue_missing", "mail").outage
    # Before the first release nobody could have declared it.
    bare = {
        name: replace(node, release=replace(node.release, current=None))
        for name, node in facts(TIERS).nodes.items()
        if node.release
    }
    seen = see(facts(TIERS, **nodes(queues=rest), **bare))
    assert "queue_missing" not in dict(codes(seen))


def test_dead_letters_are_a_finding() -> None:
    seen = see(broker_facts(queues=all_queues(dead_letters={"ready": 2})))
    problem = finding(seen, "queue_dead_letters", "dead_letters", "2 messages")
    assert not problem.outage
    assert problem.hint == "bulkhead dead-letters"
    assert "REVIEW" in shown(seen)


def test_unlisted_queues_are_shown_unless_empty() -> None:
    more = (
        queue("old", ready=1),
        queue("reply", kind="classic", members=(), online=()),
        queue("left", kind="classic", members=(), online=(), ready=3),
    )
    seen = see(broker_facts(queues=(*all_queues(), *more)))
    assert [row.name for row in seen.queues] == ["default", "mail", "dead_letters", "old", "left"]


def test_tasks_that_are_not_due_are_no_finding() -> None:
    more = (queue("celery_delayed_900s.mail", ready=5, consumers=0), queue("celery_delayed_3", consumers=0))
    seen = see(broker_facts(queues=(*all_queues(), *more)))
    assert not seen.findings
    assert [(row.name, row.kind) for row in seen.queues[3:]] == [("celery_delayed_900s.mail", "delayed")]


def test_receipts_of_a_dead_worker_are_not_a_stuck_queue() -> None:
    receipts = queue("celery_running.mail.app1.0", ready=2, consumers=0)
    seen = see(broker_facts(queues=(*all_queues(), receipts)))
    assert (list(seen.findings), list(seen.queues[3:])) == ([], [])


def test_2000_unlisted_queues_are_one_finding_and_a_short_table() -> None:
    more = (queue(f"tenant{number}", ready=number + 1, consumers=0) for number in range(2000))
    seen = see(broker_facts(queues=(*all_queues(), *more)))
    assert [finding.code for finding in seen.findings] == ["queue_unlisted"]
    assert len(seen.queues) == 2003
    assert "tenant1999" in shown(seen)
    assert len(shown(seen).splitlines()) < 70


def test_depths_that_were_not_requested_come_from_the_metrics() -> None:
    uncounted = (queue(name, counted=False) for name in ("led", "leaderless"))
    known = broker_facts(queues=(*all_queues(), *uncounted))
    leader = replace(known.nodes["mq2"], metrics=rabbitmq.Metrics((), (queue("led", ready=7),)))
    seen = see(replace(known, nodes={**known.nodes, "mq2": leader}))
    assert [(row.name, row.ready) for row in seen.queues[3:]] == [("led", 7), ("leaderless", None)]


def test_table_shows_rates_and_age() -> None:
    rows = all_queues(
        default={
            "ready": 9, "unacked": 4, "in_per_second": 2.0, "out_per_second": 0.0,
            "backlog_seconds": 60, "silent_seconds": 45,
        }
    )  # fmt: skip
    text = table(command.view(tiers(), broker_facts(queues=rows)))
    line = next(line.split() for line in text.splitlines() if line.strip().startswith("default"))
    assert line == ["default", "9", "4", "2", "2.0", "0.0", "over", "45", "s", "growing"]
    assert "as seen by mq1" in text


# --- workers ------------------------------------------------------------------------------------------------


def worker(**changes: Any) -> Facts:
    return facts(TIERS, worker2=HostFacts("worker2", failed_units=(), release=worker_release(**changes)))


def test_drained_host_names_the_operator() -> None:
    seen = see(facts(TIERS, worker2=HostFacts("worker2", failed_units=(), release=drained_release())))
    problem = finding(seen, "worker_drained", "worker2", "ann@desk", "2026-11-22T20:00:00Z")
    assert problem.hint == "bulkhead undrain worker2"
    assert "DRAINED by ann@desk" in shown(seen)


@pytest.mark.parametrize(
    ("changes", "code", "value"),
    [
        (
            {"queues": {"default": {RELEASE: "activating/start"}, "mail": {RELEASE: "active/running"}}},
            "worker_down",
            "activating/start",
        ),
        (
            {
                "status_texts": {
                    **said(),
                    f"forge-queue-mail@{RELEASE}.service": "no broker: does not consume mail",
                }
            },
            "worker_disconnected",
            "mail",
        ),
        ({"beat": {"beat": {}}}, "scheduler_down", "worker2"),
    ],
)
def test_worker_faults(changes: dict[str, Any], code: str, value: str) -> None:
    assert "bulkhead logs" in finding(see(worker(**changes)), code, "worker2", value).hint


def test_hint_for_stopped_worker_is_undrain() -> None:
    seen = see(worker(queues={"default": {RELEASE: "active/running"}, "mail": {}}))
    assert finding(seen, "worker_down", "worker2", "queue mail").hint == "bulkhead undrain worker2"


def test_worker_release_mismatch_is_a_finding() -> None:
    running = {OLDER: "active/running"}
    old = worker(
        current=OLDER,
        queues={"default": running, "mail": running},
        beat={"beat": running},
        status_texts=said(OLDER),
    )
    assert finding(see(old), "worker_release_mismatch", "worker2").hint == "bulkhead deploy"


def test_standbys_report_an_unreachable_scheduler() -> None:
    assert see(facts(TIERS, worker1=gone("worker1"))).scheduler == "worker1"


def test_scheduler_of_previous_release_counts() -> None:
    beat = {"forge-beat@" + OLDER + ".service": "holds the lease with token 9"}
    queues = {unit: text for unit, text in said().items() if "-queue-" in unit}
    assert see(worker(status_texts=queues | beat)).scheduler == "worker2"


def test_higher_fencing_token_wins() -> None:
    seen = see(worker(status_texts=said(scheduler="holds the lease with token 9")))
    assert seen.scheduler == "worker2"


def test_timed_out_worker_may_hold_the_lease() -> None:
    silent = HostFacts("worker1", failed_units=(), late={"release": 2.5})
    quiet = HostFacts("worker2", failed_units=(), release=worker_release(status_texts=said(scheduler="")))
    seen = see(facts(TIERS, worker1=silent, worker2=quiet))
    assert seen.scheduler is None
    assert codes(seen) == [("host_timeout", "worker1")]


def test_inactive_scheduler_is_a_finding() -> None:
    nobody = {
        name: HostFacts(
            name, failed_units=(), release=worker_release(status_texts=said(scheduler="etcd does not answer"))
        )
        for name in TIERS["workers"]
    }
    seen = see(facts(TIERS, **nobody))
    assert seen.scheduler is None
    assert finding(seen, "scheduler_inactive", "example")


def test_refused_broker_login_is_the_only_cause() -> None:
    statuses = {unit: "no broker: does not consume" for unit in said() if "queue" in unit}
    refusal = {"broker_login": "ACCESS_REFUSED - Login was refused"}
    refused = {
        name: replace(node, refused=refusal, release=worker_release(status_texts={**said(), **statuses}))
        for name, node in facts(TIERS).nodes.items()
        if name in TIERS["workers"]
    }
    empty = {"consumers": 0, "ready": 3}
    seen = see(facts(TIERS, **nodes(queues=all_queues(mail=empty)), **refused))
    assert {problem.hint for problem in seen.findings} == {"bulkhead converge"}
    assert finding(seen, "broker_login_refused", "worker1,worker2", "ACCESS_REFUSED").outage


# --- queues that the description lacks ----------------------------------------------------------------------


@pytest.mark.parametrize(("ready", "consumers", "found"), [(2, 0, True), (2, 1, False), (0, 0, False)])
def test_unlisted_queue_without_consumers_is_a_finding(ready: int, consumers: int, found: bool) -> None:
    """The default queue of a Celery application that names no queue."""
    celery = queue("celery", ready=ready, consumers=consumers)
    seen = see(broker_facts(queues=(*all_queues(), celery)))
    assert codes(seen) == [("queue_unlisted", "celery")] * found
    assert seen.exit_code == (DEGRADED if found else HEALTHY)


# --- bulkhead queues ----------------------------------------------------------------------------------------


def of_brokers_and_workers(gathered: Facts) -> Facts:
    """The facts that the command collects."""
    asked = {*TIERS["brokers"], *TIERS["workers"]}
    return replace(
        gathered, responses={}, nodes={name: node for name, node in gathered.nodes.items() if name in asked}
    )


def test_queues_command_agrees_with_status() -> None:
    gathered = frozen(rabbitmq.Queue("default", "unknown", ready=4, unacked=2, consumers=2))
    seen = command.view(tiers(), of_brokers_and_workers(gathered))
    assert seen.findings == see(gathered).findings
    assert seen.exit_code == OUTAGE
    text = table(seen)
    assert "as seen by mq2" in text
    assert "mq1 cannot be reached" in text
    assert "mq3 is low on memory" in text


def test_queues_command_on_a_healthy_cluster() -> None:
    seen = command.view(tiers(), of_brokers_and_workers(facts(TIERS)))
    assert seen.exit_code == HEALTHY
    assert json.loads(json.dumps(seen.data()))["told_by"] == "mq1"
    assert "HEALTHY" in table(seen)


class Wire:
    """Records the data sent to hosts, and returns nothing that can be parsed."""

    def __init__(self) -> None:
        self.sent: dict[str, tuple[str, str]] = {}

    def run(self, host: Host, command: str, *, input: str, **_options: Any) -> Result:
        self.sent[host.name] = (command, input)
        return Result('{"parts": {}, "errors": {}}', "", 0)

    def map_hosts(self, hosts: list[Host], function: Any, **_options: Any) -> dict[str, Any]:
        return {host.name: function(host) for host in hosts}


def test_password_is_sent_only_to_brokers_and_not_in_arguments() -> None:
    environment = tiers(rabbitmq_operator_password="a-secret-word")
    wire: Any = Wire()
    probe_hosts(environment, wire, list(environment.everyone.values()))
    assert not [host for host, (command, _) in wire.sent.items() if "a-secret-word" in command]
    assert {host for host, (_, program) in wire.sent.items() if "a-secret-word" in program} == set(
        TIERS["brokers"]
    )
    command, _ = wire.sent["mq1"]
    asked = json.loads(shlex.split(command)[-1])
    assert asked["virtual_host"] == "forge"
    assert asked["history"] == [600, 10]
