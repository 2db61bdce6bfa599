"""The scenario's databases and their repository, as an operator on the hosts sees them."""

import json
import shlex
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache, partial
from typing import Any

import testinfra

from bulkhead.cluster.connections import Connections
from bulkhead.config.inventory import load
from bulkhead.node.database_restore.recovery import SIZES
from bulkhead.operations.skeleton.containers import Nodes
from bulkhead.status.audit import Audit, Finding
from bulkhead.status.facts import probe_hosts
from bulkhead.status.host_facts import Facts
from bulkhead.status.tiers.databases.backups import view
from tests import scenario
from tests.scenario import wait_until

MEMBERS = ("db1", "db2", "db3")
REPOSITORY, REPOSITORY_ADDRESS = "builder1", "198.18.30.61"
INTERNAL = "198.18.30.103"  # the VIP at which the load balancers route to the primary
PGBACKREST = "cd / && sudo -u postgres pgbackrest --stanza=backups"
COPY = "/var/lib/postgresql/copy"
PG_CTL = f"cd / && sudo -u postgres /usr/lib/postgresql/17/bin/pg_ctl -D {COPY}"
# The copy has no port, only a separate socket, and runs without Patroni.
OPTIONS = (
    f"-c hba_file={COPY}/hba -c unix_socket_directories={COPY} -c listen_addresses= -c ssl=off"
    " -c shared_buffers=16MB"
)

converge = partial(scenario.converge, "backups")
environment = cache(load)
connections = Connections()


def on_node(host: str, command: str) -> str:
    return str(testinfra.get_host(f"ansible://{host}").check_output(command)).strip()


def bulkhead(*arguments: str) -> str:
    result = subprocess.run(["bulkhead", *arguments, "--yes"], capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


def podman(action: str, host: str) -> None:
    Nodes("bulkhead-backups").inject(host, action)


def superuser(
    member: str, statement: str, socket: str = "/run/postgresql", database: str = "postgres"
) -> str:
    psql = f"sudo -u postgres psql --no-psqlrc -qtA -h {socket} -d {database} -c {shlex.quote(statement)}"
    return on_node(member, f"cd / && {psql}")


def cluster() -> list[dict[str, Any]]:
    """The members, as reported by the first one that responds."""
    for member in MEMBERS:
        try:
            result = testinfra.get_host(f"ansible://{member}").run(
                "sudo timeout 20 patronictl list --format json"
            )
        except RuntimeError:  # the host is off
            continue
        if result.rc == 0:
            return list(json.loads(result.stdout))
    return []


def leader() -> str:
    """The primary's name, or an empty string."""
    return next((str(member["Member"]) for member in cluster() if member["Role"] == "Leader"), "")


def standby() -> str:
    return next(str(member["Member"]) for member in cluster() if member["State"] == "streaming")


def wait_until_healthy() -> None:
    def is_healthy() -> bool:
        members = sorted((member["Role"], member["State"]) for member in cluster())
        return members == [("Leader", "running"), *[("Quorum Standby", "streaming")] * 2]

    wait_until(is_healthy, 120, "one primary and two quorum standbys")


def backups() -> list[dict[str, Any]]:
    """The repository's backups, as listed on a standby."""
    (stanza,) = json.loads(on_node(standby(), f"{PGBACKREST} info --output=json"))
    return list(stanza["backup"])


def work(kind: str = "due") -> None:
    """Runs the backup service, as its timer does every few minutes."""
    on_node(leader(), f"systemctl start postgres-backup@{kind}")


def findings() -> dict[tuple[str, str], Finding]:
    """The backup findings of `bulkhead status`, by code and subject."""
    nodes = probe_hosts(environment(), connections, environment().hosts("databases"), patient=True)
    audit = Audit(environment(), Facts(seconds=0, nodes=nodes, responses={}))
    view(audit)
    return {(finding.code, finding.subject): finding for finding in audit.findings}


def finds(code: str = "", value: str = "") -> bool:
    """Whether a finding has this code, if one is given, and this value in its message."""
    return any(code in ("", finding.code) and value in finding.what for finding in findings().values())


def is_archived(member: str, time: str) -> bool:
    """Whether everything before that time is in the repository."""
    archived = f"SELECT last_archived_time > '{time}' FROM pg_stat_archiver"
    waiting = "SELECT count(*) FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready'"
    return (superuser(member, archived), superuser(member, waiting)) == ("t", "0")


@contextmanager
def restored(time: str) -> Iterator[str]:
    """A standby with a copy of the databases as they were at that time, beside its own."""
    host = standby()
    on_node(host, f"rm -rf {COPY} && install -d -o postgres -g postgres -m 0700 {COPY}")
    how = f"--type=time --target='{time}' --target-action=promote"
    try:
        on_node(host, f"{PGBACKREST} --pg1-path={COPY} --archive-mode=off {how} restore")
        # Like db.restore, ignore the backup's file: Patroni may have been rewriting it.
        query = f"SELECT name || '=' || setting FROM pg_settings WHERE name IN {tuple(SIZES.values())}"
        on_node(host, f"echo {shlex.quote(superuser(host, query))} > {COPY}/postgresql.conf")
        on_node(host, f"echo local all all trust > {COPY}/hba")
        on_node(host, f"{PG_CTL} -o '{OPTIONS}' -l {COPY}/log --wait start")
        # It accepts read-only queries before recovery reaches the target.
        in_recovery = "SELECT pg_is_in_recovery()"
        wait_until(lambda: superuser(host, in_recovery, COPY) == "f", 60, f"{host} has restored {time}")
        yield host
    except AssertionError:
        print(on_node(host, f"tail -n 40 {COPY}/log"))
        raise
    finally:
        on_node(host, f"{PG_CTL} --mode=immediate stop || true; rm -rf {COPY}")
