"""Decides which files get a changed setting, so that it reaches no other environment, and edits them."""

import os
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from bulkhead.config import applications, places, secrets_file
from bulkhead.config.inventory import Inventory
from bulkhead.config.secrets_file import Encrypted
from bulkhead.config.sources.ansible_values import first_template
from bulkhead.errors import SettingsError
from bulkhead.projects.applications.yaml_file import YamlFile, defining, own_files
from bulkhead.projects.files import secrets_path

VARYING, COMMON = ("application_environment",), ("application", "environment")

# Descriptions from Bulkhead 0.5.0 have one of these values, with this comment, for each required setting.
_INVENTED, _PLACEHOLDER = ("", "0", "False", "{}"), "the settings need a value"

Changes = Mapping[str, str | None]  # None removes a setting


def _path_in_file(own: Inventory, *path: str) -> tuple[str, ...]:
    """The keys that lead to one of the application's variables."""
    return path if own.footprint.is_first else (applications.VARIABLE, own.application_name, *path)


@dataclass(frozen=True)
class _Mapping:
    """A mapping of settings in the inventory."""

    file: Path | None
    path: tuple[str, ...]
    values: Mapping[str, Any]

    @classmethod
    def of(cls, own: Inventory, keys: tuple[str, ...]) -> _Mapping:
        path = _path_in_file(own, *keys)
        file = defining(path[0])
        values: Any = secrets_file.check(file) if file else {}
        for key in path:
            values = values.get(key) or {}
            if not isinstance(values, Mapping):
                raise SettingsError(f"{key} in {file} is not a mapping.", hint=_by_hand(own))
        return cls(file, path, values)

    @property
    def is_private(self) -> bool:
        """Whether no other environment reads its file. The lab counts only as the selected one."""
        vault, is_lab = secrets_path()
        directories = [vault.parents[2], places.own_lab() if is_lab else None]
        if [path.resolve() for path in places.environments()] == [vault.parents[2].resolve()]:
            directories.append(places.project() / "inventories/shared")
        return self.file is not None and any(
            self.file.is_relative_to(places.project() / directory) for directory in directories if directory
        )


@dataclass
class Edit:
    """The edited files, in memory until save()."""

    own: Inventory
    values: dict[str, str | None] = field(default_factory=dict)  # what the application then gets
    lines: list[str] = field(default_factory=list)  # for the screen
    files: dict[Path, YamlFile] = field(default_factory=dict)

    def save(self) -> None:
        for path, file in self.files.items():
            try:
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_bytes(file.text.encode())
            except OSError as error:
                raise SettingsError(f"Cannot write {path}: {error.strerror}.") from None

    def change(self, mapping: _Mapping, name: str, value: str | None) -> None:
        old = mapping.values.get(name)
        if value is not None and isinstance(old, Encrypted):
            raise SettingsError(f"{name} is encrypted in {mapping.file}.", hint=_by_hand(self.own))
        path = self._open(mapping)
        if value is None:
            self.files[path].remove([name], *mapping.path)
        else:
            self.files[path].put({name: value}, *mapping.path, without_comment=_PLACEHOLDER)
        replaced = ", instead of its template" if value is not None and first_template(old) else ""
        self.lines.append(f"{'Remove' if value is None else 'Set'} {name} in {path}{replaced}")

    def _open(self, mapping: _Mapping) -> Path:
        """Returns the file to edit. Ansible does not merge mappings, so a shared one is copied."""
        is_private, variable = mapping.is_private, mapping.path[0]
        if not is_private and mapping.path != VARYING:
            raise SettingsError(
                f"Other environments also read {variable} in {mapping.file}.", hint=_by_hand(self.own)
            )
        path = mapping.file if mapping.file and is_private else secrets_path()[0].with_name(f"{variable}.yml")
        if path not in self.files:
            if not os.access(next(place for place in (path, *path.parents) if place.exists()), os.W_OK):
                raise SettingsError(f"Cannot write {path}.", hint="Fix its owner or permissions.")
            self.files[path] = YamlFile(path)
            if mapping.file and not is_private:
                comment = "# In this environment, it replaces the shared one as a whole.\n"
                self.files[path].set(comment + YamlFile(mapping.file).entry(variable), variable)
                self.lines.append(
                    f"Copy {variable} from {mapping.file}, which then no longer applies to "
                    f"{self.own.environment_name}"
                )
        return path


def planned(own: Inventory, changes: Changes) -> Edit:
    """Raises SettingsError if the files cannot be edited safely. Writes nothing."""
    varying, common, edit = _Mapping.of(own, VARYING), _Mapping.of(own, COMMON), Edit(own, dict(changes))
    for name, value in changes.items():
        if value is None:
            _remove(edit, varying, common, name)
        elif {**common.values, **varying.values}.get(name) != value or first_template(value):
            in_place = name in common.values and name not in varying.values and common.is_private
            edit.change(common if in_place else varying, name, value)
    return edit


def _remove(edit: Edit, varying: _Mapping, common: _Mapping, name: str) -> None:
    if name in varying.values and common.values.get(name, "") is None and not common.is_private:
        raise SettingsError(f"{name} is required.", hint=f"Remove it from {common.file} first.")
    if name in varying.values:
        edit.change(varying, name, None)
    if name in common.values and name in varying.values and not common.is_private:
        edit.values[name] = str(common.values[name])
        edit.lines.append(f"{name} returns to its value for all environments, from {common.file}")
    elif name in common.values:
        edit.change(common, name, None)
    elif name not in varying.values:
        edit.lines.append(f"{name} is not set in the project")


def require_effective(own: Inventory) -> None:
    """Raises SettingsError if a host has its settings from another place than the one that is edited."""
    varying = _Mapping.of(own, VARYING)
    variable = varying.path[0]
    for file in own_files():
        if "all" not in (file.parent.name, file.stem) and variable in secrets_file.check(file):
            raise SettingsError(f"{file} sets {variable} for some hosts only.", hint=_by_hand(own))
    for host in (*own.hosts("app_servers"), *own.hosts("workers")):
        if set(host.variables.get(VARYING[0]) or ()) != set(varying.values):
            raise SettingsError(
                f"{host.name} has its {variable} from hosts.yml or from an encrypted file.",
                hint=_by_hand(own),
            )


def described(
    own: Inventory,
    *,
    secrets: Collection[str],
    supplied: Collection[str],
    plain: Mapping[str, str] | None = None,
) -> tuple[Path, str]:
    """The description's file, and its text with these secrets' names and plain values. Writes nothing.
    `supplied`: those of the secrets for which no environment may generate a value."""
    file, path = _description(own)
    description = YamlFile(file)
    description.put(plain or {}, *path, "environment", without_comment=_PLACEHOLDER)
    for key, names in (("secrets", secrets), ("supplied_secrets", supplied)):
        present = set(own.application.get(key) or ())
        description.extend([name for name in names if name not in present], *path, key)
    description.remove({*secrets} & {*(own.application.get("environment") or ())}, *path, "environment")
    return file, description.text


def placeholders(own: Inventory) -> set[str]:
    """The names in application.environment that wait for a real value."""
    file, path = _description(own)
    comments = YamlFile(file).comments(*path, "environment")
    return {
        name
        for name, value in (own.application.get("environment") or {}).items()
        if value is None or (value in _INVENTED and comments.get(name) == _PLACEHOLDER)
    }


def _description(own: Inventory) -> tuple[Path, tuple[str, ...]]:
    """The description's file, and the keys that lead to it."""
    path = _path_in_file(own, "application")
    file = defining(path[0])
    if file is None or not file.resolve().is_relative_to(places.project().resolve()):
        raise SettingsError("This project describes no application.", hint="Run: bulkhead app.inspect PATH")
    return file, path


def _by_hand(own: Inventory) -> str:
    return f"Edit the setting there, then run: {own.command_line('settings.apply')}"
