"""What a dead host leaves behind, and what a new one inherits."""

import shlex
import time

from bulkhead.config import inventory
from bulkhead.node.waiting import poll_until
from tests.alert_faults import assert_series_exist
from tests.lab_operator import (
    RECOVERY_SECONDS,
    active_alerts,
    bulkhead,
    container,
    create_machines,
    destroy,
    healthy_status,
    on,
    run,
    status,
    take_backup,
)
from tests.scenario import wait_until
from tests.sequence.site import Site
from tests.webhook import Webhook

HOSTS = {"host1": "198.18.60.11", "host2": "198.18.60.12", "host3": "198.18.60.13"}
SYMPTOM_SECONDS = 200  # by then, the alerts for a dead host's services and its address would have arrived
MIRROR = "/var/lib/bulkhead-uploads/media"
SNAPSHOTS = "ls /var/lib/pgbackrest/volumes/uploads/snapshots"
# Prints the start time of each read from a standby, and whether that has the row.
READER = """
import os, sys, time, psycopg
while True:
    started = time.time()
    try:
        with psycopg.connect(os.environ["DATABASE_URL"], port=5433, connect_timeout=2) as standby:
            query = "SELECT count(*) FROM entries_row WHERE number = %s"
            print(started, standby.execute(query, [int(sys.argv[1])]).fetchone()[0], flush=True)
    except psycopg.Error:
        pass
    time.sleep(0.2)  # the rate of the reads
"""


def write_row(host, number=0):
    site = Site(inventory.load())
    wait_until(lambda: site.request("POST", f"/rows/{number}", HOSTS[host]), RECOVERY_SECONDS, "a write")


def wait_until_alerts_clear():
    wait_until(lambda: not active_alerts("host2"), 420, "no alert is active", poll_seconds=5)


def test_dead_host_gives_one_notification_and_keeps_its_logs_and_backups(load):
    """It is the primary and a monitor, and has the mirror of the uploads."""
    host = "host3"
    if status()["database"]["leader"] != host:
        bulkhead("db.switchover", host, "--yes")
    bulkhead("volumes.backup", "uploads", "--yes")  # so that none is due for an hour
    wait_until_alerts_clear()
    webhook, message = Webhook(), f"last error at {time.time()}"

    def firing():
        return [alert.labels["alertname"] for alert in webhook.alerts() if alert.status == "firing"]

    on(host, f"logger --priority user.err {message}")
    copy = f"journalctl --quiet --directory /var/log/journal-copy --grep '{message}' || true"
    wait_until(lambda: message in on("host1", copy), 10, "the copy has the entry")
    with load.counted(f"{host} dies"):
        run("podman", "kill", container(host))
        killed_at = time.time()
        load.note_crash()
        try:
            alert = webhook.wait_for("host_unreachable", 120, host=host, severity="critical")
            print(f"\n  notification after {alert.time - killed_at:.0f} s")
            for target in ([], [host]):
                assert message in bulkhead("logs", *target, "--errors", "--grep", "last error", exit_code=5)
            assert_standby_backs_up_the_uploads()
            remaining = killed_at + SYMPTOM_SECONDS - time.time()
            poll_until(lambda: firing() != ["HostDown"], seconds=remaining, poll_seconds=3)
        finally:
            run("podman", "start", container(host))
        healthy_status()
        wait_until_alerts_clear()
    assert firing() == ["HostDown"]
    on("host2", f"systemctl start volume-backup@due && test ! -e {MIRROR}")


def assert_standby_backs_up_the_uploads():
    before = on("host1", SNAPSHOTS)
    on("host2", "systemctl stop volume-backup.timer")  # `start` would join the timer's run
    on("host2", f"systemctl start volume-backup@due && test ! -e {MIRROR}")  # this hour's backup exists
    # As if an hour had passed.
    on("host2", """sed -i -E 's/"last": [0-9.]+/"last": 1/g' /var/lib/bulkhead-volume-backup/uploads.json""")
    on("host2", f"systemctl start volume-backup@due && test -e {MIRROR}/numbered")
    on("host2", "systemctl start volume-backup.timer")
    scheduled = on("host1", SNAPSHOTS)
    bulkhead("volumes.backup", "uploads", "--yes")
    assert len({before, scheduled, on("host1", SNAPSHOTS)}) == 3


def test_loss_of_all_hosts_is_reported_afterwards():
    """Also clears its traces, because the alert would fire for 10 min."""
    webhook = Webhook()
    run("podman", "kill", *map(container, HOSTS))
    run("podman", "start", *map(container, HOSTS))
    try:
        webhook.wait_for("cluster_was_down", RECOVERY_SECONDS)
        # After a start, Prometheus records its alerts only from the third evaluation on.
        wait_until(lambda: "cluster_was_down" in {row["code"] for row in status()["notices"]}, 60, "a notice")
    finally:
        on("host1", "rm -f /var/lib/bulkhead-metrics/alive-before-boot")


def test_etcds_leader_leaves_the_primarys_host():
    def leader():
        members = healthy_status()["database"]["members"]
        return next(member["name"] for member in members if member["etcd"] == "leader")

    wait_until(lambda: leader() != status()["database"]["leader"], 60, "they are apart")
    bulkhead("db.switchover", host := leader(), "--yes")
    wait_until(lambda: leader() != host, 60, "etcd has another leader")


def test_rules_select_series_that_exist():
    assert_series_exist("unattended")


def test_status_reports_a_journal_that_is_not_uploaded():
    def senders():
        return [
            notice["subject"] for notice in status()["notices"] if notice["code"] == "journal_not_uploaded"
        ]

    wait_until(lambda: not senders(), 60, "all hosts upload")
    on("host2", "systemctl stop bulkhead-journal-upload")
    try:
        assert senders() == ["host2"]
    finally:
        on("host2", "systemctl start bulkhead-journal-upload")


def test_only_the_sender_can_upload_a_journal():
    """host1's sender is host3."""
    request = "cd /etc/bulkhead/pki; curl -s --max-time 5 -w %{http_code} -o /dev/null --cacert ca.crt"
    url, certificate = "https://host1:19532/", "--cert node.crt --key node.key"
    assert on("host3", f"{request} {certificate} {url}") != "000"
    assert on("host2", f"{request} {certificate} {url} || true") == "000"
    assert on("host3", f"{request} {url} || true") == "000"


def test_standby_that_missed_a_restore_serves_no_undone_row():
    leader = status()["database"]["leader"]
    frozen, live = "host3" if leader != "host3" else "host2", "host1"
    undone = int(time.time())
    take_backup()
    target = int(time.time()) + 2
    wait_until(lambda: time.time() > target + 1, 10, "the target time has passed")
    write_row(live, undone)
    command = f"/usr/local/lib/bulkhead/release run python -c {shlex.quote(READER)} {undone}"
    for host in HOSTS:
        on(
            host,
            f"systemd-run --quiet --collect --unit=reader -p StandardOutput=truncate:/run/reads {command}",
        )

    def reads(host, since):
        lines = (line.split() for line in on(host, "cat /run/reads").splitlines())
        return [(float(at) - since, int(count)) for at, count in lines if float(at) > since]

    wait_until(lambda: sum(count for _, count in reads(frozen, 0)) > 5, 60, "the standbys have the row")
    # Patroni keeps its old view of the cluster until its etcd member responds, or it tries another.
    on(frozen, "systemctl kill --signal=STOP etcd")
    run("podman", "pause", container(frozen))
    try:
        moment = time.strftime("%F %T UTC", time.gmtime(target))
        members = "patronictl -c /etc/patroni/config.yml list"
        wait_until(lambda: frozen not in on(live, members), 120, "Patroni has dropped it", poll_seconds=2)
        bulkhead("db.restore", "--to", moment, "--no-backup", "--yes")
    finally:
        returned_at = time.time()
        run("podman", "unpause", container(frozen))
        on(frozen, "sleep 5; systemctl kill --signal=CONT etcd")
    healthy_status()
    wait_until(lambda: all(reads(host, returned_at) for host in HOSTS), 60, "all hosts read again")
    results = {host: reads(host, returned_at) for host in HOSTS}
    for host in results:
        on(host, "systemctl stop reader")
        print(
            f"\n  {host}: {len(results[host])} reads, undone rows at {[at for at, n in results[host] if n]}"
        )
    assert not any(count for rows in results.values() for _, count in rows)


def test_replaced_host_inherits_maintenance_mode_and_stopped_workers(tmp_path):
    bulkhead("maintenance.on", "--yes")
    bulkhead("db.dump", str(tmp_path / "dump"))
    bulkhead("db.load", str(tmp_path / "dump"), "--no-backup", "--yes")
    destroy("host2")
    wait_until(lambda: status()["database"]["leader"] in ("host1", "host3"), 120, "a primary", poll_seconds=3)
    create_machines()
    bulkhead("host.replace", "host2", "--yes")
    assert Site(inventory.load()).attempt("GET", "/", HOSTS["host2"])[1].startswith("503")
    assert on("host2", "journalctl --quiet --grep='^Starting journal-queue-' || true") == ""
    assert on("host2", "test -e /var/lib/pgbackrest/archive && echo repository") == "repository"
    bulkhead("maintenance.off", "--yes")
    for host in HOSTS:
        bulkhead("undrain", host, "--yes")
    write_row("host2")
    healthy_status()
