"""The rolling runner and `bulkhead patch`: order, gates, signals, the return to service and resuming."""

import os
import signal
from dataclasses import replace

import pytest
from cluster_fakes import inventory

from bulkhead.cluster import history, ledger
from bulkhead.errors import (
    CancelledError,
    CommandError,
    FailedError,
    PartialError,
    RefusedError,
    SettingsError,
    UnreachableError,
)
from bulkhead.node.updates import Update
from bulkhead.operations.commands.maintenance import patch
from bulkhead.operations.commands.maintenance.patch import Needs, Request
from bulkhead.operations.skeleton import machine, rolling
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.skeleton.service import Service

OPENSSL = Needs(packages=(Update("openssl", "3.5.1", "3.5.2", security=True),))


class Tier(Service):
    """Can spare one host at a time."""

    def __init__(self, group, hosts, cluster):
        super().__init__(group, hosts)
        self.cluster, self.out = cluster, set()

    def require_spare(self, host):
        if missing := (self.out | self.cluster.down.intersection(self.hosts)) - {host}:
            raise RefusedError(f"{self.group} is without {missing.pop()}")

    def leave(self, host, report):
        if host not in self.out:
            report.claim(self.group, ["all"])
            self.out.add(host)
            self.cluster.event(f"{host} leaves {self.group}")

    def rejoin(self, host, report):
        if report.claims.get(self.group):
            self.out.remove(host)
            self.cluster.event(f"{host} rejoins {self.group}")


class Cluster:
    def __init__(self, store):
        self.store, self.inventory = store, inventory(release_store=str(store))
        self.pending = {name: Needs() for name in self.inventory.everyone}
        self.after_upgrade, self.hooks, self.down, self.log, self.lines = {}, {}, set(), [], []
        self.services = [
            Tier("load_balancers", ["lb2", "lb1"], self),
            Tier("app_servers", ["app1", "app2"], self),
            Tier("caches", ["app1", "app2"], self),
            Tier("databases", ["db2", "db3", "db1"], self),
        ]

    def event(self, line):
        self.log.append(line)
        self.hooks.pop(line, lambda: None)()

    def survey(self, hosts):
        return {h: UnreachableError(h, "no route") if h in self.down else self.pending[h] for h in hosts}

    def needs(self, host):
        return self.pending[host]

    def work(self, host, command, _seconds):
        if command == machine.UPGRADE:
            self.event(f"{host} upgrades")
            self.pending[host] = self.after_upgrade.get(host, replace(self.pending[host], packages=()))
        elif command == machine.REPAIR:
            self.event(f"{host} repairs")
        elif command == machine.CLEAN_UP:
            self.hooks.pop(f"{host} cleans up", lambda: None)()
        elif "try-restart" in command:
            self.event(f"{host} restarts {command.split('-- ')[1]}")
        return "E: no space left" if machine.LOG in command else str(len(self.matching(f"{host} reboots")))

    def reboot(self, host):
        self.pending[host] = Needs()
        self.event(f"{host} reboots")

    def matching(self, text):
        return [line.split()[0] for line in self.log if text in line]

    def past(self):
        runs = []
        for entry in ledger.written_in(self.store):
            if entry["event"] == "began" or not runs or runs[-1][-1]["event"] == "ended":
                runs.append([])
            runs[-1].append(entry)
        return runs

    def patch(self, target=None, *, dry_run=False, **options):
        self.log.clear()
        operation = Operation(self.inventory, "patch", yes=True, dry_run=dry_run, say=self.lines.append)
        patch.run(operation, self, self.services, Request(target, **options), self.past())

    def fail(self, event, error):
        def hook():
            raise error

        self.hooks[event] = hook


@pytest.fixture
def cluster(tmp_path):
    return Cluster(tmp_path)


def test_tiers_are_patched_from_the_cheapest_to_lose_and_primaries_last(cluster):
    cluster.pending = dict.fromkeys(cluster.pending, OPENSSL)
    cluster.patch()
    assert cluster.matching("upgrades") == ["builder1", "app1", "app2", "db2", "db3", "db1", "lb2", "lb1"]
    assert cluster.matching("reboots") == []


def test_host_leaves_all_its_tiers_and_returns_in_reverse(cluster):
    cluster.pending["app1"] = OPENSSL
    cluster.patch()
    assert cluster.log == [
        "app1 leaves app_servers", "app1 leaves caches", "app1 upgrades",
        "app1 rejoins caches", "app1 rejoins app_servers",
    ]  # fmt: skip


@pytest.mark.parametrize(
    ("reboot", "rebooted", "restarted"),
    [(None, ["app1"], ["app2"]), (False, [], ["app1", "app2"]), (True, ["app1", "app2"], [])],
)
def test_only_hosts_that_need_it_reboot(cluster, reboot, rebooted, restarted):
    cluster.pending |= {"app1": OPENSSL, "app2": OPENSSL}
    units = ("cron.service",)
    cluster.after_upgrade = {"app1": Needs(reboot=("new kernel",), units=units), "app2": Needs(units=units)}
    cluster.patch("app_servers", reboot=reboot)
    assert (cluster.matching("reboots"), cluster.matching("restarts cron.service")) == (rebooted, restarted)
    assert any("reboot is pending on app1" in line for line in cluster.lines) is (reboot is False)


def test_failed_kernel_removal_leaves_no_host_out_of_service(cluster):
    cluster.fail("app1 cleans up", CommandError("app1", "apt-get", 100, ""))
    cluster.patch("app_servers", reboot=True)
    assert not cluster.hooks
    assert cluster.matching("reboots") == ["app1", "app2"]


def test_dry_run_and_current_cluster_touch_no_host(cluster):
    cluster.patch()
    assert cluster.log == []
    cluster.pending["db1"] = OPENSSL
    cluster.patch(dry_run=True)
    assert cluster.log == []
    assert "  db1  upgrade openssl (security updates: 1)" in cluster.lines


def test_dead_host_refuses_before_the_first_host_if_its_tier_has_no_spare(cluster):
    cluster.pending |= {"app1": OPENSSL, "db1": OPENSSL}
    cluster.down = {"db3"}
    with pytest.raises(RefusedError, match="without db3"):
        cluster.patch()
    assert cluster.log == []


def test_dead_host_that_blocks_nothing_is_reported_at_the_end(cluster):
    cluster.pending["app1"] = OPENSSL
    cluster.down = {"builder1"}
    with pytest.raises(PartialError, match="builder1: it is down"):
        cluster.patch()
    assert cluster.matching("upgrades") == ["app1"]


def test_host_that_dies_meanwhile_stops_the_run_with_all_others_in_service(cluster):
    cluster.pending |= {"db1": OPENSSL, "db2": OPENSSL}
    cluster.hooks["db2 rejoins databases"] = lambda: cluster.down.add("db3")
    with pytest.raises(FailedError, match=r"without db3\n  Done: db2\. Not done: db1"):
        cluster.patch()
    assert cluster.matching("leaves") == ["db2"]
    assert rolling.left_out(cluster.past(), cluster.pending) == {}


def test_failed_upgrade_shows_its_log_and_the_next_run_puts_the_host_back(cluster):
    cluster.pending |= {"app1": OPENSSL, "app2": OPENSSL}
    cluster.fail("app1 upgrades", CommandError("app1", "apt-get", 100, ""))
    with pytest.raises(FailedError, match=r"no space left[\s\S]*app1 may be out of service") as failed:
        cluster.patch("app_servers")
    assert "bulkhead patch app_servers" in failed.value.hint
    assert history.again(cluster.past()[-1]) == "bulkhead patch app_servers"
    cluster.patch("app_servers")
    assert cluster.log[:3] == ["app1 repairs", "app1 rejoins caches", "app1 rejoins app_servers"]
    assert cluster.matching("upgrades") == ["app1", "app2"]
    assert not any(service.out for service in cluster.services)


def test_drain_by_the_operator_survives_a_resumed_run(cluster):
    cluster.pending["app1"] = OPENSSL
    cluster.fail("app1 upgrades", KeyboardInterrupt())
    with pytest.raises(CancelledError):
        cluster.patch()
    ledger.nothing_to_do(cluster.inventory, "drain", host="app1")
    cluster.patch()
    assert cluster.matching("rejoins") == []


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM, signal.SIGHUP])
def test_signal_finishes_the_current_host_and_a_second_run_reboots_only_the_rest(cluster, number):
    cluster.hooks["db2 upgrades"] = lambda: os.kill(os.getpid(), number)
    with pytest.raises(CancelledError, match=r"Done: db2\. Not done: db3 and db1"):
        cluster.patch("databases", reboot=True)
    assert cluster.log[-2:] == ["db2 reboots", "db2 rejoins databases"]
    cluster.patch("databases", reboot=True)
    assert cluster.matching("reboots") == ["db3", "db1"]
    cluster.patch("databases", reboot=True)
    assert cluster.matching("reboots") == ["db2", "db3", "db1"]


def test_signal_during_the_drain_puts_the_host_back_unchanged(cluster):
    cluster.pending["db2"] = OPENSSL
    cluster.hooks["db2 leaves databases"] = lambda: os.kill(os.getpid(), signal.SIGTERM)
    with pytest.raises(CancelledError, match="Done: none"):
        cluster.patch()
    assert cluster.log == ["db2 leaves databases", "db2 rejoins databases"]


def test_second_ctrl_c_stops_at_once(cluster):
    cluster.pending["db2"] = OPENSSL
    cluster.hooks["db2 upgrades"] = lambda: [os.kill(os.getpid(), signal.SIGINT) for _ in range(2)]
    with pytest.raises(CancelledError, match="db2 may be out of service"):
        cluster.patch()
    assert list(rolling.left_out(cluster.past(), cluster.pending)) == ["db2"]


def test_unknown_target_lists_groups_and_hosts(cluster):
    with pytest.raises(SettingsError, match="'database' is not a host") as error:
        cluster.patch("database")
    assert "databases" in error.value.hint
