"""A file with secrets: encrypted as a whole, by value, or not at all."""

from __future__ import annotations

import json
import re
import shlex
import textwrap
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from functools import cached_property
from pathlib import Path
from typing import Any

import yaml

from bulkhead.config.private_file import replace_private
from bulkhead.config.sources.ansible_values import Verbatim
from bulkhead.config.vault import decrypted, encrypted, is_vault
from bulkhead.errors import SettingsError

_MARK = "\ufeff"  # byte order mark


class Encrypted(str):
    """A single value encrypted by `ansible-vault encrypt_string`."""

    __slots__ = ()


def in_clear(value: str) -> str:
    return decrypted([value])[0] if isinstance(value, Encrypted) else value


class _Loader(yaml.SafeLoader):
    """Supports Ansible's tags for single values."""


def _unsafe(loader: yaml.SafeLoader, node: yaml.ScalarNode) -> str:
    return str(loader.construct_scalar(node))


def _vault(loader: yaml.SafeLoader, node: yaml.ScalarNode) -> Encrypted:
    return Encrypted(loader.construct_scalar(node))


_Loader.add_constructor("!unsafe", _unsafe)
_Loader.add_constructor("!vault", _vault)
_Loader.add_constructor("!vault-encrypted", _vault)


class _Dumper(yaml.SafeDumper):
    """Writes certificates and keys as blocks of lines."""


def _text(dumper: yaml.SafeDumper, value: str) -> yaml.ScalarNode:
    return dumper.represent_scalar("tag:yaml.org,2002:str", value, style="|" if "\n" in value else None)


_Dumper.add_representer(str, _text)
_Dumper.add_representer(Verbatim, lambda dumper, value: dumper.represent_scalar("!unsafe", str(value)))
_Dumper.add_representer(
    Encrypted, lambda dumper, value: dumper.represent_scalar("!vault", str(value), style="|")
)


def dump(values: Mapping[str, Any]) -> str:
    return yaml.dump(dict(values), Dumper=_Dumper, sort_keys=False, width=200, allow_unicode=True)


@dataclass(frozen=True)
class SecretsFile:
    path: Path
    text: str  # decrypted
    is_vault: bool = False

    @classmethod
    def at(cls, path: Path) -> SecretsFile:
        if not path.exists():
            return cls(path, "")
        text = _read(path)
        return cls(path, decrypted([text])[0], is_vault=True) if is_vault(text) else cls(path, text)

    @cached_property
    def values(self) -> dict[str, Any]:
        return _parsed(self.path, self.text)

    @property
    def has_encrypted_values(self) -> bool:
        return any(isinstance(text, Encrypted) for text in _texts(self.values))

    def completed(self, full: Mapping[str, Any], *, vault: bool) -> SecretsFile:
        """The file with missing values added, and no other change. With `vault` it is encrypted as a whole.
        If it has single encrypted values, the new values are encrypted singly too."""
        if not self.is_vault and self.has_encrypted_values:
            vault = False
            new = [text for text in _texts(full) if text and not isinstance(text, Encrypted)]
            new = [text for text in new if text not in set(_texts(self.values))]
            full = _replaced(
                full,
                {text: Encrypted(ciphertext) for text, ciphertext in zip(new, encrypted(new), strict=True)},
            )
        file = replace(self, text=_edited(self.text, self.values, full), is_vault=self.is_vault or vault)
        if file.values != full:
            raise SettingsError(
                f"Cannot add secrets to {self.path} because of its layout. It was not changed.",
                hint="Write one variable per line, as `name: value`.",
            )
        return file

    def save(self) -> None:
        text = encrypted([self.text.removeprefix(_MARK)])[0] if self.is_vault else self.text
        self.path.parent.mkdir(parents=True, exist_ok=True)
        replace_private(self.path, text)


_PASTED = {r"^ *\t": "a tab", r"^[^#'\"]*\u00a0": "a no-break space", "^```": "a code fence"}


def check(path: Path) -> dict[str, Any]:
    """Its variables, or an error with file and line if Ansible cannot read it. Does not decrypt a vault."""
    text = _read(path)
    return {} if is_vault(text) else _parsed(path, text)


def _read(path: Path) -> str:
    try:
        text = path.read_bytes().decode("utf-8")
    except UnicodeDecodeError:
        raise SettingsError(
            f"{path} is not in UTF-8, which Ansible requires.", hint="Save it as UTF-8."
        ) from None
    if text.startswith(_MARK) and is_vault(text.removeprefix(_MARK)):
        raise SettingsError(
            f"{path} starts with a byte order mark, so Ansible does not recognise it as encrypted.",
            hint=f"Remove the mark: sed -i '1s/^\\xEF\\xBB\\xBF//' {shlex.quote(str(path))}",
        )
    return text


def _parsed(path: Path, text: str) -> dict[str, Any]:
    hint = "Correct the file (for a vault: `bulkhead secrets.edit`). Keep it: the cluster needs it."
    if "secret" not in path.name and "vault" not in path.name:
        hint = "Correct the file."
    try:
        variables = yaml.load(text, Loader=_Loader)  # noqa: S506  # a SafeLoader
    except yaml.YAMLError as error:
        # The error's text would quote secrets.
        mark = getattr(error, "problem_mark", None)
        place = f"{path}, line {mark.line + 1}" if mark else str(path)
        for number, line in enumerate(text.splitlines(), 1):
            if pasted := next((name for start, name in _PASTED.items() if re.search(start, line)), None):
                place, hint = (
                    f"{path}, line {number}",
                    f"The line has {pasted}. Remove it, and indent with spaces.",
                )
                break
        raise SettingsError(f"{place}: not valid YAML.", hint=hint) from None
    if variables is not None and not isinstance(variables, dict):
        raise SettingsError(f"{path} contains no variables.", hint=hint)
    return variables or {}


def _texts(value: Any) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, Mapping):
        for child in value.values():
            yield from _texts(child)


def _replaced(value: Any, by: Mapping[str, str]) -> Any:
    if isinstance(value, Mapping):
        return {name: _replaced(child, by) for name, child in value.items()}
    return by.get(value, value) if isinstance(value, str) else value


def _edited(text: str, present: Mapping[str, Any], full: Mapping[str, Any]) -> str:
    """The YAML text with changed values set, and every other character unchanged."""
    root = yaml.compose(text, Loader=_Loader)
    text = text if text.endswith("\n") or not text else f"{text}\n"
    if not isinstance(root, yaml.MappingNode):
        return text + dump(full)
    edits: list[tuple[int, int, str]] = []  # start, end and replacement
    for name, value in full.items():
        nested, old = _value(root, name), present.get(name)
        if isinstance(value, dict) and isinstance(nested, yaml.MappingNode) and old:
            edits += [_set(text, nested, key, child) for key, child in value.items() if old.get(key) != child]
    for name, value in full.items():
        if present.get(name) != value and not (isinstance(value, dict) and present.get(name)):
            edits.append(_set(text, root, name, value))
    newline = "\r\n" if "\r\n" in text else "\n"
    result, position = "", 0
    for start, end, new in sorted(edits, key=lambda edit: edit[0]):
        result += text[position:start] + new.replace("\n", newline)
        position = end
    return result + text[position:]


def _value(mapping: yaml.MappingNode, name: str) -> yaml.Node | None:
    return next((value for key, value in mapping.value if key.value == name), None)


def _set(text: str, mapping: yaml.MappingNode, name: str, value: Any) -> tuple[int, int, str]:
    """The edit that adds an entry to a mapping, or replaces its value."""
    present = _value(mapping, name)
    if present is not None:
        start = present.start_mark.index
        blank = " " if text[start - 1] == ":" else ""
        # The end mark of a value of several lines is on the line after it.
        end = start + len(text[start : present.end_mark.index].rstrip())
        return start, end, f"{blank}{_in_line(value)}"
    if mapping.flow_style:
        start = text.index("{", mapping.start_mark.index) + 1
        return start, start, f"{name}: {_in_line(value)}{', ' if mapping.value else ''}"
    entry = textwrap.indent(dump({name: value}), " " * mapping.start_mark.column)
    end = _end(mapping)
    if text[end - 1] != "\n":
        end = text.index("\n", end) + 1
    return end, end, entry


def _end(node: yaml.Node) -> int:
    """The end of a node's text. PyYAML's end mark of a block includes the comments after it."""
    if isinstance(node, yaml.MappingNode) and not node.flow_style and node.value:
        return _end(node.value[-1][1])
    if isinstance(node, yaml.SequenceNode) and not node.flow_style and node.value:
        return _end(node.value[-1])
    end: int = node.end_mark.index
    return end


def _in_line(value: Any) -> str:
    if isinstance(value, Mapping):
        return "{" + ", ".join(f"{name}: {_in_line(child)}" for name, child in value.items()) + "}"
    tag = "!vault " if isinstance(value, Encrypted) else "!unsafe " if isinstance(value, Verbatim) else ""
    return f"{tag}{json.dumps(value, ensure_ascii=False)}"
