"""`bulkhead secrets.set` and `bulkhead secrets.edit`. They change the secrets file, and no host."""

from __future__ import annotations

import getpass
import os
import re
import shlex
import subprocess
import sys
import tempfile
from dataclasses import replace
from pathlib import Path

from bulkhead.config import inventory, site
from bulkhead.config.description.derived_settings import PROVIDED
from bulkhead.config.inventory import Select
from bulkhead.config.problem import listed
from bulkhead.config.secrets import APPLICATION_SECRETS
from bulkhead.config.secrets_file import SecretsFile
from bulkhead.config.sources.ansible_values import Verbatim, first_template
from bulkhead.errors import RefusedError, SettingsError
from bulkhead.node.application.service_environment import fits
from bulkhead.projects.files import secrets_path
from bulkhead.terminal import screen, streams


def opened() -> SecretsFile:
    file = SecretsFile.at(secrets_path()[0])
    if not file.text:
        raise SettingsError(f"{file.path} has no secrets yet.", hint="Generate them: bulkhead secrets")
    return file


def set_secret(name: str, *, select: Select | None = None) -> None:
    name, equals, _ = name.partition("=")
    if equals:
        raise SettingsError(
            "A value on the command line stays in your shell's history.",
            hint=f"Run: bulkhead secrets.set {name}",
        )
    own = inventory.load(select)
    if name != site.LOGIN_VARIABLE and name not in (names := own.application.get("secrets") or ()):
        raise SettingsError(
            f"{name} is not in application.secrets ({listed(names)}).",
            hint="Add it there first. For the cluster's own secrets, run: bulkhead secrets.edit",
        )
    file = opened()
    try:
        value = (
            getpass.getpass(f"{name}: ")
            if sys.stdin.isatty()
            else sys.stdin.buffer.read().decode("utf-8-sig")
        )
    except (EOFError, UnicodeDecodeError):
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
    if name == site.LOGIN_VARIABLE:
        change = {own.footprint.identifier(name): value}
    file.completed(file.values | change, vault=False).save()
    command = "bulkhead converge" if name in {site.LOGIN_VARIABLE, *PROVIDED} else own.command_line("deploy")
    print(streams.typed_again(f"Set {name} in {file.path}. To apply it, run: {command}"))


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
    print(f"Saved {file.path}. A deploy applies application_secrets, and a converge applies all.")
