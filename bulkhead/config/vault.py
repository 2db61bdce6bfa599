"""Encrypts and decrypts texts with Ansible Vault: all in one run, with one password prompt."""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Callable, Sequence
from typing import Literal

from bulkhead.config.places import ansible_environment, project
from bulkhead.errors import FailedError

Action = Literal["encrypt", "decrypt"]
# Git ignores it. After an interrupted `secrets.rekey`, some secrets need the password in it.
REKEY_FILE = ".ansible/new-vault-password"


def is_vault(text: str) -> bool:
    return text.startswith("$ANSIBLE_VAULT;")


def encrypted(texts: Sequence[str]) -> list[str]:
    return _run("encrypt", texts)


def decrypted(texts: Sequence[str]) -> list[str]:
    return _run("decrypt", texts)


def password_hint() -> str:
    if (project() / REKEY_FILE).exists():
        return "A change of the vault password was interrupted. Continue it: bulkhead secrets.rekey"
    return "Check the vault password: ANSIBLE_VAULT_PASSWORD_FILE is the path of its file."


def _run(action: Action, texts: Sequence[str]) -> list[str]:
    """Only the password's prompt and Ansible's errors reach the terminal."""
    if not texts:
        return []
    process = subprocess.run(
        [sys.executable, "-m", "bulkhead.config.vault", action],
        input=json.dumps(texts),
        stdout=subprocess.PIPE,
        text=True,
        cwd=project(),
        env=ansible_environment(),
        check=False,
    )
    if process.returncode != 0:
        raise FailedError(
            f"ansible-vault could not {action} the secrets. Nothing was changed.", hint=password_hint()
        )
    results: list[str] = json.loads(process.stdout)
    return results


def main() -> None:
    """`ansible-vault encrypt` or `decrypt`, for a JSON list of texts instead of a file."""
    from ansible.cli.vault import VaultCLI

    class Texts(VaultCLI):  # type: ignore[misc]  # Ansible has no types
        def execute_encrypt(self) -> None:
            self._convert_all(
                lambda text: self.editor.encrypt_bytes(text, self.encrypt_secret, self.encrypt_vault_id)
            )

        def execute_decrypt(self) -> None:
            self._convert_all(self.editor.vault.decrypt)

        def _convert_all(self, function: Callable[[bytes], bytes]) -> None:
            json.dump([function(text.encode()).decode() for text in json.load(sys.stdin)], sys.stdout)

    Texts.cli_executor(["ansible-vault", *sys.argv[1:]])


if __name__ == "__main__":
    main()
