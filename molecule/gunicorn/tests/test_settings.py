"""Deploys and rollbacks apply the description's settings and secrets without a converge."""

import dataclasses
from typing import Any

import pytest
from releases import Cluster

from bulkhead.config.inventory import Inventory
from bulkhead.errors import RolledBackError
from bulkhead.operations.commands.deploy.request import DeployRequest
from bulkhead.operations.commands.deploy.run import operate
from bulkhead.status.audit import Audit
from bulkhead.status.drift import drift
from bulkhead.status.facts import probe_hosts
from bulkhead.status.host_facts import Facts
from tests.scenario import converge, only_long

testinfra_hosts = ["local://"]
pytestmark = only_long


def described(cluster: Cluster, source: str, token: str, fields: Any = None, **environment: str) -> Inventory:
    """The inventory after an edit of its files."""
    inventory = cluster.deployable(source)
    application = {**inventory.application, "secrets": ["TOKEN"], "aliases": {"DB": "DATABASE_NAME"}}
    changed = {
        "application": {**inventory.variables["application"], "secrets": ["TOKEN"], **(fields or {})}
        | {"aliases": application["aliases"]},
        "application_environment": {"EXAMPLE_READY": "yes", **environment},
        "application_secrets": {"TOKEN": token},
    }
    everyone = {
        name: dataclasses.replace(host, variables={**host.variables, **changed})
        for name, host in inventory.everyone.items()
    }
    variables = {**inventory.variables, **changed}
    return dataclasses.replace(inventory, application=application, everyone=everyone, variables=variables)


def run(cluster: Cluster, inventory: Inventory, operation: str = "deploy") -> None:
    operate(inventory, cluster.connections, DeployRequest(operation, yes=True, options={"bake": 0}))


def values(cluster: Cluster, *names: str) -> list[str]:
    return [cluster.get(f"/environment?name={name}").stdout.splitlines()[-1] for name in names]


def hints(cluster: Cluster, inventory: Inventory) -> list[str]:
    nodes = probe_hosts(inventory, cluster.connections, [inventory.host("app1")], patient=True)
    audit = Audit(inventory, Facts(seconds=0, nodes=nodes, responses={}))
    drift(audit)
    return [finding.hint for finding in audit.findings]


@pytest.mark.usefixtures("serving")
def test_a_rollback_restores_the_settings_and_keeps_the_secrets(
    cluster: Cluster, capsys: pytest.CaptureFixture[str]
) -> None:
    names = ("GREETING", "ADDED", "TOKEN", "DB")
    first = described(cluster, "first", "token one", GREETING="hello")
    assert hints(cluster, first) == ["bulkhead settings.apply"]
    with cluster.load() as seen:
        run(cluster, first)  # the same release
        assert values(cluster, *names) == ["hello", "(not set)", "token one", "example"]
        second = described(cluster, "second", "token two", GREETING="hi", ADDED="1")
        run(cluster, second)
        assert values(cluster, *names) == ["hi", "1", "token two", "example"]
        assert hints(cluster, second) == []
        third = described(cluster, "second", "token three", GREETING="hi", ADDED="1")
        run(cluster, third, "rollback")
        assert values(cluster, *names) == ["hello", "(not set)", "token three", "example"]
    assert seen.failures == []
    assert hints(cluster, third) == []
    assert cluster.program("run printenv GREETING TOKEN").stdout == "hello\ntoken three\n"
    output = capsys.readouterr().out
    assert "changed settings: DB, GREETING, TOKEN" in output
    assert "token t" not in output
    readable = cluster.node(
        "setpriv --reuid=nobody --clear-groups grep -rls 'token t' /etc /srv", check=False
    )
    assert readable.stdout == ""
    assert hints(cluster, described(cluster, "first", "x", {"packages": ["jq"]})) == ["bulkhead converge"]


@pytest.mark.usefixtures("serving")
def test_settings_that_break_the_current_release_are_rolled_back(cluster: Cluster) -> None:
    run(cluster, described(cluster, "first", "token", GREETING="good"))
    with pytest.raises(RolledBackError):
        run(cluster, described(cluster, "first", "token", GREETING="bad", EXAMPLE_CRASH="1"))
    assert values(cluster, "GREETING") == ["good"]


@pytest.mark.usefixtures("serving")
def test_a_converge_applies_the_inventory_to_the_current_release(cluster: Cluster) -> None:
    run(cluster, described(cluster, "first", "token", GREETING="deployed"))
    for changes in (True, False):
        result = converge("gunicorn", "--limit", "app_servers")
        assert result.returncode == 0, result.stdout[-3000:]
        assert ("changed=0" not in result.stdout) == changes
        assert values(cluster, "GREETING", "TOKEN") == ["(not set)"] * 2
    assert hints(cluster, cluster.inventory) == []
