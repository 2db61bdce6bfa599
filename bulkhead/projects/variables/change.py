"""`bulkhead settings.set` and `settings.unset`: restart the live release with the change, and save it.

The project is written last. Otherwise a declined, failed or killed command would leave a value for the next
deploy to ship.
"""

from collections.abc import Sequence
from dataclasses import replace

from bulkhead.cluster.connections import Connections
from bulkhead.config.description.derived_settings import FIXED, PROVIDED
from bulkhead.config.inventory import Inventory
from bulkhead.errors import (
    CancelledError,
    Error,
    FailedError,
    HeldError,
    NoReleaseError,
    PartialError,
    RolledBackError,
    SettingsError,
    UnreachableError,
)
from bulkhead.node.application.service_environment import fits
from bulkhead.operations.commands.deploy import run as deploy
from bulkhead.operations.commands.deploy.request import DeployRequest
from bulkhead.operations.releases.checkout import Checkout
from bulkhead.operations.skeleton.operation import print_line
from bulkhead.projects.variables import edit
from bulkhead.projects.variables.edit import Changes
from bulkhead.projects.variables.plan import CONTROL, NAME, looks_secret

_UNSAVED = "The project keeps its previous settings."


def assignments(operands: Sequence[str]) -> Changes:
    """No message shows an operand, which may be part of a value."""
    changes = {}
    for number, operand in enumerate(operands, 1):
        name, equals, value = operand.partition("=")
        if not equals or not NAME.fullmatch(name):
            raise SettingsError(
                f"Operand {number} is not NAME=VALUE, with a name of capitals, digits and underscores.",
                hint="Quote a value that has spaces: SITE_NAME='My shop'",
            )
        if name in changes:
            raise SettingsError(f"{name} is given more than once.", hint="Keep one.")
        if not fits(name, value) or CONTROL.search(value):
            raise SettingsError(
                f"The value of {name} is not valid.",
                hint="Use UTF-8 text up to 128 KiB, without control characters.",
            )
        changes[name] = value
    return changes


def removals(names: Sequence[str]) -> Changes:
    for number, name in enumerate(names, 1):
        if not NAME.fullmatch(name):
            raise SettingsError(
                f"Operand {number} is not a name of capitals, digits and underscores.",
                hint="Give names only, without values.",
            )
    return dict.fromkeys(names)


def operate(
    own: Inventory, connections: Connections, changes: Changes, request: DeployRequest, *, restarts: bool
) -> None:
    for name, value in changes.items():
        _require_plain(own, name, value)
    edit.require_effective(own)
    plan = edit.planned(own, changes)
    for line in plan.lines:
        print_line(line)
    if not restarts:
        _only_save(own, changes, request, f"To apply it, run: {own.command_line('settings.apply')}")
        return
    if own.unset_settings:  # no release can start with this description
        missing = ", ".join(name for name in own.unset_settings if name not in changes)
        outlook = f"Still without a value: {missing}" if missing else "The next deploy applies it."
        _only_save(own, changes, request, outlook)
        return
    connections.fail_fast = True
    try:
        deploy.operate(own, connections, replace(request, values=plan.values))
    except NoReleaseError:
        _only_save(own, changes, request, "No release is live yet. The first deploy applies it.")
    except PartialError as error:
        _save_live(own, connections, changes)
        error.hint += "\n  The change is live, and in the project. To undo it, set the previous value."
        raise
    except Error as error:
        error.hint = _unsaved(own, error)
        raise
    except KeyboardInterrupt:
        stopped = CancelledError("Stopped (Ctrl-C).")
        stopped.hint = _unsaved(own, stopped)
        raise stopped from None
    else:
        if not request.dry_run:
            _save_live(own, connections, changes)


def _require_plain(own: Inventory, name: str, value: str | None) -> None:
    """Raises SettingsError for a secret, and for a variable that only a converge can change."""
    as_secret = own.command_line("secrets.set", name)
    if name in (own.application.get("secrets") or ()):
        hint = f"Remove its name from the description, then run: {own.command_line('settings.apply')}"
        raise SettingsError(f"{name} is a secret.", hint=hint if value is None else f"Run: {as_secret}")
    if name in FIXED:
        raise SettingsError(f"Bulkhead sets {name}, and it cannot be changed.", hint="Use another name.")
    if name in PROVIDED:
        is_url = value is not None and name.endswith("_URL")
        step = f"Run `{as_secret}`" if is_url else "Edit application.environment"
        raise SettingsError(
            f"Bulkhead provides {name}, so only a converge can change it.",
            hint=f"{step}, then run: bulkhead converge",
        )
    is_new = name not in {*(own.application.get("environment") or ()), *_varying(own)}
    if value and looks_secret(name if is_new or name in own.unset_settings else "", value):
        raise SettingsError(
            f"{name} looks like a secret, and settings are not encrypted.",
            hint=f"Put it in the vault: {as_secret}",
        )


def _varying(own: Inventory) -> Sequence[str]:
    return list(own.variables.get(edit.VARYING[0]) or ())


def _only_save(own: Inventory, changes: Changes, request: DeployRequest, outlook: str) -> None:
    if request.dry_run:
        print_line("Dry run: nothing was changed.")
    else:
        _save(own, changes)
        print_line(outlook)


def _save(own: Inventory, changes: Changes) -> None:
    edited = edit.planned(own, changes)  # again, to keep what the operator has edited meanwhile
    edited.save()
    for path in edited.files:
        print_line(f"Saved {path}. Commit it: other checkouts need it for their next deploy.")


def _save_live(own: Inventory, connections: Connections, changes: Changes) -> None:
    try:
        _save(own, changes)
    except SettingsError as error:
        raise FailedError(
            f"The hosts have the change, but the project does not. {error.message}",
            hint="Fix that, and repeat this command. Otherwise the next deploy undoes the change.",
        ) from None
    Checkout(own, connections).record("settings.set", print_line)


def _unsaved(own: Inventory, error: Error) -> str:
    """The error's hint. The rollout's own advice to retry or resume would apply the project's values."""
    if isinstance(error, RolledBackError):
        return f"{_UNSAVED} Fix the cause, then repeat this command."
    undo = f"To undo it on the hosts, run: {own.command_line('settings.apply')}"
    repeat = f"{_UNSAVED} To make the change, repeat this command. {undo}"
    if isinstance(error, CancelledError | HeldError):
        return repeat
    if isinstance(error, UnreachableError):
        advice = f"{_UNSAVED} To edit it without the hosts, add --no-restart."
    else:
        advice = repeat if isinstance(error, FailedError) else _UNSAVED
    return "\n  ".join(filter(None, [error.hint, advice]))
