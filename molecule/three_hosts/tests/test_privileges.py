"""The application gains nothing from an operator's session, and its secrets stay out of the logs."""

import secrets
import subprocess

from bulkhead.cluster.connections import Connections
from bulkhead.config import inventory
from tests.lab_operator import on
from tests.logins import refused_logins
from tests.scenario import wait_until
from tests.sequence.site import Site

HOSTS = ("host1", "host2", "host3")


def shell(script):
    return subprocess.run(["bulkhead", "db.shell"], input=script, capture_output=True, text=True, check=False)


def logs():
    command = "journalctl --quiet --namespace='*' --output=cat --since=-5min"
    return "".join(on(host, command) for host in HOSTS)


def test_shell_cannot_become_a_superuser():
    result = shell("SET ROLE NONE; SELECT 'superuser=' || current_setting('is_superuser')")
    assert "superuser=off" in result.stdout, result.stderr


def test_values_of_failed_and_slow_statements_are_not_logged():
    value, table = secrets.token_hex(), f"t{secrets.token_hex(4)}"
    insert = f"INSERT INTO {table} VALUES ('{value}');"
    result = shell(
        f"SELECT pg_sleep(1.1), '{value}'; CREATE TEMP TABLE {table} (key text UNIQUE);{insert * 2}"
    )
    assert value in result.stderr
    wait_until(lambda: f"{table}_key_key" in logs(), 30, "the error is logged")
    assert value not in logs()


def test_token_in_a_path_is_not_logged():
    site, token = Site(inventory.load()), f"cx8f2k-{secrets.token_hex(16)}"
    site.attempt("GET", f"/reset/MQ/{token}/", site.addresses[0])
    wait_until(lambda: "/reset/MQ/*/" in logs(), 30, "the request is logged")
    assert not [line for line in logs().splitlines() if token in line and not line.startswith("Not Found")]


def test_each_service_reports_a_wrong_password():
    """With a copy of the application's settings, on a host."""
    own = inventory.load()
    host, settings = own.hosts("app_servers")[0], f"/etc/{own.application['name']}/environment"
    wrong = r"""s/(_PASSWORD="|^CACHE_URL="[^@]*:|secret_key[^:]*: [^"]*")/&x/"""
    with Connections() as connections:
        assert refused_logins(connections, host, settings) == {}
        connections.run(host, f"umask 077; sed -E '{wrong}' {settings} > /run/wrong-passwords")
        refused = refused_logins(connections, host, "/run/wrong-passwords")
        connections.run(host, "rm /run/wrong-passwords")
    assert "password authentication failed" in refused["database_login"]
    assert "ACCESS_REFUSED" in refused["broker_login"]
    assert "WRONGPASS" in refused["cache_login"]
    assert "key" in refused["uploads_login"]
