"""Monitoring through rotations and changes of hosts. These tests are slow, so they come last."""

import os
import shutil
import time
from collections.abc import Iterator
from contextlib import contextmanager

import pytest
import yaml
from monitoring import assert_all_targets_up, monitors

from bulkhead.config import secrets
from tests.alert_faults import assert_collectors_work
from tests.lab_operator import INVENTORY, STATE, bulkhead, healthy_status, on
from tests.scenario import wait_until

pytestmark = pytest.mark.step(name="upkeep")

SECRETS = STATE / "inventory/group_vars/all/secrets.yml"
RUNNING = "pgrep --list-full --uid prometheus | grep -o '/usr/bin/prometheus[a-z-]*' | sort"


@contextmanager
def only_monitors(*hosts: str) -> Iterator[None]:
    """Switches to a copy of the inventory with these monitors."""
    own = os.environ["BULKHEAD_INVENTORY_OWN"]
    shutil.copytree(own, INVENTORY, dirs_exist_ok=True)
    data = yaml.safe_load((INVENTORY / "hosts.yml").read_text())
    data["all"]["children"]["monitors"]["hosts"] = {host: {} for host in hosts}
    if not hosts:
        del data["all"]["children"]["monitors"]
    (INVENTORY / "hosts.yml").write_text(yaml.safe_dump(data, sort_keys=False))
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("ANSIBLE_INVENTORY", os.environ["ANSIBLE_INVENTORY"].replace(own, str(INVENTORY)))
        yield


def assert_alertmanagers_are_clustered() -> None:
    with monitors() as every_monitor:
        wait_until(
            lambda: all(
                len(monitor.alertmanager("status")["cluster"]["peers"]) == 2 for monitor in every_monitor
            ),
            120,
            "the Alertmanagers form a cluster",
            poll_seconds=3,
        )


def test_monitoring_is_removed_and_added_again() -> None:
    try:
        with only_monitors("builder1"):
            bulkhead("converge", "monitors")
            assert on("app2", RUNNING) == "/usr/bin/prometheus-node-exporter"
            assert_all_targets_up(since=time.time())
        with only_monitors():
            bulkhead("converge", "monitors")
            for host in ("builder1", "db1", "lb1"):
                leftovers = (
                    f"{RUNNING}; find /etc/bulkhead /etc/systemd/system | grep 'prometheus\\|monitoring'"
                )
                assert on(host, f"{leftovers}; true") == ""
    finally:
        bulkhead("converge", "monitors")
    assert_all_targets_up(since=time.time())
    assert_alertmanagers_are_clustered()


def test_scraping_survives_new_passwords_and_certificates() -> None:
    certificate = on("db1", "cat /etc/bulkhead/pki/node.crt")
    # Without a CA certificate, `bulkhead secrets` renews it. Every host then gets a new one too.
    values = {name: value for name, value in secrets.read(SECRETS).items() if name != "pki_ca_certificate"}
    secrets.write(SECRETS, values, vault=False)
    bulkhead("secrets", "--rotate", "--revoke")
    bulkhead("converge")
    assert on("db1", "cat /etc/bulkhead/pki/node.crt") != certificate
    assert_collectors_work(since=time.time())
    assert_all_targets_up(since=time.time())
    assert_alertmanagers_are_clustered()
    healthy_status()


def test_monitor_leaves_the_cluster_and_is_added_again() -> None:
    try:
        assert "bulkhead silence app2" in bulkhead("host.remove", "app2", "--yes")
        assert on("app2", RUNNING) == "/usr/bin/prometheus-node-exporter"
    finally:
        output = bulkhead("host.add", "app2", "--yes")
    assert "bulkhead alerts.test" in output
    assert_all_targets_up(since=time.time())
    assert_alertmanagers_are_clustered()
