"""Operator roles: the inventory's entries, the work without a vault, and what a viewer is not shown."""

import importlib
import json
import re
from pathlib import Path
from typing import Any

import pytest

from bulkhead.cli.environment import choose
from bulkhead.config import inventory, vault
from bulkhead.config.operators import restricted_keys
from bulkhead.config.places import FILES
from bulkhead.config.tiers import TIERS
from bulkhead.errors import SettingsError
from bulkhead.node.access import entry, status
from bulkhead.node.access.caller import Caller
from bulkhead.node.errors import Forbidden
from bulkhead.preflight import operators
from bulkhead.preflight.cluster import Cluster
from bulkhead.status.facts import EVERYWHERE, OF_APPLICATION

KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"
ANN = {"name": "ann", "role": "viewer", "keys": [f"{KEY} ann@laptop"]}
BAD_KEYS = [f"{KEY}\n{KEY}", f"pty {KEY}", "https://example.org/ann.keys"]


def caller(applications: list[str] | None) -> Caller:
    every = [
        {"name": "shop", "suffix": "", "pools": ["web"]},
        {"name": "blog", "suffix": "-blog", "pools": ["blog.web"]},
    ]
    keys = {"id": {"name": "ann", "role": "viewer", "applications": applications}}
    return Caller.of("id", {"keys": keys, "applications": every, "node_address": "127.0.0.1", "disks": []})


def wrong_fields(*entries: dict[str, Any], tier: str = "databases", **more: str) -> list[str]:
    variables = {"ansible_user": "debian", "application": {"name": "shop"}, "base_operators": list(entries)}
    return [
        problem.where for problem in operators.check(Cluster({"host1": variables | more}, {tier: ["host1"]}))
    ]


@pytest.mark.parametrize("role", ["viewer", "deployer"])
def test_restricted_role_is_accepted(role: str) -> None:
    assert not wrong_fields(ANN | {"role": role, "applications": ["shop"]})


@pytest.mark.parametrize(
    "cluster",
    [{"tier": "workers"}, {"release_certificate_group": "bulkhead-pki"}, {"release_denied_addresses": []}],
)
def test_deployer_is_refused_where_hosts_cannot_enforce_the_role(cluster: dict[str, str]) -> None:
    assert not wrong_fields(ANN, **cluster)
    assert wrong_fields(ANN | {"role": "deployer"}, **cluster) == ["base_operators.0.role"]


@pytest.mark.parametrize(
    ("change", "field"),
    [
        *(({"keys": [key]}, "keys") for key in BAD_KEYS),
        *(({"name": name}, "name") for name in ("debian", "bulkhead-entry", 'a" b')),
        ({"sudo": True}, "sudo"),
        ({"applications": ["blog"]}, "applications"),
        ({"role": "admin", "applications": ["shop"]}, "applications"),
    ],
    ids=str,
)
def test_misleading_entry_is_reported(change: dict[str, Any], field: str) -> None:
    assert wrong_fields(ANN | change) == [f"base_operators.0.{field}"]


def test_viewers_key_must_not_be_an_admins() -> None:
    assert wrong_fields(ANN, {"name": "debian", "keys": [KEY]}) == ["base_operators.0.keys"]


@pytest.mark.parametrize("change", [*({"keys": [key]} for key in BAD_KEYS), {"name": "a;b"}], ids=str)
def test_playbook_installs_no_key_that_escapes_its_command(change: dict[str, Any]) -> None:
    with pytest.raises(ValueError, match="invalid name or key"):
        restricted_keys([ANN | change])


def test_every_part_of_status_is_open_to_a_viewer() -> None:
    of_tiers = {part for tier in TIERS.values() for part in (*tier.facts, tier.login)}
    code = "".join(file.read_text() for file in (FILES / "bulkhead/status").rglob("*.py"))
    optional = re.findall(r"request\.parts\.append\((?:probe\.|read_)?(\w+)\)", code)
    assert "memory_use" in optional
    assert {*EVERYWHERE, *OF_APPLICATION, *of_tiers, *optional} - {""} <= status.MODULES.keys()
    for part, module in status.MODULES.items():
        assert callable(getattr(importlib.import_module(module), part))


def test_probe_gets_the_hosts_own_settings() -> None:
    crafted = dict.fromkeys(("node_address", "database", "virtual_host", "environment_file"), "crafted")
    requested = {"suffix": "-blog", "parts": [], "services": [], "disks": {"crafted": "x"}, **crafted}
    assert "crafted" not in json.dumps(status.settings_of(caller(["blog"]), requested))


@pytest.mark.parametrize(("applications", "sees_shop"), [(None, True), (["blog"], False), ([], False)])
def test_status_hides_digests_and_other_applications(applications: list[str] | None, sees_shop: bool) -> None:
    entries = [{"event": "ended", "application": "shop", "said": "shop's traceback"}]
    parts = {
        "release": {"settings": {"applied": {"SECRET_KEY": "digest"}}},
        "traffic": {"web": {"slow": {"/shop's/path": {}}}},
        "operations": {"operations": [(7, entries)]},
    }
    status.redact(caller(applications), parts)
    assert "digest" not in json.dumps(parts)
    assert json.dumps(parts).count("shop's") == (2 if sees_shop else 0)


@pytest.mark.parametrize(
    ("port", "method", "path"),
    [
        (9093, "POST", "/api/v2/alerts"),
        (9093, "GET", "/api/v2/status"),  # has the receivers' configuration
        (9090, "GET", "/api/v1/status/config"),
        (9090, "GET", "/api/v1/query?query=up HTTP/1.1\r\n"),
    ],
)
def test_monitors_are_only_queried(
    port: int, method: str, path: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(entry, "read_request", lambda: {"port": port, "requests": [[method, path, None]]})
    with pytest.raises(Forbidden):
        entry.monitor_api(caller(None), [])


def test_viewer_reads_the_inventory_without_a_vault(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    variables = tmp_path / "inventories/production/group_vars/all"
    variables.mkdir(parents=True)
    (tmp_path / ".vault-password").write_text("password\n")
    monkeypatch.setenv("BULKHEAD_PROJECT", str(tmp_path))
    monkeypatch.setenv("ANSIBLE_INVENTORY", str(variables.parents[1]))
    file, value = vault.encrypted(["in_file: secret\n", "secret"])
    (tmp_path / ".vault-password").unlink()
    (variables / "secrets.yml").write_text(file)
    (variables / "main.yml").write_text(
        f"environment_name: production\napplication: {{name: shop}}\ninline: !vault {json.dumps(value)}\n"
    )
    (variables.parents[1] / "hosts.yml").write_text("all: {hosts: {host1: }}\n")
    with pytest.raises(SettingsError, match="BULKHEAD_ROLE"):
        inventory.load()
    monkeypatch.setenv("BULKHEAD_ROLE", "viewer")
    loaded = inventory.load().variables
    assert ("in_file" in loaded, loaded["inline"]) == (False, "(encrypted)")


@pytest.mark.parametrize(
    ("role", "command"), [("viewer", "deploy"), ("deployer", "app.run"), ("veiwer", "status")]
)
def test_command_line_refuses(role: str, command: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("BULKHEAD_ROLE", role)
    with pytest.raises(SettingsError, match="BULKHEAD_ROLE"):
        choose(None, [command])
