"""Values in the output of `ansible-inventory`: encrypted, `!unsafe`, or a template."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Any

from bulkhead.config.vault import decrypted
from bulkhead.errors import FailedError, SettingsError

_VAULT, _UNSAFE = "__ansible_vault", "__ansible_unsafe"
# A value that only refers to another variable, or a part of it: `{{ name }}`, `{{ name.part }}`.
_REFERENCE = re.compile(r"\s*\{\{\s*([A-Za-z_]\w*)((?:\.[A-Za-z_]\w*)*)\s*\}\}\s*")
_EXPRESSION = re.compile(r"\{\{[^{}]*\}\}|\{%[^{}]*%\}")
_SECRET = re.compile(r"password|secret|token|private|cookie|(^|_)key$")


class Verbatim(str):
    """Text that is never a template, whatever it contains."""

    __slots__ = ()


def is_secret(name: str) -> bool:
    """Whether a variable of this name is a secret, which no message may show."""
    return _SECRET.search(name.lower()) is not None


def in_clear(data: Any) -> Any:
    """The data with its vault-encrypted values decrypted."""
    texts = list(dict.fromkeys(_encrypted(data)))
    try:
        return _in_clear(data, dict(zip(texts, decrypted(texts), strict=True)))
    except FailedError as error:
        raise SettingsError(
            "Cannot decrypt the vault-encrypted values of the inventory.", hint=error.hint
        ) from None


def _encrypted(data: Any) -> Iterator[str]:
    if isinstance(data, dict):
        if isinstance(data.get(_VAULT), str):
            yield data[_VAULT]
        data = list(data.values())
    if isinstance(data, list):
        for child in data:
            if isinstance(child, dict | list):
                yield from _encrypted(child)


def _in_clear(data: Any, plaintexts: Mapping[str, str]) -> Any:
    match data:
        case {"__ansible_vault": str(text)}:
            return Verbatim(plaintexts[text])
        case {"__ansible_unsafe": str(text)}:
            return Verbatim(text)
        case dict():
            return {key: _in_clear(child, plaintexts) for key, child in data.items()}
        case list():
            return [_in_clear(child, plaintexts) for child in data]
    return data


def resolved(variables: Mapping[str, Any]) -> dict[str, Any]:
    """The variables of a host, with simple references (`{{ vault_x }}`) replaced by their values."""

    def value_of(value: Any, seen: frozenset[str]) -> Any:
        reference = _REFERENCE.fullmatch(value) if type(value) is str else None
        if reference is None or reference[1] not in variables or reference[1] in seen:
            return value
        target = value_of(variables[reference[1]], seen | {reference[1]})
        for part in reference[2].split(".")[1:]:
            if not isinstance(target, Mapping) or part not in target:
                return value
            target = target[part]
        return target

    return {name: value_of(value, frozenset({name})) for name, value in variables.items()}


def first_template(value: Any) -> str | None:
    """The first template expression in a value."""
    if isinstance(value, Verbatim):
        return None
    if isinstance(value, str):
        if not any(opening in value for opening in ("{{", "{%", "{#")):
            return None
        expression = _EXPRESSION.search(value)
        return expression[0] if expression else "{{, {% or {#"
    children: list[Any] = []
    if isinstance(value, Mapping):
        children = list(value.values())
    elif isinstance(value, list | tuple):
        children = list(value)
    return next((template for child in children if (template := first_template(child)) is not None), None)
