"""An inventory as Ansible has parsed it. Import and use this module inside `ansible_runtime.running()`."""

import datetime
import json
import sys
from collections.abc import Mapping, Sequence
from contextlib import AbstractContextManager, suppress
from pathlib import Path
from typing import Any

from ansible import constants
from ansible.errors import AnsibleError
from ansible.inventory.manager import InventoryManager
from ansible.parsing.dataloader import DataLoader
from ansible.parsing.vault import EncryptedString, VaultSecretsContext
from ansible.release import __version__
from ansible.template import Templar, is_trusted_as_template
from ansible.vars.hostvars import HostVars
from ansible.vars.manager import VariableManager

from bulkhead.config import vault
from bulkhead.config.file_limits import require_shallow, require_small
from bulkhead.config.places import FILES
from bulkhead.config.problem import listed
from bulkhead.config.role import is_restricted
from bulkhead.config.sources.ansible_runtime import replaced, setting
from bulkhead.config.sources.ansible_scope import scope
from bulkhead.config.sources.ansible_values import Verbatim
from bulkhead.config.sources.inventory_files import SUFFIXES
from bulkhead.errors import SettingsError

_MAJOR, _MINOR = map(int, __version__.split(".")[:2])
# Ansible's command line sets these.
_OF_PLAYBOOK = {
    "ansible_check_mode": False,
    "ansible_version": {"full": __version__, "string": __version__, "major": _MAJOR, "minor": _MINOR},
}
_MAGIC = constants.INTERNAL_STATIC_VARS | _OF_PLAYBOOK.keys()
_UNREADABLE = "(encrypted)"


class AnsibleInventory:
    """A snapshot: later edits of the files do not change it."""

    def __init__(self, sources: Sequence[str] = ()) -> None:
        """Default sources: those of ANSIBLE_INVENTORY or ansible.cfg. Raises AnsibleError."""
        self.sources: list[str] = list(sources or setting("DEFAULT_HOST_LIST"))
        self._passwords = [] if is_restricted() else vault.passwords()
        self._loader = _LimitedLoader()
        self._loader.set_vault_secrets(self._passwords)
        # Lookups resolve relative paths as they do in a converge.
        self._loader.set_basedir(str(FILES / "playbooks"))
        _forget_files()
        for source in self.sources:  # Ansible would catch the loader's error, and read the file as INI
            require_small(Path(source, "hosts.yml"))
        # Otherwise a missing source would look like an empty one.
        with self.unlocked(), replaced(constants, "INVENTORY_ANY_UNPARSED_IS_FAILED", True):
            self._inventory = InventoryManager(self._loader, self.sources)
            variables = _HostVariables(self._loader, self._inventory)
            self.hostvars = HostVars(self._inventory, variables, self._loader)
            self._variables = {name: self.hostvars.raw_get(name) for name in self.hostvars}

    def unlocked(self) -> AbstractContextManager[None]:
        """While it is entered, Ansible can decrypt this inventory's `!vault` values."""
        return replaced(VaultSecretsContext, "_current", VaultSecretsContext(self._passwords))

    @property
    def groups(self) -> dict[str, list[str]]:
        return dict(self._inventory.get_groups_dict())

    def templar(self, variables: dict[str, Any] | None = None) -> Templar:
        return Templar(self._loader, variables)

    def listing(self) -> dict[str, Any]:
        """The groups and variables in the layout of `ansible-inventory --list`, decrypted. Templates are not
        evaluated."""
        converted: dict[int, Any] = {}  # hosts share nearly all values

        def convert(value: Any) -> Any:
            if id(value) not in converted:
                converted[id(value)] = self._plain(value)
            return converted[id(value)]

        with self.unlocked():
            hostvars = {
                str(host): {
                    str(name): convert(variables[name]) for name in sorted(variables.keys() - _MAGIC, key=str)
                }
                for host, variables in self._variables.items()
            }
        groups = {
            str(name): {
                "hosts": [] if name == "all" else [str(host.name) for host in group.hosts],
                "children": [str(child.name) for child in group.child_groups],
            }
            for name, group in sorted(self._inventory.groups.items())
            if group.hosts or group.child_groups
        }
        return {**groups, "_meta": {"hostvars": hostvars}}

    def evaluated(
        self, hosts: Sequence[str], names: Sequence[str], application: str
    ) -> dict[str, dict[str, Any]]:
        """The variables' values by host. `application` is an additional application, or empty."""
        overlay = {**(scope(application) if application else {}), "hostvars": self.hostvars}
        results = {}
        for host in hosts:
            variables = self._variables[host] | overlay
            templar = self.templar(variables)
            with self.unlocked(), suppress(AnsibleError, KeyError):
                results[host] = {name: self._plain(templar.template(variables[name])) for name in names}
        if failed := [host for host in hosts if host not in results]:
            # Ansible's own message may quote a secret.
            raise SettingsError(
                f"A template in {' or '.join(names)} cannot be evaluated for {listed(failed)}.",
                hint="To find it, run: bulkhead check",
            )
        return results

    def _plain(self, value: Any) -> Any:
        """The value in JSON's types, with sorted keys and without Ansible's tags."""
        if isinstance(value, EncryptedString):
            return Verbatim(_UNREADABLE if is_restricted() else self._decrypted(value))
        if isinstance(value, str):
            return str.__str__(value) if is_trusted_as_template(value) else Verbatim(value)
        if isinstance(value, Mapping):
            entries = {_key(key): self._plain(child) for key, child in value.items()}
            return dict(sorted(entries.items()))
        if isinstance(value, list | tuple | set):
            return [self._plain(child) for child in value]
        if isinstance(value, datetime.date | datetime.time):
            return value.isoformat()
        return next((kind(value) for kind in (bool, int, float) if isinstance(value, kind)), value)

    def _decrypted(self, value: EncryptedString) -> str:
        try:
            if not self._passwords:
                self._passwords += vault.passwords(vault.PROMPT)
            return str(value)
        except AnsibleError:
            raise SettingsError(
                "Cannot decrypt the vault-encrypted values of the inventory.", hint=vault.password_hint()
            ) from None


class _LimitedLoader(DataLoader):  # type: ignore[misc]  # Ansible has no type annotations
    """Refuses a file that would crash Ansible's parser, or keep it busy for minutes.

    For a deployer or viewer, an encrypted file is empty.
    """

    def get_text_file_contents(self, file_name: str, encoding: str | None = None) -> str:
        path = Path(self.path_dwim(file_name))
        require_small(path)
        if is_restricted() and path.is_file() and vault.is_vault(path.read_text(errors="replace")):
            return "{}"
        text: str = super().get_text_file_contents(file_name, encoding)
        if path.suffix in SUFFIXES:  # lookups read other files, too
            require_shallow(text, path)
        return text


class _HostVariables(VariableManager):  # type: ignore[misc]  # Ansible has no type annotations
    """Combines a host's variables once, instead of at each access to `hostvars`."""

    def __init__(self, loader: DataLoader, inventory: InventoryManager) -> None:
        super().__init__(loader, inventory)
        self._by_host: dict[str, dict[str, Any]] = {}

    def get_vars(self, host: Any, **_: Any) -> dict[str, Any]:
        if host.name not in self._by_host:
            self._by_host[host.name] = super().get_vars(host=host, include_hostvars=False) | _OF_PLAYBOOK
        return self._by_host[host.name]


def _key(key: Any) -> str:
    return str.__str__(key) if isinstance(key, str) else json.dumps(key, default=str).strip('"')


def _forget_files() -> None:
    """Ansible lists each directory of group_vars and host_vars only once in a process."""
    if plugin := sys.modules.get("ansible.plugins.vars.host_group_vars"):
        for cache in (plugin.CANONICAL_PATHS, plugin.FOUND, plugin.NAK):
            cache.clear()
