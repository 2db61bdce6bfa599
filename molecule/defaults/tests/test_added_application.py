"""A second application joins under traffic, and restarts nothing. It is deleted again afterwards."""

import json
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from typing import Any

from bulkhead.cluster import recording
from bulkhead.config import inventory
from bulkhead.errors import SettingsError
from bulkhead.node.probes.converged import RECORDS
from bulkhead.projects.applications.yaml_file import YamlFile
from bulkhead.status.outside import Connection, client_context
from tests.lab_operator import STATE, bulkhead, healthy_status, on, status
from tests.load import Load
from tests.sequence.site import Site

HOSTS = ("host1", "host2", "host3")
ENTRIES = STATE / "inventory/group_vars/all/applications.yml"
SECRETS = STATE / "inventory/group_vars/all/secrets.yml"
DOMAIN = "blog.example"
UNITS = "patroni.service etcd.service rabbitmq-server.service garage.service haproxy.service"
IDENTITY = f"""
systemctl show --property=Id,InvocationID {UNITS} 'journal-*@*.service'
cd / && runuser -u postgres -- psql -XAtc 'SELECT pg_postmaster_start_time()'
sha256sum /etc/bulkhead/pki/node.crt
pgrep --uid journal --full 'gunicorn|queue_worker'
"""


def undisturbed_state() -> dict[str, Any]:
    """Changes with a restart, a switchover, a renewed certificate, or a reload of the first application."""
    state: dict[str, Any] = {host: sorted(on(host, IDENTITY).splitlines()) for host in HOSTS}
    return state | {"primary": status()["database"]["leader"]}


@contextmanager
def undisturbed(title: str) -> Iterator[None]:
    with Load(Site(inventory.load().for_application("journal")), pause_seconds=2).running() as load:
        load.wait_until_steady()
        before = undisturbed_state()
        with load.counted(title) as counts:
            yield
        assert undisturbed_state() == before
    assert not counts.failed, str(counts)


def add_blog() -> None:
    """Hosts of 4 GB have room for a second pool, but not for a second queue too."""
    bulkhead("app.add", "journal", "--name", "blog", "--domain", DOMAIN, exit_code=SettingsError.exit_code)
    entries = YamlFile(ENTRIES)
    for field in ("celery", "queues"):
        entries.set("", "applications", "blog", "application", field)
    ENTRIES.write_text(entries.text)


def verify_certificate_of_blog() -> None:
    environment = inventory.load()
    for address in environment.public_addresses:
        with closing(Connection(address, DOMAIN, client_context(environment))) as connection:
            connection.connect()


def test_added_application_restarts_nothing() -> None:
    if "release_missing" in {finding["code"] for finding in status()["findings"]}:
        bulkhead("deploy", "--yes", "--bake", "0")
    healthy_status()
    secrets = SECRETS.read_bytes()

    with undisturbed("adding an application"):
        add_blog()
        started = time.monotonic()
        bulkhead("converge")
        print(f"\nThe converge that added blog took {time.monotonic() - started:.0f} s.")
        assert "first_deploy_pending" in {notice["code"] for notice in healthy_status()["notices"]}
        verify_certificate_of_blog()
        assert json.loads(on("host1", f"cat {RECORDS}"))[recording.part("Application servers", "blog")]

    with undisturbed("deleting it"):
        bulkhead("app.remove", "blog", "--yes")
        bulkhead("app.delete", "blog", "--yes")
    ENTRIES.unlink()
    SECRETS.write_bytes(secrets)
    assert "applications" not in healthy_status()
