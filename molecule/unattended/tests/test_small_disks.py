"""The promises of docs/hosts.md. Each test fills the disks in one way, while clients write rows."""

import shlex
import subprocess
from contextlib import ExitStack, closing, contextmanager, suppress

from bulkhead.config import inventory
from bulkhead.errors import FailedError, RefusedError
from bulkhead.status.outside import Connection, client_context
from bulkhead.status.report import OUTAGE
from tests.lab_operator import STATE, bulkhead, container, on, status
from tests.scenario import wait_until
from tests.webhook import Webhook

HOSTS = ("host1", "host2", "host3")
MEGABYTE = 2**20
MARGIN_MEGABYTES = 1536  # between the reserve and the point at which PostgreSQL drops WAL
ROOM = "echo $(($(df --output=avail -BM /var | tr -dc 0-9) - $(cat /etc/bulkhead/disk-reserve)))"
SAVE = """
import os
from django.core.files.base import ContentFile
from django.core.files.storage import default_storage
for number in range(100):
    try:
        default_storage.save(f"large/{number}", ContentFile(os.urandom(20_000_000)))
    except Exception:
        print("refused after", number)
        break
"""
# A dump of a few MB, from a server of its own, that needs 1.6 GB.
LARGE_DUMP = """
    cd $(mktemp -d); export PGHOST=$PWD PATH=$PATH:/usr/lib/postgresql/17/bin
    options="-h '' -k $PWD -c fsync=off -c wal_level=minimal -c max_wal_senders=0"
    (initdb -N -A trust data && pg_ctl -D data -o "$options" -l log start) >/dev/null </dev/null
    psql -qc "CREATE TABLE t AS SELECT repeat('x', 1900) FROM generate_series(1, 800000)"
    pg_dump -Fc -Zzstd
    pg_ctl -sD data stop -m immediate; rm -r data"""


def room(host):
    return int(on(host, ROOM))


@contextmanager
def little_room(load, title, *, closes_site=False, **megabytes):
    """Leaves this much above the reserve. No host may reach PostgreSQL's limit, and only uploads may fail."""
    sample = shlex.quote(f"while sleep 0.2; do {ROOM}; done >/run/room")
    try:
        for host in HOSTS:
            if host in megabytes:
                on(host, f"fallocate --length {room(host) - megabytes[host]}M /var/ballast")
            on(host, f"systemd-run --quiet --collect --expand-environment=no --unit=room sh -c {sample}")
        with load.counted(title) as counts:
            try:
                yield
            finally:
                lowest = {host: int(on(host, "sort -n /run/room | head -1")) for host in HOSTS}
                for host in HOSTS:
                    on(host, "rm -f /var/ballast")
    finally:
        for host in HOSTS:
            on(host, "systemctl stop room; rm -f /var/ballast")
    print(f"  least room, in MB: {lowest}")
    assert min(lowest.values()) > -MARGIN_MEGABYTES
    failures = {request.failure[:3] for request in counts.failed if request.kind != "uploads"}
    assert failures == ({"503"} if closes_site else set()), str(counts)


def change_source():
    edition = STATE / "journal/edition"
    edition.write_text(f"{int(edition.read_text()) + 1}\n")


def test_alert_comes_before_uploads_stop_and_deploys_still_work(load):
    webhook = Webhook()
    with little_room(load, "uploads", **dict.fromkeys(HOSTS, 400)):
        webhook.wait_for("disk_space_low", 180, alertname="DiskBudgetLow", host="host1")
        output = bulkhead("app.run", "python", "manage.py", "shell", "-c", SAVE)
        assert 5 < int(output.rpartition("refused after")[2].split()[0]) < 40

        def largest_uploads():
            return max(disk["usage_bytes"].get("uploads", 0) for disk in status()["disks"])

        wait_until(lambda: largest_uploads() > 200 * MEGABYTE, 120, "status has their size", poll_seconds=5)
        assert "uploads (" in " ".join(bulkhead("status", exit_code=OUTAGE).split())
        change_source()
        bulkhead("deploy", "--yes", "--bake", "0")


def test_backup_of_the_uploads_stops(load):
    def repository_megabytes():
        return int(on("host1", "du -sm /var/lib/pgbackrest/volumes | cut -f1"))

    before = repository_megabytes()
    for host, writer in (("host3", "the mirror"), ("host1", "a repository")):
        with little_room(load, writer, **{host: 40}):
            output = bulkhead("volumes.backup", "uploads", "--yes", exit_code=FailedError.exit_code)
        assert "in reserve" in " ".join(output.split())
        assert repository_megabytes() < before + 40
    bulkhead("volumes.backup", "uploads", "--yes")
    assert repository_megabytes() > before + 100


def test_import_counts_the_backup(load, tmp_path):
    with (tmp_path / "photos").open("wb") as file:
        file.truncate(1500 * MEGABYTE)
    with little_room(load, "uploads.import", host2=1600):
        assert "host2" in bulkhead("uploads.import", str(tmp_path), "--yes", exit_code=RefusedError.exit_code)


def test_build_stops(load):
    description = STATE / "inventory/group_vars/all/application.yml"
    original = description.read_text()
    step = "[dd, if=/dev/zero, of=large, bs=1M, count=4000, oflag=dsync]"
    description.write_text(original.replace("  build:", f"  build: [{step}]\n  #"))
    try:
        with little_room(load, "a build", host3=-700):
            assert "in reserve" in bulkhead("deploy", "--yes", exit_code=FailedError.exit_code)
            assert room("host3") > -900
    finally:
        description.write_text(original)


def test_release_is_refused(load):
    change_source()
    with little_room(load, "a release", host1=-1000):
        assert "host1" in bulkhead("deploy", "--yes", exit_code=RefusedError.exit_code)


def test_request_buffers_stop(load):
    cluster, size, statuses = inventory.load(), 15_000_000, []
    with little_room(load, "request buffers", **dict.fromkeys(HOSTS, 100)), ExitStack() as stack:
        connections = []
        for _ in range(45):
            client = Connection(
                "198.18.60.11", "journal.example", client_context(cluster), timeout_seconds=30
            )
            connections.append(stack.enter_context(closing(client)))
            with suppress(OSError):  # refused
                client.request("POST", "/photos", bytes(size - 1), {"Content-Length": str(size)})
        assert min(map(room, HOSTS)) > 0
        for client in connections:
            with suppress(OSError):
                client.send(b"x")
            with suppress(OSError):
                statuses.append(client.getresponse().status)
    assert set(statuses) == {403, 503}  # Django has received some, and misses a CSRF token


def test_database_load_stops(load, tmp_path):
    with (tmp_path / "large.dump").open("wb") as file:
        command = ["podman", "exec", "--user=postgres", container("host1"), "sh", "-ec", LARGE_DUMP]
        subprocess.run(command, stdout=file, check=True)
    with little_room(load, "db.load", closes_site=True, **dict.fromkeys(HOSTS, 300)):
        output = bulkhead("db.load", file.name, "--no-backup", "--yes", exit_code=RefusedError.exit_code)
    assert "must stay free" in output
    assert "is unchanged" in output
    assert "maintenance_mode" not in {finding["code"] for finding in status()["findings"]}
