"""The object store on three shared hosts. The tests share one cluster, and every file that they upload."""

import hashlib
import json
import os
from contextlib import ExitStack, contextmanager
from urllib.parse import quote

import pytest
from uploader import (
    ADDRESSES,
    Results,
    assert_nothing_lost,
    link,
    remember,
    report,
    request,
    response,
    round_trip,
    upload,
    uploading,
)

from bulkhead.cluster.garage import SERVE_ALONE
from bulkhead.errors import FailedError
from tests.lab_operator import (
    INVENTORY,
    add_to_inventory,
    bulkhead,
    container,
    create_machines,
    destroy,
    findings,
    healthy_status,
    on,
    run,
    status,
    use_editable_inventory,
)
from tests.scenario import wait_until

STALL_SECONDS = 10  # docs/files.md#the-object-store
ODD_NAME = "année 2026/Müller & Söhne + 50% (日本).txt"
LONG_NAME = "報" * 86 + ".pdf"  # 262 bytes
MEMBER = "/usr/local/lib/bulkhead/garage-member"


@pytest.fixture(autouse=True)
def editable_inventory(monkeypatch):
    use_editable_inventory(monkeypatch)


def measure(title, **options):
    results = Results()
    for _ in range(20):
        round_trip("host1", "host1", results, **options)
    report(title, results)
    assert not results.errors


def wait_for_uploads(results, count):
    target = len(results.writes) + count
    wait_until(lambda: len(results.writes) >= target, 180, f"{count} more uploads succeed")


def wait_until_synced(host):
    def is_synced():
        return not json.loads(on(host, f"{MEMBER} status"))["is_syncing"]

    wait_until(is_synced, 300, f"{host} has synced", poll_seconds=3)


def others(host):
    return [name for name in ADDRESSES if name != host]


@contextmanager
def killed(*hosts):
    run("podman", "kill", *map(container, hosts))
    try:
        yield
    finally:
        run("podman", "wait", *map(container, hosts))
        run("podman", "start", *map(container, hosts))


@contextmanager
def frozen(host):
    run("podman", "pause", container(host))
    try:
        yield
    finally:
        run("podman", "unpause", container(host))


@contextmanager
def partitioned(host):
    peers = ", ".join(ADDRESSES[peer] for peer in others(host))
    chains = (
        f"chain {hook} {{ type filter hook {hook} priority -10; ip {end} {{ {peers} }} drop; }};"
        for hook, end in (("input", "saddr"), ("output", "daddr"))
    )
    on(host, f"nft 'table inet partition {{ {' '.join(chains)} }}'")
    try:
        yield
    finally:
        on(host, "nft delete table inet partition")


def test_uploads_move_in_from_one_disk():
    upload("host1", ODD_NAME, b"odd")
    measure("local disk", through_application=True)
    (INVENTORY / "group_vars/all/volumes.yml").write_text("volumes: []\n")
    assert "uploads.import" in bulkhead("converge", "object_stores", exit_code=FailedError.exit_code)
    with uploading("uploads.import", reads=False) as results:
        bulkhead("uploads.import", "--yes")
    assert not results.errors
    assert_nothing_lost("host2")
    assert "Nothing to do" in bulkhead("uploads.import", "--yes")
    measure("object store, read by Django", through_application=True)
    measure("object store, read by the browser")


def test_application_grows_to_three_hosts():
    for host in others("host1"):
        add_to_inventory(host, ADDRESSES[host], ["app_servers"])
    bulkhead("host.add", "host2,host3", "--yes")
    assert [row["state"] for row in healthy_status()["object_stores"]] == ["serving"] * 3


def test_directory_is_imported_and_overwrites_nothing(tmp_path):
    (tmp_path / "café menu.pdf").write_bytes(b"menu")
    bulkhead("uploads.import", str(tmp_path), "--yes")
    (tmp_path / "café menu.pdf").write_bytes(b"MENU")
    assert "café menu.pdf" in bulkhead(
        "uploads.import", str(tmp_path), "--yes", exit_code=FailedError.exit_code
    )
    _, body, headers = request("host1", "GET", link("café menu.pdf"))
    assert (body, headers["Content-Type"]) == (b"menu", "application/pdf")


def test_private_file_needs_its_own_signature():
    url = upload("host1", "private.txt", b"private")
    path = url.partition("?")[0]
    assert request("host2", "GET", url, headers={"Range": "bytes=1-3"})[:2] == (206, b"riv")
    assert request("host2", "GET", url)[2]["Cache-Control"] == "private, no-cache"
    for refused in (path, url.replace("private.txt", "other.txt"), "/_bulkhead/uploads/"):
        assert request("host2", "GET", refused, headers={"X-Bulkhead-Published": "yes"})[0] == 403
    assert request("host2", "DELETE", url)[0] == 405


def test_uploaded_scripts_cannot_run():
    names = ("a.html", "a.svg", "a.js", "a.png")
    html, svg, script, image = (request("host1", "GET", upload("host1", name, b"x"))[2] for name in names)
    assert all("sandbox" in headers["Content-Security-Policy"] for headers in (html, svg))
    assert (script["Content-Type"], script["X-Content-Type-Options"]) == ("text/plain", "nosniff")
    assert (image["Content-Type"], image["Content-Security-Policy"]) == ("image/png", None)


def test_application_reaches_only_its_bucket():
    code = (
        "from django.core.files.storage import default_storage as storage\n"
        "storage.connection.meta.client.create_bucket(Bucket='another')"
    )
    assert "AccessDenied" in bulkhead("app.run", "python", "-c", code, exit_code=1)
    for path in ("/etc/garage/secret", "/var/lib/garage", "/run/garage"):
        on("host1", f"test -e {path} && runuser -u journal -- test ! -r {path}")


@pytest.mark.parametrize(("fault", "host"), [(killed, "host1"), (frozen, "host2"), (partitioned, "host3")])
def test_uploads_continue_without_one_host(fault, host):
    with (
        ExitStack() as outage,
        uploading(f"{host} {fault.__name__}", others(host), pause=0.5, clients=2) as results,
    ):
        wait_for_uploads(results, 6)
        outage.enter_context(fault(host))
        wait_for_uploads(results, 30)
    healthy_status()
    assert max(results.writes + results.reads) < STALL_SECONDS
    assert len(results.errors) <= 2  # each client's request to the application on that host
    assert_nothing_lost(host)


def test_rolling_restart_of_an_idle_store_fails_no_upload():
    """A member that has missed the restarts of both others has no quorum for its next request."""
    for host in others("host1"):
        on(host, f"{MEMBER} restart")
        assert on("host1", "ss --no-header --tcp state close-wait dport = :3901") == ""
    measure("after a rolling restart")


def test_reloaded_proxy_refuses_no_request():
    """A reload forgets the last check of the disk. Writes need it, and so does the health check."""
    health = "curl -s -o /dev/null -w '%{http_code} ' --cacert ca.crt --cert node.crt --key node.key"
    requests = f"for _ in $(seq 30); do {health} https://host1:3902/health; done"
    reloads = f"cd /etc/bulkhead/pki; for _ in 1 2 3 4 5; do systemctl reload garage-proxy; {requests}; done"
    assert set(on("host1", reloads).split()) == {"200"}


def test_all_hosts_stop_at_once():
    """The page cache survives this. test_power_cut.py cuts a disk's power."""
    with ExitStack() as outage, uploading("all hosts killed", pause=0.1, clients=2) as results:
        wait_for_uploads(results, 10)
        outage.enter_context(killed(*ADDRESSES))
    healthy_status()
    assert_nothing_lost("host1")


def test_deleted_files_are_restored():
    # The storage would shorten this name, but older buckets have such keys.
    code = (
        "from django.core.files.storage import default_storage as storage\n"
        f"storage.connection.meta.client.put_object(Bucket='uploads', Key={LONG_NAME!a}, Body=b'long')"
    )
    bulkhead("app.run", "python", "-c", code)
    remember(LONG_NAME, b"long")
    bulkhead("volumes.backup", "--yes")
    bulkhead("volumes.drill", "--yes")
    for name, content in ((ODD_NAME, b"odd"), (LONG_NAME, b"long")):
        request("host1", "DELETE", f"/files/{quote(name)}")
        assert request("host1", "GET", link(name))[0] == 404
        output = bulkhead("volumes.restore", "uploads", f"media/{name}", "--yes")
        run("sh", "-c", next(line for line in output.splitlines() if line.endswith(" place")))
        assert request("host1", "GET", link(name))[:2] == (200, content)


@contextmanager
def small_disk(host):
    """Moves Garage's files to a file system of their own, with 50 MB more than the reserve."""
    units = "garage-proxy garage-watch garage"
    on(
        host,
        f"set -e; systemctl stop {units}; cd /var/lib; mv garage saved; mkdir garage; "
        "reserve=$(cat /etc/bulkhead/disk-reserve); "
        "mount -t tmpfs -o size=$(($(du -sm saved | cut -f1) + reserve + 50))m small garage; "
        f"cp -a saved/. garage; rm -r saved; systemctl start {units}",
    )
    try:
        yield
    finally:
        on(
            host,
            f"set -e; systemctl stop {units}; cd /var/lib; rm -f garage/filler; cp -a garage saved; "
            f"umount garage; mv -T saved garage; systemctl start {units}",
        )


def test_full_disks_refuse_uploads_and_lose_none():
    fill = "cd /var/lib/garage && fallocate --length 3G filler && ! head --bytes=1G /dev/zero >>filler"
    with small_disk("host2"), small_disk("host3"):
        healthy_status()
        with uploading("one full disk", pause=0.5) as results:
            on("host3", fill)
            wait_for_uploads(results, 10)
        assert not results.errors
        with uploading("two full disks", pause=0.5) as results:
            on("host2", "fallocate --length 100M /var/lib/garage/filler")
            wait_until(lambda: results.errors, 90, "an upload is refused")
        wait_until(lambda: ("uploads_full", "uploads") in findings(), 60, "status reports it")
        assert_nothing_lost("host1")
    healthy_status()
    upload("host1", "after a full disk", b"space")


def test_empty_host_gets_every_file_and_a_backup():
    sockets = f"ss -Htn state established state close-wait dst {ADDRESSES['host2']}:3901"
    run("podman", "kill", container("host2"))
    wait_until(
        lambda: not on("host1", sockets) + on("host3", sockets), STALL_SECONDS, "idle members disconnect"
    )
    destroy("host2")
    primary = "sudo -u postgres psql -Atc 'SELECT NOT pg_is_in_recovery()' || true"
    wait_until(lambda: any(on(host, primary).strip() == "t" for host in others("host2")), 60, "a failover")
    create_machines()
    with uploading("host.replace", others("host2")) as results:
        bulkhead("host.replace", "host2", "--yes")
    assert not results.errors
    wait_until_synced("host2")
    blocks = "cd /var/lib/garage/data && find . -name '*.zst' | wc -l"
    wait_until(lambda: int(on("host2", blocks)) >= len(results.writes) + 100, 60, "it has the older blocks")
    snapshots = "find /var/lib/pgbackrest/volumes -type f -path '*/uploads/snapshots/*'"
    wait_until(lambda: on("host2", snapshots), 180, "it has a backup of the uploads", poll_seconds=3)
    healthy_status()
    assert_nothing_lost("host2")


def test_published_files_can_be_cached():
    description = INVENTORY / "group_vars/all/application.yml"
    published = "{volume: uploads, url: /media/, max_age_seconds: 600}"
    description.write_text(description.read_text().replace("{volume: uploads}", published))
    bulkhead("converge")
    url = link(ODD_NAME)
    _, body, headers = request("host2", "GET", url)
    assert url.startswith("/media/")
    assert (body, headers["Cache-Control"]) == (b"odd", "public, max-age=600")
    assert request("host3", "GET", url, headers={"If-None-Match": headers["ETag"]})[0] == 304
    assert request("host1", "PUT", "/files/.env", b"hidden")[0] == 200
    assert {request("host1", "GET", f"/media/{name}")[0] for name in ("", ".env", "%2Eenv", "load/")} == {404}


def test_survivor_serves_alone_and_refills_a_damaged_and_an_empty_member():
    """The procedures of docs/disaster-recovery.md."""

    def names_the_command():
        return any(SERVE_ALONE in finding["hint"] for finding in status()["findings"])

    def serves():
        return all(request(host, "GET", link(ODD_NAME))[0] == 200 for host in ADDRESSES)

    def has_recovered():
        return not any(code.startswith(("object_store", "uploads")) for code, _ in findings())

    assert "nothing was changed" in on("host1", f"! {MEMBER} serve-alone")
    stop = "set -e; systemctl stop garage-proxy garage; cd /var/lib/garage"
    on("host2", f"{stop}; dd if=/dev/zero of=meta/db.lmdb/data.mdb bs=8k count=1 conv=notrunc")
    on("host3", f"{stop}; rm -r meta data")
    wait_until(names_the_command, 120, "status names the procedure", poll_seconds=2)
    assert request("host1", "GET", link(ODD_NAME))[0] >= 500

    assert "may be missing" in on("host1", f"{MEMBER} serve-alone")
    wait_until(serves, 60, "the survivor serves", poll_seconds=1)
    upload("host1", "saved alone.bin", os.urandom(10**5))
    assert json.loads(on("host1", f"{MEMBER} status"))["is_alone"]

    on("host2", "mv -T /var/lib/garage/meta /var/lib/garage/meta.damaged")
    bulkhead("converge", "object_stores")
    assert "alone" not in on("host1", "systemctl show --property=Environment garage")
    wait_until(has_recovered, 120, "the object store is healthy", poll_seconds=2)
    assert_nothing_lost("host3")
    on("host2", "rm -r /var/lib/garage/meta.damaged")
    wait_until_synced("host3")


def test_file_of_one_gibibyte_fails_no_other_upload():
    digest = hashlib.sha256()

    def chunks():
        for _ in range(1024):
            digest.update(chunk := os.urandom(2**20))
            yield chunk

    def process_ids():
        return [on(host, "systemctl show --property=MainPID garage") for host in ADDRESSES]

    before = process_ids()
    with uploading("beside 1 GiB", pause=1) as results:
        with response(
            "host1", "PUT", "/files/large.bin", chunks(), {"Content-Length": 2**30}, seconds=900
        ) as reply:
            assert reply.status == 200
        with response("host2", "GET", link("large.bin")) as reply:
            assert hashlib.file_digest(reply, "sha256").digest() == digest.digest()
        assert request("host1", "DELETE", "/files/large.bin")[0] == 200
        wait_for_uploads(results, 10)  # Garage releases the blocks in the background
    assert not results.errors
    assert process_ids() == before
    peaks = "for pid in $(pgrep --group garage); do grep -E 'Name|HWM|Anon' /proc/$pid/status | xargs; done"
    for host in ADDRESSES:
        print(host, on(host, peaks), sep="\n")
