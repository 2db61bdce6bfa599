"""An operator's project: its directory and its secrets."""

import contextlib
import os
import secrets
import shlex
import shutil
from collections.abc import Iterator, Mapping
from pathlib import Path

from bulkhead import __version__
from bulkhead.config.inventory import load
from bulkhead.config.places import FILES, VAULT_PASSWORD, ansible_environment, project
from bulkhead.config.private_file import replace_private
from bulkhead.errors import SettingsError
from bulkhead.terminal import streams
lazy from bulkhead.config.secrets import main

PROJECT_FILE = f"""\
# Other versions of Bulkhead refuse to work here.
version = "{__version__}"
"""
SECRETS = "group_vars/all/secrets.yml"


def create(directory: str, files: Mapping[str, str] | None = None) -> None:
    """Creates a project with an example environment. `files`: additional files, by path."""
    root = require_empty(directory)
    with created(root, files or {}):
        shutil.copytree(FILES / "inventories/production", root / "inventories/production")
    print(f"Created {root}. Next:", f"cd {shlex.quote(str(root))}", "less README.md", sep="\n  ")


def require_empty(directory: str) -> Path:
    root = Path(directory).expanduser()
    if "," in str(root.resolve()):
        raise SettingsError(
            f"{root.resolve()} has a comma, which separates Ansible's inventories.",
            hint="Choose another directory.",
        )
    with _writing(root):
        if root.is_file() or (root.is_dir() and any(root.iterdir())):
            raise SettingsError(f"{root} is not empty.", hint="Choose a new or empty directory.")
    return root


@contextlib.contextmanager
def created(root: Path, files: Mapping[str, str]) -> Iterator[None]:
    """Writes the common files and `files`. Removes them again if that or the block fails."""
    templates = FILES / "templates/project"
    files = {
        "README.md": (templates / "README.md").read_text(),
        ".gitignore": (templates / "gitignore").read_text(),
        "bulkhead.toml": PROJECT_FILE,
        **files,
    }
    require_empty(str(root))  # again, because a prompt may have waited for a long time
    try:
        with _writing(root):
            shutil.copytree(FILES / "examples/hello/inventory", root / "inventories/shared")
            write(root, files)
            replace_private(root / VAULT_PASSWORD, secrets.token_urlsafe(32) + "\n")
            yield
    except BaseException:
        with contextlib.suppress(OSError):
            for entry in root.iterdir():
                (shutil.rmtree if entry.is_dir() else os.unlink)(entry)
        raise


def write(root: Path, files: Mapping[str, str]) -> None:
    with _writing(root):
        for name, text in files.items():
            (root / name).parent.mkdir(parents=True, exist_ok=True)
            (root / name).write_text(text, encoding="utf-8")


@contextlib.contextmanager
def _writing(root: Path) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise SettingsError(
            f"{error.filename or root} cannot be written ({error.strerror}).",
            hint="Choose another directory.",
        ) from None


def secrets_path() -> tuple[Path, bool]:
    """The environment's secrets file, and whether it is the lab's, which has no vault."""
    lab = Path(os.environ.get("BULKHEAD_STATE") or project() / ".lab") / "inventory"
    source = Path(os.environ.get("ANSIBLE_INVENTORY", "").split(",")[-1] or lab)
    in_lab = source.resolve() == lab.resolve()
    if not ((source / SECRETS).exists() if in_lab else source.is_dir()):
        raise SettingsError(
            "No environment is selected. `bulkhead lab.up` generates the lab's secrets.",
            hint="Run `bulkhead --environment NAME secrets`.",
        )
    return source / SECRETS, in_lab


def generate_secrets(file: str | None, *, rotate: bool = False, revoke: bool = False) -> int:
    """Generates missing secrets, and returns the exit code."""
    load()  # reports an unreadable inventory before prompting for a password
    path, in_lab = (Path(file), False) if file else secrets_path()
    os.environ.update(ansible_environment())
    options = {"--vault": not in_lab, "--rotate": rotate, "--revoke": revoke}
    code = main([*(name for name, enabled in options.items() if enabled), f"--output={path}"])
    if code == 0 and (rotate or revoke):
        print(streams.typed_again("Apply it: bulkhead converge"))
        if not revoke:
            print(
                streams.typed_again(
                    "When your monitoring has its new logins, revoke the old ones: bulkhead secrets --revoke"
                )
            )
    return code
