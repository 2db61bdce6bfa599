"""Shared by the models of an environment: types for text and numbers, and readable validation errors."""

import re
from collections.abc import Iterable, Mapping
from typing import Annotated, Any

from pydantic import AfterValidator, BaseModel, ConfigDict, Field, ValidationError
from pydantic_core import ErrorDetails, PydanticCustomError

from bulkhead.config.problem import Origin, Problem, origin_unknown, place, shown
from bulkhead.config.sources.ansible_values import is_secret


class Model(BaseModel):
    model_config = ConfigDict(extra="forbid", frozen=True)


def form(pattern: str, meaning: str, longest: int = 255) -> AfterValidator:
    """Requires a string to match a pattern; the error describes the pattern in words."""
    compiled = re.compile(pattern)

    def check(value: str) -> str:
        if len(value) > longest or not compiled.fullmatch(value):
            raise PydanticCustomError("form", "must be {meaning}", {"meaning": meaning})
        return value

    return AfterValidator(check)


# Strict: a number in quotes or a boolean is an error.
NonNegative = Annotated[int, Field(strict=True, ge=0)]
Positive = Annotated[int, Field(strict=True, ge=1)]
# Python cannot start with less, and a smaller number probably means gigabytes.
MemoryMegabytes = Annotated[int, Field(strict=True, ge=32)]
Port = Annotated[int, Field(strict=True, ge=1, le=65535)]

# Names become users, databases, directories, systemd units and HAProxy backends.
Name = Annotated[
    str,
    form(
        r"[a-z][a-z0-9_]*", "up to 31 lower-case letters, digits and underscores, starting with a letter", 31
    ),
]
Text = Annotated[str, form(r"[^\x00-\x1f\x7f]+", "one line of text", 4096)]


def plain(value: Any) -> Any:
    """The data in plain types. Ansible's values are tagged subclasses, which models would keep."""
    match value:
        case bool() | None:
            return value
        case str():
            return str.__str__(value)
        case int():
            return int(value)
        case float():
            return float(value)
        case Mapping():
            return {plain(key): plain(child) for key, child in value.items()}
        case list() | tuple():
            return [plain(child) for child in value]
        case _:
            return value


def problems_with(
    model: type[BaseModel], raw: Any, root: str, origin: Origin = origin_unknown
) -> list[Problem]:
    """The problems that make the data invalid for the model."""
    try:
        model.model_validate(plain(raw))
    except ValidationError as error:
        return problems_of(model, raw, error.errors(), root, origin)
    return []


def problems_of(
    model: type[BaseModel],
    raw: Any,
    details: list[ErrorDetails],
    root: str,
    origin: Origin = origin_unknown,
) -> list[Problem]:
    schema = model.model_json_schema()
    # pydantic also reports a list as too short when all its items are invalid; the items are enough.
    parents = {detail["loc"][:depth] for detail in details for depth in range(len(detail["loc"]))}
    return sorted(
        _problem(schema, raw, detail, root, origin)
        for detail in details
        if not (detail["type"] == "too_short" and detail["loc"] in parents)
    )


def _problem(schema: dict[str, Any], raw: Any, detail: ErrorDetails, root: str, origin: Origin) -> Problem:
    bad_key = detail["loc"][-1:] == ("[key]",)
    loc, node = _walk(schema, detail["loc"][:-1] if bad_key else detail["loc"])
    current, source = raw, origin(raw)
    for part in loc:
        try:
            current = current[part]
        except KeyError, IndexError, TypeError:
            break
        source = origin(current) or source
    path = ".".join(filter(None, [root, *map(str, loc)]))
    described = node.get("description", "")
    example = f" For example: {loc[-1]}: {node['examples'][0]}" if loc and node.get("examples") else ""
    value = shown(loc[-1] if bad_key else current)
    if loc and not bad_key and str(loc[-1]).isupper() and is_secret(str(loc[-1])):
        value = HIDDEN  # a setting of the application
    kind = detail["type"]
    if kind == "missing":
        value = str(loc[-1])
        message = f"the required {value} is missing"
        hint = f"Add it: {described}{example}"
    elif kind == "extra_forbidden":
        value = str(loc[-1])
        message = f"unknown field {value}"
        known = ", ".join(_walk(schema, detail["loc"][:-1])[1].get("properties", {}))
        hint = f"Remove it or correct its name. Valid fields: {known}."
    elif kind in ("union_tag_not_found", "union_tag_invalid"):
        value = shown(current.get("kind") if isinstance(current, Mapping) else current)
        message = f"unknown kind {value}"
        hint = f"Use one of: {', '.join(node['discriminator']['mapping'])}."
    elif current is None and not bad_key and loc:
        message = "has no value"
        hint = f"Set it: {described}{example}" if described else "Set it, or remove the line."
    elif kind == "too_short":
        message = "must have at least one entry"
        hint = f"Add one: {described}{example}"
    else:
        requirement = detail["msg"].removeprefix("Input should be ").removeprefix("must ").removeprefix("be ")
        for phrase, replacement in _REPHRASED.items():
            requirement = requirement.replace(phrase, replacement)
        requirement, hint = _WRONG_TYPE.get(
            kind, (requirement, f"Description: {described}" if described else "Correct it.")
        )
        if requirement.startswith("have "):
            message, hint = f"must {requirement}", detail.get("ctx", {}).get("hint", "Add or remove fields.")
        else:
            message = f"must be {requirement}" + ("" if value == HIDDEN else f", not {value}")
    return Problem(place(path, source), message, value, hint)


HIDDEN = "a secret"
_WRONG_TYPE = {
    "int_type": ("an integer", "Write it in digits, without quotes."),
    "int_parsing": ("an integer", "Write it in digits."),
    "string_type": ("text", "Put it in quotes."),
}
_REPHRASED = {
    "greater than or equal to": "at least",
    "less than or equal to": "at most",
    "a valid tuple": "a list",
    "a valid dictionary": "a mapping",
}


def _walk(schema: dict[str, Any], loc: Iterable[int | str]) -> tuple[list[int | str], dict[str, Any]]:
    """The path in the data for pydantic's location, and the schema of that place.

    For a union with a discriminator, pydantic's location has an extra step: the name of the member.
    """
    path: list[int | str] = []
    node = schema
    for part in loc:
        if "discriminator" in node:
            node = _resolved(schema, {"$ref": node["discriminator"]["mapping"][part]})
            continue
        path.append(part)
        if isinstance(part, int):
            following = node.get("items", {})
        else:
            following = node.get("properties", {}).get(part) or node.get("additionalProperties") or {}
        node = _resolved(schema, following if isinstance(following, dict) else {})
    return path, node


def _resolved(schema: dict[str, Any], node: dict[str, Any]) -> dict[str, Any]:
    """The schema behind a reference, or the alternative that is not null."""
    description = {"description": node["description"]} if "description" in node else {}
    if "anyOf" in node:
        node = next(option for option in node["anyOf"] if option.get("type") != "null")
    if "$ref" in node:
        node = schema["$defs"][node["$ref"].rsplit("/", 1)[-1]]
    return {**node, **description}
