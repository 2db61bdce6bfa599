"""The scenario's volume, with a repository of each kind that somebody pushes to."""

import shlex
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import datetime
from functools import partial
from pathlib import Path

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.lock import Actions
from bulkhead.config.inventory import load
from bulkhead.config.places import project
from bulkhead.operations.commands.volume_backups.recover import recover_volumes
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.status.audit import Audit, Finding
from bulkhead.status.facts import probe_hosts
from bulkhead.status.host_facts import Facts
from bulkhead.status.volume_backups import view
from tests import scenario

COMMAND_SECONDS = 600
VOLUME = "/srv/volumes/volume1"
GIT, HG = f"{VOLUME}/repositories/17", f"{VOLUME}/repositories/18"
PUSHES = """
set -eu
export HOME=/var/tmp/ann HGUSER=ann GIT_AUTHOR_NAME=ann GIT_AUTHOR_EMAIL=ann@example.org
export GIT_COMMITTER_NAME=ann GIT_COMMITTER_EMAIL=ann@example.org
mkdir -p $HOME && cd $HOME
[ -d git ] || git clone -q $GIT git
[ -d hg ] || hg clone -q $HG hg
number=0
while [ $number -lt ${1:-1000000} ]; do
    number=$((number + 1))
    { date +%s.%N; seq 500; } > git/file$((number % 9))
    cp git/file$((number % 9)) hg
    git -C git add .
    git -C git commit -qm $number
    git -C git push -q origin HEAD:main HEAD:refs/heads/$(date +%s.%N)
    hg -R hg commit -qAm $number
    hg -R hg push -q
done
"""

converge = partial(scenario.converge, "volume_backups")
environment = load()
connections = Connections()


def on_node(host: str, command: str) -> str:
    result = connections.run(environment.host(host), command, timeout_seconds=COMMAND_SECONDS)
    return result.stdout.strip()


def as_application(command: str) -> str:
    """Runs on worker1 as the user that owns the volume."""
    return on_node("worker1", f"cd / && runuser -u forge -- sh -c {shlex.quote(command)}")


def push(count: int) -> None:
    as_application(f"GIT={GIT}; HG={HG}; set -- {count}; {PUSHES}")


@contextmanager
def pushing() -> Iterator[None]:
    """Pushes to both repositories repeatedly during the block."""
    script = shlex.quote(f"GIT={GIT}; HG={HG}; {PUSHES}")
    on_node("worker1", f"systemd-run --quiet --collect --unit=pushes --uid=forge sh -c {script}")
    try:
        yield
        on_node("worker1", "systemctl is-active pushes")
    finally:
        on_node("worker1", "systemctl stop pushes")


def heads(directory: str) -> str:
    """The branches and changesets of the two repositories below `directory`."""
    git = f"git -c safe.directory='*' --git-dir {directory}/repositories/17 for-each-ref"
    hg = f"hg -R {directory}/repositories/18 log -T '{{node}} {{phase}}\\n'"
    return on_node("worker1", f"{git}; {hg}")


def bulkhead(*arguments: str, code: int = 0) -> str:
    """Runs the command and returns its output."""
    program = Path(sys.executable).parent / "fab"
    result = subprocess.run(
        [program, *arguments],
        cwd=project(),
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=COMMAND_SECONDS,
        check=False,
    )
    print(f"$ bulkhead {shlex.join(arguments)}\n{result.stdout}")
    assert result.returncode == code, result.stdout
    return result.stdout


def rebuild(*hosts: str) -> None:
    """Replaces the hosts with new ones that have empty volumes, and converges them."""
    connections.close()
    lab = environment.variables["lab_name"]
    subprocess.run(["podman", "rm", "--force", "--time=0", *(f"{lab}-{host}" for host in hosts)], check=True)
    subprocess.run(["podman", "volume", "rm", f"{lab}-volume1"], check=True)
    # Captured, because Ansible refuses pytest's stderr if that is non-blocking.
    create = ["ansible-playbook", project() / "lab/create.yml"]
    run = subprocess.run(create, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    assert run.returncode == 0, run.stdout[-4000:] + run.stderr
    run = converge()
    assert run.returncode == 0, run.stdout[-4000:]


def recover(at: datetime | None = None) -> str:
    """Runs the volumes' step of disaster recovery, and returns its output."""
    lines: list[str] = []
    operation = Operation(environment, "recover", say=lines.append)
    recover_volumes(operation, connections, Actions(connections, None), at)
    print(*lines, sep="\n")
    return "\n".join(lines)


def findings() -> dict[tuple[str, str], Finding]:
    """The backup findings of `bulkhead status`, by code and subject."""
    nodes = probe_hosts(environment, connections, list(environment.everyone.values()), patient=True)
    audit = Audit(environment, Facts(seconds=0, nodes=nodes, responses={}))
    view(audit)
    return {(finding.code, finding.subject): finding for finding in audit.findings}
