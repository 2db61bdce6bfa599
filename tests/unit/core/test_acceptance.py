"""`bulkhead drill acceptance`: its gates, which requests count, its verdict, and its report."""

import os
import signal
from contextlib import nullcontext
from types import SimpleNamespace
from xml.dom.minidom import parseString

import pytest
from cluster_fakes import ADDRESSES, inventory

from bulkhead.cluster import history, ledger
from bulkhead.cluster.lock import Actions
from bulkhead.errors import CancelledError, FailedError, HostError, RefusedError, SettingsError
from bulkhead.node.metrics.operations import REBOOTING
from bulkhead.node.metrics.operations import Operation as Exported
from bulkhead.operations.commands.drills import acceptance
from bulkhead.operations.commands.drills.load import NEW, Sample
from bulkhead.operations.commands.drills.run import DrillRequest, operate
from bulkhead.operations.commands.drills.verdict import Reboot, address_lost_with
from bulkhead.operations.skeleton import operation, rolling
from bulkhead.operations.skeleton.service import Service
from bulkhead.status.audit import Finding
from bulkhead.status.codes import Code

HOSTS = ["host1", "host2", "host3"]
GROUPS = ("load_balancers", "app_servers", "databases", "monitors")
RECEIVERS = {"team": {"kind": "webhook"}}


def layout(hosts=HOSTS, **variables):
    defaults = {"virtual_addresses": [], "monitor_receivers": RECEIVERS}
    return inventory(dict.fromkeys(GROUPS, hosts), **defaults | variables)


class Cluster(Service):
    """Stands in for the tiers, the load, `status`, the monitors and the restore."""

    def __init__(self, store):
        super().__init__("databases", HOSTS)
        self.store, self.log, self.hooks, self.out, self.indispensable = store, [], {}, set(), ()
        self.findings, self.backups = [], [SimpleNamespace(last=1.0)]
        self.samples, self.time, self.lost = [], 1_800_000_000.0, 0
        self.use(HOSTS)

    def use(self, hosts, **variables):
        self.hosts, self.inventory = hosts, layout(hosts, release_store=str(self.store), **variables)

    def event(self, line):
        self.log.append(line)
        return self.hooks.pop(line, lambda: "Restored.")()

    def fail(self, event, error):
        def hook():
            raise error

        self.hooks[event] = hook

    def order(self):
        return self.hosts[::-1]

    def why_manual(self, host):
        return "no quorum" if host in self.indispensable else ""

    def leave(self, host, report):
        report.claim(self.group, ["all"])
        self.out.add(host)
        self.event(f"{host} leaves")

    def rejoin(self, host, report):
        if report.claims.get(self.group):
            self.out.remove(host)

    def reboot(self, host, _machines):
        for other in self.hosts:
            self.request(other, "ConnectionRefusedError" if other == host else "")
        self.event(f"{host} reboots")

    def request(self, host, error=""):
        at = self.now()
        self.samples.append(Sample(at, at + 0.1, NEW, self.inventory.host(host).address, error))

    def now(self):
        self.time += 1
        return self.time

    def wanted(self):
        return set()

    def __enter__(self):
        return self

    def __exit__(self, *_error):
        pass

    def past(self):
        return [list(ledger.written_in(self.store))]

    def run(self, name="acceptance", **options):
        return operate(self.inventory, None, DrillRequest(name, **{"yes": True} | options))

    def outcomes(self):
        return next(entry["checks"] for entry in self.past()[0] if entry["event"] == "judged")

    def report(self):
        (file,) = (self.store / "drills").iterdir()
        return file.read_text()


@pytest.fixture
def cluster(tmp_path, monkeypatch, clock):
    fake = Cluster(tmp_path)
    for owner, name, replacement in (
        (operation, "locked", lambda *_, **__: nullcontext(Actions(None, None))),
        (operation, "require_converged", lambda *_: None),
        (rolling, "past_operations", lambda *_: fake.past()),
        (acceptance, "time", clock),
        (acceptance, "Load", lambda *_, **__: fake),
        (acceptance, "services_of", lambda *_, **__: [fake]),
        (acceptance, "gather", lambda *_: None),
        (acceptance, "Databases", lambda *_: None),
        (acceptance, "view", lambda *_: fake),
        (acceptance.runs, "warnings", lambda *_: []),
        (acceptance.machine, "reboot", fake.reboot),
        (acceptance.notifications, "send_test", lambda *_: fake.event("notification")),
        (acceptance.restore_drill, "choose_host", lambda _: "host1"),
        (acceptance.restore_drill, "start", lambda *_: fake.event("restore starts")),
        (acceptance.restore_drill, "follow", lambda *_: fake.event("restore finishes")),
    ):
        monkeypatch.setattr(owner, name, replacement)
    return fake


def finding(code):
    return Finding.of(code, "host1", code.meaning, "")


def test_healthy_cluster_passes(cluster):
    assert cluster.run() == 0
    turns = [f"{host} {step}" for host in reversed(HOSTS) for step in ("leaves", "reboots")]
    assert cluster.log == [*turns, "notification", "restore starts", "restore finishes"]
    assert set(cluster.outcomes().values()) == {"passed"}
    report = cluster.report()
    assert '"badge kept">passed<' in report
    picture = report[report.index("<svg") : report.index("</svg>") + len("</svg>")]
    parseString(picture)  # noqa: S318 - this test has just generated it, so it has no hostile entities


def test_monitors_expect_the_reboots(cluster):
    cluster.run()
    first = cluster.past()[0][0]
    assert REBOOTING.fullmatch(first["operation"].split()[0])
    assert Exported(first, first, "host2").targets() == ["host2", "host1"]


def test_dry_run_and_missing_confirmation_change_nothing(cluster):
    assert cluster.run(dry_run=True) == 0
    with pytest.raises(RefusedError, match="--yes"):
        cluster.run(yes=False)
    assert (cluster.log, list(cluster.store.iterdir())) == ([], [])


@pytest.mark.parametrize("options", [{"duration": "5"}, {"live": "other"}, {"rate": "0"}])
def test_invalid_options_are_rejected(cluster, options):
    with pytest.raises(SettingsError):
        cluster.run(**options)


@pytest.mark.parametrize("code", [Code.replication_lag, Code.release_missing, Code.host_timeout])
def test_unhealthy_cluster_is_refused(cluster, code):
    cluster.findings = [finding(code)]
    with pytest.raises(RefusedError, match=code.meaning):
        cluster.run()
    assert cluster.log == []


def test_failing_baseline_is_refused(cluster):
    cluster.lost, cluster.requests, cluster.losses = 1, 50, ["status 429"]
    with pytest.raises(RefusedError, match="429"):
        cluster.run()
    assert cluster.log == []


@pytest.mark.parametrize(
    ("event", "host"),
    [("host2 reboots", "host1"), ("host2 leaves", "host2"), ("host1 leaves", "host2")],
    ids=["at another host", "during its drain", "after its return"],
)
def test_failed_request_counts_unless_its_own_host_reboots(cluster, event, host):
    cluster.hooks[event] = lambda: cluster.request(host, "status 503")
    assert cluster.run() == 5
    assert cluster.outcomes()["requests"] == "failed"
    assert "status 503" in cluster.report()


def test_budget_allows_failed_requests(cluster):
    cluster.use(HOSTS, drill_failed=1)
    cluster.hooks["host2 reboots"] = lambda: cluster.request("host1", "status 503")
    assert cluster.run() == 0


def test_request_in_flight_at_the_reboot_is_explained():
    reboot = Reboot("host1", "192.0.2.11", started=10, returned=20)
    spans = [(8, 9), (9, 11), (19, 39), (21, 22)]
    assert [reboot.explains(Sample(*span, NEW, "192.0.2.11")) for span in spans] == [False, True, True, False]


def test_address_that_clients_depend_on_must_keep_serving():
    assert address_lost_with(layout(), "host1") == layout().host("host1").address
    assert not address_lost_with(layout(["host1"]), "host1")
    assert not address_lost_with(layout(public_endpoint="192.0.2.200"), "host1")
    assert not address_lost_with(layout(virtual_addresses=[{**ADDRESSES[0], "owner": "host1"}]), "host1")


@pytest.mark.parametrize("event", ["notification", "restore starts", "restore finishes"])
def test_failed_part_fails_the_test(cluster, event):
    cluster.fail(event, HostError("host1", "<broken>"))
    assert cluster.run() == 5
    assert "restore starts" in cluster.log
    assert '"badge exceeded">failed<' in cluster.report()
    assert "&lt;broken&gt;" in cluster.report()


def test_problem_after_the_reboots_fails_the_test(cluster):
    cluster.hooks["host1 reboots"] = lambda: cluster.findings.append(finding(Code.unit_failed))
    assert cluster.run() == 5
    assert cluster.outcomes()["health"] == "failed"


@pytest.mark.parametrize(
    ("part", "change"),
    [
        ("notification", lambda cluster: cluster.use(HOSTS, monitor_receivers={})),
        ("notification", lambda cluster: cluster.use(HOSTS, monitor_receivers={"a": {"kind": "heartbeat"}})),
        ("restore", lambda cluster: cluster.backups.clear()),
        ("restore", lambda cluster: cluster.backups.append(SimpleNamespace(last=None))),
        ("requests", lambda cluster: cluster.use(["host1"])),
        ("reboot of host2", lambda cluster: setattr(cluster, "indispensable", ["host2"])),
    ],
)
def test_untestable_part_makes_the_test_incomplete(cluster, part, change):
    cluster.findings = [finding(Code.monitor_no_receiver)]
    change(cluster)
    assert cluster.run() == 5
    assert {name: outcome for name, outcome in cluster.outcomes().items() if outcome != "passed"} == {
        part: "not tested"
    }
    assert ">incomplete<" in cluster.report()


@pytest.mark.parametrize("host", ["host3", "host1"], ids=["first", "last"])
def test_ctrl_c_returns_the_host_and_does_not_pass(cluster, host):
    cluster.hooks[f"{host} reboots"] = lambda: os.kill(os.getpid(), signal.SIGINT)
    with pytest.raises(CancelledError):
        cluster.run()
    assert (cluster.log[-1], cluster.out) == (f"{host} reboots", set())
    assert ">incomplete<" in cluster.report()


def test_host_that_does_not_return_stops_the_test_and_heal_returns_it(cluster):
    cluster.fail("host2 reboots", FailedError("still unreachable"))
    with pytest.raises(FailedError) as failure:
        cluster.run()
    assert (cluster.log[-1], cluster.out) == ("host2 reboots", {"host2"})
    assert history.again(cluster.past()[0]) in failure.value.hint
    assert '"badge exceeded">failed<' in cluster.report()
    for _ in range(2):
        assert cluster.run("heal") == 0
        assert (cluster.log[-1], cluster.out) == ("host2 reboots", set())


def test_heal_leaves_an_interrupted_upgrade_to_patch(cluster):
    ledger.write(cluster.inventory, "patch", "draining", host="host2", claims={"databases": ["all"]})
    cluster.out = {"host2"}
    assert cluster.run("heal") == 0
    assert cluster.out == {"host2"}
