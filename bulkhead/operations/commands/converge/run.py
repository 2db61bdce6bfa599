"""`bulkhead converge`: runs the plays that have work to do, under the lock."""

import contextlib
import re
import tempfile
from pathlib import Path
from typing import Any

from bulkhead.cluster import fencing, recording
from bulkhead.cluster.connections import Connections
from bulkhead.config.inventory import Inventory, check_files, load
from bulkhead.errors import FailedError, SettingsError
from bulkhead.operations.commands.converge import applications, consent, unchanged
from bulkhead.operations.releases.checkout import Checkout
from bulkhead.operations.skeleton.operation import Operation, print_line, require_converged
from bulkhead.operations.skeleton.playbooks import (
    PLAYBOOKS,
    UPDATE_FIREWALLS,
    check,
    cluster_variables,
    has_firewall,
    is_partial,
    play,
    run_playbook,
)

# Playbooks that do not converge a tier. Other commands run them.
OTHERS = (
    "site",
    "preflight",
    "deploy",
    "rollback",
    "failover",
    "old_logins",
    "fencing",
    "recovery",
    "packages",
)
PREVIEW = ["--check", "--diff"]
ACCEPTED = "converge_accepted"  # in Ansible: the topics that the operator has accepted


def tiers() -> list[str]:
    return sorted(file.stem for file in PLAYBOOKS.glob("*.yml") if file.stem not in OTHERS)


def converge(
    tier: str | None,
    *,
    limit: str | None = None,
    dry_run: bool = False,
    start_empty: bool = False,
    full: bool = False,
    yes: bool = False,
    accept: str | None = None,
    overwrite: bool = False,
) -> None:
    if tier is not None and tier not in tiers():
        raise SettingsError(f"There is no tier {tier!r}.", hint=f"Tiers: {', '.join(tiers())}.")
    accepted = consent.topics(accept)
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
    if tier or limit:  # they leave out the play that checks the inventory
        check()
    variables: dict[str, Any] = {"pgbackrest_start_empty": True} if start_empty else {}
    is_complete = playbook == "site" and not limit and not dry_run
    with Connections() as connections, tempfile.TemporaryDirectory(prefix="bulkhead-") as directory:
        if is_complete:
            # Before the lock: no host is contacted while the inventory has problems.
            run_playbook("preflight", [], {}, again=name, record_in=Path(directory))
        try:
            operation = Operation(load(), name, yes=yes, dry_run=dry_run)
        except SettingsError as error:  # Ansible accepts inventories that operations cannot read
            if not dry_run:
                print_line(f"Converging without the lock and the ledger: {error.message}")
            extra = {**variables, ACCEPTED: sorted(accepted)}
            run_playbook(
                playbook, arguments + (PREVIEW if dry_run else []), extra, again=name, progress=not dry_run
            )
            return
        if tier and not dry_run:  # it would install this version's programs beside the other tiers' old state
            connections.map_hosts(operation.inventory.everyone.values(), connections.require_archive)
            require_converged(operation.inventory, connections, exempt=())
        checkout = Checkout(operation.inventory, connections)
        if not overwrite:
            checkout.require_current(f"{operation.command} --overwrite")
        questions = consent.questions(operation, connections, playbook)
        accepted = consent.ask(operation, questions, accepted)
        if dry_run:
            _preview(operation, connections, playbook, arguments, variables)
            return
        if any(question.topic == "settings" for question in questions):
            applications.accept(operation.inventory, connections)
        answers = {ACCEPTED: sorted(accepted)}
        details = {"limit": limit} if limit else {}
        with (
            operation.locked(connections, if_possible=True),
            operation.record(**details),
            checkout.applied(name, operation.say),
        ):
            if is_complete and not start_empty and (Path(directory) / recording.INPUTS).exists():
                _play_pending(operation, connections, Path(directory), answers, full=full)
            else:
                play(operation, connections, playbook, arguments, variables | answers)


def _preview(
    operation: Operation,
    connections: Connections,
    playbook: str,
    arguments: list[str],
    variables: dict[str, Any],
) -> None:
    variables = cluster_variables(operation.inventory, connections) | variables
    if is_partial(playbook, arguments) and has_firewall(operation.inventory):
        run_playbook("firewall", PREVIEW, variables | UPDATE_FIREWALLS, again=operation.name, progress=False)
    run_playbook(playbook, arguments + PREVIEW, variables, again=operation.name, progress=False)


def _play_pending(
    operation: Operation, connections: Connections, directory: Path, answers: dict[str, Any], *, full: bool
) -> None:
    """Runs the plays of site.yml whose hosts or inputs differ from their records, or all with `full`."""
    variables = cluster_variables(operation.inventory, connections)
    if variables:  # they change the plays' inputs
        run_playbook(
            "preflight", [], {**variables, "converge_skipped": {}}, again=operation.name, record_in=directory
        )
    records = unchanged.Records(operation.inventory, connections, directory, variables)
    pending = records.everything() if full else records.pending()
    if not pending:
        operation.say(f"Nothing to do: all {len(operation.inventory.everyone)} hosts match the inventory.")
    ran: unchanged.Pending = {}
    while pending:
        if any(records.others(pending).values()):
            operation.say("\n".join(["Only these plays may have work:", *unchanged.describe(pending)]))
        extra = {**variables, **answers, "converge_skipped": records.others(pending)}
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
