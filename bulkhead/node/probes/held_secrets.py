"""Prints the secrets that this host's services are configured with, as JSON. Changes nothing.

Its arguments are the applications' names. Each function reads what one role has written.
"""

import json
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from bulkhead.node.application import service_environment
from bulkhead.node.release.settings import CONVERGED, DEPLOYED, ENVIRONMENT

ETC = Path("/etc")
PRIVATE_KEY = re.compile(
    r"-----BEGIN [A-Z ]*PRIVATE KEY-----.+?-----END [A-Z ]*PRIVATE KEY-----\n?", re.DOTALL
)

Secrets = Iterator[tuple[str, Any]]


def _text(path: str) -> str:
    return (ETC / path).read_text(encoding="utf-8") if (ETC / path).exists() else ""


def _json(path: str) -> dict[str, Any]:
    return dict(json.loads(_text(path) or "{}"))


def _first(pattern: str, text: str) -> str:
    return next(iter(re.findall(pattern, text, re.MULTILINE)), "")


def _backups() -> Secrets:
    text = _text("pgbackrest/pgbackrest.conf")
    yield "postgres_backup_key", _first(r"^repo1-cipher-pass=(.+)", text)
    yield "backup_s3.key", _first(r"^repo1-s3-key=(.+)", text)
    yield "backup_s3.secret", _first(r"^repo1-s3-key-secret=(.+)", text)


def _logins() -> Secrets:
    """Their generation, and those that operations need until the hosts have new ones."""
    yield "login_suffix", _first(r"^  username: patroni(_\d+)$", _text("patroni/config.yml"))
    for suffix, password in re.findall(
        r"user operator(\S*) insecure-password '(.+)'", _text("haproxy/users.cfg")
    ):
        yield f"previous_passwords.haproxy_stats_password{suffix}", password
    queues = _json("bulkhead/monitoring/collectors.json").get("queues") or {}
    for name, logins in queues.get("secrets", {}).items():
        for login in logins:
            yield f"previous_passwords.{name}{login['name'].removeprefix('operator')}", login["password"]


def _load_balancer() -> Secrets:
    acme = _json("bulkhead/acme/settings.json")
    credentials = acme.get("lego_environment", {})
    yield "acme_account_key", acme.get("account_key")
    yield "acme_eab_key_id", credentials.pop("LEGO_EAB_KID", "")
    yield "acme_eab_hmac_key", credentials.pop("LEGO_EAB_HMAC", "")
    yield (
        "acme_dns_credentials",
        {name: credentials[name] for name in credentials.keys() - {"EXEC_PATH", "LEGO_EAB"}},
    )
    yield "dns_failover_secrets", _json("bulkhead/dns-failover.json").get("secrets")
    yield "floating_ip_secrets", _json("keepalived/floating-ip.json")
    pairs = []
    for name in dict.fromkeys(
        re.findall(r"/etc/haproxy/certificates/(\S+)\.pem", _text("haproxy/haproxy.cfg"))
    ):
        text = _text(f"haproxy/certificates/{name}.pem")
        key = "".join(PRIVATE_KEY.findall(text))
        pairs.append({"name": name, "certificate": PRIVATE_KEY.sub("", text).strip() + "\n", "key": key})
    yield "haproxy_certificates", pairs


def _receivers() -> Secrets:
    text = _text("bulkhead/monitoring/prometheus-alertmanager/alertmanager.yml")
    entries = (entry.partition("\n") for entry in text.split("\n  - name: ")[1:])
    field = r'^ +(?:auth_password|- api_url|- routing_key|- url): (".+")$'
    secrets = {name: _first(field, fields) for name, _, fields in entries}
    yield "monitor_secrets", {json.loads(name): json.loads(value) for name, value in secrets.items() if value}


def _application(name: str) -> Secrets:
    settings = _json(f"{name}/{DEPLOYED}") or _json(f"{name}/{CONVERGED}")
    for variable, value in settings.get("secrets", {}).items():
        yield f"{name}/{variable}", value
    if (file := ETC / name / ENVIRONMENT).exists():
        options = json.loads(service_environment.read(file).get("UPLOADS_S3_OPTIONS", "{}"))
        yield f"{name}/uploads_s3.key", options.get("access_key")
        yield f"{name}/uploads_s3.secret", options.get("secret_key")


def _keys() -> Secrets:
    yield "repository_ssh_host_key", _text("bulkhead/repository-ssh/host_key")
    if _text("bulkhead/pki/node.crt"):
        yield "pki", {name: _text(f"bulkhead/pki/{name}") for name in ("node.crt", "ca.crt")}


def main(_request: dict[str, Any]) -> None:
    parts = (_backups(), _logins(), _load_balancer(), _receivers(), _keys(), *map(_application, sys.argv[1:]))
    print(json.dumps({name: value for part in parts for name, value in part if value}))
