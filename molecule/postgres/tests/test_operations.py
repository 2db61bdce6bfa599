"""`bulkhead db.*` on the scenario's members, while a client writes."""

import base64
import json
import subprocess
import sys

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
def test_all_members_are_upgraded_while_a_client_writes() -> None:
    """The scenario `monitors` reboots them."""
    wait_until_healthy()
    old, before = leader(), started()
    with numbering("patch") as numbers:
        bulkhead("db.patch", "--no-reboot")
    after = started()
    assert all(after[member] > before[member] for member in MEMBERS)
    assert max(after, key=after.__getitem__) == old  # the old primary restarted last
    assert leader() != old
    print(f"{len(numbers.acknowledged)} rows acknowledged, longest gap {numbers.longest_gap:.1f} s")
    assert numbers.longest_gap < PAUSE_SECONDS
    assert numbers.missing(leader() or "") == set()


def converged(**variables: str) -> subprocess.CompletedProcess[str]:
    return converge("--tags", "etcd,postgres", "--extra-vars", json.dumps(variables))


def etcd_programs() -> set[str]:
    """Read as etcd's user, because root lacks CAP_SYS_PTRACE in a container."""
    command = "runuser -u etcd readlink /proc/$(systemctl show --value --property=MainPID etcd)/exe"
    return {on_node(member, command) for member in MEMBERS}


def change(run: str, **variables: str) -> None:
    """Converges with these variables and switches over, while a client writes."""
    wait_until_healthy()
    with numbering(run) as numbers:
        result = converged(**variables)
        assert result.returncode == 0, result.stdout[-4000:]
        wait_until_healthy()
        bulkhead("db.switchover")
    print(f"{len(numbers.acknowledged)} rows acknowledged, longest gap {numbers.longest_gap:.1f} s")
    assert numbers.missing(leader() or "") == set()


def test_pinned_releases_run_whatever_obsolete_variables_say() -> None:
    wait_until_healthy()
    result = converged(postgres_patroni="debian", etcd_version="")
    assert result.stdout.count("changed=0 ") == len(MEMBERS), result.stdout[-4000:]
    assert {ask("patroni", member)["patroni"]["version"] for member in MEMBERS} == {"4.1.6"}
    assert "4.1.6" in on_node("db1", "patronictl version")
    assert etcd_programs() == {"/opt/etcd-3.5.30-2"}


@only_long
def test_etcd_program_replaces_the_pinned_release(tmp_path) -> None:
    (pinned,) = etcd_programs()
    program = tmp_path / "etcd"
    program.write_bytes(base64.b64decode(on_node("db1", f"base64 {pinned}")))

    assert "not an etcd binary" in " ".join(converged(etcd_program="/bin/true").stdout.split())
    assert etcd_programs() == {pinned}

    change("own", etcd_program=str(program))
    assert pinned not in etcd_programs()
    again = converged(etcd_program=str(program))
    assert again.stdout.count("changed=0 ") == len(MEMBERS), again.stdout[-4000:]

    change("pinned")
    assert etcd_programs() == {pinned}
