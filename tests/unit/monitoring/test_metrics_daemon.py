"""bulkhead-metrics.service: how it runs its collectors, and what they derive from their probes."""

import json
import os
import pwd
import ssl
import subprocess
import threading
import time
from collections.abc import Iterable, Iterator
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from bulkhead.cluster import ledger, lock
from bulkhead.node.application import probe as application_probe
from bulkhead.node.databases import probe
from bulkhead.node.etcd_gateway import EtcdError, decode, encode
from bulkhead.node.metrics import application, backups, commands, hosts, operations, outage, volumes
from bulkhead.node.metrics.commands import Collector
from bulkhead.node.metrics.gauges import Sample, gauge, render
from bulkhead.node.metrics.queues import Backlog
from bulkhead.node.probes import node
from bulkhead.node.release.host import ApplicationHost
from tests.certificates import redated

DAY = 86400


def values(samples: Iterable[Sample]) -> dict[str, float]:
    """By the name and the values of the labels."""
    return {" ".join([sample.name, *sample.labels.values()]): sample.value for sample in samples}


# The daemon


def test_hanging_and_failing_collectors_hide_no_other(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    release, runs = threading.Event(), []

    def hangs_later(_settings: Any) -> list[Sample]:
        runs.append(1)
        if len(runs) > 1:
            release.wait()
        return [gauge("cache_primary", 1)]

    collectors = [
        Collector("hangs", hangs_later, 15, {}),
        Collector("fails", lambda settings: settings["missing"], 15, {}),
        Collector("works", lambda _: [gauge("worker_drained", 0)], 15, {}),
    ]
    assert "bulkhead_cache_primary 1.0" in commands.collect(collectors, 0)
    monkeypatch.setattr(commands, "WAIT_SECONDS", 0.05)
    assert "bulkhead_cache_primary 1.0" in commands.collect(collectors, 15)
    text = commands.collect(collectors, 60)
    release.set()
    assert "bulkhead_cache_primary" not in text
    assert "bulkhead_worker_drained 0.0" in text
    for name, is_up in (("hangs", 0.0), ("fails", 0.0), ("works", 1.0)):
        assert f'bulkhead_collector_up{{collector="{name}"}} {is_up}' in text
    assert len(runs) == 2, "no second thread beside one that hangs"
    assert capsys.readouterr().err.count("collector fails failed") == 1


def test_collector_runs_at_its_own_interval() -> None:
    runs: list[float] = []
    collector = Collector("slow", lambda _: runs.append(now) or [], 60, {})
    for now in (0, 15.1, 30, 44.9, 59.9, 75):
        commands.collect([collector], now)
    assert runs == [0, 59.9]


def test_only_collectors_with_settings_run() -> None:
    assert [collector.name for collector in commands.enabled({"cache": {}, "vips": None})] == ["cache"]


def test_file_that_cannot_be_replaced_is_removed(tmp_path: Path) -> None:
    file = tmp_path / "metrics.prom"
    commands.publish(file, "old")
    (tmp_path / f".metrics.prom.{os.getpid()}.new").mkdir()
    commands.publish(file, "new")
    assert not file.exists()


def test_text_has_each_header_and_series_once() -> None:
    samples = [gauge("unit_failed", 1, unit=unit) for unit in ('a"\nb', "c", "c")]
    assert render(samples).splitlines()[2:] == [
        r'bulkhead_unit_failed{unit="a\"\nb"} 1.0',
        'bulkhead_unit_failed{unit="c"} 1.0',
    ]


# Operations


class FakeEtcd:
    def __init__(self) -> None:
        self.keys: dict[str, dict[str, str]] = {}
        self.logins = self.values_read = 0
        self.refuses = False

    def sign_in(self, _user: str, _password: str) -> None:
        self.logins += 1

    def call(self, _path: str, key: str, range_end: str = "", keys_only: bool = False) -> dict[str, Any]:
        if self.refuses:
            raise EtcdError("invalid auth token")
        end = decode(range_end) or decode(key) + "\0"
        pairs = [pair for name, pair in sorted(self.keys.items()) if decode(key) <= name < end]
        self.values_read += 0 if keys_only else len(pairs)
        return {"kvs": pairs} if pairs else {}

    def put(self, key: str, value: object, **fields: str) -> None:
        self.keys[key] = {"key": encode(key), "value": encode(json.dumps(value)), **fields}

    def record(self, revision: int, number: int, event: str, **fields: Any) -> None:
        entry = {"operation": "deploy", "event": event, "at": f"1970-01-01T00:00:{number:02}Z", **fields}
        self.put(ledger.key_of(revision, number), entry)

    def lock(self, revision: int, operation: str) -> None:
        holder = lock.Holder("id", operation, "me", "1970-01-01 00:01:00 UTC")
        self.put(lock.KEY, vars(holder), create_revision=str(revision))


LOGIN = {"endpoint": "", "user": "", "password": ""}


@pytest.fixture
def etcd(monkeypatch: pytest.MonkeyPatch) -> FakeEtcd:
    fake = FakeEtcd()
    monkeypatch.setattr(operations, "Gateway", lambda *_: fake)
    return fake


def test_operation_metrics_through_its_lifecycle(etcd: FakeEtcd) -> None:
    collect = operations.Ledger().collect
    assert collect(LOGIN) == []
    etcd.lock(7, "deploy abc --resume")
    assert values(collect(LOGIN)) == {
        "operation_running deploy": 1,
        "operation_step_timestamp_seconds deploy": 60,
    }
    etcd.record(7, 1, "began", release="abc")
    etcd.record(7, 2, "switching", host="app1")
    assert values(collect(LOGIN))["operation_step_timestamp_seconds deploy"] == 2
    del etcd.keys[lock.KEY]
    start = {"operation_start_timestamp_seconds deploy 7 abc": 1}
    assert values(collect(LOGIN)) == {**start, "operation_interrupted deploy": 1}
    etcd.record(7, 3, "ended")
    assert values(collect(LOGIN)) == {**start, "operation_end_timestamp_seconds deploy 7 abc": 3}


@pytest.mark.parametrize(
    ("command", "plan", "targets"),
    [
        ("patch", {"hosts": ["a", "b", "c", "d"]}, ["b", "c"]),
        ("host.replace a,d", {"host": "a,d"}, ["a", "d"]),
        ("deploy", {}, []),
        ("workers.restart", {"hosts": ["a", "b"]}, []),
    ],
)
def test_only_hosts_that_may_reboot_are_targets(etcd: FakeEtcd, command, plan, targets) -> None:
    etcd.lock(7, command)
    etcd.record(7, 1, "began", **plan)
    etcd.record(7, 2, "draining", host="b")
    samples = operations.Ledger().collect(LOGIN)
    assert [sample.labels["target"] for sample in samples if sample.name == "operation_target"] == targets


def test_last_sign_of_life_survives_a_boot_and_a_restart(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr(outage, "ALIVE", tmp_path / "alive")
    monkeypatch.setattr(outage, "BEFORE_BOOT", tmp_path / "before")
    monkeypatch.setattr(outage, "boot_time", lambda: 900)
    assert [sample.value for sample in outage.boots({})] == [900]
    os.utime(outage.ALIVE, (800, 800))
    for _ in range(2):
        assert [sample.value for sample in outage.boots({})] == [900, 800]


def test_run_with_nothing_to_do_closes_an_interrupted_one(etcd: FakeEtcd) -> None:
    etcd.record(7, 1, "began")
    etcd.record(8, 1, "ended")
    assert values(operations.Ledger().collect(LOGIN)) == {"operation_start_timestamp_seconds deploy 7 ": 1}


def test_only_recent_entries_are_read_and_only_once(etcd: FakeEtcd) -> None:
    for revision in range(1, 31):
        etcd.record(revision, 1, "began")
        etcd.record(revision, 2, "ended")
    collect = operations.Ledger().collect
    assert collect(LOGIN) == collect(LOGIN)
    assert {int(sample.labels["id"]) for sample in collect(LOGIN)} == set(range(11, 31))
    assert (etcd.logins, etcd.values_read) == (1, 40)


def test_rebuilt_etcd_is_read_from_its_start(etcd: FakeEtcd) -> None:
    etcd.record(900, 1, "began")
    collect = operations.Ledger().collect
    collect(LOGIN)
    etcd.keys, etcd.refuses = {}, True
    with pytest.raises(EtcdError):
        collect(LOGIN)
    etcd.refuses = False
    etcd.record(3, 1, "began")
    assert collect(LOGIN)[0].labels["id"] == "3"


# Queues


@pytest.mark.parametrize(
    ("observations", "age"),  # waiting, unacknowledged and acknowledged messages, every 30 s
    [
        ([(5, 0, 0), (5, 0, 0), (9, 0, 0)], 60),  # nothing moves
        ([(5, 1, 0), (5, 1, 100), (5, 1, 200)], 0),  # never empty, but fast
        ([(10, 1, 0), (16, 1, 4), (22, 1, 8), (28, 1, 12)], 60),  # the first ten have left
        ([(5, 0, 0), (0, 0, 0), (5, 0, 0)], 0),  # purged
        ([(5, 1, 900), (5, 1, 10)], 0),  # a broker has restarted
    ],
)
def test_age_of_the_oldest_message(observations: list[tuple[int, int, int]], age: int) -> None:
    backlog = Backlog()
    ages = [
        backlog.age_seconds(30 * index, ready=ready, unacknowledged=held, acknowledged=done)
        for index, (ready, held, done) in enumerate(observations)
    ]
    assert ages[-1] == age


# Backups


def test_only_the_primary_reports_repositories(monkeypatch: pytest.MonkeyPatch) -> None:
    repository = {"backups": [], "running": None, "error": "refused", "lost_since": None, "archived": None}
    files = {"state": {"leads": True, "repositories": {"b1": repository}}, "drill": {"failed": {"at": 5}}}
    monkeypatch.setattr(probe, "backups", lambda _: files)
    reported = values(backups.database({"enabled": True}))
    assert (reported["backup_failed b1"], reported["backup_last_timestamp_seconds b1"]) == (1, 0)
    files["state"]["leads"] = False
    assert values(backups.database({"enabled": True})) == {
        "backup_enabled": 1,
        "restore_drill_success_timestamp_seconds": 0,
        "restore_drill_failure_timestamp_seconds": 5,
    }


def test_volume_backups_follow_the_settings(monkeypatch: pytest.MonkeyPatch) -> None:
    store = {"last": 9, "error": "it is empty", "suspect": "it is empty"}
    state = {"a": {"stores": {"b1": store, "removed": store}}, "retired": {"stores": {"b1": store}}}
    monkeypatch.setattr(application_probe, "volume_backups", lambda _: state)
    reported = values(backups.volumes({"volumes": ["a", "new"], "repositories": ["b1"]}))
    assert (reported["volume_files_lost a b1"], reported["volume_backup_failed a b1"]) == (1, 0)
    assert reported["volume_backup_last_timestamp_seconds new b1"] == 0
    assert not [name for name in reported if "removed" in name or "retired" in name]


# The application


def worker_metrics(monkeypatch: pytest.MonkeyPatch, drained: dict[str, str] | None, **report: Any) -> Any:
    deadlines = {"start_deadline_seconds": 1, "drain_deadline_seconds": 1}
    role = {"queues": [{"name": "mail", **deadlines}], "beat": [{"name": "beat", **deadlines}]}
    unused = dict.fromkeys(
        ("directory", "environment_file", "migrate", "migrate_deadline_seconds", "groups"), ""
    )
    monkeypatch.setattr(ApplicationHost, "drained", drained)
    monkeypatch.setattr(
        application,
        "host",
        SimpleNamespace(load=lambda: ApplicationHost({"application": "shop", **unused}, [role])),
    )
    stopped = {
        "queues": {"mail": {"running": {}}},
        "beat": {"beat": {"running": {}}},
        "said": {},
        "timers": {},
    }
    monkeypatch.setattr(
        application, "listing", lambda _: {"current": "b", "drained": drained, **stopped, **report}
    )
    return values(application.release({"host": "worker1", "is_worker": True}))


def test_drained_worker_has_no_service_down(monkeypatch: pytest.MonkeyPatch) -> None:
    assert worker_metrics(monkeypatch, {"by": "me"}) == {
        "deploy_missed": 0,
        "release_info b": 1,
        "worker_drained": 1,
        "lease_held beat beat": 0,
    }


def test_services_of_the_previous_release_count(monkeypatch: pytest.MonkeyPatch) -> None:
    running = {"running": {"a": "active/running", "b": "activating/start"}}
    reported = worker_metrics(
        monkeypatch,
        None,
        queues={"mail": running},
        beat={"beat": running},
        said={
            "shop-beat@a.service": "holds the lease with token 4",
            "shop-queue-mail@a.service": "no broker: x",
        },
        timers={
            name: {"waits": True, "runs": False, "last": {"host": host}}
            for name, host in (("here", "worker1"), ("elsewhere", "worker2"))
        },
    )
    assert (reported["service_up queues mail"], reported["worker_connected mail"]) == (1, 0)
    assert reported["lease_held beat beat"] == 1
    assert (reported["timer_interrupted here"], reported["timer_interrupted elsewhere"]) == (1, 0)


@pytest.fixture
def pki(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A self-signed certificate for shop.example, which is also the CA."""
    command = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 100 -subj /CN=shop"
    command += " -addext subjectAltName=DNS:shop.example -keyout node.key -out node.crt"
    subprocess.run(command.split(), cwd=tmp_path, capture_output=True, check=True)
    (tmp_path / "ca.crt").write_text((tmp_path / "node.crt").read_text())
    for module in (node, application):
        monkeypatch.setattr(module, "PKI", f"{tmp_path}/")
    return tmp_path


def test_certificate_that_a_service_still_uses_counts(pki: Path) -> None:
    certificate, key = ((pki / name).read_text() for name in ("node.crt", "node.key"))
    (pki / "node.crt.previous").write_text(redated(certificate, key, days_left=3, lifetime_days=10))
    days = {name: round((at - time.time()) / DAY) for name, at in values(hosts.certificates({})).items()}
    assert list(days.values()) == [-7, 3, 0, 100]


@pytest.fixture
def site_port(pki: Path) -> Iterator[int]:
    class Site(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_response(int(self.path[1:] or 302))
            self.end_headers()

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(pki / "node.crt", pki / "node.key")
    with HTTPServer(("127.0.0.1", 0), Site) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield server.server_port
        server.shutdown()


@pytest.mark.parametrize(
    ("name", "path", "is_up"),
    [
        ("shop.example", "/200", 1),
        ("shop.example", "/503", 0),
        ("shop.example", "", 1),
        ("a.example", "/200", 0),
    ],
)
def test_endpoint_needs_a_good_status_and_certificate(
    site_port: int, name: str, path: str, is_up: int
) -> None:
    addresses = [{"name": "public1", "address": "127.0.0.1"}]
    settings = {"addresses": addresses, "port": site_port, "public_name": name, "path": path}
    assert values(application.endpoints(settings))["endpoint_up public1"] == is_up


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can drop its supplementary groups")
def test_hanging_volume_hides_no_other(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(volumes, "DIRECTORY", str(tmp_path))
    monkeypatch.setattr(volumes, "WRITE_SECONDS", 0.01)
    for name in ("hangs", "works"):
        (tmp_path / name).mkdir()
    fifo = tmp_path / "hangs/.bulkhead-probe-app1"
    os.mkfifo(fifo)  # opening it blocks, like a file of a dead filer
    described = [{"id": name, "quota_gigabytes": 2} for name in ("hangs", "works", "missing")]
    settings = {"host": "app1", "user": pwd.getpwuid(0).pw_name, "volumes": described}
    collect = volumes.Volumes().collect
    try:
        assert values(collect({**settings, "volumes": described[:1]})) == {"volume_writable hangs": 0}
        monkeypatch.setattr(volumes, "WRITE_SECONDS", 600)
        reported = values(collect(settings))
    finally:
        fifo.read_bytes()
    assert [reported[f"volume_writable {volume['id']}"] for volume in described] == [0, 1, 0]
    assert reported["volume_quota_bytes works"] == 2e9
    assert list((tmp_path / "works").iterdir()) == []
