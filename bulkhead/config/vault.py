"""Encrypts and decrypts texts with Ansible Vault."""

import contextlib
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from bulkhead.config.places import VAULT_PASSWORD, environments, own_vault_password, project, vault_identities
from bulkhead.config.sources.ansible_runtime import running, setting
from bulkhead.errors import FailedError

# Git ignores it. After an interrupted `secrets.rekey`, some secrets need the password in it.
REKEY_FILE = ".ansible/new-vault-password"
PROMPT = ("Vault password: ",)
NEW_PROMPT = ("New vault password: ", "Confirm new vault password: ")


def is_vault(text: str) -> bool:
    return text.startswith("$ANSIBLE_VAULT;")


def encrypted(texts: Sequence[str], file: Path | None = None) -> list[str]:
    """`file`: where they will be stored, which decides on the password."""
    if not texts:
        return []
    with attempt("encrypt"):
        from ansible.errors import AnsibleError
        from ansible.parsing.vault import VaultLib, match_encrypt_secret

        own = own_vault_password(file) if file else None
        if own and own.is_file():
            known, chosen = passwords(entries=[f"default@{own}"]), None
        elif own and setting("DEFAULT_VAULT_PASSWORD_FILE") == str(project() / VAULT_PASSWORD):
            raise AnsibleError(f"{own.parent.name} does not use the project's password")
        else:
            entries = [entry for entry in _configured() if entry not in vault_identities()]
            known, chosen = passwords(NEW_PROMPT, entries), setting("DEFAULT_VAULT_ENCRYPT_IDENTITY")
        if len(known) > 1 and not chosen:
            raise AnsibleError("There are several passwords. Choose one with ANSIBLE_VAULT_ENCRYPT_IDENTITY.")
        identity, password = match_encrypt_secret(known, chosen)
        return [VaultLib().encrypt(text.encode(), password, identity).decode() for text in texts]


def decrypted(texts: Sequence[str]) -> list[str]:
    if not texts:
        return []
    with attempt("decrypt"):
        from ansible.parsing.vault import VaultLib

        vault = VaultLib(passwords(PROMPT))
        return [vault.decrypt(text.encode()).decode() for text in texts]


def password_hint() -> str:
    if (name := interrupted_rekey()) is not None:
        command = f"bulkhead secrets.rekey {name}".strip()
        return f"A change of the vault password was interrupted. Continue it: {command}"
    hint = "Check the vault password: ANSIBLE_VAULT_PASSWORD_FILE is the path of its file."
    for directory in environments():
        if own := own_vault_password(directory):
            state = "" if own.is_file() else ", which is missing"
            hint += f" {directory.name} has its own, in {own.relative_to(project())}{state}."
    return f"{hint} A deployer or viewer needs none, and sets BULKHEAD_ROLE."


def rekey_file(environment: str) -> Path:
    """`environment` is empty for the project's password."""
    return project() / "-".join(filter(None, (REKEY_FILE, environment)))


def interrupted_rekey() -> str | None:
    """Its environment, which is empty for the project's password. None if there is none."""
    names = ("", *(directory.name for directory in environments()))
    return next((name for name in names if rekey_file(name).exists()), None)


def _configured() -> list[str]:
    file = setting("DEFAULT_VAULT_PASSWORD_FILE")
    return [*setting("DEFAULT_VAULT_IDENTITY_LIST"), *([f"@{file}"] if file else [])]


def passwords(prompts: Sequence[str] = (), entries: Sequence[str] | None = None) -> list[tuple[str, Any]]:
    """The passwords that `entries` or Ansible's settings name, each with its vault ID. Without any, it asks
    with `prompts`. Call it inside `running()`. Raises AnsibleError if none can be read."""
    from ansible.errors import AnsibleError
    from ansible.parsing.dataloader import DataLoader
    from ansible.parsing.vault import PromptVaultSecret, get_file_vault_secret

    default = setting("DEFAULT_VAULT_IDENTITY")
    asks = setting("DEFAULT_ASK_VAULT_PASS") and (prompts or entries is None)
    entries = list(_configured() if entries is None else entries)
    if asks or (prompts and not entries):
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
def attempt(action: str) -> Iterator[None]:
    with running():
        from ansible.errors import AnsibleError

        try:
            yield
        except AnsibleError as error:
            raise FailedError(
                f"Cannot {action} the secrets: {str(error).rstrip('.')}. Nothing was changed.",
                hint=password_hint(),
            ) from None
