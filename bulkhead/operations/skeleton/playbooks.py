"""Ansible's playbooks, run from the operator's project."""

import contextlib
import json
import os
import signal
import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from bulkhead.cluster import backup_hosts, fencing, recording
from bulkhead.cluster.connections import Connections
from bulkhead.config.inventory import Inventory, check_files, parse_sources
from bulkhead.config.places import FILES, ansible_environment, project
from bulkhead.config.sources.ansible_runtime import running
from bulkhead.errors import CancelledError, FailedError, SettingsError
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.terminal import signals
lazy from bulkhead.preflight.report import report

PLAYBOOKS = FILES / "playbooks"
UPDATE_FIREWALLS = {"firewall_update_only": True}
STOP_SECONDS = 20  # for Ansible to stop its workers


def check() -> None:
    """Runs the rules of playbooks/preflight.yml in this process. Raises SettingsError for any problem."""
    check_files(groups="all")
    with running(quiet=False):
        count = report(parse_sources(), PLAYBOOKS / "site.yml")
    if count:
        check_files()  # not before: Ansible ignores files of groups that do not exist
        problems = "1 problem" if count == 1 else f"{count} problems"
        raise SettingsError(f"The inventory has {problems}, listed above. No host was contacted.")


def apply(
    operation: Operation,
    connections: Connections,
    playbook: str,
    arguments: Sequence[str] = (),
    variables: Mapping[str, Any] | None = None,
    **details: Any,
) -> None:
    """Runs a playbook under the lock, if etcd is available, and records that in the ledger."""
    with operation.locked(connections, if_possible=True), operation.record(**details):
        play(operation, connections, playbook, arguments, variables)


def play(
    operation: Operation,
    connections: Connections,
    playbook: str,
    arguments: Sequence[str] = (),
    variables: Mapping[str, Any] | None = None,
) -> None:
    """Runs a playbook as a step of an operation that holds the lock."""
    known = cluster_variables(operation.inventory, connections)
    try:
        if is_partial(playbook, arguments) and has_firewall(operation.inventory):
            run_playbook("firewall", [], known | UPDATE_FIREWALLS, again=operation.name)
        run_playbook(playbook, arguments, {**known, **(variables or {})}, again=operation.name)
    finally:
        fencing.forget(connections)


def cluster_variables(inventory: Inventory, connections: Connections) -> dict[str, Any]:
    """Extra variables with what the hosts have recorded. With --limit, a play could not read it itself."""
    fence = fencing.current(inventory, connections)
    record = {"fencing_record": fence.data()} if fence.serial else {}
    return record | backup_hosts.variables(inventory, connections)


def is_partial(playbook: str, arguments: Sequence[str]) -> bool:
    """Whether a run leaves out firewalls that may have to admit one of its hosts or ports."""
    return playbook != "firewall" and (playbook != "site" or "--limit" in arguments)


def has_firewall(inventory: Inventory) -> bool:
    return any(host.has_firewall for host in inventory.everyone.values())


def run_playbook(
    name: str,
    arguments: Sequence[str],
    variables: Mapping[str, Any],
    *,
    again: str,
    progress: bool = True,
    record_in: Path | None = None,
    to_stderr: bool = False,
) -> None:
    """Raises FailedError if a host fails. `again` is the command to repeat then, without `bulkhead`."""
    extra = ["--extra-vars", json.dumps(variables)] if variables else []
    try:
        code = _play(name, *arguments, *extra, progress=progress, record_in=record_in, to_stderr=to_stderr)
    except CancelledError:
        raise CancelledError(
            f"Stopped (Ctrl-C). Hosts may be partly converged: `bulkhead {again}` resumes."
        ) from None
    if code:
        raise FailedError(
            "The converge failed on some hosts: see above.",
            hint=f"Fix the cause, then run `bulkhead {again}` again.",
        )


def _play(
    name: str, *arguments: str, progress: bool, record_in: Path | None = None, to_stderr: bool = False
) -> int:
    """The exit code of ansible-playbook. `progress`: one line for each play instead of all tasks."""
    environment = ansible_environment() | {recording.VARIABLE: str(record_in or "")}
    if progress:
        environment.setdefault("ANSIBLE_STDOUT_CALLBACK", "bulkhead_progress")
    # Optional groups may be missing. Preflight checks the required ones, and `converge` checks --limit.
    environment.setdefault("ANSIBLE_HOST_PATTERN_MISMATCH", "ignore")
    # Under `ulimit -v`, Mitogen hangs if it cannot start its threads, for each of which glibc reserves 64 MB.
    environment.setdefault("MALLOC_ARENA_MAX", "2")
    program = Path(sys.executable).parent / "ansible-playbook"
    command = [str(program), str(PLAYBOOKS / f"{name}.yml"), *arguments]
    ansible = subprocess.Popen(
        command, cwd=project(), env=environment, stdout=sys.stderr if to_stderr else None
    )
    try:
        return ansible.wait()
    except KeyboardInterrupt:
        with signals.undisturbed():
            _stop(ansible)
        raise CancelledError("Stopped (Ctrl-C).") from None


def _stop(ansible: subprocess.Popen[bytes]) -> None:
    """Stops Ansible and its workers, which must not continue after the lock is released.

    SIGTERM reaches only this process, and Ansible does not pass a signal on to a worker that is just
    starting.
    """
    ansible.send_signal(signal.SIGSTOP)  # so that it starts no more
    children = _children_of(ansible.pid) if ansible.poll() is None else []
    ansible.send_signal(signal.SIGTERM)
    ansible.send_signal(signal.SIGCONT)
    with contextlib.suppress(subprocess.TimeoutExpired):
        ansible.wait(STOP_SECONDS)
    ansible.kill()
    ansible.wait()
    for child in children:
        with contextlib.suppress(ProcessLookupError):
            os.kill(child, signal.SIGKILL)


def _children_of(parent: int) -> list[int]:
    if not Path("/proc/self").exists():  # macOS. A minimal Linux may lack pgrep
        pgrep = subprocess.run(["pgrep", "-P", str(parent)], capture_output=True, check=False)
        return list(map(int, pgrep.stdout.split()))
    children = []
    for status in Path("/proc").glob("[0-9]*/status"):
        with contextlib.suppress(OSError):  # it has exited
            if f"\nPPid:\t{parent}\n" in status.read_text(errors="replace"):
                children.append(int(status.parent.name))
    return children
