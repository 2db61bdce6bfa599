"""The filters that compute the inputs of the haproxy role's templates."""

import datetime
import sys
from pathlib import Path
from typing import Any

import pytest
from ansible.errors import AnsibleFilterError
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

sys.path.insert(0, str(Path(__file__).parents[2] / "render"))

from haproxy_render import filters

TIMES = {"server_timeout_seconds": 35, "queue_timeout_seconds": 10, "drain_deadline_seconds": 60}


def pool(name: str, *routes: dict[str, Any], **more: Any) -> dict[str, Any]:
    return {"name": name, "kind": "http", "routes": list(routes), "max_connections": 16, **TIMES, **more}


def test_the_most_specific_route_comes_first() -> None:
    header = {"name": "X-Kind", "value": "bot"}
    routes = filters.haproxy_routes(
        [
            pool("rest", {"path": "/"}),
            pool("bots", {"header": header}),
            pool("api", {"path": "/api/"}, {"host": "api.example"}),
            pool("both", {"host": "api.example", "path": "/v2/"}, {"path": "/api/", "header": header}),
        ]
    )
    assert [route["pool"] for route in routes] == ["both", "api", "both", "api", "bots", "rest"]
    assert routes[-1]["condition"] == "TRUE"


@pytest.mark.parametrize(
    ("route", "expected"),
    [
        ({"path": "/a b#c"}, "'/a b#c'"),
        ({"path": "/it's"}, "'/it'\\''s'"),
        ({"header": {"name": "X-Kind", "value": "${HOME} {x}"}}, "'${HOME} {x}'"),
    ],
)
def test_values_are_quoted(route: dict[str, Any], expected: str) -> None:
    assert expected in filters.haproxy_routes([pool("web", route)])[0]["condition"]


def test_a_header_that_never_arrives_is_refused() -> None:
    with pytest.raises(AnsibleFilterError, match=r"application\.pools\.web: .*X_Kind.*never matches"):
        filters.haproxy_routes([pool("web", {"header": {"name": "X_Kind", "value": "x"}})])


def test_a_control_character_is_refused() -> None:
    with pytest.raises(AnsibleFilterError, match="control character"):
        filters.haproxy_routes([pool("web", {"path": "/a\nuse_backend b"})])


@pytest.mark.parametrize("deadlines", [[60], [60, 3600, 5], []])
def test_old_worker_outlives_drains_and_persistent_connections(deadlines: list[int]) -> None:
    kept_seconds = 300  # Django's CONN_MAX_AGE, as docs/application.md allows it
    pools = [pool("p", drain_deadline_seconds=seconds) for seconds in deadlines]
    assert filters.haproxy_hard_stop_seconds(pools) > max([*deadlines, 0]) + kept_seconds


def test_a_server_gets_no_more_requests_than_it_has_threads() -> None:
    """Requests queued in Gunicorn would delay health checks."""
    pages = {"kind": "http", "port": 8001, "workers": 2, "threads": 5, **TIMES}
    git = {"kind": "tcp", "port": 2222, "listen_port": 2222, "max_connections": 7, **TIMES}
    pools = filters.haproxy_pools({"pools": {"web": pages, "ssh": git}}, [])
    assert [pool["max_connections"] for pool in pools] == [10, 7]


def test_the_queue_has_a_limit_without_servers_too() -> None:
    servers = [{"name": "a", "address": "198.18.0.1", "port": 1}] * 2
    assert filters.haproxy_queue_limit(pool("p", servers=servers)) == 16 * 2 * 10
    assert filters.haproxy_queue_limit(pool("p", servers=[])) == 1


def test_endpoints() -> None:
    assert filters.haproxy_endpoint("198.18.0.1", 80) == "198.18.0.1:80"
    assert filters.haproxy_endpoint("FD00::1", 443) == "[fd00::1]:443"
    with pytest.raises(AnsibleFilterError, match="'lb1' is not an IP address"):
        filters.haproxy_endpoint("lb1", 80)


def key_and_certificate(days: int = 1) -> tuple[str, str]:
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "forge.example")])
    end = datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=days)
    certificate = (
        x509.CertificateBuilder(name, name)
        .public_key(key.public_key())
        .serial_number(1)
        .not_valid_before(end - datetime.timedelta(days=30))
        .not_valid_after(end)
        .sign(key, hashes.SHA256())
    )
    private = key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    return private.decode(), certificate.public_bytes(serialization.Encoding.PEM).decode()


def test_given_certificates_are_checked() -> None:
    key, certificate = key_and_certificate()
    expired_key, expired = key_and_certificate(days=-1)
    other_key, _ = key_and_certificate()
    assert filters.haproxy_certificate_problems([{"name": "a", "certificate": certificate, "key": key}]) == []
    problems = filters.haproxy_certificate_problems(
        [
            {"name": "mixed", "certificate": certificate, "key": other_key},
            {"name": "old", "certificate": expired, "key": expired_key},
            {"name": "text", "certificate": "hello", "key": key},
            {"name": "keyless", "certificate": certificate, "key": "hello"},
        ]
    )
    assert [problem.split(":")[0].split("'")[1] for problem in problems] == [
        "mixed",
        "old",
        "text",
        "keyless",
    ]
    assert "does not match" in problems[0]
    assert "expired on" in problems[1]
    assert key not in "".join(problems)


def test_given_certificate_is_one_secret_file_with_its_key() -> None:
    [entry] = filters.haproxy_certificate_files([{"name": "a", "certificate": "C", "key": "K"}], "/etc/c")
    assert (entry["path"], entry["content"]) == ("/etc/c/a.pem", "C\nK\n")
    assert entry["secret"] is True
    assert entry["mode"] == "0600"


@pytest.mark.parametrize(("port", "expected"), [(2222, False), (22, True), (8002, True), (5432, True)])
def test_public_port_that_only_a_vip_has_free(port: int, expected: bool) -> None:
    application = {"pools": {"web": {"port": 8001}, "git": {"port": 8002, "listen_port": port}}}
    assert filters.haproxy_has_port_conflict(application, "22") is expected


def test_most_specific_name_decides_the_application():
    names = {"": ["a.example.org"], "-eu": ["eu.example.org", "*.eu.example.org"], "-all": ["*.example.org"]}
    sites = [{"suffix": suffix, "names": own} for suffix, own in names.items()]
    rules = filters.haproxy_name_rules(sites)
    assert [suffix for _, suffix in rules] == ["-all", "-eu", "-eu", ""]
    assert filters.haproxy_name_rules(sites[:1]) == []
