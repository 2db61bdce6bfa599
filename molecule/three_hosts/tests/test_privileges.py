"""The application gains nothing from an operator's session, and its secrets stay out of the logs."""

import secrets
import subprocess

from bulkhead.config import inventory
from tests.lab_operator import on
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
