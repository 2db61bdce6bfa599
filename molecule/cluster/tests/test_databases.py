"""Planned work on the databases fails no request of the application."""

import json
import os
import subprocess
from pathlib import Path

import breaking
import pytest
from breaking import on_node, require_nothing_lost, status, users, wait_for_load, wait_until_healthy

from bulkhead.config import secrets
from bulkhead.config.inventory import load as load_inventory
from bulkhead.operations.commands.drills.load import WRITE, Client, Load, everything
from tests.scenario import CONVERGE_SECONDS, only_long

pytestmark = pytest.mark.step(name="upkeep")

SECRETS_FILE = Path(os.environ["BULKHEAD_STATE"]) / "inventory/group_vars/all/secrets.yml"
MONITORED = {
    "haproxy_stats_password": ("lb1", "8404/metrics"),
    "rabbitmq_operator_password": ("mq1", "15671/api/whoami"),
}


def test_a_switchover_refuses_no_request(inventory, token, fab):
    old = status().database.leader
    addresses = tuple(inventory.public_addresses)
    clients = [*everything(addresses, pace=breaking.PACE), *[Client(WRITE, addresses, 0.5)] * 3]
    with Load(inventory, clients, token=token) as load:
        wait_for_load(load)
        result = fab("db.switchover", "--yes")
    assert result.returncode == 0, result.stdout + result.stderr
    print(result.stdout, load.summary)
    assert status().database.leader != old
    require_nothing_lost(load)


def bulkhead(*arguments):
    result = subprocess.run(
        ["bulkhead", *arguments], capture_output=True, text=True, timeout=CONVERGE_SECONDS, check=False
    )
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


def monitoring_gets(values):
    """The statuses for the logins of monitoring in these secrets."""
    statuses = set()
    for secret, (host, place) in MONITORED.items():
        url = f"https://{breaking.environment().host(host).node_address}:{place}"
        curl = "sudo curl -s -o /dev/null -w '%{http_code}' --cacert /etc/bulkhead/pki/ca.crt --config -"
        login = json.dumps(f"operator{values.get('login_suffix', '')}:{values[secret]}")
        statuses.add(on_node(host, f"{curl} {url}", given=f"user = {login}"))
    return statuses


@pytest.fixture
def first_secrets():
    """Later tests have read the secrets already, so the cluster returns to them."""
    first = secrets.read(SECRETS_FILE)
    yield first
    root = {"etcd_root_password": secrets.read(SECRETS_FILE)["etcd_root_password"]}
    secrets.write(SECRETS_FILE, {**first, "previous_passwords": root}, vault=False)
    bulkhead("converge")
    breaking.environment.cache_clear()


@only_long
def test_every_password_changes_and_no_request_fails(inventory, token, first_secrets):
    with users(inventory, token) as load:
        wait_for_load(load)
        output = bulkhead("secrets", "--rotate")  # changes only the file
        breaking.environment.cache_clear()
        wait_until_healthy(60)  # operations still log in before the converge
        output += bulkhead("converge")
        wait_until_healthy(120)
    print(output, load.summary)
    require_nothing_lost(load)

    new = secrets.read(SECRETS_FILE)
    assert [name for name in secrets.ROTATED if new[name] == first_secrets[name]] == []
    for host in load_inventory().everyone:
        output += on_node(host, "ps -eo args && sudo journalctl --boot --output=cat")
    assert [name for name in secrets.ROTATED if new[name] in output] == []
    on_node("mq2", "sudo rabbitmqctl --node rabbit@mq1 ping")  # a new connection, with the new cookie

    assert monitoring_gets(first_secrets) == monitoring_gets(new) == {"200"}
    bulkhead("secrets", "--revoke")
    bulkhead("converge")
    assert (monitoring_gets(first_secrets), monitoring_gets(new)) == ({"401"}, {"200"})
