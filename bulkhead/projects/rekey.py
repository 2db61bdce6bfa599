"""`bulkhead secrets.rekey`: gives the project, or one environment, a new vault password."""

import os
import re
import secrets
from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING

from bulkhead.config.places import (
    VAULT_PASSWORD,
    ansible_environment,
    ansible_inventory,
    environments,
    ignores_vault_password,
    own_vault_password,
    project,
)
from bulkhead.config.private_file import replace_private
from bulkhead.config.sources.ansible_runtime import running
from bulkhead.config.vault import PROMPT, attempt, interrupted_rekey, password_hint, passwords, rekey_file
from bulkhead.errors import FailedError, SettingsError

if TYPE_CHECKING:
    from ansible.parsing.vault import VaultLib

# A whole file or a single value, as a block or in quotes.
_CIPHERTEXT = re.compile(r'(\$ANSIBLE_VAULT;[\w.;-]+)((?:(?:\r?\n *|\\n)[0-9a-f]+(?=\r?\n|\\n|"|\Z))+)')
_LINE = re.compile("[0-9a-f]+")
_IGNORE = f"\n# This line also tells Bulkhead that the environment has its own password.\n/{VAULT_PASSWORD}\n"
_GENERATED = frozenset((".ansible", ".cache", ".git", ".hg", ".lab", ".molecule", "node_modules"))
_LARGEST_BYTES = 64 * 2**20  # a project may have database dumps


def operate(environment: str = "") -> None:
    """With an environment, only its files get the new password, which is then its own."""
    directory = _directory(environment)
    current, pending = directory / VAULT_PASSWORD, rekey_file(environment)
    shown = current.relative_to(project())
    if interrupted_rekey() not in (None, environment):
        raise SettingsError("Another password is being changed.", hint=password_hint())
    old = _old_passwords(current, environment)
    password = pending.read_text().strip() if pending.exists() else secrets.token_urlsafe(32)
    with running():
        from ansible.parsing.vault import VaultLib, VaultSecret
    vault = VaultLib([("default", VaultSecret(key)) for key in (password.encode(), *old)])
    kept = pending.with_name(pending.name.replace("new", "old", 1))
    had_password = current.is_file()
    try:
        texts = _environment_texts(directory, vault) if environment else _project_texts(vault)
        pending.parent.mkdir(exist_ok=True)
        if had_password:
            replace_private(kept, current.read_text())
        replace_private(pending, f"{password}\n")
        if environment and not ignores_vault_password(directory):
            with (directory / ".gitignore").open("a") as ignored:
                ignored.write(_IGNORE)
        for file, text in texts.items():
            mode = file.stat().st_mode
            replace_private(file, text)
            file.chmod(mode)  # a hook stays executable
            print(f"Encrypted {os.path.relpath(file)}")
        pending.replace(current)
    except OSError as error:
        command = f"bulkhead secrets.rekey {environment}".strip()
        raise FailedError(str(error), hint=f"Fix that, then continue: {command}") from None
    print(f"{shown} has the new password. Give it to your password manager, the operators and CI.")
    if had_password:
        print(f"The old one is in {kept.relative_to(project())}, for other branches and copies.")
    else:
        print(f"Commit {shown.with_name('.gitignore')} with the secrets.")
    print("The old password still opens the secrets in Git's history, so replace those too: docs/team.md")


def _directory(environment: str) -> Path:
    if not environment:
        return project()
    ansible_inventory(environment)  # reports a misspelt name
    return project() / "inventories" / environment


def _old_passwords(current: Path, environment: str) -> list[bytes]:
    """An environment's files may have any password that the operator has."""
    used = project() / ansible_environment().get("ANSIBLE_VAULT_PASSWORD_FILE", "")
    is_plain = not current.is_symlink() and not os.access(current, os.X_OK)
    if not is_plain or not (environment or (used == current and current.is_file())):
        raise SettingsError(
            f"The vault password does not come from the plain file {current}.",
            hint="Put it there, and unset ANSIBLE_VAULT_PASSWORD_FILE. Afterwards, move the new one back.",
        )
    if not environment:
        return [current.read_bytes().strip()]
    with attempt("decrypt"):
        return [secret.bytes for _, secret in passwords(PROMPT)]


def _environment_texts(directory: Path, vault: VaultLib) -> dict[Path, str]:
    """A link to a file elsewhere is left alone, because other environments may read that."""
    files = {*_encrypted_files(), *_other_encrypted_files(directory)}
    own = sorted(file for file in files if file.is_relative_to(directory.resolve()))
    return {file: _reencrypted(file, vault) for file in own}


def _project_texts(vault: VaultLib) -> dict[Path, str]:
    for directory in filter(own_vault_password, environments()):
        print(f"Skipped {directory.name}, which has its own password")
    texts = {file: _reencrypted(file, vault) for file in _encrypted_files() if not own_vault_password(file)}
    for file in sorted(set(_other_encrypted_files(project())) - texts.keys()):
        try:
            if not own_vault_password(file):
                texts[file] = _reencrypted(file, vault)
        except SettingsError:
            print(f"Skipped {os.path.relpath(file)}, which {VAULT_PASSWORD} does not open")
    return texts


def _encrypted_files() -> list[Path]:
    tree = os.walk(project() / "inventories", followlinks=True)
    files = {
        Path(directory, name).resolve() for directory, _, names in tree for name in names if name[0] != "."
    }
    return sorted(file for file in files if file.is_file() and b"$ANSIBLE_VAULT;" in file.read_bytes())


def _other_encrypted_files(root: Path) -> Iterator[Path]:
    """Those anywhere below `root`, such as keys that the `file` lookup reads."""

    def is_foreign(directory: Path) -> bool:
        markers = ("pyvenv.cfg", VAULT_PASSWORD)  # a virtual environment, another project
        return directory.name in _GENERATED or any(os.path.exists(directory / name) for name in markers)

    for parent, directories, names in os.walk(root):
        directories[:] = [name for name in directories if not is_foreign(Path(parent, name))]
        for file in (Path(parent, name) for name in names):
            is_readable = (
                os.access(file, os.R_OK) and file.is_file() and file.stat().st_size <= _LARGEST_BYTES
            )
            if is_readable and _CIPHERTEXT.search(file.read_text("latin-1")):
                yield file.resolve()


def _reencrypted(file: Path, vault: VaultLib) -> str:
    """The new ciphertext is as long as the old one, so the file keeps its layout."""
    from ansible.errors import AnsibleError

    def again(match: re.Match[str]) -> str:
        clear = vault.decrypt("\n".join([match[1], *_LINE.findall(match[2])]))
        digits = iter("".join(vault.encrypt(clear).decode().splitlines()[1:]))
        text = re.sub("[0-9a-f]", lambda _: next(digits, ""), match[2])
        return match[1] + text + "".join(digits)

    try:
        return _CIPHERTEXT.sub(again, file.read_bytes().decode())
    except AnsibleError, UnicodeDecodeError:
        raise SettingsError(
            f"The vault password does not open {file}. Nothing was changed.",
            hint="Correct the password, or move that file out of the project meanwhile.",
        ) from None
