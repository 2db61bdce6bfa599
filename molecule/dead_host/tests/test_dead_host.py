"""The promises of docs/dead-host.md and docs/network.md#dns-failover. The tests share one cluster."""

import json
import re
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import astuple, replace

import pytest
from name_service import RECORDS, DnsSite, zone_lacks

from bulkhead.config import inventory
from bulkhead.errors import RefusedError
from tests.alert_faults import assert_series_exist
from tests.lab_operator import (
    RECOVERY_SECONDS,
    STATE,
    bulkhead,
    container,
    create_machines,
    destroy,
    findings,
    healthy_status,
    on,
    run,
    take_backup,
)
from tests.load import FAILING_SECONDS, Load, Visits, clients_at, visitors
from tests.ordinary import changes
from tests.pebble import shell
from tests.scenario import wait_until
from tests.sequence.site import Site
from tests.webhook import Webhook

HOSTS = tuple(RECORDS)
DNS_SECONDS, LEAVE_SECONDS, FAILOVER_SECONDS = 30, 10, 60
THROUGH_DNS = "reads through DNS"
TIMERS = "{tick: {command: [python, --version], every_seconds: 20, timeout_seconds: 15}}"
# Clients, the operator and the DNS server still reach the host.
PARTITION = """nft 'add table ip partition
add chain ip partition in { type filter hook input priority -10; }
add chain ip partition out { type filter hook output priority -10; }
add rule ip partition in iif != lo ip saddr 198.18.60.11-198.18.60.13 drop
add rule ip partition out oif != lo ip daddr 198.18.60.11-198.18.60.13 drop'"""
FAULTS = {
    "killed": (["kill"], ["start"]),
    "frozen": (["pause"], ["unpause"]),
    "partitioned": (["exec", "sh", "-c", PARTITION], ["exec", "nft", "delete table ip partition"]),
}


@contextmanager
def down(*hosts: str, fault: str = "killed") -> Iterator[None]:
    def podman(action: str, *arguments: str) -> None:
        run("podman", action, *map(container, hosts), *arguments)

    podman(*FAULTS[fault][0])
    try:
        yield
    finally:
        podman(*FAULTS[fault][1])


@pytest.fixture(autouse=True)
def healthy_cluster() -> None:
    wait_until_healed()


@pytest.fixture
def load() -> Iterator[Load]:
    with Load(DnsSite(inventory.load())).running() as running:
        running.wait_until_steady()
        yield running


def wait_until_healed() -> None:
    wait_until(zone_lacks, RECOVERY_SECONDS, "all hosts are in DNS", poll_seconds=1)
    healthy_status()


def wait_for_writes(host: str) -> None:
    site, address = Site(inventory.load()), RECORDS[host][0]
    wait_until(lambda: site.request("POST", "/rows/0", address), RECOVERY_SECONDS, "a write", poll_seconds=1)


def login_page_status(host: str) -> str:
    options = "--insecure --silent --output /dev/null --write-out %{http_code} --connect-to ::127.0.0.1:"
    return on(host, f"curl {options} https://journal.example/accounts/login/")


def release_of(host: str) -> str:
    return shell(container(host), "basename $(readlink /srv/journal/current)").strip()


def deploy_with_migration(*options: str) -> str:
    """One without a pause, which would refuse to start while a partitioned host runs the old release."""
    changes.add_field("models.IntegerField(null=True)")
    changes.commit()
    return bulkhead("deploy", "--yes", *options)


def edit_description(old: str, new: str) -> None:
    description = STATE / "inventory/group_vars/all/application.yml"
    description.write_text(description.read_text().replace(old, new))


def log_times(host: str, pattern: str, since: float) -> list[float]:
    """Seconds from `since` to each matching message of the host's journal."""
    journal = f"journalctl --quiet --output=short-unix --since=@{since:.0f} --grep='{pattern}' || true"
    return [float(line.split()[0]) - since for line in shell(container(host), journal).splitlines()]


def _active_services(host: str, release: str) -> list[str]:
    """Not from the journal, which loses messages when its watchdog restarts it after a long freeze."""
    units = f"systemctl list-units --state=active --no-legend 'journal-*@{release}.service'"
    return shell(container(host), units).splitlines()


def _save_timeline(fault: str, role: str, before: Visits, after: Visits, events: dict[str, float]) -> None:
    """For bench/dead-host-chart. Times count from the fault."""
    earlier = [replace(visit, sent=visit.sent + before.started - after.started) for visit in before]
    timeline = {"role": role, "events": events, "visits": [astuple(visit) for visit in (*earlier, *after)]}
    file = STATE.parent / f"logs/dead_host.{fault}.json"
    file.parent.mkdir(exist_ok=True)
    file.write_text(json.dumps(timeline))


def test_rules_for_uploads_and_dns_select_series_that_exist() -> None:
    assert_series_exist("dead_host")


def test_primary_stops_and_returns_while_a_repository_is_down() -> None:
    """Patroni also stops the primary if an election in etcd takes too long."""
    primary = healthy_status()["database"]["leader"]
    repository = min({"host1", "host2"} - {primary})
    with down(repository, fault="frozen"):
        wait_until(lambda: zone_lacks(repository), RECOVERY_SECONDS, "it has left DNS", poll_seconds=1)
        wait_for_writes(primary)
        started = time.time()
        on(
            primary,
            f"timeout 5 patronictl -c /etc/patroni/config.yml restart --force defaults {primary}; true",
        )
        wait_for_writes(primary)
        seconds = time.time() - started
    print(f"\nwrites {seconds:.0f} s after the primary's restart, without {repository}")
    assert log_times(primary, "the archiver is stuck", started)
    assert seconds < FAILOVER_SECONDS


@pytest.mark.parametrize(
    ("host", "fault"), [("host3", "killed"), ("host1", "frozen"), ("host2", "partitioned")]
)
def test_work_goes_on_and_the_host_catches_up(load: Load, host: str, fault: str) -> None:
    survivor, old, webhook = min(set(HOSTS) - {host}), release_of(host), Webhook()
    role = "primary" if healthy_status()["database"]["leader"] == host else "standby"
    clients, site = clients_at(sorted(set(HOSTS) - {host})), DnsSite(inventory.load())
    clients[THROUGH_DNS] = lambda: site.attempt("GET", "/", "")[1]
    assert len(_active_services(host, old)) == 2
    with load.counted(f"{host} ({role}) is {fault}, misses a deploy and returns"):
        with visitors("all hosts are up", clients) as before:
            pass
        with down(host, fault=fault):
            failed_at = time.time()
            load.note_crash()
            with visitors(f"{host} ({role}) is {fault}", clients) as visits:
                dns_seconds = wait_until(lambda: zone_lacks(host), RECOVERY_SECONDS, "it has left DNS")
                alert = webhook.wait_for("host_unreachable", RECOVERY_SECONDS, host=host)
            events = {"out of DNS": dns_seconds, "notification": alert.time - failed_at}
            print(*(f"  {event} after {seconds:.0f} s" for event, seconds in events.items()), sep="\n")
            _save_timeline(fault, role, before, visits, events)
            with load.counted(f"deploy --skip {host}") as counts:
                assert f"Left out {host}" in deploy_with_migration("--skip", host)
            assert zone_lacks(host)
            returned_at = time.time()
        if fault != "killed":
            wait_until(lambda: not _active_services(host, old), RECOVERY_SECONDS, "it has left service")
        leave_seconds = time.time() - returned_at
        live = release_of(survivor)
        wait_until(lambda: release_of(host) == live, RECOVERY_SECONDS, "it has caught up", poll_seconds=2)
        print(f"  caught up {time.time() - returned_at:.0f} s after its return")
        wait_until_healed()
        print(f"  healthy and in DNS after {time.time() - returned_at:.0f} s")
    assert live != old
    if fault == "killed":
        assert log_times(host, f"^Starting journal-.*@{old}.service", returned_at) == []
    else:
        print(f"  left service {leave_seconds:.0f} s after its return")
        assert leave_seconds < LEAVE_SECONDS
    assert webhook.requests("/pagerduty")[0]["message"]["routing_key"] == "integration-key"
    assert not counts.failed
    assert before.failed() == []
    assert dns_seconds < DNS_SECONDS
    assert [visit for visit in visits.failed(after=FAILING_SECONDS) if visit.kind != THROUGH_DNS] == []
    assert visits.failed(after=FAILOVER_SECONDS) == []


def test_changed_settings_keep_the_host_out_until_a_converge() -> None:
    setting = f"ADDED_{time.time():.0f}"
    with down("host3"):
        wait_for_writes("host1")
        edit_description("{DJANGO_", f"{{{setting}: red, DJANGO_")
        output = bulkhead("deploy", "--yes", "--bake", "0", "--max-failed", "1", exit_code=4)
        assert "Left out the builder host3" in output
        bulkhead("deploy", "--yes", "--resume", "--skip", "host3")
    wait_until(
        lambda: findings() == {("deploy_missed", "host3")}, RECOVERY_SECONDS, "one finding", poll_seconds=5
    )
    assert setting in bulkhead("status", exit_code=5)
    assert on("host3", "systemctl list-units --no-legend --state=running 'journal-*@*.service'") == ""
    edit_description("  queues:", f"  timers: {TIMERS}\n  queues:")  # for the next test
    bulkhead("converge")
    assert release_of("host3") == release_of("host1")
    assert on("host3", f"/usr/local/lib/bulkhead/release run printenv {setting}") == "red"
    wait_until_healed()


def test_missed_rollback_and_a_cold_start() -> None:
    rolled_back = release_of("host1")
    with down("host1"):
        wait_for_writes("host2")
        assert "Left out host1" in bulkhead("app.run", "python", "--version")
        assert "host1" in bulkhead("logs", "--unit", "etcd", exit_code=5)
        assert "--skip host1" in bulkhead("deploy", "--yes", exit_code=RefusedError.exit_code)
        assert "Left out host1" in bulkhead("rollback", "--yes", "--skip", "host1")
        wait_until(lambda: zone_lacks("host1"), DNS_SECONDS, "it has left DNS")

        # Without a quorum, the last host keeps serving, and leaves DNS alone.
        run("podman", "kill", container("host2"))
        alone_since = time.time()
        time.sleep(DNS_SECONDS)  # nothing may happen
        assert log_times("host3", "^Stopping journal-", alone_since) == []
        wait_until(
            lambda: login_page_status("host3") == "200", RECOVERY_SECONDS, "a page without the database"
        )
        assert zone_lacks("host1")

        run("podman", "kill", container("host3"))
        started = time.time()
        run("podman", "start", *map(container, HOSTS))
    wait_for_writes("host1")
    print(f"\ncold start: writes after {time.time() - started:.0f} s")
    wait_until_healed()
    assert release_of("host1") == release_of("host2") != rolled_back
    assert log_times("host1", f"^Starting journal-.*@{rolled_back}.service", started) == []
    switched = float(on("host1", "stat --format=%Y /srv/journal/current")) - started
    # Not "Starting", which systemd also logs for a run that ExecCondition skips.
    tick = "^(Finished|Failed to start) journal-timer-tick.service"
    wait_until(lambda: log_times("host1", tick, started), 60, "the timer has run", poll_seconds=2)
    assert min(log_times("host1", tick, started)) > switched


def test_backup_and_restore_without_a_repository_host() -> None:
    site, address = Site(inventory.load()), RECORDS["host2"][0]
    kept, undone = int(time.time()), int(time.time()) + 1
    take_backup()
    assert site.request("POST", f"/rows/{kept}", address)
    target = int(time.time()) + 2
    wait_until(lambda: time.time() > target + 1, 10, "the target time has passed")
    assert site.request("POST", f"/rows/{undone}", address)
    has_undone = (
        f"runuser -u postgres -- psql -Atc 'SELECT count(*) FROM entries_row WHERE number = {undone}' journal"
    )
    wait_until(lambda: on("host1", has_undone) == "1", 30, "host1 has the row")
    with down("host1"):
        wait_for_writes("host2")
        requested = time.strftime("%Y%m%d-%H%M%S", time.gmtime())
        output = bulkhead("db.backup", "--yes")
        assert "Left out the repository on host1" in output
        assert max(re.findall(r"\d{8}-\d{6}", output)) >= requested
        moment = time.strftime("%F %T UTC", time.gmtime(target))
        assert "Left out host1" in bulkhead("db.restore", "--to", moment, "--no-backup", "--yes")
        wait_for_writes("host2")
    wait_until_healed()
    assert {kept, undone}.intersection(site.request("GET", "/rows", address)) == {kept}
    assert on("host1", has_undone) == "0"


def test_reboot_fails_no_client_that_respects_the_ttl(load: Load) -> None:
    with load.counted("patch host2 --reboot") as counts:
        bulkhead("patch", "host2", "--reboot", "--yes")
    assert zone_lacks()
    assert not counts.failed


def test_host_that_missed_a_deploy_is_replaced() -> None:
    destroy("host3")
    wait_for_writes("host1")
    deploy_with_migration("--skip", "host3", "--bake", "0")
    create_machines()
    bulkhead("host.replace", "host3", "--yes")
    wait_until_healed()
    assert release_of("host3") == release_of("host1")
