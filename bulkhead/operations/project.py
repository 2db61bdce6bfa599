"""An operator's project: its directory and its secrets."""

from __future__ import annotations

import os
import secrets
import shutil
from pathlib import Path

from bulkhead import __version__
from bulkhead.config.inventory import load
from bulkhead.config.places import FILES, VAULT_PASSWORD, ansible_environment, project
from bulkhead.config.private_file import replace_private
from bulkhead.errors import SettingsError
from bulkhead.terminal import screen

SECRETS = "group_vars/all/secrets.yml"


def create(directory: str) -> None:
    place = Path(directory).expanduser()
    if place.is_file() or (place.is_dir() and any(place.iterdir())):
        raise SettingsError(f"{place} is not empty.", mend="Name a new directory.")
    templates = FILES / "templates/project"
    try:
        shutil.copytree(FILES / "inventories/production", place / "inventories/production")
        shutil.copytree(FILES / "examples/hello/inventory", place / "inventories/shared")
        shutil.copy(templates / "README.md", place / "README.md")
        shutil.copy(templates / "gitignore", place / ".gitignore")
        (place / "bulkhead.toml").write_text(
            f'# Other versions of Bulkhead refuse to work here.\nversion = "{__version__}"\n'
        )
        replace_private(place / VAULT_PASSWORD, secrets.token_urlsafe(32) + "\n")
    except OSError as error:
        raise SettingsError(
            f"{error.filename or place} cannot be written ({error.strerror}).", mend="Choose another place."
        ) from None
    print(f"Made {place}. Next:\n  cd {place}\n  less README.md\n  bulkhead lab.up")


def make_secrets(file: str | None, *, rotate: bool = False, revoke: bool = False) -> int:
    """The exit code."""
    from bulkhead.config.secrets import main

    load()  # an inventory that cannot be read is reported before a password is asked for
    lab = Path(os.environ.get("BULKHEAD_STATE") or project() / ".lab") / "inventory"
    source = Path(os.environ.get("ANSIBLE_INVENTORY", "").split(",")[-1] or lab)
    in_lab = not file and source.resolve() == lab.resolve()  # it has no vault
    if not file and not ((source / SECRETS).exists() if in_lab else source.is_dir()):
        raise SettingsError(
            "No environment is chosen; the lab's secrets are made by `bulkhead lab.up`.",
            mend="Type `bulkhead --environment NAME secrets`.",
        )
    os.environ.update(ansible_environment())
    options = {"--vault": not in_lab, "--rotate": rotate, "--revoke": revoke}
    code = main(
        [*(name for name, wanted in options.items() if wanted), f"--output={file or source / SECRETS}"]
    )
    if code == 0 and (rotate or revoke):
        print(screen.typed_again("Apply it: bulkhead converge"))
        if not revoke:
            print(
                screen.typed_again(
                    "When your monitoring has its new logins, end the old ones: bulkhead secrets --revoke"
                )
            )
    return code
