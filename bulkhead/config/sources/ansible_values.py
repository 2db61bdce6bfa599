"""Values of the inventory: verbatim text, references and templates."""

import re
from collections.abc import Mapping
from typing import Any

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
