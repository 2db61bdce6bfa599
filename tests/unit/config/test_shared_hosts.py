"""Hosts with several tiers: the division of their memory, their ports, and the network for NFS."""

import json
import subprocess
from itertools import combinations
from pathlib import Path
from typing import Any

import pytest
import yaml

from bulkhead.config.capacity.memory import APPLICATION, SYSTEM_MEGABYTES, consumers, divide
from bulkhead.config.tiers import TIERS
from bulkhead.preflight import capacity, pools, volumes
from bulkhead.preflight.cluster import Cluster
from tests.unit.config.test_application import VOLUME
from tests.unit.config.test_preflight import ROOT, SPECS

HELLO = yaml.safe_load((ROOT / "examples/hello/inventory/group_vars/all/application.yml").read_text())
HOSTS = ["host1", "host2", "host3"]
HELLO_TIERS = ["load_balancers", "app_servers", "workers", "databases", "brokers"]
WITH_MEMORY = [group for group, tier in TIERS.items() if tier.memory]
VIP = [{"name": "public1", "address": "192.0.2.101", "kind": "public", "owner": "host1"}]


def cluster(megabytes: int = 4096, tiers: list[str] = HELLO_TIERS, **variables: Any) -> Cluster:
    common = {**HELLO, "node_memory_megabytes": megabytes, **variables}
    hosts = {name: {"node_address": f"10.0.0.{name[-1]}", **common} for name in HOSTS}
    return Cluster(hosts, {"builders": HOSTS[:1], **dict.fromkeys(tiers, HOSTS)}, specs=SPECS)


@pytest.mark.parametrize("group", ["load_balancers", "databases", "brokers", "caches"])
def test_single_tier_gets_the_hosts_memory(group: str) -> None:
    assert divide(1000, [group, "builders", "backups", "witnesses", "filers"]) == {group: 1000}


@pytest.mark.parametrize("megabytes", [2500, 3900, 4096, 65536])
def test_shares_respect_minimums_and_fit_the_host(megabytes: int) -> None:
    for size in range(2, len(WITH_MEMORY) + 1):
        for groups in combinations(WITH_MEMORY, size):
            shares = divide(megabytes, groups)
            assert all(shares[name] >= record.minimum for name, record in consumers(groups).items())
            assert len(shares) == 1 or sum(shares.values()) + SYSTEM_MEGABYTES <= megabytes


def test_larger_application_takes_memory_from_other_tiers() -> None:
    assert divide(4096, HELLO_TIERS) == {
        "load_balancers": 320,
        APPLICATION: 1920,
        "databases": 960,
        "brokers": 640,
    }
    assert divide(4096, HELLO_TIERS, {APPLICATION: 1536}) == divide(4096, HELLO_TIERS)
    larger = divide(4096, HELLO_TIERS, {APPLICATION: 2560})
    assert larger == {"load_balancers": 192, APPLICATION: 2560, "databases": 576, "brokers": 512}


@pytest.mark.parametrize("more", [[], ["caches", "monitors"]])
def test_hello_fits_hosts_sold_as_4_gb(more: list[str]) -> None:
    assert capacity.check(cluster(3800, HELLO_TIERS + more)) == []


def test_refusal_shows_the_division() -> None:
    problems = capacity.check(cluster(2048))
    assert len(problems) == len(HOSTS)
    for part in ("host1 needs 2688 MB", "128 for load_balancers", "256 for databases", "512 for brokers"):
        assert part in problems[0].what


def test_operators_own_limit_counts() -> None:
    problems = capacity.check(cluster(tiers=[*HELLO_TIERS, "caches"], valkey_data_megabytes=3000))
    assert "3000 for caches" in problems[0].what


@pytest.mark.real_programs
def test_roles_use_their_shares(tmp_path: Path) -> None:
    hosts = {"host1": {"ansible_host": "127.0.0.1", "node_memory_megabytes": 4096, **HELLO}}
    inventory = tmp_path / "hosts.json"
    groups = {group: {"hosts": hosts} for group in (*HELLO_TIERS, "caches")}
    inventory.write_text(json.dumps({"all": {"children": groups}}))
    values = [f"{role}_memory_megabytes" for role in ("haproxy", "postgres", "rabbitmq", "valkey")]
    values += ["gunicorn_pools[0].memory_megabytes", "celery_queues[0].memory_megabytes"]
    message = f"msg={{{{ [{', '.join(values)}] | join(',') }}}}"
    command = [
        "ansible",
        "host1",
        "-i",
        "inventories/shared",
        "-i",
        str(inventory),
        "-m",
        "debug",
        "-a",
        message,
    ]
    process = subprocess.run(
        command, cwd=ROOT, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False
    )
    assert "144,864,576,288,288,288" in process.stdout, process.stdout + process.stderr


def port_problems(web: dict[str, Any], **variables: Any) -> list[str]:
    shared = cluster(application={**HELLO["application"], "pools": {"web": web}}, **variables)
    return [problem.where for problem in pools.check(shared)]


@pytest.mark.parametrize("port", [443, 2379, 5432, 5671, 8008, 8404, 8432, 9999, 15671, 25672])
def test_pool_cannot_take_another_tiers_port(port: int) -> None:
    assert port_problems({"port": port}) == ["application.pools.web.port"]


def test_port_of_an_absent_service_is_free() -> None:
    assert port_problems({"port": 8432}, backup_s3={"bucket": "example"}) == []
    assert port_problems({"port": 9090}) == []
    assert port_problems({"port": 443}, virtual_addresses=VIP) == []


@pytest.mark.parametrize(
    ("address", "allowed", "is_refused"),
    [
        ("1.2.3.4", False, True),
        ("1.2.3.4", True, False),
        ("10.0.0.2", False, False),
        ("100.64.0.2", False, False),
    ],
)
def test_nfs_between_public_addresses_is_refused(address: str, allowed: bool, is_refused: bool) -> None:
    shared = cluster(
        tiers=[*HELLO_TIERS, "filers"],
        application={**HELLO["application"], "media": {"volume": VOLUME["id"]}},
        volumes=[{**VOLUME, "filer": "host1"}],
        node_address=address,
        nfs_allow_public_addresses=allowed,
    )
    assert ["NFS" in problem.what for problem in volumes.check(shared)] == [True] * is_refused
