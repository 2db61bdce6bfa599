"""Renders templates/haproxy/ for many kinds of cluster, and checks each with the hosts' version of
HAProxy."""

import datetime
import re
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Any

import haproxy_render
import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from bulkhead.config.site import MAX_PAGE_BYTES
from bulkhead.node.load_balancers import hand_over
from bulkhead.operations.commands.maintenance import load_balancers as upkeep

Checker = Callable[..., "subprocess.CompletedProcess[str]"]

POOL = {
    "kind": "http",
    "port": 8001,
    "routes": [{"path": "/"}],
    "workers": 2,
    "threads": 8,
    "server_timeout_seconds": 35,
    "queue_timeout_seconds": 10,
    "drain_deadline_seconds": 60,
}
API = {
    **POOL,
    "port": 8002,
    "routes": [
        {"path": "/api/"},
        {"host": "api.example.org"},
        {
            "host": "example.org",
            "path": "/v2$(x)/",
            "header": {"name": "X-Kind", "value": "it's #1 {x} %[y]"},
        },
    ],
}
TCP = {**POOL, "kind": "tcp", "routes": [], "port": 2223, "listen_port": 2201, "max_connections": 16}
SSH = {
    **TCP,
    "port": 2222,
    "listen_port": 2200,
    "drain_deadline_seconds": 3600,
    "ssh": {"command": ["x"], "memory_megabytes": 512},
}


def nodes(name: str, count: int, network: str = "198.18.0.") -> list[dict[str, str]]:
    return [{"name": f"{name}{n}", "address": f"{network}{n + 20}"} for n in range(1, count + 1)]


def inputs(
    pools: dict[str, Any],
    servers: list[dict[str, str]],
    balancers: list[dict[str, str]] | None = None,
    **more: Any,
) -> dict[str, Any]:
    balancers = balancers or [
        {"name": "lb1", "address": "198.18.0.11"},
        {"name": "lb2", "address": "198.18.0.12"},
    ]
    application = {"health": {"ready": "/readyz"}, "pools": pools}
    return {
        "haproxy_node_name": balancers[0]["name"],
        "haproxy_node_address": balancers[0]["address"],
        "haproxy_load_balancers": balancers,
        "haproxy_public_addresses": ["198.18.0.101", "198.18.0.102"],
        "haproxy_internal_addresses": ["198.18.0.103"],
        "haproxy_postgres_servers": nodes("db", 3, "198.18.4."),
        "haproxy_rabbitmq_servers": nodes("mq", 3, "198.18.5."),
        "haproxy_pools": haproxy_render.filters.haproxy_pools(application, servers),
        "haproxy_check_host": "198.18.0.101",
        "haproxy_memory_megabytes": 256,
        "haproxy_stats_password": "not-a-secret",
        **more,
    }


IPV6 = [{"name": "lb1", "address": "fd00:18::11"}, {"name": "lb2", "address": "fd00:18::12"}]
CASES = {
    "lab": inputs({"web": POOL, "api": API}, nodes("app", 2)),
    "ipv6": inputs(
        {"web": POOL, "ssh": SSH},
        nodes("app", 2, "fd00:18::"),
        IPV6,
        haproxy_public_addresses=["fd00:18::101", "198.18.0.101"],
        haproxy_internal_addresses=["fd00:18::103"],
        haproxy_postgres_servers=nodes("db", 3, "fd00:18:4::"),
        haproxy_rabbitmq_servers=nodes("mq", 3, "fd00:18:5::"),
        haproxy_check_host="fd00:18::101",
    ),
    "no-health-checks": inputs(
        {},
        [],
        haproxy_pools=haproxy_render.filters.haproxy_pools({"pools": {"web": POOL}}, nodes("app", 2)),
    ),
    "no-app-servers": inputs({"web": POOL, "ssh": SSH}, []),
    "no-databases": inputs({"web": POOL}, nodes("app", 1), haproxy_postgres_servers=[]),
    "no-brokers": inputs({"web": POOL}, nodes("app", 1), haproxy_rabbitmq_servers=[]),
    "cache": inputs({"web": POOL}, nodes("app", 1), haproxy_valkey_servers=nodes("cache", 2, "198.18.6.")),
    **{
        f"{name}-uploads": inputs(
            {"web": POOL},
            nodes("app", 1),
            haproxy_uploads_servers=nodes("store", 3, "198.18.7."),
            haproxy_uploads={"url": url, "trusted": False, "max_age_seconds": 60},
        )
        for name, url in (("private", ""), ("published", "/media/"))
    },
    "pgbouncer": inputs({"web": POOL}, nodes("app", 1), haproxy_pgbouncer_port=6432),
    "no-internal-address": inputs({"web": POOL}, nodes("app", 1), haproxy_internal_addresses=[]),
    "acme": inputs(
        {"web": POOL},
        nodes("app", 1),
        haproxy_acme={"directory": "/x/acme/acme", "thumbprint": "a_b-C", "environment": "lab"},
    ),
    "own-addresses": inputs(
        {"web": POOL, "raw": TCP},
        nodes("app", 2),
        haproxy_public_addresses=["0.0.0.0", "::"],  # noqa: S104 - only rendered
        haproxy_internal_addresses=["127.0.0.1"],
        haproxy_health_path="/_bulkhead/health",
    ),
    "tcp-pool": inputs({"web": POOL, "raw": TCP}, nodes("app", 2)),
    "ssh-pool": inputs({"web": POOL, "raw": TCP, "ssh": SSH}, nodes("app", 2)),
    "fifty-servers": inputs({"web": POOL, "api": API}, nodes("app", 50)),
    "few-checks": inputs({"web": POOL, "ssh": SSH}, nodes("app", 2), haproxy_checks_per_second=1),
    "one-load-balancer": inputs({"web": POOL}, nodes("app", 2), [{"name": "lb1", "address": "198.18.0.11"}]),
    "every-option": inputs(
        {"web": POOL, "ssh": SSH},
        nodes("app", 2),
        haproxy_rate_limit_exempt=["198.18.0.1", "fd00::/8"],
        haproxy_proxy_protocol_sources=["198.18.9.0/24"],
        haproxy_trusted_proxies=[f"198.19.{number}.0/24" for number in range(200)],
        haproxy_client_address_header="CF-Connecting-IP",
        haproxy_file_urls=["/static/", "/media/"],
        haproxy_certificates=[{"name": "first"}, {"name": "second"}],
        haproxy_site_name="Alice's <forge>",
        haproxy_redirected_names=["www.example.org"],
        haproxy_site_login={"user": "team", "open_paths": ["/webhooks/"]},
        haproxy_site_password="it's",
        haproxy_maintenance_file="page.html",
    ),
}


def pair() -> tuple[str, str]:
    """Return a self-signed certificate and its key."""
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "node")])
    now = datetime.datetime.now(datetime.UTC)
    certificate = (
        x509.CertificateBuilder(name, name)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now)
        .not_valid_after(now + datetime.timedelta(days=1))
        .sign(key, hashes.SHA256())
    )
    private = key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    return certificate.public_bytes(serialization.Encoding.PEM).decode(), private.decode()


def write(directory: Path, case: str, given: dict[str, Any]) -> None:
    """Writes a host's /etc/haproxy and /etc/bulkhead/pki to /x/CASE."""
    root = directory / case
    for name in ("pki", "maps", "certificates"):
        (root / name).mkdir(parents=True)
    for script in haproxy_render.ROOT.glob("roles/haproxy/files/*.lua"):
        (root / script.name).write_text(script.read_text())
    for name in ("client", "drain", "failover", "maintenance", "path", "repository"):
        (root / f"maps/{name}.map").touch()
    (root / "maintenance.html").write_text("x" * MAX_PAGE_BYTES)
    certificate, key = pair()
    (root / "pki/node.crt").write_text(certificate)
    (root / "pki/node.key").write_text(key)
    (root / "pki/ca.crt").write_text(certificate)
    for served in given.get("haproxy_certificates", []):
        (root / f"certificates/{served['name']}.pem").write_text(certificate + key)
    (root / "acme/certificates").mkdir(parents=True)
    (root / "acme/default.list").write_text(f"/x/{case}/pki/node.crt *\n")
    places = {"haproxy_directory": f"/x/{case}", "haproxy_pki_directory": f"/x/{case}/pki"}
    for name in ("haproxy.cfg", "users.cfg"):
        (root / name).write_text(haproxy_render.render(f"{name}.j2", {**given, **places}))


@pytest.mark.parametrize("case", CASES)
def test_haproxy_accepts_the_configuration_without_warnings(
    case: str, checker: Checker, checked_directory: Path
) -> None:
    write(checked_directory, case, CASES[case])
    result = checker("haproxy", "-c", "-dW", "-f", f"/x/{case}/haproxy.cfg", "-f", f"/x/{case}/users.cfg")
    assert result.returncode == 0, result.stderr


def test_the_check_can_fail(checker: Checker, checked_directory: Path) -> None:
    write(checked_directory, "broken", CASES["lab"])
    with (checked_directory / "broken/haproxy.cfg").open("a") as file:
        file.write("    no such keyword\n")
    result = checker("haproxy", "-c", "-dW", "-f", "/x/broken/haproxy.cfg", "-f", "/x/broken/users.cfg")
    assert result.returncode != 0
    assert "no such keyword" in result.stderr or "unknown keyword" in result.stderr


@pytest.mark.parametrize("megabytes", [64, 2048, 65536])
@pytest.mark.parametrize("case", CASES)
def test_full_frontends_leave_connections_for_keepaliveds_check(case: str, megabytes: int) -> None:
    rendered = haproxy_render.render("haproxy.cfg.j2", {**CASES[case], "haproxy_memory_megabytes": megabytes})
    limits = {}
    for section in re.split(r"\n(?=\S)", rendered):
        limit = re.search(r"^    maxconn (\d+)$", section, re.MULTILINE)
        if section.startswith(("global", "frontend")) and not section.startswith("frontend alive"):
            assert limit is not None, section
            limits[section.splitlines()[0]] = int(limit[1])
    process = limits.pop("global")
    assert sum(limits.values()) + 40 <= process
    # HAProxy needs two files for each; systemd and the kernel give it about a million.
    assert 2 * process < 1_000_000


def test_keepalive_count_is_not_set_with_a_user_timeout() -> None:
    """With TCP_USER_TIMEOUT the first lost probe closes a connection, regardless of the probe count."""
    sections = re.split(r"\n(?=\S)", haproxy_render.render("haproxy.cfg.j2", CASES["lab"]))
    limited = [section for section in sections if " tcp-ut " in section]
    assert limited
    assert not any("clitcpka-cnt" in section for section in limited)


def test_silent_http_connections_get_tcp_keepalives() -> None:
    sections = re.split(r"\n(?=\S)", haproxy_render.render("haproxy.cfg.j2", CASES["lab"]))
    for prefix, option in (("frontend public", "clitcpka"), ("backend pool_", "srvtcpka")):
        assert {f"option {option}\n" in section for section in sections if section.startswith(prefix)} == {
            True
        }


def test_maintenance_check_command_accepts_the_configuration(
    checker: Checker, checked_directory: Path
) -> None:
    write(checked_directory, "operations", CASES["lab"])
    check = upkeep.CHECK.partition(" && ")[0].replace("/etc/haproxy", "/x/operations")
    result = checker(*check.split())
    assert result.returncode == 0, result.stderr


def test_front_page_check_has_a_longer_timeout() -> None:
    """Applications without a health check path are checked on their front page."""
    stated = CASES["lab"]
    unstated = {**stated, "haproxy_pools": [{**pool, "check_path": ""} for pool in stated["haproxy_pools"]]}
    assert "timeout check 10s" not in haproxy_render.render("haproxy.cfg.j2", stated)
    assert "timeout check 10s" in haproxy_render.render("haproxy.cfg.j2", unstated)


def test_configuration_contains_no_password() -> None:
    rendered = haproxy_render.render("haproxy.cfg.j2", CASES["lab"])
    assert "not-a-secret" not in rendered


def test_peers_have_equal_digests_for_a_handover(tmp_path: Path) -> None:
    """Only the expected parts differ between them. Any other difference, even one word, is detected."""
    pair = [{"name": "lb1", "address": "198.18.0.11"}, {"name": "lb2", "address": "198.18.0.12"}]
    digests = []
    for first, second, edit in ((0, 1, ""), (1, 0, ""), (1, 0, "    timeout tunnel 2h\n")):
        own = {"haproxy_node_name": pair[first]["name"], "haproxy_node_address": pair[first]["address"]}
        given = {**inputs({"web": POOL, "api": API, "ssh": SSH}, nodes("app", 2), pair), **own}
        (tmp_path / "haproxy.cfg").write_text(haproxy_render.render("haproxy.cfg.j2", given) + edit)
        hand_over.HAPROXY = tmp_path
        placeholders = {pair[first]["name"]: "member0", pair[first]["address"]: "address0"}
        placeholders |= {pair[second]["name"]: "member1", pair[second]["address"]: "address1"}
        digests.append(hand_over.digests(placeholders))
    assert digests[0] == digests[1] != digests[2]
