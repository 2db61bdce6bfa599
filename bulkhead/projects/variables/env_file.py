"""Reads a `.env` file with one loader, or with all of them if they agree. No message shows a value."""

import io
import re
from collections.abc import Iterator, Mapping
from itertools import islice

from dotenv.parser import parse_stream

from bulkhead.errors import SettingsError
from bulkhead.projects.variables.loaders import LOADERS, SHELL_ENTRY, START, UnknownValueError

MAX_VARIABLES = 10_000
_MAX_LENGTH = 131_072
_MAX_PROBLEMS = 20
_BY_LINE = ("django-environ", "python-decouple")  # they know no value of several lines
_LITERAL = (*_BY_LINE, "python-dotenv")  # they leave $NAME as it is
_COMMAND = re.compile(r"\$\([^)]{1,1000}\)|`[^`]+`")
_REFERENCE = re.compile(rf"{_COMMAND.pattern}|\$\{{|\$[A-Z_][A-Z0-9_]*\b|\A\$[A-Za-z_]\w*(/|\Z)")
_TWO_ASSIGNMENTS = re.compile(rf"""{START}=[^\s'"]*[ \t]+(export[ \t]+)?[A-Z_][A-Z0-9_]*=""")
_KEY_CHARACTER = r"[a-z0-9!@#$%^&*(_=+)-]"  # of Django's get_random_secret_key()
_GENERATED_KEY = re.compile(rf"(django-insecure-)?{_KEY_CHARACTER}{{50}}")
_KEY = re.compile(rf"(?!\$|.*\$\$){_KEY_CHARACTER}+")

_EXPORT = "import the running site's environment (docs/application.md#settings)"
_NOT_AN_ENTRY = "Correct the line, or put # before it. A value of several lines needs quotes."
_AMBIGUOUS = f"Name the old site's loader with --loader ({', '.join(LOADERS)}), or {_EXPORT}."
_SEVERAL = "Write one variable on each line, or put the value in quotes."
_UNKNOWN = f"Write the final value, in single quotes if it has $ or `. Or {_EXPORT}."


def variables(text: str, source: str, loader: str | None) -> tuple[dict[str, str], dict[str, str]]:
    """The values, and warnings by name. Raises one error for all lines that it refuses."""
    if not loader and "'\\''" in text and not re.search(r"(?m)^export \w+=[^']", text):
        loader = "shell" if text.lstrip().startswith("export ") else None  # `dokku config:export`
    entries = list(islice(_entries(text, loader), MAX_VARIABLES + 1))
    if len(entries) > MAX_VARIABLES:
        raise too_many(source)
    values: dict[str, str] = {}
    warnings: dict[str, str] = {}
    problems: list[tuple[str, str]] = []
    for line, entry in entries:
        start = re.match(rf"{START}[ \t]*{'[=:]' if loader == 'compose' else '='}", entry)
        name = start["name"] if start else ""
        try:
            if not name:
                raise SettingsError("this is not NAME=value", hint=_NOT_AN_ENTRY)
            values[name], warnings[name] = _value(name, entry, values, loader)
        except SettingsError as error:
            problems.append((f"{source}, line {line}: {error.message}.", error.hint))
            if len(problems) == _MAX_PROBLEMS:
                break
    if problems:
        messages, hints = zip(*problems, strict=True)
        raise SettingsError("\n  ".join(messages), hint="\n  ".join(dict.fromkeys(hints)))
    return values, {name: warning for name, warning in warnings.items() if warning}


def too_many(source: str) -> SettingsError:
    return SettingsError(f"{source} has more than {MAX_VARIABLES:,} variables.", hint="Pass a .env file.")


def _entries(text: str, loader: str | None) -> Iterator[tuple[int, str]]:
    """Each entry with its first line's number, without comments and blank lines."""
    if loader in _BY_LINE:
        pieces = iter(io.StringIO(text))
    elif loader == "shell":
        pieces = (match[0] for match in re.finditer(rf"(?s){SHELL_ENTRY.pattern}|[^\n]*\n?", text))
    else:
        pieces = (binding.original.string for binding in parse_stream(io.StringIO(text)))
    line = 1
    for piece in pieces:
        entry = piece.lstrip()
        if entry and not entry.startswith("#"):
            yield line + piece.count("\n", 0, len(piece) - len(entry)), entry.removesuffix("\n")
        line += piece.count("\n")


def _value(name: str, entry: str, earlier: Mapping[str, str], loader: str | None) -> tuple[str, str]:
    """The value and a warning, which may be empty."""
    mentioned = [earlier[other] for other in re.findall(r"\$\{?(\w+)", entry) if other in earlier]
    if len(entry) + sum(map(len, mentioned)) > _MAX_LENGTH:
        raise SettingsError(f"{name} is longer than 128 KiB", hint="Keep such data in a file.")
    if loader:
        return _named(name, entry, earlier, loader)
    if _TWO_ASSIGNMENTS.match(entry):
        raise SettingsError(f"a shell would read {name} as several variables", hint=_SEVERAL)
    readings = _readings(entry, earlier)
    is_quoted = entry.partition("=")[2].lstrip().startswith(("'", '"'))
    if not readings or (is_quoted and readings.keys() <= {*_BY_LINE}):
        raise SettingsError(f"the quotes of {name} do not match", hint=f"Correct them. {_AMBIGUOUS}")
    loaders_by_value: dict[str | None, list[str]] = {}
    for candidate, value in readings.items():
        loaders_by_value.setdefault(value, []).append(candidate)
    if len(loaders_by_value) == 1:
        if (value := next(iter(loaders_by_value))) is None:
            raise _unknown(name)
        return value, ""
    literals = {readings[candidate] for candidate in _LITERAL if candidate in readings}
    key = (literals.pop() or "") if len(literals) == 1 else ""
    if _GENERATED_KEY.fullmatch(key) or (_KEY.fullmatch(key) and not mentioned):
        return key, "taken as written. If Compose or a shell read the file on the old site, add --loader"
    sides = " / ".join(", ".join(group) for group in loaders_by_value.values())
    raise SettingsError(f"loaders read {name} differently ({sides})", hint=_AMBIGUOUS)


def _readings(entry: str, earlier: Mapping[str, str]) -> dict[str, str | None]:
    """The value by loader, or None if the file does not determine it. Omits loaders that cannot read the
    entry: the old site does not use them."""
    readings: dict[str, str | None] = {}
    for loader in LOADERS:
        if loader in _BY_LINE and "\n" in entry:
            continue
        try:
            if (value := _read(entry, earlier, loader)) is not None:
                readings[loader] = value
        except UnknownValueError:
            if loader not in _BY_LINE or "${" not in entry:  # those two cannot read ${NAME}
                readings[loader] = None
    return readings


def _named(name: str, entry: str, earlier: Mapping[str, str], loader: str) -> tuple[str, str]:
    dropped: list[str] = []
    try:
        value = _read(entry, earlier, loader, dropped)
    except UnknownValueError:
        raise _unknown(name) from None
    if value is None:
        raise SettingsError(f"{loader} cannot read {name}", hint="Check --loader, or correct the line.")
    return value, f"{loader} drops each $name that is not set, and so did this import" if dropped else ""


def _read(
    entry: str, earlier: Mapping[str, str], loader: str, dropped: list[str] | None = None
) -> str | None:
    """One loader's value. Raises UnknownValueError instead of returning a reference as text, or guessing what
    the old site's environment had. With `dropped`, a `$name` inside a key is unset, and is added to it."""
    written = re.split("[=:]", entry, maxsplit=1)[1].strip()
    bare = written.strip('"')

    def lookup(name: str) -> str | None:
        if name not in earlier:
            if dropped is None or not (_GENERATED_KEY.fullmatch(bare) or _is_word(name, bare)):
                raise UnknownValueError
            dropped.append(name)
        return earlier.get(name)

    value = LOADERS[loader](entry, lookup)
    if value and loader != "shell" and not written.startswith("'") and not _GENERATED_KEY.fullmatch(bare):
        unexpanded = _REFERENCE if loader in _LITERAL else _COMMAND
        if unexpanded.search(value):
            raise UnknownValueError
    return value


def _is_word(name: str, written: str) -> bool:
    """Whether `$name` is part of a key or password, and not meant as a reference."""
    return not name.isupper() and not _REFERENCE.search(written)


def _unknown(name: str) -> SettingsError:
    return SettingsError(
        f"{name} refers to a command, or to a variable that is not known here", hint=_UNKNOWN
    )
