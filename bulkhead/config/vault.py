"""Encrypts and decrypts texts with Ansible Vault."""

import contextlib
from collections.abc import Iterator, Sequence
from typing import Any

from bulkhead.config.places import project
from bulkhead.config.sources.ansible_runtime import running, setting
from bulkhead.errors import FailedError

# Git ignores it. After an interrupted `secrets.rekey`, some secrets need the password in it.
REKEY_FILE = ".ansible/new-vault-password"
PROMPT = ("Vault password: ",)
NEW_PROMPT = ("New vault password: ", "Confirm new vault password: ")


def is_vault(text: str) -> bool:
    return text.startswith("$ANSIBLE_VAULT;")


def encrypted(texts: Sequence[str]) -> list[str]:
    if not texts:
        return []
    with _attempt("encrypt"):
        from ansible.errors import AnsibleError
        from ansible.parsing.vault import VaultLib, match_encrypt_secret

        known, chosen = passwords(NEW_PROMPT), setting("DEFAULT_VAULT_ENCRYPT_IDENTITY")
        if len(known) > 1 and not chosen:
            raise AnsibleError("There are several passwords. Choose one with ANSIBLE_VAULT_ENCRYPT_IDENTITY.")
        identity, password = match_encrypt_secret(known, chosen)
        return [VaultLib().encrypt(text.encode(), password, identity).decode() for text in texts]


def decrypted(texts: Sequence[str]) -> list[str]:
    if not texts:
        return []
    with _attempt("decrypt"):
        from ansible.parsing.vault import VaultLib

        vault = VaultLib(passwords(PROMPT))
        return [vault.decrypt(text.encode()).decode() for text in texts]


def password_hint() -> str:
    if (project() / REKEY_FILE).exists():
        return "A change of the vault password was interrupted. Continue it: bulkhead secrets.rekey"
    return "Check the vault password: ANSIBLE_VAULT_PASSWORD_FILE is the path of its file."


def passwords(prompts: Sequence[str] = ()) -> list[tuple[str, Any]]:
    """The passwords that Ansible's settings name, each with its vault ID. Without any, it asks with
    `prompts`. Call it inside `running()`. Raises AnsibleError if none can be read."""
    from ansible.errors import AnsibleError
    from ansible.parsing.dataloader import DataLoader
    from ansible.parsing.vault import PromptVaultSecret, get_file_vault_secret

    default, file = setting("DEFAULT_VAULT_IDENTITY"), setting("DEFAULT_VAULT_PASSWORD_FILE")
    entries = [*setting("DEFAULT_VAULT_IDENTITY_LIST"), *([f"@{file}"] if file else [])]
    if setting("DEFAULT_ASK_VAULT_PASS") or (prompts and not entries):
        entries.append("prompt")
    loaded: list[tuple[str, Any]] = []
    errors = []
    loader = DataLoader()
    loader.set_vault_secrets(loaded)  # an earlier password may decrypt the file of a later one
    for entry in entries:
        identity, source = entry.split("@", 1) if "@" in entry else ("", entry)
        try:
            password = (
                PromptVaultSecret(vault_id=identity or default, prompt_formats=prompts or PROMPT)
                if source == "prompt"
                else get_file_vault_secret(source, identity or default, loader=loader)
            )
            password.load()
        except AnsibleError as error:
            errors.append(error)
        else:
            loaded.append((identity or default, password))
    if errors and not loaded:
        raise errors[-1]
    return loaded


@contextlib.contextmanager
def _attempt(action: str) -> Iterator[None]:
    with running():
        from ansible.errors import AnsibleError

        try:
            yield
        except AnsibleError as error:
            raise FailedError(
                f"Cannot {action} the secrets: {str(error).rstrip('.')}. Nothing was changed.",
                hint=password_hint(),
            ) from None
