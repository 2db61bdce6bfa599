"""PostgreSQL's members: one primary, and quorum standbys. Changes nothing: for live hosts too."""

import json
from typing import Any

import pytest
import testinfra.host

from tests.scenario import wait_until

testinfra_hosts = ["ansible://databases"]
CURL = "curl --silent --show-error --max-time 10 --cacert /etc/bulkhead/pki/ca.crt "


@pytest.fixture
def address(host: testinfra.host.Host) -> str:
    variables = host.ansible.get_variables()
    own = str(variables["node_address"])
    return str(variables["ansible_host"]) if "{{" in own else own  # the shared default is a template


def members(host: testinfra.host.Host, address: str) -> list[dict[str, Any]]:
    seen: list[dict[str, Any]] = json.loads(host.check_output(CURL + f"https://{address}:8008/cluster"))[
        "members"
    ]
    return seen


def psql(host: testinfra.host.Host, statement: str) -> str:
    return str(host.check_output("cd / && sudo -u postgres psql -qtA -c %s", statement)).strip()


def test_one_member_is_the_primary_and_the_others_stream(host: testinfra.host.Host, address: str) -> None:
    seen = members(host, address)
    assert [member["role"] for member in seen].count("leader") == 1
    assert {member["state"] for member in seen if member["role"] != "leader"} <= {"streaming"}
    assert len({member["timeline"] for member in seen}) == 1


def test_patronictl_lists_every_member(host: testinfra.host.Host, address: str) -> None:
    shown = host.check_output("sudo patronictl list")
    assert [member["name"] for member in members(host, address) if member["name"] not in shown] == []


def test_postgres_watch_reports_no_problem(host: testinfra.host.Host) -> None:
    """The watch records problems that Patroni does not report. A healthy cluster has none."""
    state = host.file("/run/postgres-watch/state.json")
    # One poll may fail while Patroni reopens its listener.
    wait_until(lambda: json.loads(state.content_string).keys() <= {"collations"}, 30, "no problem is left")


def test_a_commit_waits_for_a_quorum(host: testinfra.host.Host, address: str) -> None:
    if psql(host, "SELECT pg_is_in_recovery()") == "f" and len(members(host, address)) > 1:
        assert psql(host, "SELECT DISTINCT sync_state FROM pg_stat_replication") == "quorum"
        assert psql(host, "SHOW synchronous_commit") == "on"


def test_data_checksums_are_enabled(host: testinfra.host.Host) -> None:
    assert psql(host, "SHOW data_checksums") == "on"


def test_pg_hba_has_no_line_that_postgresql_cannot_read(host: testinfra.host.Host) -> None:
    assert psql(host, "SELECT count(*) FROM pg_hba_file_rules WHERE error IS NOT NULL") == "0"


def test_network_logins_require_scram_over_tls(host: testinfra.host.Host) -> None:
    lines = psql(host, "SELECT DISTINCT type, auth_method FROM pg_hba_file_rules WHERE type LIKE 'host%'")
    assert set(lines.split()) == {"hostssl|scram-sha-256", "host|reject"}


def test_no_restart_is_pending(host: testinfra.host.Host, address: str) -> None:
    assert not [member["name"] for member in members(host, address) if member.get("pending_restart")]


def test_only_postgres_can_read_the_data_and_the_settings(host: testinfra.host.Host) -> None:
    data = host.file(psql(host, "SHOW data_directory"))
    assert (data.user, data.mode & 0o077) == ("postgres", 0)
    settings = host.file("/etc/patroni/config.yml")
    assert (settings.user, settings.group, settings.mode) == ("root", "postgres", 0o640)


def test_patroni_requires_tls(host: testinfra.host.Host, address: str) -> None:
    assert host.run(f"curl --silent --max-time 10 http://{address}:8008/health").rc != 0
