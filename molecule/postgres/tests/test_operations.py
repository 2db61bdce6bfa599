"""`bulkhead db.*` on the scenario's members, while a client writes."""

import subprocess
import sys

import pytest
from cluster import MEMBERS, ask, converge, environment, leader, numbering, on_node, started, wait_until_whole

from bulkhead.config.places import FILES
from tests.scenario import only_long, wait_until

COMMAND_SECONDS = 900
PAUSE_SECONDS = 15  # a busy machine needs some seconds, and a failover at least 20


def bulkhead(*words: str) -> str:
    done = subprocess.run(
        [sys.executable, "-m", "bulkhead", *words, "--yes"],
        cwd=FILES, capture_output=True, text=True, timeout=COMMAND_SECONDS, check=False,
    )  # fmt: skip
    print(done.stdout, done.stderr)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@only_long  # the cluster has a switchover
def test_a_switchover_loses_no_row() -> None:
    wait_until_whole()
    old = leader()
    with numbering("switchover") as numbers:
        bulkhead("db.switchover")
    new = leader()
    assert new not in (None, old)
    print(f"{len(numbers.acknowledged)} rows acknowledged, longest gap {numbers.longest_gap:.1f} s")
    assert numbers.longest_gap < PAUSE_SECONDS
    for member in MEMBERS:
        wait_until(lambda at=member: numbers.all_on(at), 60, f"every acknowledged row on {member}")


def test_a_standby_is_cloned_anew() -> None:
    wait_until_whole()
    standby = next(member for member in MEMBERS if member != leader())
    mark = f"/var/lib/postgresql/17/{environment().environment_name}/old-copy"
    on_node(standby, f"touch {mark}")
    bulkhead("db.reinit", standby)
    assert on_node(standby, f"test -e {mark} || echo gone") == "gone"
    assert ask("patroni", standby)["replication_state"] == "streaming"


@only_long
@pytest.mark.parametrize("options", [[], ["--no-reboot"]], ids=["reboot", "restart"])
def test_all_members_are_upgraded_while_a_client_writes(options: list[str]) -> None:
    wait_until_whole()
    old, before = leader(), started()
    with numbering("patch") as numbers:
        bulkhead("db.patch", *options)
    after = started()
    assert all(after[member] > before[member] for member in MEMBERS)
    assert max(after, key=after.__getitem__) == old  # the old leader restarted last
    assert leader() != old
    print(f"{len(numbers.acknowledged)} rows acknowledged, longest gap {numbers.longest_gap:.1f} s")
    assert numbers.longest_gap < PAUSE_SECONDS
    assert numbers.missing(leader() or "") == set()


@only_long
def test_patronis_own_release_runs_the_cluster_and_debians_again() -> None:
    for source, version in (("pypi", "4.1.4"), ("debian", "4.0.7")):
        wait_until_whole()
        with numbering(source) as numbers:
            run = converge("--tags", "postgres", "--extra-vars", f"postgres_patroni={source}")
            assert run.returncode == 0, run.stdout[-4000:]
            assert {ask("patroni", member)["patroni"]["version"] for member in MEMBERS} == {version}
            assert version in on_node("db1", "patronictl version")
            bulkhead("db.switchover")
        print(f"{len(numbers.acknowledged)} rows acknowledged, longest gap {numbers.longest_gap:.1f} s")
        assert numbers.missing(leader() or "") == set()
