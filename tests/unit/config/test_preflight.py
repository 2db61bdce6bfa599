"""Each bad input of an inventory gets one line with the value, its location and the fix.

preflight_messages.txt has the expected line for each case.
"""

import copy
import re
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
import yaml
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import (
    BestAvailableEncryption,
    Encoding,
    NoEncryption,
    PrivateFormat,
)

from bulkhead.config import secrets
from bulkhead.preflight import certificates, pools
from bulkhead.preflight.check import check
from bulkhead.preflight.cluster import Cluster
from bulkhead.preflight.plays import Play, hosts_of, plays_of
from bulkhead.preflight.secrets import FORMS
from tests.unit.config.test_application import FORGE, QUEUE, SCHEDULE, SSH_POOL, TCP_POOL, VOLUME

ROOT = Path(__file__).resolve().parents[3]
SECRETS = secrets.complete({}, "lab", FORGE["secrets"])
GROUPS = {
    "load_balancers": ["lb1", "lb2"],
    "app_servers": ["app1", "app2"],
    "databases": ["db1", "db2", "db3"],
    "builders": ["builder1"],
    "filers": ["nfs1"],
    "workers": ["worker1", "worker2"],
    "brokers": ["mq1", "mq2", "mq3"],
}
PLAYS = (
    Play("playbooks/base.yml", "all", ("base",)),
    Play("playbooks/databases.yml", "databases", ("etcd", "postgres", "pgbouncer")),
    Play("playbooks/load_balancers.yml", "load_balancers", ("haproxy",), frozenset({"haproxy_given"})),
    Play("playbooks/brokers.yml", "brokers", ("rabbitmq",)),
    Play("playbooks/workers.yml", "workers", ("celery",)),
    Play("playbooks/filers.yml", "filers", ("nfs_server",)),
    Play("playbooks/app_servers.yml", "app_servers", ("nfs_client",)),
)
BASE = yaml.safe_load((ROOT / "roles/base/meta/argument_specs.yml").read_text())["argument_specs"]["main"]
SPECS = {
    "base": {"base_operators": BASE["options"]["base_operators"]},
    "etcd": {},
    "rabbitmq": {},
    "celery": {
        "celery_beat_memory_megabytes": {"type": "int", "default": 256, "description": "The scheduler's."}
    },
    "postgres": {
        "postgres_max_connections": {"type": "int", "default": 150, "description": "Connections."},
        "postgres_reserved_connections": {
            "type": "int",
            "default": 8,
            "description": "Not for applications.",
        },
    },
    "pgbouncer": {
        "pgbouncer_connections": {"type": "int", "default": 50, "description": "To PostgreSQL."},
    },
    "haproxy": {
        "haproxy_threads": {"type": "int", "description": "Threads."},
        "haproxy_site": {"type": "str", "required": True, "description": "The site's name."},
        "haproxy_mode": {"type": "str", "choices": ["fast", "safe"], "description": "The mode."},
        "haproxy_stats_password": {"type": "str", "required": True, "description": "The password."},
        "haproxy_given": {"type": "str", "required": True, "description": "Given by the play."},
        "haproxy_servers": {
            "type": "list",
            "elements": "dict",
            "options": {"name": {"type": "str", "required": True}},
            "description": "The servers.",
        },
    },
}


class World:
    """A valid inventory, for a test to break in one place."""

    def __init__(self) -> None:
        self.application = copy.deepcopy(FORGE)
        self.groups = copy.deepcopy(GROUPS)
        self.plays = list(PLAYS)
        self.specs = copy.deepcopy(SPECS)
        self.broken: set[tuple[str, str]] = set()
        self.common: dict[str, Any] = {
            "environment_name": "lab",
            "internal_network": "192.0.2.0/24",
            "virtual_addresses": [
                {"name": "public1", "address": "192.0.2.101", "kind": "public", "owner": "lb1"},
                {"name": "internal", "address": "192.0.2.102", "kind": "internal", "owner": "lb2"},
            ],
            "application": self.application,
            **copy.deepcopy(SECRETS),
        }
        self.hosts: dict[str, dict[str, Any]] = {}
        for number, host in enumerate([host for hosts in GROUPS.values() for host in hosts], start=11):
            address = f"192.0.2.{number}"
            self.hosts[host] = {
                "ansible_host": address,
                "node_address": address,
                "node_memory_megabytes": 2048,
            }
        for host in GROUPS["load_balancers"]:
            self.hosts[host]["node_networks"] = [{"interface": "eth0", "network": "192.0.2.0/24"}]
            self.hosts[host]["haproxy_site"] = "Forge"

    def lines(self) -> list[str]:
        groups = {"all": list(self.hosts), **self.groups}
        hosts = {host: {**self.common, **variables} for host, variables in self.hosts.items()}
        # As inventories/shared has it.
        addresses = self.common.get("virtual_addresses", [])
        internal = [vip["address"] for vip in addresses if vip["kind"] == "internal"]
        for host in self.groups.get("brokers", []):
            hosts[host].setdefault("pki_alternative_names", internal)
        cluster = Cluster(hosts, groups, self.plays, self.specs, broken=self.broken)
        return [str(problem) for problem in check(cluster)]


def test_valid_inventory_has_no_problems() -> None:
    assert World().lines() == []


def _pool(name: str, field: str, value: Any) -> Callable[[World], None]:
    def change(world: World) -> None:
        world.application["pools"][name][field] = value

    return change


def _address(index: int, field: str, value: Any) -> Callable[[World], None]:
    def change(world: World) -> None:
        world.common["virtual_addresses"][index][field] = value

    return change


def _host(host: str, name: str, value: Any = ...) -> Callable[[World], None]:
    def change(world: World) -> None:
        if value is ...:
            del world.hosts[host][name]
        else:
            world.hosts[host][name] = value

    return change


def _common(name: str, value: Any = ...) -> Callable[[World], None]:
    def change(world: World) -> None:
        if value is ...:
            del world.common[name]
        else:
            world.common[name] = value

    return change


def _group(name: str, hosts: list[str]) -> Callable[[World], None]:
    def change(world: World) -> None:
        world.groups[name] = hosts

    return change


def _add(part: str, name: str, value: Any) -> Callable[[World], None]:
    def change(world: World) -> None:
        world.application[part][name] = value

    return change


def _queue(fields: dict[str, Any], **on_hosts: dict[str, Any]) -> Callable[[World], None]:
    """A queue that the workers serve. `on_hosts` has the overrides from a host's own variables."""

    def change(world: World) -> None:
        world.application["queues"]["default"] = {**QUEUE, **fields}
        for host in world.groups["workers"]:
            own = {"name": "default", **QUEUE, **fields, **on_hosts.get(host, {})}
            world.hosts[host]["celery_queues"] = [own]

    return change


def _unserved(world: World) -> None:
    _queue({})(world)
    for host in world.groups["workers"]:
        world.hosts[host]["celery_queues"] = []


def _none_of(tier: str) -> Callable[[World], None]:
    """A queue in an inventory that lacks the hosts for it."""

    def change(world: World) -> None:
        _queue({})(world)
        for host in world.groups.pop(tier):
            del world.hosts[host]

    return change


def _volumes(*volumes: dict[str, Any]) -> Callable[[World], None]:
    def change(world: World) -> None:
        world.common["volumes"] = [
            *world.common.get("volumes", []),
            *({**VOLUME, **volume} for volume in volumes),
        ]

    return change


def _brokers(*hosts: str, cookie: Any = ..., **variables: Any) -> Callable[[World], None]:
    """A tier of brokers, with something wrong about it."""

    def change(world: World) -> None:
        for host in world.groups["brokers"]:
            del world.hosts[host]
        world.groups["brokers"] = list(hosts)
        for number, host in enumerate(hosts, start=51):
            address = f"192.0.2.{number}"
            world.hosts[host] = {
                "ansible_host": address,
                "node_address": address,
                "node_memory_megabytes": 1024,
                **variables,
            }
        if cookie is not ...:
            world.common["rabbitmq_erlang_cookie"] = cookie

    return change


def _ssh(changes: dict[str, Any], more: dict[str, Any] | None = None) -> Callable[[World], None]:
    """A pool with sshd behind it, on hosts with enough memory; `more` adds a second one."""

    def change(world: World) -> None:
        for host in ("app1", "app2"):
            _host(host, "node_memory_megabytes", 8192)(world)
        _add("pools", "ssh", {**SSH_POOL, **changes})(world)
        if more is not None:
            _add("pools", "more", {**SSH_POOL, **more})(world)

    return change


def _alias(alias: str, name: str) -> Callable[[World], None]:
    def change(world: World) -> None:
        world.application["aliases"] = {alias: name}
        world.common["release_environment"] = {
            "DATABASE_HOST": "db1",
            "DJANGO_SETTINGS_MODULE": "forge.settings",
        }
        world.common["release_secret_environment"] = {"DATABASE_PASSWORD": "x", alias: "x"}

    return change


def _certificates(*names: str) -> Callable[[World], None]:
    def change(world: World) -> None:
        certificate, key = _pair("shop.example.org")
        world.common["haproxy_certificates"] = [
            {"name": name, "certificate": certificate, "key": key} for name in names
        ]

    return change


def _no_secrets(world: World) -> None:
    del world.common["pki_ca_key"]
    world.common["application_secrets"].clear()


def _no_site(world: World) -> None:
    for host in GROUPS["load_balancers"]:
        del world.hosts[host]["haproxy_site"]


# The broken inputs, keyed by their names in preflight_messages.txt.
CASES: dict[str, Callable[[World], None]] = {
    "a required variable of a role is missing": _no_site,
    "a variable of a role has the wrong type": _host("lb1", "haproxy_threads", "many"),
    "a number is given as text": _host("lb1", "haproxy_threads", "4"),
    "a variable of a role has an invalid value": _host("lb1", "haproxy_mode", "quick"),
    "an item of a role's list lacks a field": _host("lb1", "haproxy_servers", [{}]),
    "a boolean in a role's list is given as text": _common(
        "base_operators", [{"name": "temp", "keys": [], "sudo": "no"}]
    ),
    "a variable of every host is missing": _host("app1", "node_memory_megabytes"),
    "a variable of every host has the wrong type": _host("app1", "node_memory_megabytes", "2 GB"),
    "lab_kernel has an invalid value": _host("app1", "lab_kernel", "mine"),
    "a variable of the environment is missing": _common("environment_name"),
    "the application is missing": _common("application"),
    "a pool has no route": _pool("web", "routes", []),
    "two pools have the same route": _pool("api", "routes", [{"path": "/"}]),
    "two pools have the same port": _pool("api", "port", 8001),
    "a TCP pool uses a port of HTTP": _add("pools", "ssh", {**TCP_POOL, "listen_port": 443}),
    "two pools set ssh": _ssh({}, more={"port": 2223, "listen_port": 2223}),
    "a pool uses the port of the operators' sshd": _ssh({"listen_port": 22}),
    "SSH sessions need too much memory": lambda world: (
        _ssh({})(world),
        _host("app1", "node_memory_megabytes", 2048)(world),
    ),
    "Gunicorn's timeout is not below HAProxy's": _pool("web", "timeout_seconds", 35),
    "a drain would abort requests": _pool("web", "drain_deadline_seconds", 30),
    "the queue timeout is not below the client timeout": _pool("web", "queue_timeout_seconds", 60),
    "a task's limits are in the wrong order": _queue({"soft_time_limit_seconds": 60}),
    "a drain would kill tasks": _queue({"drain_deadline_seconds": 60}),
    "min_healthy is higher than the number of servers": _pool("web", "min_healthy", 3),
    "a database setting is given by hand": lambda world: world.application["environment"].update(
        DATABASE_HOST="db1"
    ),
    "a setting is also a secret": _common("application_environment", {"DJANGO_SECRET_KEY": "insecure"}),
    "an alias refers to a setting that does not exist": _alias("DB_PASSWORD", "DATABASE_PASSWD"),
    "an alias has the name of a setting": _alias("DJANGO_SETTINGS_MODULE", "DATABASE_HOST"),
    "there are queues but no Celery app": lambda world: (
        _queue({})(world),
        world.application.pop("celery"),
    ),
    "there are volumes but no storage command": lambda world: (
        _volumes({})(world),
        world.application.pop("storage"),
    ),
    "uploads are on a volume that does not exist": lambda world: world.application.update(
        media={"url": "/media/", "volume": "uploads"}
    ),
    "uploads and static files have the same URLs": lambda world: world.application.update(
        static={"url": "/static/", "directory": "staticfiles"},
        media={"url": "/static/media/", "path": "/mnt/uploads"},
    ),
    "static files are in a writable directory": lambda world: world.application.update(
        static={"url": "/static/", "directory": "data/static"}, writable=["data"]
    ),
    "there are queues but no workers": _none_of("workers"),
    "no worker lists a queue": _unserved,
    "a queue has different limits": _queue({}, worker2={"concurrency": 1}),
    "there are queues but no brokers": _none_of("brokers"),
    "a queue has too little memory for its processes": _queue({"concurrency": 4}),
    "a schedule uses a queue that does not exist": _add("schedules", "housekeeping", SCHEDULE),
    "a volume has only some fields of a filer's volume": _volumes({"device": None}),
    "a volume's filer is not a filer": _volumes({"filer": "nfs9"}),
    "two volumes have the same id": _volumes({}, {"device": "/dev/vdc", "export": "/srv/volume2"}),
    "a device is mounted twice": _volumes({}, {"id": "volume2", "export": "/srv/volume2"}),
    "a volume is inside another": _volumes(
        {}, {"id": "volume2", "device": "/dev/vdc", "export": "/srv/volume1/second"}
    ),
    "lab_kernel is set outside the lab": _host("nfs1", "lab_kernel", "own"),
    "a lab's container cannot mount a volume": lambda world: (
        _volumes({})(world),
        _common("lab_name", "bulkhead-lab")(world),
        _host("nfs1", "lab_kernel", "own")(world),
        _host("app1", "lab_kernel", "own")(world),
    ),
    "a directory is exported twice": _volumes({}, {"id": "volume2", "device": "/dev/vdc"}),
    "a virtual IP is outside the networks of a load balancer": _address(0, "address", "203.0.113.1"),
    "a load balancer's address is outside its networks": _host("lb2", "node_address", "198.51.100.12"),
    "a virtual IP is also a host's": _address(0, "address", "192.0.2.13"),
    "two virtual IPs are the same": _address(1, "address", "192.0.2.101"),
    "two virtual IPs have the same name": lambda world: world.common["virtual_addresses"].append(
        {"name": "public1", "address": "192.0.2.103", "kind": "public", "owner": "lb1"}
    ),
    "a virtual IP is not an IP address": lambda world: world.common["virtual_addresses"].append(
        {"name": "public2", "address": "192.0.2.301", "kind": "public", "owner": "lb1"}
    ),
    "the owner of an address is not a load balancer": _address(0, "owner", "app1"),
    "there is no internal address": _address(1, "kind", "public"),
    "two hosts have the same address": lambda world: world.hosts["app2"].update(
        ansible_host="192.0.2.13", node_address="192.0.2.13"
    ),
    "two hosts have the same internal address": _host("app2", "node_address", "192.0.2.13"),
    "there are too few database connections": _pool("web", "workers", 12),
    "PgBouncer needs more database connections than there are": lambda world: (
        world.application.update(pooling="transaction"),
        _common("pgbouncer_connections", 200)(world),
    ),
    "a load balancer has too little memory for all database connections": lambda world: (
        world.application.update(pooling="transaction"),
        _pool("web", "threads", 1000)(world),
        _host("lb1", "haproxy_memory_megabytes", 1024)(world),
    ),
    "the pools need too much memory": _host("app1", "node_memory_megabytes", 1024),
    "the queues need too much memory": lambda world: (
        _queue({"concurrency": 8, "memory_megabytes": 896})(world),
        _host("worker2", "node_memory_megabytes", 4096)(world),
    ),
    "two certificates have the same name": _certificates("shop", "shop"),
    "a certificate's name has a space": _certificates("my shop"),
    "the application has the name of a system unit": lambda world: world.application.update(name="user"),
    "the application has the name of an operator": lambda world: (
        world.application.update(name="ada"),
        _common("base_operators", [{"name": "ada", "keys": []}])(world),
    ),
    "a host's internal address is an IPv6 address": _host("db1", "node_address", "2001:db8::41"),
    "a host's SSH address is invalid": _host("db1", "ansible_host", "db1:22/"),
    "a host's SSH port is not a number": _host("db1", "ansible_port", "ssh"),
    "a group has no host": _group("builders", []),
    "a play matches no host": lambda world: world.plays.append(
        Play("playbooks/mirrors.yml", "{{ mirrors_group | default('mirrors') }}", ("mirror",))
    ),
    "the number of etcd members is even": _group("databases", ["db1", "db2"]),
    "there are too few witnesses": _group("witnesses", ["db1", "db2"]),
    "a load balancer is a witness": _group("witnesses", ["db1", "db2", "lb2"]),
    "the number of brokers is even": _brokers("mq1", "mq2"),
    "a broker's name is not a host name": _brokers("mq1", "mq_2", "mq3"),
    "broker names mix two forms": _brokers("mq1", "mq2", "mq3.example.org"),
    "two brokers have the same name": _brokers("mq1", "mq2", "MQ2"),
    "a broker's certificate lacks the address that clients use": _brokers(
        "mq1", "mq2", "mq3", pki_alternative_names=[]
    ),
    "a broker cannot resolve another's name": _brokers("mq1", "mq2", "mq3", base_hosts=["mq1", "mq2"]),
    "the cookie is too short": _brokers("mq1", cookie="short"),
    "the cookie ends with a line break": _brokers("mq1", cookie="0123456789" * 4 + "\n"),
    "a broker's memory watermark is too high": _brokers("mq1", rabbitmq_memory_watermark_megabytes=900),
    "a broker has too little memory": _brokers("mq1", node_memory_megabytes=256),
    "the password of HAProxy's statistics is invalid": _common("haproxy_stats_password", "it's a secret"),
    "the application's database password is invalid": _common("postgres_application_password", "pässwort"),
    "secrets are missing": _no_secrets,
}

EXPECTED = dict(
    re.findall(
        r"^(.+)\n {4}(.+)$",
        Path(__file__).with_name("preflight_messages.txt").read_text(encoding="utf-8"),
        re.MULTILINE,
    )
)


def test_invalid_percentage_is_the_only_problem() -> None:
    world = World()
    _common("deploy_at_once", "some")(world)
    (line,) = world.lines()
    assert line.startswith("deploy_at_once: must be a percentage from 1% to 100%, not 'some'")


def test_an_environment_without_queues_needs_no_brokers_and_no_workers() -> None:
    world = World()
    for tier in ("brokers", "workers"):
        for host in world.groups.pop(tier):
            del world.hosts[host]
    assert world.lines() == []


def test_queue_with_brokers_and_workers_is_accepted() -> None:
    world = World()
    _queue({})(world)
    assert world.lines() == []


def test_with_pgbouncer_an_application_can_have_thousands_of_threads() -> None:
    world = World()
    world.application["pooling"] = "transaction"
    _pool("web", "threads", 1000)(world)
    assert world.lines() == []


def test_without_databases_pgbouncer_adds_no_second_problem() -> None:
    world = World()
    world.application["pooling"] = "transaction"
    for host in world.groups["databases"]:
        del world.hosts[host]
    world.groups["databases"] = []
    (line,) = world.lines()
    assert line.endswith(
        "the group databases has no hosts. Add hosts to databases in the inventory's hosts.yml."
    )


def test_broken_queue_is_the_only_problem() -> None:
    """Ansible then cannot evaluate the list of queues for the workers."""
    world = World()
    _unserved(world)
    for host in world.groups["workers"]:
        del world.hosts[host]["celery_queues"]
        world.broken.add((host, "celery_queues"))
    _add("queues", "broken", {**QUEUE, "concurrency": "many"})(world)
    (line,) = world.lines()
    assert "application.queues.broken.concurrency" in line


def test_a_volume_for_uploads_needs_no_storage_command() -> None:
    world = World()
    _volumes({"id": "uploads"})(world)
    world.application.pop("storage")
    world.application["media"] = {"url": "/media/", "volume": "uploads"}
    assert world.lines() == []


def test_uploads_in_a_bucket_need_no_volume() -> None:
    world = World()
    world.application["media"] = {"volume": "uploads"}
    world.common["uploads_s3"] = {"bucket": "shop-uploads", "region": "eu-central-1"}
    assert world.lines() == []


def test_a_local_volume_is_refused_on_several_hosts() -> None:
    world = World()
    _volumes({"filer": None, "device": None, "export": None, "local": True})(world)
    (line,) = world.lines()
    assert "app1, app2, worker1 and worker2" in line


def test_externally_mounted_volumes_need_no_filer() -> None:
    world = World()
    provided = {"filer": None, "device": None, "export": None}
    _volumes(provided, {**provided, "id": "volume2"})(world)
    _common("lab_name", "bulkhead-lab")(world)
    assert world.lines() == []


def test_brokers_with_two_cookies_would_refuse_each_other() -> None:
    world = World()
    _brokers("mq1", "mq2", "mq3")(world)
    world.hosts["mq2"]["rabbitmq_erlang_cookie"] = "0123456789" * 4
    (line,) = world.lines()
    assert line.startswith("rabbitmq_erlang_cookie: the brokers have different cookies")
    assert "0123" not in line


@pytest.mark.parametrize("name", CASES)
def test_each_bad_input_gets_one_line(name: str) -> None:
    world = World()
    CASES[name](world)
    assert world.lines() == [EXPECTED[name]]


def test_all_problems_are_reported_together() -> None:
    world = World()
    chosen = ["two pools have the same port", "a virtual IP is also a host's", "a group has no host"]
    for name in chosen:
        CASES[name](world)
    assert sorted(world.lines()) == sorted(EXPECTED[name] for name in chosen)


def test_valid_pools_are_checked_beside_a_broken_one() -> None:
    world = World()
    CASES["two pools have the same port"](world)
    _add("pools", "broken", {**FORGE["pools"]["web"], "port": 0})(world)
    lines = world.lines()
    assert len(lines) == 2
    assert EXPECTED["two pools have the same port"] in lines


def test_unevaluated_value_is_not_also_reported_as_missing() -> None:
    world = World()
    _host("app1", "node_memory_megabytes")(world)
    _host("lb1", "haproxy_site")(world)
    _common("pki_ca_key")(world)
    _common("internal_network")(world)
    world.broken = {("app1", "node_memory_megabytes"), ("lb1", "haproxy_site"), ("lb1", "pki_ca_key")}
    world.broken |= {(host, "internal_network") for host in world.hosts}
    assert world.lines() == []


def test_invalid_group_variable_is_reported_once() -> None:
    world = World()
    world.common["node_memory_megabytes"] = "2 GB"
    for variables in world.hosts.values():
        del variables["node_memory_megabytes"]
    (line,) = world.lines()
    assert line.startswith("hosts.*.node_memory_megabytes: must be an integer, not '2 GB' (on lb1, ")


def test_a_secret_within_a_value_is_not_shown() -> None:
    world = World()
    _host("lb1", "haproxy_servers", [{"key": "hunter2", "login": {"password": "hunter2"}}])(world)
    (line,) = world.lines()
    assert line.startswith("haproxy_servers: [{'key': '...', 'login': {'password': '...'}}] is not valid")
    assert "hunter2" not in line
    world = World()
    _common("application_environment", {"SMTP_PASSWORD": 12345})(world)
    (line,) = world.lines()
    assert line.startswith("application_environment.SMTP_PASSWORD: must be text.")


@pytest.mark.parametrize("name", ["news", "games", "mail", "backup", "ssh", "sshd", "repository", "forge"])
def test_usable_application_name_is_accepted(name: str) -> None:
    world = World()
    world.application["name"] = name
    assert world.lines() == []


@pytest.mark.parametrize(
    ("name", "reason"),
    [
        ("services", "/etc/services is a file"),
        ("ssl", "other programs read /etc/ssl"),
        ("bulkhead", "other programs read /etc/bulkhead"),
        ("root", "already use an account"),
        ("postgres", "reserved user name of the database"),
        ("pg_shop", "prefix pg_"),
        ("pgbouncer", "reserved user name of the database"),
        ("operator", "reserved user name of the brokers"),
        ("cloud", "cloud-init.service"),
        ("repository", "repository-sshd.service"),
    ],
)
def test_reserved_name_is_refused_with_the_reason(name: str, reason: str) -> None:
    world = World()
    _ssh({})(world)
    world.application["name"] = name
    (line,) = world.lines()
    assert line.startswith(f"application.name: the application cannot have the name {name}: ")
    assert reason in line


def test_ssh_accepts_ipv6_and_a_quoted_port() -> None:
    world = World()
    world.hosts["db1"] |= {"ansible_host": "2001:db8::41", "ansible_port": "2222"}
    assert world.lines() == []


def test_a_secret_is_never_shown() -> None:
    world = World()
    _common("haproxy_stats_password", ["hunter2"])(world)
    world.specs["haproxy"]["haproxy_stats_password"]["type"] = "int"
    (line,) = world.lines()
    assert line.startswith("haproxy_stats_password: must be an integer (role")
    assert "hunter2" not in line


@pytest.mark.parametrize("sudo", [True, False, "yes"])
def test_unambiguous_boolean_is_accepted(sudo: object) -> None:
    world = World()
    _common("base_operators", [{"name": "temp", "keys": [], "sudo": sudo}])(world)
    assert world.lines() == []


def test_location_has_file_and_line() -> None:
    world = World()
    address = "192.0.2.13"
    _address(0, "address", address)(world)
    hosts = {host: {**world.common, **variables} for host, variables in world.hosts.items()}
    cluster = Cluster(
        hosts,
        {"all": list(hosts), **world.groups},
        origin=lambda value: "x.yml:7" if value is address else None,
    )
    (problem,) = check(cluster)
    assert problem.where == "virtual_addresses.0.address (x.yml:7)"


# Certificates


def _pair(common_name: str, days: int = 30, start: int = -1) -> tuple[str, str]:
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, common_name)])
    now = datetime.now(UTC)
    certificate = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now + timedelta(days=min(start, days - 1)))
        .not_valid_after(now + timedelta(days=days))
        .sign(key, hashes.SHA256())
    )
    pem = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode()
    return certificate.public_bytes(Encoding.PEM).decode(), pem


def test_valid_certificate_and_key_are_accepted() -> None:
    certificate, key = _pair("lb1")
    world = World()
    world.hosts["lb1"] |= {"pki_certificate": certificate, "pki_private_key": key}
    world.common["haproxy_certificates"] = [{"name": "x", "certificate": certificate, "key": key}]
    assert world.lines() == []


@pytest.mark.parametrize("place", ["hosts.lb1.pki_certificate", "haproxy_certificates.0"])
def test_mismatched_key_is_refused(place: str) -> None:
    certificate, _ = _pair("lb1")
    _, key = _pair("other")
    world = World()
    if place.startswith("hosts"):
        world.hosts["lb1"] |= {"pki_certificate": certificate, "pki_private_key": key}
    else:
        world.common["haproxy_certificates"] = [{"name": "x", "certificate": certificate, "key": key}]
    assert world.lines() == [
        f"{place}: the certificate CN=lb1 does not match its private key. Set a certificate and its own "
        "private key, both in PEM format."
    ]


def test_an_expired_certificate_is_refused() -> None:
    certificate, key = _pair("lb1", days=-1)
    world = World()
    world.hosts["lb1"] |= {"pki_certificate": certificate, "pki_private_key": key}
    (line,) = world.lines()
    assert line.startswith("hosts.lb1.pki_certificate: the certificate CN=lb1 expired on 2")
    assert line.endswith(". Replace it.")


def test_not_yet_valid_certificate_is_refused() -> None:
    certificate, key = _pair("lb1", start=1)
    world = World()
    world.hosts["lb1"] |= {"pki_certificate": certificate, "pki_private_key": key}
    (line,) = world.lines()
    assert "is not valid before" in line
    assert "clock" in line


@pytest.mark.parametrize(
    ("certificate", "key", "expected"),
    [
        ("", "given", "the certificate of the pair is missing"),
        ("given", "", "the private key of the pair is missing"),
        ("not PEM", "given", "this is not a certificate in PEM format"),
        ("given", "not PEM", "the private key of CN=lb1 is not in PEM format"),
        ("given", "locked", "the private key of CN=lb1 has a passphrase"),
    ],
)
def test_missing_or_invalid_certificate_or_key_is_refused(certificate: str, key: str, expected: str) -> None:
    given_certificate, given_key = _pair("lb1")
    locked = ec.generate_private_key(ec.SECP256R1()).private_bytes(
        Encoding.PEM, PrivateFormat.PKCS8, BestAvailableEncryption(b"secret")
    )
    keys = {"given": given_key, "locked": locked.decode()}
    problems = certificates.problems_of_pair(
        given_certificate if certificate == "given" else certificate, keys.get(key, key), datetime.now(UTC)
    )
    assert [message for message, _, _ in problems] == [expected]


def test_ca_with_a_mismatched_key_is_refused() -> None:
    world = World()
    _common("pki_ca_key", secrets.authority_key())(world)
    (line,) = world.lines()
    assert line.startswith("pki_ca_certificate: the certificate CN=Bulkhead lab CA,O=Bulkhead does not match")


# Plays


def test_plays_and_roles_are_read_from_the_playbooks(tmp_path: Path) -> None:
    (tmp_path / "site.yml").write_text(
        "- ansible.builtin.import_playbook: one.yml\n"
        "- hosts: [web, '!web9']\n"
        "  vars: {given: 1}\n"
        "  roles: [pki, {role: haproxy, vars: {also: 2}}]\n"
    )
    (tmp_path / "one.yml").write_text(
        "- hosts: databases\n"
        "  tasks:\n"
        "    - block:\n"
        "        - ansible.builtin.import_role: {name: etcd}\n"
        "          vars: {inner: 3}\n"
        "    - ansible.builtin.import_role: {name: keepalived, tasks_from: witness}\n"
    )
    first, second = plays_of(tmp_path / "site.yml", tmp_path)
    assert first == Play("one.yml", "databases", ("etcd", "keepalived:witness"), frozenset({"inner"}))
    assert second.roles == ("pki", "haproxy")
    assert second.pattern == "web,!web9"
    assert second.variables >= {"given", "also"}


@pytest.mark.parametrize(
    ("pattern", "hosts"),
    [
        ("all", ["a1", "a2", "b1"]),
        ("a", ["a1", "a2"]),
        ("a2", ["a2"]),
        ("a:b", ["a1", "a2", "b1"]),
        ("b,a", ["b1", "a1", "a2"]),
        ("all:!a", ["b1"]),
        ("!a1:a", ["a2"]),
        ("a:&big", ["a2"]),
        ("a*", ["a1", "a2"]),
        ("{{ tier_group }}", ["b1"]),
        ("{{ other_group | default('a') }}", ["a1", "a2"]),
        ("nothing", []),
    ],
)
def test_host_patterns_match_as_in_ansible(pattern: str, hosts: list[str]) -> None:
    groups = {"a": ["a1", "a2"], "b": ["b1"], "big": ["a2", "b1"]}
    variables = {"tier_group": "b"}
    assert hosts_of(pattern, groups, ["a1", "a2", "b1"], variables.get) == hosts


# Values defined in two places


def test_client_timeout_matches_the_template() -> None:
    template = (ROOT / "templates/haproxy/defaults.cfg.j2").read_text(encoding="utf-8")
    timeouts = re.findall(r"^\s*timeout client (\d+)s$", template, re.MULTILINE)
    assert timeouts == [str(pools.CLIENT_TIMEOUT_SECONDS)]


def test_haproxy_password_pattern_matches_the_role() -> None:
    rules = (ROOT / "roles/haproxy/vars/main.yml").read_text(encoding="utf-8")
    assert f"(haproxy_stats_password | string) is regex('{FORMS['haproxy_stats_password'][0]}')" in rules


def test_every_expected_line_has_a_case() -> None:
    assert EXPECTED.keys() == CASES.keys()
