"""A file with secrets: encrypted as a whole, by value, or not at all."""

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

from bulkhead.config.file_limits import require_shallow, require_small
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
            present = {"", *_texts(self.values)}
            new = [text for text in _texts(full) if text not in present and not isinstance(text, Encrypted)]
            ciphertexts = map(Encrypted, encrypted(new, self.path))
            full = _replaced(full, dict(zip(new, ciphertexts, strict=True)))
        file = replace(self, text=_edited(self.text, self.values, full), is_vault=self.is_vault or vault)
        if file.values != full:
            raise SettingsError(
                f"Cannot add secrets to {self.path} because of its layout. It was not changed.",
                hint="Write one variable per line, as `name: value`.",
            )
        return file

    def save(self) -> None:
        text = encrypted([self.text.removeprefix(_MARK)], self.path)[0] if self.is_vault else self.text
        self.path.parent.mkdir(parents=True, exist_ok=True)
        replace_private(self.path, text)


_PASTED = {r"^ *\t": "a tab", r"^[^#'\"]*\u00a0": "a no-break space", "^```": "a code fence"}


def check(path: Path) -> dict[str, Any]:
    """Its variables, or an error with file and line if Ansible cannot read it. Does not decrypt a vault."""
    text = _read(path)
    return {} if is_vault(text) else _parsed(path, text)


def _read(path: Path) -> str:
    require_small(path)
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
    require_shallow(text, path)
    try:
        variables = yaml.load(text, Loader=_Loader)  # noqa: S506  # a SafeLoader
    except yaml.YAMLError as error:
        # The error's text would quote secrets.
        line, advice = _mistake(text, error)
        place = f"{path}, line {line}" if line else path
        raise SettingsError(f"{place}: not valid YAML.", hint=advice or hint) from None
    except ValueError:
        raise SettingsError(f"{path} has an invalid date or number.", hint="Put it in quotes.") from None
    if variables is not None and not isinstance(variables, dict):
        raise SettingsError(f"{path} contains no variables.", hint=hint)
    return variables or {}


def _mistake(text: str, error: yaml.YAMLError) -> tuple[int | None, str]:
    """The line of a syntax error, and the fix if the cause is a common one."""
    problem, context = (getattr(error, name, None) for name in ("problem_mark", "context_mark"))
    for mark in filter(None, (problem, context)):
        if (first := text[mark.index : mark.index + 1]) in ("*", "&", "!", "%", "@"):
            return mark.line + 1, f"A value that starts with {first} needs quotes: '{first}...'"
    for number, line in enumerate(text.splitlines(), 1):
        if pasted := next((name for start, name in _PASTED.items() if re.search(start, line)), None):
            return number, f"The line has {pasted}. Remove it, and indent with spaces."
    return problem.line + 1 if problem else None, ""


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
    text = re.sub("\r(?!\n)", "\n", text)  # YAML also ends a line at a lone CR
    root = yaml.compose(text, Loader=_Loader)
    text = text if text.endswith("\n") or not text else f"{text}\n"
    if not isinstance(root, yaml.MappingNode):
        return text + dump(full)
    edits: list[tuple[int, int, str]] = []  # start, end and replacement
    nodes = _children(root)
    for name, value in full.items():
        nested, old = nodes.get(name), present.get(name)
        if isinstance(value, dict) and isinstance(nested, yaml.MappingNode) and old:
            children = _children(nested)
            changed = {key: child for key, child in value.items() if old.get(key) != child}
            edits += [_set(text, nested, children.get(key), key, child) for key, child in changed.items()]
    for name, value in full.items():
        if present.get(name) != value and not (isinstance(value, dict) and present.get(name)):
            edits.append(_set(text, root, nodes.get(name), name, value))
    newline = "\r\n" if "\r\n" in text else "\n"
    result, position = "", 0
    for start, end, new in sorted(edits, key=lambda edit: edit[0]):
        result += text[position:start] + new.replace("\n", newline)
        position = end
    return result + text[position:]


def _children(mapping: yaml.MappingNode) -> dict[str, yaml.Node]:
    return {key.value: value for key, value in mapping.value}


def _set(
    text: str, mapping: yaml.MappingNode, present: yaml.Node | None, name: str, value: Any
) -> tuple[int, int, str]:
    """The edit that adds an entry to a mapping, or replaces its `present` value."""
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
