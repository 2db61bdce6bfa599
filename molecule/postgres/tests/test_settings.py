"""Changes that the role applies to a running cluster."""

import json
import ssl

import pytest
import testinfra
from cluster import (
    MEMBERS,
    Numbers,
    ask,
    converge,
    leader,
    login,
    numbering,
    started,
    superuser,
    wait_until,
    wait_until_healthy,
)

from tests.scenario import only_long


def databases(connections: int) -> str:
    """The inventory's databases with another budget. In practice it grows together with max_connections."""
    budget = {"connections": connections, "limit": connections}
    return f"{{{{ query('per_application', '__postgres_database') | map('combine', {budget}) | list }}}}"


def connection_limit() -> int:
    query = f"SELECT rolconnlimit FROM pg_roles WHERE rolname = '{login()['user']}'"
    return int(superuser(leader() or "", query))


def change(connections: int) -> tuple[str | None, dict[str, float], Numbers]:
    """Returns the former primary, the members' start times, and the rows acknowledged during the change."""
    wait_until_healthy()
    old, before = leader(), started()
    with numbering(f"restart{connections}") as numbers:
        variables = {
            "postgres_max_connections": connections,
            "postgres_databases": databases(connections // 4),
        }
        run = converge("--tags", "postgres", "--extra-vars", json.dumps(variables))
    assert run.returncode == 0, run.stdout[-4000:]
    wait_until_healthy()
    print(f"\n{len(numbers.acknowledged)} rows acknowledged, longest gap {numbers.longest_gap:.1f} s")
    assert not [member for member in ask("cluster")["members"] if "pending_restart" in member]
    assert {superuser(member, "SHOW max_connections") for member in MEMBERS} == {str(connections)}
    assert connection_limit() == connections // 4
    assert numbers.missing(leader() or "") == set()
    assert numbers.longest_gap < 35  # the limit promised for a lost primary
    return old, before, numbers


@only_long
def test_logins_are_updated_by_a_new_primary_that_needed_no_restart() -> None:
    wait_until_healthy()
    old = leader()
    variables = {
        "postgres_memory_megabytes": f"{{{{ 384 if inventory_hostname == '{old}' else 512 }}}}",
        "postgres_databases": databases(23),
    }
    run = converge("--tags", "postgres", "--extra-vars", json.dumps(variables))
    assert run.returncode == 0, run.stdout[-4000:]
    assert leader() != old
    assert connection_limit() == 23


@only_long
def test_raising_max_connections_restarts_the_standbys_first_and_switches_over() -> None:
    old, before, _ = change(180)
    after = started()
    assert all(after[member] > before[member] for member in MEMBERS)
    assert max(after, key=after.__getitem__) == old  # the old primary restarted last
    assert leader() != old


@only_long
def test_lowering_max_connections_restarts_the_primary_first() -> None:
    old, before, _ = change(150)
    after = started()
    assert all(after[member] > before[member] for member in MEMBERS)
    assert min(after, key=after.__getitem__) == old
    assert leader() == old


@pytest.mark.parametrize("member", ["db2"])
def test_a_new_certificate_is_served_without_a_restart(member: str) -> None:
    wait_until_healthy()
    node = testinfra.get_host(f"ansible://{member}")

    def served(port: int) -> str:
        if port == 8008:
            try:
                return ssl.get_server_certificate((MEMBERS[member], port), ca_certs=None)
            except OSError as error:  # Patroni reopens this listener to load a certificate
                return f"none: {error}"
        handshake = f"openssl s_client -starttls postgres -connect {MEMBERS[member]}:{port} </dev/null"
        return str(node.check_output(f"{handshake} 2>/dev/null | openssl x509"))

    before, old = started()[member], served(8008)
    node.check_output("rm /etc/bulkhead/pki/node.crt")
    run = converge("--tags", "pki,postgres", "--limit", member)
    assert run.returncode == 0, run.stdout[-4000:]
    new = node.file("/etc/bulkhead/pki/node.crt").content_string
    assert new.strip() != old.strip()
    for port in (8008, 5432):
        wait_until(lambda at=port: served(at).strip() in new, 15, f"port {port} serves the new certificate")
    assert started()[member] == before
