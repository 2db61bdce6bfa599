"""The inventory as operations read it: literal values, and one clear error for each that is not."""

import json
from pathlib import Path
from typing import Any

import pytest
from cluster_fakes import ADDRESSES, inventory, listing

from bulkhead.config import inventory as inventories
from bulkhead.config.inventory import VirtualAddress, from_data
from bulkhead.config.vault import encrypted
from bulkhead.errors import SettingsError


def read(**changes: Any) -> inventories.Inventory:
    return from_data(listing(**changes), sources="inventories/example")


def test_hosts_of_a_group_are_in_inventory_order() -> None:
    loaded = inventory()
    assert [host.name for host in loaded.hosts("databases")] == ["db1", "db2", "db3"]
    assert [host.name for host in loaded.hosts("workers")] == []


def test_hosts_of_child_groups_belong_to_the_parent_once() -> None:
    data = listing({"a": ["x", "y"], "b": ["y", "z"]})
    data["all"]["children"] = ["both"]
    data["both"] = {"children": ["a", "b"]}
    loaded = from_data(data, sources="here")
    assert [host.name for host in loaded.hosts("both")] == ["x", "y", "z"]


def test_group_can_be_renamed() -> None:
    loaded = from_data(listing({"postgres_nodes": ["db1"]}, databases_group="postgres_nodes"), sources="here")
    assert [host.name for host in loaded.hosts("databases")] == ["db1"]


def test_addresses_of_a_host() -> None:
    loaded = read(by_host={"db1": {"ansible_host": "198.51.100.7", "node_address": "10.0.0.7"}})
    assert (loaded.host("db1").address, loaded.host("db1").node_address) == ("198.51.100.7", "10.0.0.7")
    assert loaded.host("db2").node_address == loaded.host("db2").address


def test_controller_is_not_a_cluster_host() -> None:
    data = listing(
        {"all_of_them": ["app1", "localhost", "here"]}, by_host={"here": {"ansible_connection": "local"}}
    )
    assert list(from_data(data, sources="here").everyone) == ["app1"]


def test_simple_reference_is_resolved() -> None:
    loaded = read(
        etcd_operator_password="{{ vault_etcd }}",
        vault_etcd="{{ vault_common }}",
        vault_common="hunter2",
        haproxy_stats_password="{{ vault.haproxy.stats }}",
        vault={"haproxy": {"stats": "hunter3"}},
        loop="{{ loop }}",
        by_host={"db1": {"ansible_host": "198.51.100.7", "node_address": "{{ansible_host}}"}},
    )
    assert loaded.host("db1").literal("etcd_operator_password") == "hunter2"
    assert loaded.host("db1").literal("haproxy_stats_password") == "hunter3"
    assert loaded.host("db1").node_address == "198.51.100.7"
    with pytest.raises(SettingsError, match="loop"):
        loaded.host("db1").literal("loop")


@pytest.mark.parametrize("text", ["hunter2{{", "{{ hunter2 }}", "hunter2{#", "{% hunter2 %}"])
def test_a_secret_that_looks_like_a_template_is_not_shown(text: str) -> None:
    with pytest.raises(SettingsError, match="etcd_operator_password of host lb1 is a template") as caught:
        read(etcd_operator_password=text).host("lb1").literal("etcd_operator_password")
    assert "hunter2" not in str(caught.value)
    assert "!unsafe" in caught.value.hint


def test_of_other_values_only_the_template_is_shown() -> None:
    with pytest.raises(SettingsError) as caught:
        read(application={"name": "x", "environment": {"URL": "db://u:hunter2@{{ h }}/"}})
    assert "{{ h }}" in caught.value.message
    assert "hunter2" not in str(caught.value)


@pytest.mark.real_programs
def test_secrets_are_read_as_ansible_reads_them(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "password").write_text("correct horse")
    monkeypatch.setenv("ANSIBLE_VAULT_PASSWORD_FILE", str(tmp_path / "password"))
    monkeypatch.setenv("ANSIBLE_INVENTORY", str(tmp_path / "inventory"))
    directory = tmp_path / "inventory/group_vars/all"
    directory.mkdir(parents=True)
    data = listing()
    hosts = data["_meta"]["hostvars"]
    (tmp_path / "inventory/hosts.yml").write_text(json.dumps({"all": {"hosts": hosts}}))
    secret = "it's \"{{ ü {# # \\"
    block = encrypted([secret])[0].replace("\n", "\n    ")
    text = f"\ufeffone: !vault |\n    {block}\ntwo: &x !unsafe {json.dumps(secret)}\nthree: {{a: [*x]}}\n"
    (directory / "secrets.yml").write_bytes(text.replace("\n", "\r\n").encode())
    host = inventories.load().host("lb1")
    assert [host.literal("one"), host.literal("two"), host.literal("three")] == [
        secret,
        secret,
        {"a": [secret]},
    ]
    (tmp_path / "password").write_text("wrong")
    with pytest.raises(SettingsError, match="Cannot decrypt"):
        inventories.load()


@pytest.mark.real_programs
def test_example_sets_the_ssh_user(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("ANSIBLE_INVENTORY", "inventories/shared,inventories/production")
    assert {host.literal("ansible_user") for host in inventories.load().everyone.values()} == {"debian"}


@pytest.mark.real_programs
@pytest.mark.parametrize(
    ("content", "expected"),
    [
        (b"a: 1\nhunter2: [\n", "own.yml, line 3: not valid YAML"),
        (b"hunter2: \xe9\n", "own.yml is not in UTF-8"),
        (b"\xef\xbb\xbf$ANSIBLE_VAULT;1.1;AES256\n00\n", "own.yml starts with a byte order mark"),
        (b"- hunter2\n", "own.yml contains no variables"),
    ],
)
def test_a_file_of_variables_that_ansible_cannot_read_is_named(
    content: bytes, expected: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "group_vars/all").mkdir(parents=True)
    (tmp_path / "hosts.yml").write_text("all: {hosts: {lb1: {}}}\n")
    (tmp_path / "group_vars/all/own.yml").write_bytes(content)
    monkeypatch.setenv("ANSIBLE_INVENTORY", str(tmp_path))
    monkeypatch.setenv("LC_ALL", "C")
    with pytest.raises(SettingsError, match=expected) as caught:
        inventories.load()
    assert "hunter2" not in str(caught.value)


def test_virtual_addresses() -> None:
    assert read().virtual_addresses == tuple(VirtualAddress(**entry) for entry in ADDRESSES)


def test_an_address_is_read_in_its_standard_form() -> None:
    entry = {**ADDRESSES[0], "address": "FD00:18:0::0101"}
    assert read(virtual_addresses=[entry]).virtual_addresses[0].address == "fd00:18::101"


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({"environment_name": "{{ name }}"}, ["environment_name", "lb1", "{{ name }}", "without {{ }}"]),
        ({"by_host": {"db2": {"ansible_host": "{{ ip }}"}}}, ["ansible_host", "db2", "{{ ip }}"]),
        ({"by_host": {"db2": {"node_address": "{{ ip }}"}}}, ["node_address", "db2", "{{ ip }}"]),
        (
            {"virtual_addresses": [{**ADDRESSES[0], "owner": "{{ o }}"}]},
            ["virtual_addresses", "lb1", "{{ o }}"],
        ),
        ({"application": {"name": "x", "pools": "{% if a %}"}}, ["application", "lb1", "{% if a %}"]),
        ({"virtual_addresses": [{"name": "public1"}]}, ["virtual_addresses[0]", "lb1", "owner"]),
        ({"virtual_addresses": [{**ADDRESSES[0], "address": "192.0.2.999"}]}, ["192.0.2.999", "no", "IP"]),
        ({"virtual_addresses": {}}, ["virtual_addresses", "lb1", "dict", "a list"]),
        ({"application": "forge"}, ["application", "lb1", "a mapping"]),
        ({"lab_name": "bulkhead-lab"}, ["The lab does not exist", "bulkhead lab.up"]),
    ],
)
def test_invalid_value_is_named(changes: dict[str, Any], expected: list[str]) -> None:
    with pytest.raises(SettingsError) as caught:
        read(**changes)
    assert all(text in str(caught.value) for text in expected)
    assert caught.value.exit_code == 2


@pytest.mark.parametrize("variable", ["environment_name", "application"])
def test_missing_value_is_named(variable: str) -> None:
    data = listing()
    for variables in data["_meta"]["hostvars"].values():
        del variables[variable]
    with pytest.raises(SettingsError, match=f"{variable} is not set for host lb1"):
        from_data(data, sources="inventories/example")


def test_an_inventory_without_hosts_says_how_to_choose_one() -> None:
    with pytest.raises(SettingsError, match=r"no hosts \(inventories/nothing\)(.|\n)*ANSIBLE_INVENTORY"):
        from_data({"_meta": {"hostvars": {}}, "all": {"children": []}}, sources="inventories/nothing")


def test_unknown_host_lists_the_known_ones() -> None:
    with pytest.raises(SettingsError, match=r"no host 'app9'(.|\n)*app1, app2"):
        inventory().host("app9")


def test_repr_hides_secrets() -> None:
    loaded = read(pki_ca_key="TOP SECRET")
    assert "TOP SECRET" not in repr(loaded)
    assert "TOP SECRET" not in repr(loaded.host("lb1"))


def test_messages_do_not_name_the_files_of_an_installed_package(monkeypatch, tmp_path):
    monkeypatch.setattr(inventories, "INSTALLED", True)
    monkeypatch.setenv("BULKHEAD_PROJECT", str(tmp_path))
    shop = tmp_path / "inventories/shop"
    shop.mkdir(parents=True)
    (shop / "hosts.yml").write_text("all: {hosts: {web1: {ansible_host: 192.0.2.1}}}")
    monkeypatch.setenv("ANSIBLE_INVENTORY", f"{inventories.FILES}/inventories/shared,{shop}")
    with pytest.raises(SettingsError, match=r"of the inventory inventories/shop\. "):
        inventories.load()


@pytest.mark.real_programs
def test_hosts_do_not_inherit_variables_from_their_neighbors(monkeypatch, tmp_path):
    (tmp_path / "hosts.yml").write_text(
        "all:\n"
        "  vars: {environment_name: example, application: {name: shop}, text: '{{ 1 }}'}\n"
        "  hosts: {c: {own: null}, b: {text: !unsafe '{{ 1 }}'}, a: {}}\n"
    )
    monkeypatch.setenv("ANSIBLE_INVENTORY", str(tmp_path))
    hosts = inventories.load().everyone
    assert [name for name, host in hosts.items() if "own" in host.variables] == ["c"]
    assert hosts["b"].literal("text") == "{{ 1 }}"
    with pytest.raises(SettingsError, match="is a template"):
        hosts["a"].literal("text")
