"""Every fault delivers its own alert within its stated time, and operations deliver none.

Independent faults are injected together, because each alert takes minutes.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext

import pytest

from bulkhead.cluster import lock
from bulkhead.cluster.connections import Connections
from bulkhead.cluster.etcd import Etcd
from bulkhead.cluster.monitors import monitors_of
from bulkhead.operations.skeleton.containers import Nodes
from bulkhead.operations.skeleton.machine import STARTED
from scripts.alert_reference import PIPELINE_SECONDS, alerts
from tests.alert_faults import (
    Fault,
    assert_series_exist,
    commands,
    failing_view,
    full_disk,
    injected,
    inventory,
    late,
    query,
    row,
    sql,
    wait_until_clear,
)
from tests.lab_operator import RECOVERY_SECONDS, STATE, bulkhead, findings, healthy_status, on
from tests.load import Load
from tests.scenario import wait_until
from tests.webhook import Webhook

BALANCERS, SERVERS, DATABASES = ("lb1", "lb2"), ("app1", "app2"), ("db1", "db2", "db3")
CACHES, MONITORS = ("db1", "db2"), ("builder1", "app2")
POOL = "'journal-web@*.service'"
GRACE_SECONDS = 120  # docs/alerts.md, "During operations"
HEARTBEAT_STOPS_SECONDS = 90
HEARTBEAT_INTERVAL_SECONDS = 30


def stopped(hosts: Sequence[str], unit: str) -> AbstractContextManager[None]:
    # Without blocking, because members of a cluster wait for each other.
    return commands(hosts, f"systemctl stop {unit}", f"systemctl start --no-block {unit}")


def frozen(hosts: Sequence[str], unit: str, whom: str = "main") -> AbstractContextManager[None]:
    kill = f"systemctl kill --kill-whom={whom} {unit} --signal"
    return commands(hosts, f"{kill} STOP", f"{kill} CONT")


def stopped_services(pattern: str) -> AbstractContextManager[None]:
    return commands(SERVERS, f"systemctl stop '{pattern}'", "/usr/local/lib/bulkhead/release ensure")


@contextmanager
def killed(host: str) -> Iterator[None]:
    nodes = Nodes(inventory().variables["lab_name"])
    nodes.kill(host)
    try:
        yield
    finally:
        nodes.heal()


@contextmanager
def broker_without_disk_space(host: str) -> Iterator[None]:
    limit = on(host, "rabbitmqctl eval 'rabbit_disk_monitor:get_disk_free_limit().'")
    with commands([host], *(f"rabbitmqctl set_disk_free_limit {size}" for size in (10**15, limit))):
        yield


@contextmanager
def stopped_backups(primary: str) -> Iterator[None]:
    with stopped(["builder1"], "pgbackrest"):
        for _ in range(2):  # as on a database in use, WAL is waiting at the next check
            sql(primary, "SELECT pg_logical_emit_message(false, 'test', ''), pg_switch_wal()")
        yield


def wrong_password(host: str) -> AbstractContextManager[None]:
    edit = """sed -i --follow-symlinks -E 's/^(DATABASE_PASSWORD="){}/\\1{}/' /etc/journal/environment"""
    return commands([host], edit.format("", "wrong"), edit.format("wrong", ""))


def primary_and_standbys() -> list[str]:
    leader = healthy_status()["database"]["leader"]
    return sorted(DATABASES, key=lambda host: host != leader)


@pytest.fixture
def recovery() -> Iterator[None]:
    """After faults that include a load balancer, whose VIPs do not move back by themselves."""
    yield

    def has_recovered() -> bool:
        return {code for code, _ in findings()} <= {"vip_failed_over"}

    wait_until(has_recovered, 2 * RECOVERY_SECONDS, "the cluster has recovered", poll_seconds=5)
    bulkhead("lb.failback", "--yes", "--drain-deadline=2")
    healthy_status()


def test_rules_select_series_that_exist() -> None:
    with Connections() as connections:
        monitor = monitors_of(inventory(), connections)[0]
        groups = monitor.prometheus("rules")["groups"]
    wait_until_clear(lambda labels: labels["alertname"] in ("MetricsMissing", "CollectorFailing"))
    assert_series_exist("monitors")
    healthy = {rule["name"] for group in groups for rule in group["rules"] if rule["health"] == "ok"}
    assert alerts().keys() - healthy == set()
    assert query("node_textfile_scrape_error == 1") == []


def is_firing(labels: Mapping[str, str]) -> bool:
    """Ignores this machine's disk, which every host of the lab reports."""
    return labels["alertstate"] == "firing" and labels.get("code", "") not in ("", "disk_space_low")


@pytest.mark.step(name="upkeep")
def test_deploy_and_patch_deliver_nothing(load: Load) -> None:
    wait_until_clear(is_firing)
    webhook = Webhook()
    (STATE / "journal/journal/changed.py").write_text(f"AT = {time.time()}\n")
    with load.counted("deploy") as deploy:
        bulkhead("deploy", "--yes", "--bake=0")
    boots = {host: on(host, STARTED) for host in inventory().everyone}
    with load.counted("patch with a reboot of every host") as patch:
        bulkhead("patch", "--reboot", "--yes", "--drain-deadline=5")
    healthy_status()
    assert [host for host in boots if on(host, STARTED) == boots[host]] == []
    wait_until_clear(lambda labels: labels["alertname"] == "OperationRunning" or is_firing(labels))
    firing = f'last_over_time(ALERTS{{alertstate="firing"}}[{time.time() - webhook.started:.0f}s])'
    print("Fired meanwhile:", *sorted({labels["alertname"] for labels in query(firing)}))
    assert [alert.labels for alert in webhook.alerts() if alert.status == "firing"] == []
    finished = query("bulkhead_operation_end_timestamp_seconds")
    assert {"deploy", "patch"} <= {labels["operation"] for labels in finished}
    assert deploy.failed + patch.failed == []
    # Both load balancers have rebooted, and count requests again.
    counting = query("sum by (host) (rate(bulkhead_requests_total[1m])) > 0")
    assert {labels["host"] for labels in counting} == set(BALANCERS)


@pytest.mark.step(name="faults")
@pytest.mark.usefixtures("recovery")
def test_faults_of_every_tier_deliver_their_alerts() -> None:
    primary, standby, other = primary_and_standbys()
    read_only = commands(["app1"], *(f"chmod u{sign}w /srv/volumes/volume1" for sign in "-+"))
    drained = commands([other], "rabbitmq-upgrade drain", "rabbitmq-upgrade revive")
    faults = [
        failing_view(primary, "entries_row", "/rows", "web"),
        Fault("the backup repository stops", "BackupFailing", stopped_backups(primary)),
        Fault("a monitor's Prometheus freezes", "MonitorUnresponsive", frozen(["app2"], "prometheus")),
        Fault(
            "a single process stops everywhere", "ProcessInactive", stopped_services("journal-process-beat@*")
        ),
        Fault("a queue's workers stop", "QueueNoConsumer", stopped_services("journal-queue-default@*")),
        Fault("the same, for one host", "WorkerDown", nullcontext(), host="app1"),
        Fault("a host has a wrong password", "DatabaseLoginRefused", wrong_password("app1"), host="app1"),
        Fault("a volume refuses writes", "VolumeWriteFailed", read_only, volume="volume1"),
        Fault("an application server freezes", "ServerDown", frozen(["app1"], POOL, "all"), host="app1"),
        Fault("a standby's Patroni freezes", "PatroniUnresponsive", frozen([other], "patroni"), host=other),
        Fault("a member of etcd freezes", "EtcdMemberUnhealthy", frozen([standby], "etcd"), host=standby),
        Fault("a broker is left drained", "BrokerUnresponsive", drained, host=other),
        Fault(
            "a broker is short of disk", "BrokerDiskAlarm", broker_without_disk_space(primary), host=primary
        ),
        Fault("both caches stop", "CacheNoPrimary", stopped(CACHES, "valkey-server")),
        Fault("the same, for one host", "ServiceStopped", nullcontext(), unit="valkey-server.service"),
        Fault(
            "bulkhead-metrics stops",
            "MetricsMissing",
            stopped(["builder1"], "bulkhead-metrics"),
            host="builder1",
        ),
        full_disk("app1"),
    ]
    # Afterwards, because HostDown would stand for the view's failures.
    dead_host = [Fault("a load balancer loses power", "HostDown", killed("lb2"), host="lb2")]
    with injected(faults) as results, injected(dead_host) as later_results:
        assert late([*results, *later_results]) == []


@contextmanager
def controller_that_dies() -> Iterator[None]:
    """Holds the lock during the block, and then leaves it to expire."""
    with Connections() as connections:
        stop = threading.Event()
        keeper = threading.Thread(
            target=lock.take(Etcd(inventory(), connections), "patch").keep, args=(stop,)
        )
        keeper.start()
        try:
            yield
        finally:
            stop.set()
            keeper.join()


@pytest.mark.step(name="faults")
@pytest.mark.usefixtures("recovery")
def test_outages_are_delivered_during_an_operation_and_warnings_after_it() -> None:
    primary, *standbys = primary_and_standbys()
    outages = [
        Fault("every PostgreSQL stops", "PostgresNoPrimary", stopped([*standbys, primary], "patroni")),
        Fault("two of three brokers stop", "BrokerNoQuorum", stopped(standbys, "rabbitmq-server")),
        Fault("every application server freezes", "PoolDown", frozen(SERVERS, POOL, "all"), pool="web"),
        Fault("the same, from outside", "EndpointFailing", nullcontext()),
        Fault("every keepalived stops", "VIPUnassigned", stopped(BALANCERS, "keepalived")),
    ]
    wait_until_clear(lambda labels: labels["alertname"] == "ServiceStopped")
    webhook = Webhook()
    with ExitStack() as faults:
        with controller_that_dies():
            results = faults.enter_context(injected(outages))
        died = time.time()
        assert query('ALERTS{alertname="ServiceStopped", alertstate="firing"}')
        assert [
            alert for alert in webhook.alerts() if alert.status == "firing" and "operations" in alert.labels
        ] == []

        # Only now, because the loss of etcd would end the suppression too.
        limit = lock.LEASE_SECONDS + PIPELINE_SECONDS
        wait_until(lambda: not query("bulkhead_operation_running"), limit, "the lock expires", poll_seconds=5)
        quorum = Fault("two of three etcd members stop", "EtcdNoQuorum", stopped(standbys, "etcd"))
        results += faults.enter_context(injected([quorum]))
        limit = GRACE_SECONDS + PIPELINE_SECONDS
        seconds = webhook.wait_for("service_stopped", limit).time - died
        print(row("the operation's controller dies", "ServiceStopped", seconds, limit))
    assert seconds <= limit
    assert late(results) == []


@pytest.mark.step(name="faults")
def test_heartbeat_stops_with_prometheus(webhook: Webhook) -> None:
    def silent_seconds() -> float:
        return time.time() - webhook.heartbeats()[-1]

    wait_until(webhook.heartbeats, 2 * HEARTBEAT_INTERVAL_SECONDS, "a heartbeat", poll_seconds=3)
    with stopped(MONITORS, "prometheus"):
        start = time.time()
        limit = HEARTBEAT_STOPS_SECONDS + 2 * HEARTBEAT_INTERVAL_SECONDS
        wait_until(
            lambda: silent_seconds() > 2 * HEARTBEAT_INTERVAL_SECONDS, limit, "silence", poll_seconds=3
        )
        seconds = max(0, webhook.heartbeats()[-1] - start)
    print(row("both Prometheus servers stop", "Heartbeat stops", seconds, HEARTBEAT_STOPS_SECONDS))
    assert seconds <= HEARTBEAT_STOPS_SECONDS
    wait_until(lambda: silent_seconds() < HEARTBEAT_INTERVAL_SECONDS, 120, "a heartbeat", poll_seconds=3)
