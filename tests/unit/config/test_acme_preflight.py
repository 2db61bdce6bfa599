"""Mistakes in the variables of role acme."""

from typing import Any

import pytest

from bulkhead.config import secrets
from bulkhead.preflight import acme
from bulkhead.preflight.cluster import Cluster

VALID = {"acme_enabled": True, "acme_account_key": "key", "public_names": ["shop.example.org"]}


def places(lb2: dict[str, Any] | None = None, **variables: Any) -> set[str]:
    hosts = {"lb1": VALID | variables, "lb2": VALID | variables | (lb2 or {})}
    problems = acme.check(Cluster(hosts, {"load_balancers": list(hosts)}))
    assert not any("hunter2" in str(problem) for problem in problems)
    return {problem.where for problem in problems}


def test_valid_or_disabled() -> None:
    dns = {
        "acme_dns_provider": "hetzner",
        "acme_dns_credentials": {"HETZNER_API_TOKEN": "t", "HETZNER_TTL": 60},
    }
    assert places() == places(acme_names=["*.example.org", "xn--bcher-kva.example"], **dns) == set()
    issuance = {"acme_profile": "tlsserver", "acme_preferred_chain": "ISRG Root X1"}
    assert places(acme_lego_options=["--key-type", "rsa2048", "--dns.disable-cp"], **issuance) == set()
    assert places(acme_enabled=False, acme_account_key="", public_names=[]) == set()


@pytest.mark.parametrize(
    ("variables", "place"),
    [
        ({"acme_account_key": None}, "acme_account_key"),
        ({"public_names": []}, "public_names"),
        ({"public_names": ["192.0.2.1"]}, "public_names"),
        ({"acme_names": ["../shop"]}, "acme_names"),
        ({"acme_names": ["Shop.example.org"]}, "acme_names"),
        ({"acme_names": ["*.example.org"]}, "acme_names"),
        ({"acme_directory_url": "http://ca.example/dir"}, "acme_directory_url"),
        ({"acme_email": "a/b@example.org"}, "acme_email"),
        ({"acme_ca_certificate": "files/root.pem"}, "acme_ca_certificate"),
        ({"acme_profile": "tls server"}, "acme_profile"),
        ({"acme_preferred_chain": "ISRG Root X1\n"}, "acme_preferred_chain"),
        ({"acme_lego_options": ["--profile=tlsserver"]}, "acme_lego_options"),
        ({"acme_lego_options": ["--preferred-chain", "ISRG Root X1"]}, "acme_lego_options"),
        ({"acme_eab_hmac_key": "hunter2"}, "acme_eab_key_id"),
        ({"acme_dns_provider": "cloudflare"}, "acme_dns_provider"),
        ({"acme_dns_credentials": {"TOKEN": "hunter2"}}, "acme_dns_provider"),
        ({"acme_dns_provider": "ovh", "acme_dns_credentials": {"A=B": "hunter2"}}, "acme_dns_credentials"),
        ({"acme_dns_provider": "exec"}, "acme_dns_script"),
        ({"acme_dns_provider": "exec", "acme_dns_script": "curl hunter2"}, "acme_dns_script"),
        ({"lb2": {"acme_enabled": False}}, "acme_enabled"),
        ({"lb2": {"acme_account_key": "hunter2"}}, "acme_account_key"),
    ],
)
def test_mistake_names_its_variable(variables: dict[str, Any], place: str) -> None:
    assert places(**variables) == {place}


def test_rotation_keeps_the_account() -> None:
    before = secrets.complete({}, "example", [])
    assert secrets.rotated(before)["acme_account_key"] == before["acme_account_key"] != before["pki_ca_key"]
