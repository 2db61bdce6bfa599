"""Which hosts `bulkhead lab.up` creates."""

import shutil
from pathlib import Path

import pytest
import yaml

from bulkhead.config import places
from bulkhead.config.places import FILES, lab_sources
from bulkhead.config.sources import inventory_files
from bulkhead.errors import RefusedError, SettingsError
from bulkhead.projects import lab, light_lab


@pytest.fixture
def state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("BULKHEAD_PROJECT", str(tmp_path))
    return tmp_path / ".lab"


def write(file: Path, text: str) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(text)


def groups(state: Path) -> dict[str, list[str]]:
    inventories = [
        yaml.safe_load(file.read_text()) for s in lab_sources(state) for file in s.glob("hosts.yml")
    ]
    children = [group for inventory in inventories for group in inventory["all"].get("children", {}).items()]
    return {name: list(group.get("hosts", ())) for name, group in children}


def test_plain_lab_has_the_usual_hosts(state: Path) -> None:
    lab.choose_hosts(state, None)
    assert groups(state)["load_balancers"] == ["lb1", "lb2"]
    assert not state.exists()


def test_object_store_replaces_the_volume_of_an_inspected_project(state: Path) -> None:
    shutil.copytree(FILES / "examples/hello/inventory", shared := state.parent / "inventories/shared")
    write(shared / "group_vars/all/volumes.yml", "volumes: [{id: uploads}]")
    lab.choose_hosts(state, 3)
    assert inventory_files.variable(lab_sources(state), "volumes") == []


def test_three_hosts_run_the_example_without_vips(state: Path) -> None:
    lab.choose_hosts(state, 3)
    everywhere = ["load_balancers", "app_servers", "databases", "workers", "brokers", "object_stores"]
    assert groups(state) == {name: ["host1", "host2", "host3"] for name in everywhere} | {
        "builders": ["host3", "host2", "host1"],
        "backups": ["host1", "host2"],
        "monitors": ["host2", "host3"],
    }
    sources = lab_sources(state)
    assert inventory_files.variable(sources, "application")["name"] == "hello"
    assert not inventory_files.variable(sources, "virtual_addresses")


def test_tiers_follow_the_projects_application(state: Path) -> None:
    write(state.parent / "inventories/shared/group_vars/all/application.yml", "application: {cache: true}")
    lab.choose_hosts(state, 1)
    assert set(groups(state)) == {"load_balancers", "app_servers", "databases", "caches", "builders"}


def test_existing_lab_keeps_its_hosts(state: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    lab.choose_hosts(state, 3)
    write(state / "nodes/host1.pub", "")
    lab.choose_hosts(state, None)
    with pytest.raises(RefusedError, match=r"lab\.down"):
        lab.choose_hosts(state, 1)
    assert len(groups(state)["databases"]) == 3
    monkeypatch.delenv("ANSIBLE_INVENTORY", raising=False)
    assert str(state / "layout") in places.ansible_environment()["ANSIBLE_INVENTORY"]


def test_full_lab_does_not_become_a_small_one(state: Path) -> None:
    write(state / "nodes/lb1.pub", "")
    with pytest.raises(RefusedError):
        lab.choose_hosts(state, 3)
    assert groups(state)["load_balancers"] == ["lb1", "lb2"]


def test_projects_hosts_replace_the_usual_ones(state: Path) -> None:
    inventory = yaml.safe_load((FILES / "inventories/lab/hosts.yml").read_text())
    del inventory["all"]["children"]["brokers"]
    write(state.parent / "inventories/lab/hosts.yml", yaml.safe_dump(inventory))
    lab.choose_hosts(state, None)
    write(state / "nodes/lb1.pub", "")
    lab.choose_hosts(state, None)
    assert "brokers" not in groups(state)
    assert len(inventory_files.variable(lab_sources(state), "virtual_addresses")) == 3
    with pytest.raises(SettingsError, match="conflicts"):
        lab.choose_hosts(state, 3)
    shutil.rmtree(state.parent / "inventories/lab")
    with pytest.raises(RefusedError):
        lab.choose_hosts(state, None)


@pytest.mark.parametrize("count", [None, 3])
def test_projects_variables_apply_without_own_hosts(state: Path, count: int | None) -> None:
    lab.choose_hosts(state, count)  # the file is created after lab.up
    write(state.parent / "inventories/lab/group_vars/all/own.yml", "deploy_least_requests: 7")
    assert inventory_files.variable(lab_sources(state), "deploy_least_requests") == 7
    assert len(groups(state)["databases"]) == 3


@pytest.mark.parametrize(
    ("hosts", "volumes"),
    [("2", False), ("three", False), ("", False), ("3", True), ("6", False), ("205", False)],
)
def test_invalid_options_start_nothing(state: Path, hosts: str, volumes: bool) -> None:
    with pytest.raises(SettingsError, match="--hosts"):
        lab.run("up", hosts=hosts, volumes=volumes)
    assert not state.exists()


@pytest.fixture
def meminfo(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    file = tmp_path / "meminfo"
    file.write_text(f"MemAvailable: {64 * 2**20} kB\n")
    monkeypatch.setattr(light_lab, "MEMINFO", file)
    return file


def addresses(state: Path) -> dict[str, str]:
    tiers = yaml.safe_load((state / "layout/hosts.yml").read_text())["all"]["children"].values()
    return {name: host["ansible_host"] for tier in tiers for name, host in tier["hosts"].items()}


@pytest.mark.usefixtures("meminfo")
def test_largest_lab_has_200_servers_with_distinct_addresses(state: Path) -> None:
    write(state.parent / "inventories/shared/group_vars/all/application.yml", "application: {name: own}")
    lab.choose_hosts(state, 204)
    sizes = {group: len(hosts) for group, hosts in groups(state).items()}
    assert sizes == {"load_balancers": 2, "databases": 1, "builders": 1, "app_servers": 200}
    vips = inventory_files.variable(lab_sources(state), "virtual_addresses")
    assert len({*addresses(state).values(), *(vip["address"] for vip in vips)}) == 204 + 3
    assert inventory_files.variable(lab_sources(state), "application")["name"] == "hello"


@pytest.mark.usefixtures("meminfo")
def test_light_lab_grows_but_does_not_shrink(state: Path) -> None:
    lab.choose_hosts(state, 13)
    before = addresses(state)
    for name in before:
        write(state / f"nodes/{name}.pub", "")
    lab.choose_hosts(state, 54)
    for count in (13, 3):
        with pytest.raises(RefusedError):
            lab.choose_hosts(state, count)
    lab.choose_hosts(state, None)
    assert len(addresses(state)) == 54
    assert before.items() < addresses(state).items()


@pytest.mark.parametrize("count", [None, 3])
def test_other_labs_do_not_become_light_ones(state: Path, count: int | None) -> None:
    lab.choose_hosts(state, count)
    write(state / "nodes/host1.pub", "")
    with pytest.raises(RefusedError, match=r"lab\.down"):
        lab.choose_hosts(state, 54)


def test_lab_that_exceeds_the_memory_is_refused_with_the_size_that_fits(state: Path, meminfo: Path) -> None:
    meminfo.write_text(
        f"MemAvailable: {(light_lab.OTHERS_MEGABYTES + 50 * light_lab.SERVER_MEGABYTES) * 1024} kB\n"
    )
    with pytest.raises(RefusedError, match="--hosts 54"):
        lab.choose_hosts(state, 55)
    assert not state.exists()
    lab.choose_hosts(state, 54)


def test_existing_hosts_need_no_more_memory(meminfo: Path) -> None:
    meminfo.write_text(f"MemAvailable: {light_lab.SERVER_MEGABYTES * 1024} kB\n")
    light_lab.require_memory(55, existing=54)
    with pytest.raises(RefusedError, match="--hosts 55"):
        light_lab.require_memory(56, existing=54)
