"""`bulkhead db.*` on the scenario's members, while a client writes."""

import base64
import json
import subprocess
import sys

import pytest
from cluster import (
    MEMBERS,
    ask,
    converge,
    environment,
    leader,
    numbering,
    on_node,
    started,
    wait_until_healthy,
)

from bulkhead.config.places import FILES
from tests.scenario import only_long

COMMAND_SECONDS = 900
# Prints the program of Debian's next release, and installs nothing.
LATER_ETCD = """set -e; cd "$(mktemp -d)"; mkdir lists
awk '$3 == "trixie" { $1 = "deb [check-valid-until=no]"; $3 = "forky"; print }' \
    /etc/apt/sources.list >next.list
apt="apt-get -qq -o Dir::Etc::SourceList=$PWD/next.list -o Dir::State::Lists=$PWD/lists -o Dir::Cache=$PWD"
$apt update >&2 && $apt download etcd-server/forky >&2
dpkg-deb --extract etcd-server_*.deb . && base64 usr/bin/etcd"""
PAUSE_SECONDS = 15  # a busy machine needs some seconds, and a failover at least 20


def bulkhead(*arguments: str) -> str:
    result = subprocess.run(
        [sys.executable, "-m", "bulkhead", *arguments, "--yes"],
        cwd=FILES, capture_output=True, text=True, timeout=COMMAND_SECONDS, check=False,
    )  # fmt: skip
    print(result.stdout, result.stderr)
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


@only_long  # the scenario restore clones standbys
def test_reinit_reclones_a_standby() -> None:
    wait_until_healthy()
    standby = next(member for member in MEMBERS if member != leader())
    mark = f"/var/lib/postgresql/17/{environment().environment_name}/old-copy"
    on_node(standby, f"touch {mark}")
    bulkhead("db.reinit", standby)
    assert on_node(standby, f"test -e {mark} || echo gone") == "gone"
    assert ask("patroni", standby)["replication_state"] == "streaming"


@only_long
@pytest.mark.parametrize("options", [[], ["--no-reboot"]], ids=["reboot", "restart"])
def test_all_members_are_upgraded_while_a_client_writes(options: list[str]) -> None:
    wait_until_healthy()
    old, before = leader(), started()
    with numbering("patch") as numbers:
        bulkhead("db.patch", *options)
    after = started()
    assert all(after[member] > before[member] for member in MEMBERS)
    assert max(after, key=after.__getitem__) == old  # the old primary restarted last
    assert leader() != old
    print(f"{len(numbers.acknowledged)} rows acknowledged, longest gap {numbers.longest_gap:.1f} s")
    assert numbers.longest_gap < PAUSE_SECONDS
    assert numbers.missing(leader() or "") == set()


def converged(**variables: str) -> subprocess.CompletedProcess[str]:
    return converge("--tags", "etcd,postgres", "--extra-vars", json.dumps(variables))


def etcd_versions() -> set[str]:
    ask_etcd = "curl --silent --cacert /etc/bulkhead/pki/ca.crt https://{}:2379/version"
    responses = (
        on_node(member, ask_etcd.format(environment().host(member).node_address)) for member in MEMBERS
    )
    return {json.loads(response)["etcdserver"] for response in responses}


def change(run: str, patroni: str, **variables: str) -> None:
    """Converges with these variables and switches over, while a client writes."""
    wait_until_healthy()
    with numbering(run) as numbers:
        result = converged(**variables)
        assert result.returncode == 0, result.stdout[-4000:]
        assert {ask("patroni", member)["patroni"]["version"] for member in MEMBERS} == {patroni}
        assert patroni in on_node("db1", "patronictl version")
        wait_until_healthy()
        bulkhead("db.switchover")
    print(f"{len(numbers.acknowledged)} rows acknowledged, longest gap {numbers.longest_gap:.1f} s")
    assert numbers.missing(leader() or "") == set()


@only_long
def test_patroni_and_etcd_upgrade_and_return_to_debians_versions(tmp_path) -> None:
    program = tmp_path / "etcd"
    program.write_bytes(base64.b64decode(on_node("db1", LATER_ETCD)))
    debians = etcd_versions()

    # Both at once are refused, because etcd would change first.
    refused = converged(postgres_patroni="pypi", etcd_program=str(program))
    assert "needs Patroni 4.1.1 or later" in " ".join(refused.stdout.split())
    assert "not a program of etcd" in " ".join(converged(etcd_program="/bin/true").stdout.split())
    assert etcd_versions() == debians

    change("patroni", "4.1.6", postgres_patroni="pypi")
    change("etcd", "4.1.6", postgres_patroni="pypi", etcd_program=str(program))
    assert etcd_versions().isdisjoint(debians)
    again = converged(postgres_patroni="pypi", etcd_program=str(program))
    assert again.stdout.count("changed=0 ") == len(MEMBERS), again.stdout[-4000:]

    change("debian", "4.0.7")
    assert etcd_versions() == debians
