"""`bulkhead secrets.rekey`: encrypts the secrets of all environments with a new vault password."""

from __future__ import annotations

import os
import re
import secrets
from pathlib import Path

from ansible.errors import AnsibleError
from ansible.parsing.vault import VaultLib, VaultSecret

from bulkhead.config.places import VAULT_PASSWORD, ansible_environment, project
from bulkhead.config.private_file import replace_private
from bulkhead.config.vault import REKEY_FILE
from bulkhead.errors import FailedError, SettingsError

# A whole file or a single value, as a block or in quotes.
_CIPHERTEXT = re.compile(r'(\$ANSIBLE_VAULT;[\w.;-]+)((?:(?:\r?\n *|\\n)[0-9a-f]+(?=\r?\n|\\n|"|\Z))+)')
_LINE = re.compile("[0-9a-f]+")


def operate() -> None:
    current, pending = project() / VAULT_PASSWORD, project() / REKEY_FILE
    used = project() / ansible_environment().get("ANSIBLE_VAULT_PASSWORD_FILE", "")
    if used != current or not current.is_file() or current.is_symlink() or os.access(current, os.X_OK):
        raise SettingsError(
            f"The vault password does not come from the plain file {current}.",
            hint="Put it there, and unset ANSIBLE_VAULT_PASSWORD_FILE. Afterwards, move the new one back.",
        )
    password = pending.read_text().strip() if pending.exists() else secrets.token_urlsafe(32)
    vault = VaultLib(
        [("default", VaultSecret(key)) for key in (password.encode(), current.read_bytes().strip())]
    )
    try:
        texts = {file: _reencrypted(file, vault) for file in _encrypted_files()}
        pending.parent.mkdir(exist_ok=True)
        replace_private(pending, f"{password}\n")
        for file, text in texts.items():
            replace_private(file, text)
            print(f"Encrypted {os.path.relpath(file)}")
        pending.replace(current)
    except OSError as error:
        raise FailedError(str(error), hint="Fix that, then continue: bulkhead secrets.rekey") from None
    print(f"{VAULT_PASSWORD} has the new password. Give it to your password manager, the operators and CI.")
    print("The old one still opens the secrets in Git's history, so replace those too: docs/team.md")


def _encrypted_files() -> list[Path]:
    tree = os.walk(project() / "inventories", followlinks=True)
    files = {
        Path(directory, name).resolve() for directory, _, names in tree for name in names if name[0] != "."
    }
    return sorted(file for file in files if file.is_file() and b"$ANSIBLE_VAULT;" in file.read_bytes())


def _reencrypted(file: Path, vault: VaultLib) -> str:
    """The new ciphertext is as long as the old one, so the file keeps its layout."""

    def again(match: re.Match[str]) -> str:
        clear = vault.decrypt("\n".join([match[1], *_LINE.findall(match[2])]))
        digits = iter("".join(vault.encrypt(clear).decode().splitlines()[1:]))
        text = re.sub("[0-9a-f]", lambda _: next(digits, ""), match[2])
        return match[1] + text + "".join(digits)

    try:
        return _CIPHERTEXT.sub(again, file.read_bytes().decode())
    except (AnsibleError, UnicodeDecodeError):
        raise SettingsError(
            f"{VAULT_PASSWORD} does not open {file}. Nothing was changed.",
            hint="Correct the password, or move that file out of the project meanwhile.",
        ) from None
