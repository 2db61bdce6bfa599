"""`bulkhead secrets.rekey`: encrypts the secrets of all environments with a new vault password."""

import os
import re
import secrets
from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING

from bulkhead.config.places import VAULT_PASSWORD, ansible_environment, project
from bulkhead.config.private_file import replace_private
from bulkhead.config.sources.ansible_runtime import running
from bulkhead.config.vault import REKEY_FILE
from bulkhead.errors import FailedError, SettingsError

if TYPE_CHECKING:
    from ansible.parsing.vault import VaultLib

# A whole file or a single value, as a block or in quotes.
_CIPHERTEXT = re.compile(r'(\$ANSIBLE_VAULT;[\w.;-]+)((?:(?:\r?\n *|\\n)[0-9a-f]+(?=\r?\n|\\n|"|\Z))+)')
_LINE = re.compile("[0-9a-f]+")
_OLD_PASSWORD_FILE = Path(REKEY_FILE).with_name("old-vault-password")
_GENERATED = frozenset((".ansible", ".cache", ".git", ".hg", ".lab", ".molecule", "node_modules"))
_LARGEST_BYTES = 64 * 2**20  # a project may have database dumps


def operate() -> None:
    current, pending = project() / VAULT_PASSWORD, project() / REKEY_FILE
    used = project() / ansible_environment().get("ANSIBLE_VAULT_PASSWORD_FILE", "")
    if used != current or not current.is_file() or current.is_symlink() or os.access(current, os.X_OK):
        raise SettingsError(
            f"The vault password does not come from the plain file {current}.",
            hint="Put it there, and unset ANSIBLE_VAULT_PASSWORD_FILE. Afterwards, move the new one back.",
        )
    password = pending.read_text().strip() if pending.exists() else secrets.token_urlsafe(32)
    with running():
        from ansible.parsing.vault import VaultLib, VaultSecret
    vault = VaultLib(
        [("default", VaultSecret(key)) for key in (password.encode(), current.read_bytes().strip())]
    )
    try:
        texts = {file: _reencrypted(file, vault) for file in _encrypted_files()}
        for file in sorted(set(_other_encrypted_files()) - texts.keys()):
            try:
                texts[file] = _reencrypted(file, vault)
            except SettingsError:
                print(f"Skipped {os.path.relpath(file)}, which {VAULT_PASSWORD} does not open")
        pending.parent.mkdir(exist_ok=True)
        replace_private(project() / _OLD_PASSWORD_FILE, current.read_text())
        replace_private(pending, f"{password}\n")
        for file, text in texts.items():
            mode = file.stat().st_mode
            replace_private(file, text)
            file.chmod(mode)  # a hook stays executable
            print(f"Encrypted {os.path.relpath(file)}")
        pending.replace(current)
    except OSError as error:
        raise FailedError(str(error), hint="Fix that, then continue: bulkhead secrets.rekey") from None
    print(f"{VAULT_PASSWORD} has the new password. Give it to your password manager, the operators and CI.")
    print(f"The old one is in {_OLD_PASSWORD_FILE}, for other branches and files outside the project.")
    print("It still opens the secrets in Git's history, so replace those too: docs/team.md")


def _encrypted_files() -> list[Path]:
    tree = os.walk(project() / "inventories", followlinks=True)
    files = {
        Path(directory, name).resolve() for directory, _, names in tree for name in names if name[0] != "."
    }
    return sorted(file for file in files if file.is_file() and b"$ANSIBLE_VAULT;" in file.read_bytes())


def _other_encrypted_files() -> Iterator[Path]:
    """Those anywhere in the project, such as keys that the `file` lookup reads."""

    def is_foreign(directory: Path) -> bool:
        markers = ("pyvenv.cfg", VAULT_PASSWORD)  # a virtual environment, another project
        return directory.name in _GENERATED or any(os.path.exists(directory / name) for name in markers)

    for parent, directories, names in os.walk(project()):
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
            f"{VAULT_PASSWORD} does not open {file}. Nothing was changed.",
            hint="Correct the password, or move that file out of the project meanwhile.",
        ) from None
