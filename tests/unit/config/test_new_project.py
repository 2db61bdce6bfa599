"""`bulkhead new`: its options, host keys, choice of addresses, and the project that it writes."""

import fnmatch
import json
import os
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import replace
from ipaddress import IPv4Network
from pathlib import Path
from typing import Any
from unittest import mock

import paramiko
import pytest
import yaml

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.known_hosts import records_of
from bulkhead.config import inventory
from bulkhead.errors import FailedError, RefusedError, SettingsError, UntrustedHostError
from bulkhead.operations.releases.build import additions
from bulkhead.projects import layout
from bulkhead.projects.new import host_keys, network, options, run, survey
from bulkhead.projects.new.environment import NewHost
from bulkhead.projects.new.run import Request
from bulkhead.projects.new.survey import Facts
from tests.unit.config.test_inspection import STARTED, write
from tests.unit.core.test_ssh import Listening, target_of

SUITABLE = Facts("debian 13", "x86_64", True, False, 3900, 30, [22], [], {"10.0.0.2": "eth0"}, [], "eth0")
DECLINED = {"backups": "none", "notify": "none", "dns": "none"}


@pytest.fixture(autouse=True)
def _own_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    monkeypatch.chdir(tmp_path)
    with mock.patch.dict(os.environ):  # `new` selects the project that it creates
        os.environ.pop("BULKHEAD_STATE", None)
        yield


def test_destinations() -> None:
    hosts = options.hosts("ada@web1.example.org:2222, alias,[2001:db8::1]:22")
    assert [(host.address, *host.variables.values()) for host in hosts] == [
        ("web1.example.org", "ada", "2222"),
        ("alias", None, None),
        ("2001:db8::1", None, "22"),
    ]


def test_domains_are_normalised() -> None:
    assert options.domains("straße.example") == ["xn--strae-oqa.example"]
    assert options.domains("Shop.Example.org., bücher.example") == [
        "shop.example.org",
        "xn--bcher-kva.example",
    ]


@pytest.mark.parametrize(
    ("url", "expected"),
    [
        ("https://s3.eu-west-1.amazonaws.com/shop", {"bucket": "shop", "region": "eu-west-1"}),
        ("https://s3.example.org:9000/shop/a/", {"region": "us-east-1", "port": 9000, "path": "/a"}),
        (
            "https://objects.example.org/shop?region=fsn1",
            {"region": "fsn1", "endpoint": "objects.example.org"},
        ),
    ],
)
def test_bucket_url(url: str, expected: dict[str, Any]) -> None:
    assert options.bucket(url).items() >= expected.items()


@pytest.mark.parametrize(
    ("host", "endpoint", "region"),
    [
        ("s3.eu-west-1.amazonaws.com", None, "eu-west-1"),
        ("s3.dualstack.us-gov-west-1.amazonaws.com", None, "us-gov-west-1"),
        ("s3-eu-west-1.amazonaws.com", "s3.eu-west-1.amazonaws.com", "eu-west-1"),
        ("s3.amazonaws.com", "s3.us-east-1.amazonaws.com", "us-east-1"),
        ("s3.eu-central-003.backblazeb2.com", None, "eu-central-003"),
        ("fra1.digitaloceanspaces.com", None, "us-east-1"),
        ("fsn1.your-objectstorage.com", None, "us-east-1"),
        (f"{'0a' * 16}.eu.r2.cloudflarestorage.com", None, "us-east-1"),
        ("storage.googleapis.com", None, "us-east-1"),
    ],
)
def test_bucket_may_be_in_the_host_name(host, endpoint, region):
    expected = {"bucket": "my.shop", "path": "/media", "endpoint": endpoint or host, "region": region}
    assert options.bucket(f"https://my.shop.{host}/media/").items() >= expected.items()
    assert options.bucket(f"https://{host}/my.shop/media").items() >= expected.items()


def test_cdn_of_a_bucket_is_resolved_or_refused():
    space = options.bucket("https://shop.fra1.cdn.digitaloceanspaces.com/")
    assert (space["bucket"], space["endpoint"]) == ("shop", "fra1.digitaloceanspaces.com")
    with pytest.raises(SettingsError, match="CDN"):
        options.bucket("https://d111.cloudfront.net/media")


@pytest.mark.parametrize(
    "given",
    [
        *(
            {"hosts": hosts}
            for hosts in ("", "a,b", "a,b,a", "a,b,", "-oProxyCommand=x", "a:0", "{{x}}", "a b")
        ),
        *({"domain": name} for name in ("", "localhost", "192.0.2.1", "*.a.org", "https://a.org", "a..org")),
        *(
            {"uploads": url}
            for url in ("s3://shop", "https://a.org", "https://k:hunter2@a.org/shop", "https://[")
        ),
        {"uploads": "https://s3.example.org/shop"},  # the example has no uploads
        {"backups": "https://k:hunter2@a.org/shop"},
        {"smtp": "smtp.example.org"},
        {"network": "10.0.0.0/33"},
        {"app": "missing"},
        {"app": "."},
        {"hosts": None, "domain": "a.org"},
        {"directory": "a,b"},
    ],
    ids=str,
)
def test_invalid_options_contact_no_host(given: dict[str, Any], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delattr(run, "_with_hosts")
    with pytest.raises(SettingsError) as error:
        run.operate(Request(**{"directory": "shop", "hosts": "a", **DECLINED, **given}))
    assert "hunter2" not in str(error.value)
    assert not os.listdir()


def test_root_is_refused_with_the_command_that_adds_a_user() -> None:
    with pytest.raises(RefusedError, match="useradd"):
        survey.refuse_root(options.hosts("root@127.0.0.1"))


@pytest.fixture(scope="module")
def key() -> paramiko.PKey:
    return paramiko.ECDSAKey.generate()


def test_unknown_key_is_shown_and_needs_confirmation(
    tmp_path: Path, key: paramiko.PKey, capsys: pytest.CaptureFixture[str]
) -> None:
    server = Listening(key)
    with pytest.raises(RefusedError, match="--yes"):
        host_keys.confirm([target_of(tmp_path, server, None)], Connections(), yes=False)
    server.close()
    assert key.fingerprint in capsys.readouterr().out
    assert ((tmp_path / "known_hosts").read_text(), server.server.logins) == ("", 0)


def test_confirmed_key_is_recorded(tmp_path: Path, key: paramiko.PKey) -> None:
    server = Listening(key)
    host = target_of(tmp_path, server, None)
    (tmp_path / "known_hosts").write_text("# no final newline")
    host_keys.confirm([host], Connections(), yes=True)
    server.close()
    (record,) = records_of([f"[127.0.0.1]:{server.port}"], [tmp_path / "known_hosts"])
    assert record.key == key.asbytes()


@pytest.mark.parametrize("marker", ["", "@revoked ", "@cert-authority "])
def test_changed_or_revoked_key_is_never_trusted(tmp_path: Path, key: paramiko.PKey, marker: str) -> None:
    server = Listening(key)
    host = target_of(tmp_path, server, key if marker == "@revoked " else paramiko.ECDSAKey.generate())
    file = tmp_path / "known_hosts"
    file.write_text(records := marker + file.read_text())
    with pytest.raises(UntrustedHostError):
        host_keys.confirm([host], Connections(), yes=True)
    server.close()
    assert file.read_text() == records


def test_probe_describes_this_machine() -> None:
    launch = [sys.executable, "-c", "from bulkhead.node.launch import main; main()", survey.PROBE.name]
    process = subprocess.run(launch, input="{}", capture_output=True, text=True)
    facts = Facts(**json.loads(process.stdout))
    assert (facts.system.split()[0], facts.architecture) == ("debian", os.uname().machine)
    assert "127.0.0.1" not in facts.interfaces


@pytest.mark.parametrize(
    ("changes", "value"),
    [
        ({"system": "ubuntu 24.04"}, "ubuntu 24.04"),
        ({"memory_megabytes": 960}, "960"),
        ({"free_disk_gigabytes": 3}, "3 GB"),
        ({"ports": [22, 80, 5432, 8080]}, "80 and 5432"),
        ({"is_managed": True, "ports": [80]}, "/var/lib/bulkhead"),
        ({"interfaces": {}}, "IPv4"),
        ({"interfaces": SUITABLE.interfaces}, "10.0.0.2"),
        ({"architecture": "aarch64"}, "aarch64"),
        ({"has_systemd": False}, "systemd"),
    ],
)
def test_unsuitable_host(changes: dict[str, Any], value: str) -> None:
    other = replace(SUITABLE, **{"interfaces": {"10.0.0.3": "eth0"}, **changes})
    (problem,) = survey.problems({"first": SUITABLE, "second": other}, {})
    assert "second" in problem
    assert value in problem


def test_memory_must_fit_the_application() -> None:
    application = {"queues": {"default": {}}, "beat": ["beat"]}
    assert not list(survey.problems({"host": replace(SUITABLE, memory_megabytes=2688)}, application))
    (problem,) = survey.problems({"host": replace(SUITABLE, memory_megabytes=2687)}, application)
    assert "2688" in problem


def provider(interfaces: dict[str, str], *networks: str) -> dict[str, Facts]:
    """Three hosts. N in an address is the host's number."""
    return {
        f"host{number}": replace(
            SUITABLE,
            interfaces={address.replace("N", str(number)): name for address, name in interfaces.items()},
            networks=networks,
        )
        for number in (1, 2, 3)
    }


@pytest.mark.parametrize(
    ("hosts", "addresses"),
    [
        (provider({"9.9.N.1": "eth0"}), ["9.9.1.1"]),
        (provider({"10.0.0.N": "eth0"}, "10.0.0.0/24"), ["10.0.0.1"]),
        (
            provider({"9.9.9.N": "eth0", "10.0.0.N": "eth1"}, "10.0.0.0/16", "10.0.0.1"),
            ["10.0.0.1", "9.9.9.1"],
        ),
        (
            provider(
                {"9.9.9.N": "eth0", "10.1.0.N": "eth0", "10.9.0.N": "eth1"}, "10.1.0.0/16", "10.9.0.0/20"
            ),
            ["10.9.0.1", "10.1.0.1", "9.9.9.1"],
        ),
        (provider({"9.9.9.N": "eth0", "172.17.0.1": "bridge"}, "172.17.0.0/16", "9.9.9.0/24"), ["9.9.9.1"]),
    ],
    ids=["public only", "NAT", "routed private network", "anchor address", "the same address on all"],
)
def test_private_network_is_preferred(hosts: dict[str, Facts], addresses: list[str]) -> None:
    assert [choice.by_host["host1"] for choice in network.candidates(hosts)] == addresses


def test_required_network() -> None:
    hosts = provider({"9.9.9.N": "eth0", "100.64.0.N": "vpn0"})
    (choice,) = network.candidates(hosts, IPv4Network("100.64.0.0/10"))
    assert choice.by_host["host2"] == "100.64.0.2"
    with pytest.raises(RefusedError, match=r"10\.0\.0\.0/8"):
        network.candidates(hosts, IPv4Network("10.0.0.0/8"))


def test_internal_ports_depend_on_the_application() -> None:
    plain = network.internal_ports({"pools": {"web": {}, "api": {"port": 9001}}})
    assert sorted(plain) == [
        2379,
        2380,
        5432,
        6432,
        8001,
        8008,
        8407,
        8432,
        8433,
        8435,
        9001,
        9999,
        10000,
        19532,
    ]
    added = network.internal_ports({"queues": {"default": {}}, "cache": True}).keys() - plain.keys()
    assert added == {4369, 5671, 6379, 25672, *range(35672, 35683)}


def choose_network(monkeypatch: pytest.MonkeyPatch, *blocked: str) -> network.Addresses:
    """From a private and a public network. `blocked` has patterns of ADDRESS:PORT."""

    def probe(_connections: Connections, _host: object, *targets: str, **_: object) -> list[str]:
        return [target for pattern in blocked for target in fnmatch.filter(targets, pattern)]

    monkeypatch.setattr(network, "PROBE", mock.Mock(json=probe))
    choices = network.candidates(provider({"9.9.9.N": "eth0", "10.0.0.N": "eth1"}, "10.0.0.0/16"))
    hosts = options.hosts("host1,host2,host3")
    return network.first_connected(choices, hosts, Connections(), {2380: "etcd", 5432: "PostgreSQL"})


def test_network_without_connectivity_is_skipped(monkeypatch: pytest.MonkeyPatch) -> None:
    assert choose_network(monkeypatch).by_host["host1"] == "10.0.0.1"
    assert choose_network(monkeypatch, "10.0.0.3:*").by_host["host1"] == "9.9.9.1"
    with pytest.raises(RefusedError, match=r"(?s)10\.0\.0\.3.*9\.9\.9\.3.*5432"):
        choose_network(monkeypatch, "10.*", "*:5432")


def test_blocked_private_port_is_named_although_the_public_one_is_open(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    with pytest.raises(RefusedError, match=r"(?s)from 10\.0\.0\.1 to 10\.0\.0\.2.*2380") as error:
        choose_network(monkeypatch, "10.0.0.2:2380")
    assert "5432" not in error.value.message
    assert "to 10.0.0.3" not in error.value.message


@pytest.mark.parametrize(
    ("ssh", "interfaces", "expected"),
    [
        ("9.9.9.1", {"10.0.0.1": "eth0"}, "9.9.9.1"),
        ("10.0.0.1", {"10.0.0.1": "eth1", "9.9.9.1": "eth0"}, "9.9.9.1"),
        ("127.0.0.1", {"10.0.0.1": "eth0"}, "10.0.0.1"),
    ],
)
def test_public_address(ssh: str, interfaces: dict[str, str], expected: str) -> None:
    assert (
        network.public_address(mock.Mock(address=ssh), replace(SUITABLE, interfaces=interfaces)) == expected
    )


def use_hosts(monkeypatch: pytest.MonkeyPatch, members: list[NewHost]) -> None:
    def with_hosts(environment, *_, **__):
        facts = [replace(SUITABLE, memory_megabytes=member.memory_megabytes) for member in members]
        groups = ["object_stores"] * run._gets_object_store(environment, facts)
        return replace(environment, members=members, more_groups=groups)

    monkeypatch.setattr(run, "_with_hosts", with_hosts)


def create(monkeypatch: pytest.MonkeyPatch, count: int, code: str = "", **given: str) -> None:
    """A project for an application with uploads, on hosts that are never contacted."""
    members = [
        NewHost(f"web{n}.invalid", 2222, "ada", f"198.51.100.{n}", f"192.0.2.{n}", 3900, False)
        for n in range(1, count + 1)
    ]
    use_hosts(monkeypatch, members)
    write(Path("source"), {"shop/settings.py": STARTED + "MEDIA_ROOT = 'media'\n", "shop/views.py": code})
    run.operate(Request("shop", "web.invalid", "shop.example.org", "source", **DECLINED, **given))


@pytest.mark.real_programs
def test_three_hosts_need_a_place_for_uploads(monkeypatch: pytest.MonkeyPatch) -> None:
    code = "from django.conf import settings\nopen(settings.MEDIA_ROOT + '/report')\n"
    with pytest.raises(RefusedError, match=r"(?s)shop/views\.py.*--uploads object-store"):
        create(monkeypatch, 3, code)
    assert not Path("shop").exists()
    create(monkeypatch, 3, code, uploads="object-store")
    assert inventory.load().groups["object_stores"] == ("host1", "host2", "host3")
    assert "needs_directory" not in Path("shop", run.inspection.FILE).read_text()


@pytest.mark.real_programs
def test_project_for_three_hosts_passes_check(monkeypatch: pytest.MonkeyPatch) -> None:
    os.environ.update(UPLOADS_ACCESS_KEY_ID="id", UPLOADS_SECRET_ACCESS_KEY="hunter2")
    create(monkeypatch, 3, uploads="https://s3.example.org/shop")
    loaded = inventory.load()
    assert set(loaded.groups) - {"all", "ungrouped"} == {
        "monitors",
        "load_balancers",
        "app_servers",
        "databases",
        "builders",
        "backups",
    }
    assert loaded.public_addresses == ["192.0.2.1", "192.0.2.2", "192.0.2.3"]
    expected = {"acme_enabled": True, "uploads_s3_secret": "hunter2", "volumes": []}
    assert loaded.variables.items() >= expected.items()
    assert loaded.application["source"] == "../source"
    assert not [file for file in Path("shop").rglob("*") if file.is_file() and "hunter2" in file.read_text()]


@pytest.mark.real_programs
def test_added_environment_passes_check_with_a_generated_login(monkeypatch: pytest.MonkeyPatch) -> None:
    create(monkeypatch, 1)
    run.add_environment("staging", Request("shop", "web.invalid", backups="none", notify="none"))
    variables = inventory.load().variables
    assert (variables["environment_name"], variables["site_login"]) == ("staging", {"user": "team"})
    assert variables["site_password"]


@pytest.mark.real_programs
def test_single_host_keeps_uploads_on_its_disk(monkeypatch: pytest.MonkeyPatch) -> None:
    create(monkeypatch, 1)
    settings = yaml.safe_load(Path("shop/inventories/production/group_vars/all/environment.yml").read_text())
    assert settings["volumes"] == [
        {"id": "uploads", "quota_gigabytes": 1000, "state": "active", "local": True}
    ]
    Path("shop/inventories/production/group_vars/all/typo.yml").write_text("firewall_enable: true")
    with pytest.raises(SettingsError):
        run.playbooks.check()


def test_failure_leaves_no_partial_project(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(run.secrets, "write", mock.Mock(side_effect=FailedError("no vault")))
    with pytest.raises(FailedError):
        create(monkeypatch, 3)
    assert not os.listdir("shop")


def test_directory_alone_gets_the_example() -> None:
    run.operate(Request("shop"))
    files = [file for file in Path("shop").rglob("*") if file.is_file()]
    assert Path("shop/inventories/production/hosts.yml") in files
    assert not [file for file in files if "forge" in file.read_text()]
    with pytest.raises(SettingsError, match="not empty"):
        run.operate(Request("shop"))


def test_bucket_adds_only_missing_packages() -> None:
    lock = "gunicorn==27.0\npsycopg==3.2\nurllib3==2.0\n"
    assert additions.completed(lock)[0] == lock
    names = [line.partition("==")[0] for line in additions.completed(lock, has_bucket=True)[0].splitlines()]
    assert {"django-storages", "boto3"} <= set(names)
    assert names.count("urllib3") == 1


@pytest.mark.parametrize(
    ("notify", "smtp", "kind", "secret"),
    [
        ("https://me:pw@example.org/x", None, "webhook", "https://me:pw@example.org/x"),
        ("https://hooks.slack.com/x", None, "slack", "https://hooks.slack.com/x"),
        ("pagerduty", None, "pagerduty", "s3cret"),
        ("a@example.org, b@example.org", "me@example.org@smtp.example.org:465", "email", "s3cret"),
        ("a@example.org", "relay", "email", ""),
    ],
)
def test_receiver(monkeypatch: pytest.MonkeyPatch, notify: str, smtp: str, kind: str, secret: str) -> None:
    monkeypatch.setenv("NOTIFY_SECRET", "s3cret")
    entry, actual = options.receiver(notify, smtp)
    assert (entry["kind"], actual) == (kind, secret)


@pytest.mark.parametrize(
    ("notify", "smtp"),
    [
        ("example.org/s3cret", None),
        ("ftp://example.org/s3cret", None),
        ("https://example.org/{{s3cret}}", None),
        ("webhook", None),
        ("a@example.org", None),
        ("a@example.org", "me:s3cret@smtp.example.org"),
        ("a@example.org", "smtp.example.org:99999"),
    ],
)
def test_invalid_receiver_shows_no_secret(monkeypatch: pytest.MonkeyPatch, notify: str, smtp: str) -> None:
    monkeypatch.setenv("NOTIFY_SECRET", "s3cret")
    with pytest.raises(SettingsError) as error:
        options.receiver(notify, smtp)
    assert "s3cret" not in str(error.value)


@pytest.mark.real_programs
def test_example_fits_with_two_monitors_and_a_receiver(monkeypatch: pytest.MonkeyPatch) -> None:
    members = [
        NewHost(f"192.0.2.{n}", 22, "ada", f"192.0.2.{n}", f"192.0.2.{n}", 3800, False) for n in (1, 2, 3)
    ]
    use_hosts(monkeypatch, members)
    monkeypatch.setenv("NOTIFY_SECRET", "s3cret")
    monkeypatch.setattr(run.offsite, "verify_receiver", mock.Mock())
    run.operate(Request("shop", "a,b,c", notify="ops@example.org", smtp="ops@mail.invalid", backups="none"))
    cluster = inventory.load()
    assert cluster.groups["monitors"] == ("host2", "host3")
    assert cluster.groups["object_stores"] == ("host1", "host2", "host3")
    assert cluster.groups["builders"] == ("host3", "host2", "host1")
    assert cluster.variables["monitor_secrets"] == {"team": "s3cret"}


def test_small_hosts_get_no_monitor() -> None:
    hosts = {"host1": {"node_memory_megabytes": 3800}, "host2": {"node_memory_megabytes": 1900}}
    assert layout.monitors_for(hosts, {"name": "shop"}) == ["host1"]
