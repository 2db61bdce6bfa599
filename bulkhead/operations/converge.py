"""Ansible's playbooks, run from the operator's project."""

from __future__ import annotations

import contextlib
import json
import os
import re
import signal
import subprocess
import sys
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from bulkhead.cluster import fencing, recording
from bulkhead.cluster.connections import Connections
from bulkhead.config.inventory import Inventory, check_files, load
from bulkhead.config.places import FILES, ansible_environment, project
from bulkhead.errors import CancelledError, FailedError, SettingsError
from bulkhead.operations import unchanged
from bulkhead.operations.base import Operation, print_line
from bulkhead.terminal import signals

PLAYBOOKS = FILES / "playbooks"
# Playbooks that do not converge a tier. Other commands run them.
OTHERS = ("site", "preflight", "deploy", "rollback", "failover", "old_logins", "fencing", "recovery")
UPDATE_FIREWALLS = {"firewall_update_only": True}
STOP_SECONDS = 20  # for Ansible to stop its workers


def tiers() -> list[str]:
    return sorted(file.stem for file in PLAYBOOKS.glob("*.yml") if file.stem not in OTHERS)


def check() -> None:
    check_files(groups="all")
    if _play("preflight", progress=True) != 0:
        check_files()  # not before: Ansible ignores files of groups that do not exist
        raise SettingsError("The inventory has problems, listed above. No host was contacted.")


def converge(
    tier: str | None,
    *,
    limit: str | None = None,
    dry_run: bool = False,
    start_empty: bool = False,
    full: bool = False,
) -> None:
    if tier is not None and tier not in tiers():
        raise SettingsError(f"There is no tier {tier!r}.", hint=f"Tiers: {', '.join(tiers())}.")
    check_files(groups="all")
    name = " ".join(["converge", *([tier] if tier else [])])
    playbook = tier or "site"
    arguments = ["--limit", limit] if limit else []
    if limit:
        with contextlib.suppress(SettingsError):  # as below
            for unknown in unknown_in_limit(limit, load()):
                print_line(
                    f"Warning: --limit names {unknown}, which is not a host or group in the inventory."
                )
    variables = {"pgbackrest_start_empty": True} if start_empty else {}
    if dry_run:
        preview = ["--check", "--diff"]
        with contextlib.suppress(SettingsError):  # as below
            if _is_partial(playbook, arguments) and _has_firewall(load()):
                run_playbook("firewall", preview, UPDATE_FIREWALLS, again=name, progress=False)
        run_playbook(playbook, [*arguments, *preview], variables, again=name, progress=False)
        return
    is_complete = playbook == "site" and not limit
    with Connections() as connections, tempfile.TemporaryDirectory(prefix="bulkhead-") as directory:
        if is_complete:
            # Before the lock: no host is contacted while the inventory has problems.
            run_playbook("preflight", [], {}, again=name, record_in=Path(directory))
        try:
            operation = Operation(load(), name)
        except SettingsError as error:  # Ansible accepts inventories that operations cannot read
            print_line(f"Converging without the lock and the ledger: {error.message}")
            run_playbook(playbook, arguments, variables, again=name)
            return
        if is_complete and not start_empty and (Path(directory) / recording.INPUTS).exists():
            with operation.locked(connections, if_possible=True), operation.record():
                _play_pending(operation, connections, Path(directory), full=full)
        else:
            details = {"limit": limit} if limit else {}
            apply(operation, connections, playbook, arguments, variables, **details)


def _play_pending(operation: Operation, connections: Connections, directory: Path, *, full: bool) -> None:
    """Runs the plays of site.yml whose hosts or inputs differ from their records, or all with `full`."""
    variables = _fencing_variables(operation.inventory, connections)
    records = unchanged.Records(operation.inventory, connections, directory, variables)
    pending = records.everything() if full else records.pending()
    if not pending:
        operation.say(f"Nothing to do: all {len(operation.inventory.everyone)} hosts match the inventory.")
    ran: unchanged.Pending = {}
    while pending:
        if any(records.others(pending).values()):
            operation.say("\n".join(["Only these plays may have work:", *unchanged.describe(pending)]))
        extra = {**variables, "converge_skipped": records.others(pending)}
        records.forget(pending)
        try:
            run_playbook("site", [], extra, again=operation.name, record_in=directory)
            if unfinished := records.unfinished(pending):
                raise FailedError(
                    f"These plays did not finish: {', '.join(unfinished)}.",
                    hint=f"Run `{operation.command}` again.",
                )
        finally:
            fencing.forget(connections)
            for error in records.save(pending).values():
                operation.say(f"Warning: could not record this converge on {error.message}")
        ran |= {play: ran.get(play, {}) | hosts for play, hosts in pending.items()}
        # A play may have changed something that a skipped one manages.
        pending = records.pending(besides=ran)


def unknown_in_limit(limit: str, inventory: Inventory) -> list[str]:
    """The plain names in an Ansible pattern that match nothing. Wildcards and the like are not checked."""
    terms = (term.strip().lstrip("!&") for term in re.split("[,:]", limit))
    known = {*inventory.everyone, *inventory.groups, "all", "ungrouped", "localhost"}
    return [term for term in terms if re.fullmatch(r"[A-Za-z][\w.-]*", term) and term not in known]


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
    known = _fencing_variables(operation.inventory, connections)
    try:
        if _is_partial(playbook, arguments) and _has_firewall(operation.inventory):
            run_playbook("firewall", [], UPDATE_FIREWALLS, again=operation.name)
        run_playbook(playbook, arguments, {**known, **(variables or {})}, again=operation.name)
    finally:
        fencing.forget(connections)


def _fencing_variables(inventory: Inventory, connections: Connections) -> dict[str, Any]:
    """With --limit, a play cannot read the record from the database hosts itself."""
    fence = fencing.current(inventory, connections)
    return {"fencing_record": fence.data()} if fence.serial else {}


def _is_partial(playbook: str, arguments: Sequence[str]) -> bool:
    """Whether a run leaves out firewalls that may have to admit one of its hosts or ports."""
    return playbook != "firewall" and (playbook != "site" or "--limit" in arguments)


def _has_firewall(inventory: Inventory) -> bool:
    return any(host.variables.get("firewall_enabled") for host in inventory.everyone.values())


def run_playbook(
    name: str,
    arguments: Sequence[str],
    variables: Mapping[str, Any],
    *,
    again: str,
    progress: bool = True,
    record_in: Path | None = None,
) -> None:
    """Raises FailedError if a host fails. `again` is the command to repeat then, without `bulkhead`."""
    extra = ["--extra-vars", json.dumps(variables)] if variables else []
    try:
        code = _play(name, *arguments, *extra, progress=progress, record_in=record_in)
    except CancelledError:
        raise CancelledError(
            f"Stopped (Ctrl-C). Hosts may be partly converged: `bulkhead {again}` resumes."
        ) from None
    if code:
        raise FailedError(
            "The converge failed on some hosts: see above.",
            hint=f"Fix the cause, then run `bulkhead {again}` again.",
        )


def _play(name: str, *arguments: str, progress: bool, record_in: Path | None = None) -> int:
    """The exit code of ansible-playbook. `progress`: one line for each play instead of all tasks."""
    environment = ansible_environment() | {recording.VARIABLE: str(record_in or "")}
    if progress:
        environment.setdefault("ANSIBLE_STDOUT_CALLBACK", "bulkhead_progress")
    # Optional groups may be missing. Preflight checks the required ones, and `converge` checks --limit.
    environment.setdefault("ANSIBLE_HOST_PATTERN_MISMATCH", "ignore")
    program = Path(sys.executable).parent / "ansible-playbook"
    command = [str(program), str(PLAYBOOKS / f"{name}.yml"), *arguments]
    ansible = subprocess.Popen(command, cwd=project(), env=environment)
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
    children = []
    for status in Path("/proc").glob("[0-9]*/status"):
        with contextlib.suppress(OSError):  # it has exited
            if f"\nPPid:\t{parent}\n" in status.read_text(errors="replace"):
                children.append(int(status.parent.name))
    return children
