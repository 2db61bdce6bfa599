"""A deploy evaluates the templates of settings and secrets with the real Ansible."""

import pytest

from bulkhead.config.inventory import load
from bulkhead.errors import SettingsError
from bulkhead.operations.commands.deploy.environment import of_hosts
from tests.sources import write

pytestmark = pytest.mark.real_programs
INVENTORY = """
all:
  hosts: {app1: {}, app2: {}}
  vars:
    environment_name: test
    virtual_addresses: []
    application: {name: shop, secrets: [TOKEN], environment: {A: "1", NODE_NAME: mine}}
    application_environment: {HOST: "{{ inventory_hostname | upper }}", LINES: "a\\nb"}
    application_secrets: {TOKEN: "{{ lookup('env', 'SHOP_TOKEN') }}", UNUSED: x}
"""


def test_each_host_gets_its_values_and_a_missing_secret_is_refused(tmp_path, monkeypatch):
    monkeypatch.setenv("ANSIBLE_INVENTORY", str(write(tmp_path, {"hosts.yml": INVENTORY}) / "hosts.yml"))
    inventory = load()
    hosts = list(inventory.everyone.values())
    with pytest.raises(SettingsError, match="no value for TOKEN"):
        of_hosts(inventory, hosts, only_secrets=False)
    monkeypatch.setenv("SHOP_TOKEN", "secret")
    assert of_hosts(inventory, hosts, only_secrets=False)["app2"] == {
        "values": {"A": "1", "HOST": "APP2", "LINES": "a\nb"},
        "secrets": {"TOKEN": "secret"},
        "aliases": {},
    }
