"""`bulkhead secrets.set` and `bulkhead secrets.edit`. They change the project, and no host."""

import getpass
import os
import re
import shlex
import subprocess
import sys
import tempfile
from dataclasses import replace
from pathlib import Path

from bulkhead.config import inventory, places
from bulkhead.config.applications import SITE_PASSWORD
from bulkhead.config.description.derived_settings import FIXED, PROVIDED
from bulkhead.config.inventory import Inventory, Select
from bulkhead.config.problem import listed
from bulkhead.config.secrets import APPLICATION_SECRETS
from bulkhead.config.secrets_file import SecretsFile
from bulkhead.config.sources.ansible_values import Verbatim, first_template
from bulkhead.errors import RefusedError, SettingsError
from bulkhead.node.application.service_environment import fits
from bulkhead.projects.files import secrets_path
from bulkhead.projects.variables.edit import VARYING, described
from bulkhead.projects.variables.plan import NAME
from bulkhead.terminal import screen, streams


def opened() -> SecretsFile:
    file = SecretsFile.at(secrets_path()[0])
    if not file.text:
        raise SettingsError(f"{file.path} has no secrets yet.", hint="Generate them: bulkhead secrets")
    return file


def set_secret(name: str, *, yes: bool = False, select: Select | None = None) -> None:
    name, equals, _ = name.partition("=")
    if equals:
        raise SettingsError(
            "A value on the command line stays in your shell's history.",
            hint=f"Run: bulkhead secrets.set {name}",
        )
    own = inventory.load(select)
    file = opened()
    is_new = name != SITE_PASSWORD and name not in (own.application.get("secrets") or ())
    description = _with_name(own, name, yes=yes) if is_new else None
    try:
        value = (
            getpass.getpass(f"{name}: ")
            if sys.stdin.isatty()
            else sys.stdin.buffer.read().decode("utf-8-sig")
        )
    except EOFError, UnicodeDecodeError:
        value = ""
    value = value.removesuffix("\n").removesuffix("\r")
    if not value or not fits(name, value):
        raise SettingsError(
            f"The value of {name} is empty or not valid.", hint="Use UTF-8 text up to 128 KiB."
        )
    if value != value.strip() and "\n" not in value.strip():
        print(f"WARNING: the value of {name} starts or ends with whitespace, which is kept.", file=sys.stderr)
    if re.match(rf"""\s*(export )?{re.escape(name)}=|(["']).*\2$""", value):
        print(f"WARNING: the value of {name} has its name or quotes, which are kept.", file=sys.stderr)
    value = Verbatim(value) if first_template(value) else value
    parent = own.footprint.identifier(APPLICATION_SECRETS)
    change: dict[str, object] = {parent: (file.values.get(parent) or {}) | {name: value}}
    if name == SITE_PASSWORD:
        change = {own.footprint.identifier(name): value}
    file.completed(file.values | change, vault=False).save()
    if description:  # last: a value without its name does no harm
        description[0].write_bytes(description[1].encode())
    needs_converge = name in {SITE_PASSWORD, *PROVIDED}
    command = "bulkhead converge" if needs_converge else own.command_line("settings.apply")
    print(streams.typed_again(f"Set {name} in {file.path}. To apply it, run: {command}"))


def _with_name(own: Inventory, name: str, *, yes: bool) -> tuple[Path, str]:
    """Asks whether to add the name. Returns the description's file, and its new text."""
    unknown = f"{name} is not in application.secrets ({listed(own.application.get('secrets') or ())})."
    if not NAME.fullmatch(name):
        raise SettingsError(
            unknown,
            hint="A name is in capitals. For the cluster's own secrets, run: bulkhead secrets.edit",
        )
    if name in FIXED:
        raise SettingsError(f"Bulkhead sets {name}, and it cannot be changed.", hint="Use another name.")
    if name in (own.variables.get(VARYING[0]) or ()):
        raise SettingsError(
            f"{name} is a plain setting, in {VARYING[0]}.",
            hint=f"Remove it first: {own.command_line('settings.unset', name, '--no-restart')}",
        )
    file, text = described(own, secrets=[name], supplied=[name])
    print(unknown)
    if name in (own.application.get("environment") or ()):
        print("As a secret, it is removed from application.environment.")
    own_directory = places.project() / secrets_path()[0].parents[2]
    others = [path.name for path in places.environments() if path.resolve() != own_directory.resolve()]
    if others and not file.is_relative_to(own_directory):
        print(f"The next deploy to {listed(others)} then needs a value too.")
    screen.confirm(f"Add it to {file}?", yes=yes)
    return file, text


def edit() -> None:
    file = opened()
    editor = os.environ.get("VISUAL") or os.environ.get("EDITOR") or "vi"
    memory = os.environ.get("XDG_RUNTIME_DIR", "")  # keeps the clear text off the disk
    with tempfile.TemporaryDirectory(dir=memory if os.access(memory, os.W_OK) else None) as directory:
        draft = Path(directory, file.path.name)
        draft.write_bytes(file.text.encode())
        while True:
            if subprocess.run(["sh", "-c", f"{editor} {shlex.quote(str(draft))}"], check=False).returncode:
                raise RefusedError(
                    f"{editor} failed. Nothing was changed.", hint="Set EDITOR to your editor."
                )
            try:
                if not (edited := SecretsFile.at(draft)).values:
                    raise SettingsError("The file would have no secrets.", hint="The cluster needs them.")
                break
            except SettingsError as error:
                if not sys.stdin.isatty():
                    raise
                screen.confirm(f"{error.message} Edit it again?", yes=False)
    if edited.text == file.text:
        print("Nothing was changed.")
        return
    replace(file, text=edited.text).save()
    print(f"Saved {file.path}. `settings.apply` applies application_secrets, and a converge applies all.")
