"""Upgrades the cluster of released_cluster.py under load, and reads the data that the release stored.

scripts/upgrade runs these tests in order.
"""

import json
import os
import re
import shlex
import socket
import subprocess
from contextlib import ExitStack, contextmanager
from dataclasses import asdict, dataclass
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

import pytest

from bulkhead.config.inventory import load
from bulkhead.config.places import FILES
from bulkhead.errors import RefusedError
from bulkhead.operations.commands.restore.copy import SOCKET
from tests.lab_operator import STATE, bulkhead, healthy_status, killed, on, run
from tests.load import Load
from tests.scenario import wait_until
from tests.sequence.site import PATIENT_SECONDS, Site

RELEASED = (
    *("env", "-u", "PYTHONPATH", f"{os.environ['BULKHEAD_RELEASED']}/scripts/with-environment"),
    *("molecule/upgrade", "bulkhead"),
)
APPLICATIONS = ("journal", "blog")
HOSTS = ("host1", "host2", "host3")
OPENED_PORT, FORGOTTEN_PORT = 9998, 9997  # of the operator's own services
NUMBER = 7  # of a row and an upload that the release stored


@dataclass(frozen=True)
class Stored:
    ledger: list
    release: str
    backup_time: str
    backup_hosts: list
    collations: dict


def released(*arguments):
    return run(*RELEASED, *arguments)


def site(name):
    client = Site(load().for_application(name))
    client.response_seconds = PATIENT_SECONDS
    return client


def request(name, method, path):
    client = site(name)
    response, problem = client.attempt(method, path, client.addresses[0])
    assert not problem, f"{name}{path}: {problem}"
    return response


@contextmanager
def no_failed_request(title):
    with ExitStack() as stack:
        counts = []
        for name in APPLICATIONS:
            users = stack.enter_context(Load(site(name), pause_seconds=1).running())
            counts.append(stack.enter_context(users.counted(f"{title}, {name}")))
        yield
    assert not any(own.failed for own in counts), "\n".join(map(str, counts))


def query(sql, *options, host="host1"):
    return on(host, f"cd / && sudo -u postgres psql -qtA {shlex.join([*options, '-c', sql])}")


def collations():
    sql = "SELECT datlocprovider, datcollate, datlocale FROM pg_database WHERE datname = '{}'"
    return {name: query(sql.format(name)) for name in APPLICATIONS}


def backup_hosts():
    return [
        host
        for host in HOSTS
        if on(host, "find /var/lib/pgbackrest -name backup.info || true").startswith("/")
    ]


def live_release():
    return on("host1", "readlink /srv/journal/current").rpartition("/")[2]


def greeting():
    code = "from django.conf import settings; print('greeting:', settings.GREETING)"
    output = bulkhead("app.run", "--app", "journal", "python", "manage.py", "shell", "-c", code)
    return re.search(r"greeting: (\w+)", output)[1]


def poll(host, command):
    """Like on(), but without the log, to which a running converge writes too."""
    ssh = ("ssh", "-F", str(STATE / "ssh_config"), "-o", "ControlPath=none", host, f"sudo {command}")
    return subprocess.run(ssh, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False).stdout


def etcd_version(host):
    """Empty while the member restarts."""
    curl = f"curl --silent --cacert /etc/bulkhead/pki/ca.crt https://{host}:2379/version"
    return json.loads(poll(host, curl) or "{}").get("etcdserver", "")


def is_reachable(port):
    try:
        socket.create_connection((load().host("host1").address, port), 3).close()
    except TimeoutError:
        return False
    return True


def identify(ledger):
    return [(entry["name"], entry["began"], entry["what"], entry["result"]) for entry in ledger]


@pytest.fixture(scope="module", autouse=True)
def stored():
    """Saved, so that single tests can be repeated on kept hosts."""
    file = STATE / "stored.json"
    if not file.exists():
        file.write_text(json.dumps(asdict(store_with_release())))
    return Stored(**json.loads(file.read_text()))


def store_with_release():
    for name in APPLICATIONS:
        client = site(name)
        for address in client.addresses:
            wait_until(partial(client.request, "GET", "/", address), 300, f"{name} serves")
    wait_until(
        lambda: subprocess.run([*RELEASED, "status"], capture_output=True, check=False).returncode == 0,
        300,
        "the cluster has booted",
        poll_seconds=3,
    )
    for name in APPLICATIONS:
        request(name, "POST", f"/rows/{NUMBER}")
        request(name, "POST", f"/files/{NUMBER}")
    for port in (OPENED_PORT, FORGOTTEN_PORT):
        on("host1", f"systemd-run --unit=own{port} python3 -m http.server --directory /mnt {port}")
    released("db.backup", "--yes")
    released("volumes.backup", "--yes")
    backup_time = f"{datetime.now(UTC):%F %T} UTC"
    ledger = json.loads(released("ledger", "--json"))
    return Stored(ledger, live_release(), backup_time, backup_hosts(), collations())


def test_only_emergency_commands_work_before_the_converge():
    assert [finding["code"] for finding in healthy_status("version_outdated")["findings"]] == [
        "version_outdated"
    ]
    bulkhead("logs", "--since", "1m")
    assert "bulkhead converge" in bulkhead(
        "deploy", "--app", "blog", "--yes", exit_code=RefusedError.exit_code
    )


def test_check_names_the_lines_to_delete():
    (STATE / "inventory/group_vars/all/switches.yml").write_text(
        "base_disk_budget: false\nrabbitmq_version: ''\n"
    )
    output = bulkhead("check")
    assert all(name in output for name in ("base_disk_budget", "rabbitmq_version", "checks.version"))


def test_converge_asks_before_it_changes_anything():
    (STATE / "inventory/group_vars/all/firewall.yml").write_text(f"firewall_open_ports: [{OPENED_PORT}]\n")
    ledger = bulkhead("ledger", "--json")
    output = bulkhead("converge", exit_code=RefusedError.exit_code)
    assert "--accept ports,uploads,settings,rabbitmq" in output
    assert re.findall(r"(\d+)/(?:tcp|udp)", output) == [str(FORGOTTEN_PORT)]
    assert "GREETING" in output
    output = bulkhead("converge", "--yes", exit_code=RefusedError.exit_code)
    assert output.rstrip().endswith("--accept ports,uploads,settings")
    assert bulkhead("ledger", "--json") == ledger


def test_interrupted_upgrade_resumes_and_fails_no_request(stored):
    """The database hosts also change their order, which must not move the backups."""
    hosts = Path(os.environ["BULKHEAD_INVENTORY_OWN"], "hosts.yml")
    hosts.write_text(re.sub("databases: .*", "databases: {hosts: {host3, host2, host1}}", hosts.read_text()))
    converge = ("converge", "--yes", "--accept", "ports,uploads,settings")
    old = etcd_version("host1")

    def has_first_new_etcd():
        return etcd_version("host3") not in (old, "")

    def is_first_broker_restarting():
        return "activating" in poll("host1", "systemctl is-active rabbitmq-server")

    with no_failed_request("the upgrade"):
        killed(*converge, when=has_first_new_etcd, poll_seconds=2)
        killed(*converge, when=is_first_broker_restarting, poll_seconds=3)
        bulkhead(*converge)
        healthy_status()
    assert backup_hosts() == stored.backup_hosts
    assert collations() == stored.collations


def test_hosts_have_the_defaults():
    for host in HOSTS:
        assert etcd_version(host) == "3.5.30"
        assert on(host, "rabbitmq-diagnostics --silent server_version").startswith("4.2.")
        on(host, "systemctl is-active bulkhead-disk && systemctl is-active bulkhead-journal-upload")
    assert (is_reachable(OPENED_PORT), is_reachable(FORGOTTEN_PORT)) == (True, False)


def test_second_converge_asks_and_changes_nothing():
    assert " 0 changed on 3 hosts" in bulkhead("converge", "--full")


def test_plain_playbook_refuses_to_move_the_backups():
    output = run("ansible-playbook", str(FILES / "playbooks/site.yml"), exit_code=2)
    assert "group `backups`" in " ".join(output.split())
    recap = output.partition("PLAY RECAP")[2]
    assert recap.count("changed=0") == recap.count("changed=") > 0, recap


def test_ledger_rows_and_uploads_are_readable(stored):
    assert stored.ledger
    assert identify(json.loads(bulkhead("ledger", "--json")))[: len(stored.ledger)] == identify(stored.ledger)
    for name in APPLICATIONS:
        assert NUMBER in request(name, "GET", "/rows")
        assert request(name, "GET", f"/files/{NUMBER}") == {"intact": True}


def test_deploy_and_rollback_to_the_old_release(stored):
    (STATE / "journal/edition").write_text("2\n")
    assert greeting() == "file"
    assert "local_cache" in bulkhead("app.check", "--app", "blog", exit_code=RefusedError.exit_code)
    with (STATE / "journal/journal/settings.py").open("a") as settings:  # these hosts have no Valkey
        settings.write('CACHES = {"default": {"BACKEND": "django.core.cache.backends.dummy.DummyCache"}}\n')
    with no_failed_request("deploys and a rollback"):
        for name in APPLICATIONS:
            bulkhead("deploy", "--app", name, "--yes", "--bake", "0")
            assert request(name, "GET", "/")["edition"] == 2
        assert greeting() == "cluster"
        bulkhead("rollback", stored.release, "--app", "journal", "--yes")
    assert live_release() == stored.release
    healthy_status()


def test_old_backups_restore(stored):
    bulkhead("db.restore", "--to", stored.backup_time, "--into", "host3", "--yes")
    for name in APPLICATIONS:
        assert query("SELECT number FROM entries_row", "-h", SOCKET, "-d", name, host="host3") == str(NUMBER)
    bulkhead("db.restore", "--into", "host3", "--remove", "--yes")
    bulkhead("volumes.restore", "uploads", "--to", stored.backup_time, "--into", "/var/tmp/restored", "--yes")
    listings = (
        on(host, f"find /var/tmp -path '*/restored/*' -name {NUMBER}.bin -printf %s") for host in HOSTS
    )
    assert "".join(listings) == "200000"


def test_replaced_database_keeps_its_collation(stored):
    bulkhead("db.dump", dump := str(STATE / "journal.dump"), "--app", "journal")
    bulkhead("db.load", dump, "--app", "journal", "--yes")
    assert collations() == stored.collations
    assert stored.collations["journal"] != stored.collations["blog"]
