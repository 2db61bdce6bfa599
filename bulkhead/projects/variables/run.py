"""`bulkhead settings.import`: adds a site's variables to the vault and the description."""

import sys
import textwrap
from collections.abc import Iterator, Mapping
from contextlib import nullcontext
from pathlib import Path
from typing import Any

from bulkhead.config import inventory
from bulkhead.config.inventory import Select
from bulkhead.config.secrets import APPLICATION_SECRETS
from bulkhead.config.sources.ansible_values import Verbatim, first_template
from bulkhead.errors import SettingsError, escaped
from bulkhead.projects import vault
from bulkhead.projects.variables import edit, read
from bulkhead.projects.variables.loaders import LOADERS
from bulkhead.projects.variables.plan import Plan, decide
from bulkhead.terminal import screen, streams

_MAX_BYTES = 2_000_000  # about as much as Linux gives a process
_WIDTH = 100


def operate(
    source: str | None, *, yes: bool, dry_run: bool, loader: str | None = None, select: Select | None = None
) -> None:
    if loader is not None and loader not in LOADERS:
        raise SettingsError(f"There is no loader {loader!r}.", hint=f"Use one of: {', '.join(LOADERS)}.")
    variables, warnings = read.variables(_content(source), source or "The input", loader)
    own, secrets = inventory.load(select), vault.opened()
    varying, placeholders = own.variables.get("application_environment") or {}, edit.placeholders(own)
    plan = decide(variables, own.application, varying, placeholders)
    file, description = edit.described(own, secrets=plan.secrets, supplied=plan.supplied, plain=plan.plain)
    parent = own.footprint.identifier(APPLICATION_SECRETS)
    present = secrets.values.get(parent) or {}
    values = {name: Verbatim(text) if first_template(text) else text for name, text in plan.secrets.items()}
    edited = secrets.completed(secrets.values | {parent: present | values}, vault=False)

    print(escaped("\n".join(_summary(plan, own, present, file, placeholders - {*varying}))))
    for warning in _warnings(plan, own, warnings):
        print(escaped(f"Warning: {warning}"))
    if dry_run or not (plan.secrets or plan.plain):
        print("Nothing was changed.")
        return
    screen.confirm("Import them?", yes=yes)
    edited.save()  # first: values without their names do no harm
    file.write_bytes(description.encode())
    print(
        streams.typed_again(
            f"Imported. To review the result, run: {own.command_line('settings')}. "
            f"To apply it: {own.command_line('deploy')}"
        )
    )


def _content(source: str | None) -> bytes:
    if not source and sys.stdin.isatty():
        raise SettingsError("There is nothing to import.", hint="Run: bulkhead settings.import FILE")
    try:
        with Path(source).expanduser().open("rb") if source else nullcontext(sys.stdin.buffer) as stream:
            content = stream.read(_MAX_BYTES + 1)
    except OSError as error:
        raise SettingsError(f"Cannot read {source}: {error.strerror}.", hint="Pass a .env file.") from None
    if len(content) > _MAX_BYTES:
        raise SettingsError(f"{source or 'The input'} is larger than 2 MB.", hint="Pass a .env file.")
    return content


def _summary(
    plan: Plan, own: inventory.Inventory, present: Mapping[str, Any], file: Path, placeholders: set[str]
) -> Iterator[str]:
    def section(title: str, names: list[str]) -> list[str]:
        lines = textwrap.wrap(", ".join(names), _WIDTH, initial_indent="  ", subsequent_indent="  ")
        return [f"{title}:", *lines] if names else []

    replaced = [name for name, value in plan.secrets.items() if present.get(name, value) != value]
    yield from section(f"To the vault of {own.environment_name}", [*plan.secrets])
    yield from section("Of those, these replace another value", replaced)
    yield from section(
        f"To {file}, for all environments", [f"{name}={value}" for name, value in plan.plain.items()]
    )
    for reason, names in plan.left_out.items():
        yield from section(f"Left out, because {reason}", [ascii(name)[1:-1][:60] for name in names])
    missing = {*(own.application.get("secrets") or ())} - {name for name in present if present[name]}
    yield from section(
        "Still without a value", sorted((missing | placeholders) - {*plan.secrets, *plan.plain})
    )


def _warnings(plan: Plan, own: inventory.Inventory, doubts: Mapping[str, str]) -> Iterator[str]:
    """`doubts`: the reader's warnings, by variable."""
    names_by_text = {
        "the description has another value, which stays. To change it, use settings.set": plan.overruled,
        "may point to the old database, broker or cache, but the description asks for it": plan.old_services,
    }
    secrets, supplied = (own.application.get(key) or () for key in ("secrets", "supplied_secrets"))
    key = next((name for name in secrets if name.endswith("SECRET_KEY")), None)
    generated = sorted({*secrets} - {*supplied, *plan.secrets, key})
    names_by_text["not imported. A generated key cannot read what the old site encrypted or signed"] = (
        generated
    )
    for name, text in doubts.items():
        if name in plan.secrets or name in plan.plain:
            names_by_text.setdefault(text, []).append(name)
    yield from (f"{', '.join(names)}: {text}." for text, names in names_by_text.items() if names)
    if key and key not in plan.secrets:
        yield f"there is no {key} to import, so the old site's logins will not be valid."
