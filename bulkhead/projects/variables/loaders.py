"""How each common loader reads one entry of a `.env` file.

The Python loaders run as they are. Compose may not be installed, and a shell would execute the file, so those
two are modelled here.
"""

import codecs
import io
import logging
import os
import re
import threading
from collections.abc import Callable, Mapping

import decouple
import environ
from dotenv.parser import parse_stream
from dotenv.variables import parse_variables

# Returns the value of a variable that an entry refers to. None if no earlier line sets it.
Lookup = Callable[[str], str | None]

START = r"[ \t]*(?:export[ \t]+)?(?P<name>[A-Za-z_][\w.-]*)"
_DOUBLE = r'"(?:\\.|[^"\\])*"'
# In a shell, an unquoted space or operator would start a command.
SHELL_ENTRY = re.compile(
    rf"""{START}=(?P<word>(?:'[^']*'|{_DOUBLE}|\\.|\$\{{[^}}]*\}}|\$(?!\{{)|[^ \t\n'"\\;&|<>()$])*)"""
    r"[ \t]*(?:;[ \t]*)?(?:(?<=[ \t;])#[^\n]*)?(?:\n|\Z)",
    re.DOTALL,
)
_COMPOSE_ENTRY = re.compile(
    rf"""{START}[ \t]*[=:][ \t]*(?![ \t])(?:(?P<quoted>{_DOUBLE}|'(?:\\.|[^'\\])*')\s*(?:#.*)?"""
    r"""|(?!['"])(?P<bare>.*))""",
    re.DOTALL,
)
# $NAME, ${NAME}, or ${NAME:-operand} and the like. The operand can have one more level of references.
_EXPANSION = (
    r"\$(?P<plain>[A-Za-z_][A-Za-z0-9_]*)"
    r"|\$\{(?P<braced>\w+)(?:(?P<operator>:?[-+?])(?P<operand>(?:\$\{[^{}]*\}|[^{}])*))?\}"
)

logging.getLogger("environ.environ").disabled = True  # it logs the lines that it skips, with their values


class UnknownValueError(Exception):
    """The value depends on more than the file: a command, the process or an unsupported expansion."""


class _Variables(dict[str, str | None]):
    """The mapping in which python-dotenv looks up references."""

    def __init__(self, lookup: Lookup) -> None:
        self.lookup = lookup

    def get(self, name: str, default: str | None = None) -> str | None:  # type: ignore[override]
        value = self.lookup(name)
        return default if value is None else value


def _python_dotenv(entry: str, lookup: Lookup) -> str | None:
    """`dotenv_values` would take references from this process's environment."""
    value = next(parse_stream(io.StringIO(entry))).value
    if value is None:
        return None
    return "".join(part.resolve(_Variables(lookup)) for part in parse_variables(value))


def _django_environ(entry: str, _lookup: Lookup) -> str | None:
    """What it puts into the environment. The application still applies `escape_proxy` to that."""

    class Isolated(environ.Env):  # type: ignore[misc]  # it has no type annotations
        ENVIRON: dict[str, str] = {}  # noqa: RUF012 - the class is local

    Isolated.read_env(io.StringIO(entry))
    return next(iter(Isolated.ENVIRON.values()), None)


def _python_decouple(entry: str, _lookup: Lookup) -> str | None:
    """It reads only files. A pipe keeps the secret off the disk."""
    reading, writing = os.pipe()

    def write() -> None:
        with open(writing, "wb") as pipe:
            pipe.write(entry.encode())

    threading.Thread(target=write).start()
    values: Mapping[str, str] = decouple.RepositoryEnv(reading).data
    return next((value for name, value in values.items() if len(name.split()) == 1), None)  # not `export A`


def _compose(entry: str, lookup: Lookup) -> str | None:
    def unescaped(escape: re.Match[str]) -> str:
        if escape[1] == "$":
            return "$$"
        return chr(int(escape[1], 8)) if escape[1][0] == "0" else codecs.decode(escape[0], "unicode_escape")

    def expanded(text: str) -> str:
        return re.sub(
            rf"\$\$|{_EXPANSION}|\$\{{",
            lambda match: "$" if match[0] == "$$" else _expansion(match, lookup, expanded),
            text,
        )

    if not (match := _COMPOSE_ENTRY.fullmatch(entry)):
        return None
    if not (quoted := match["quoted"]):
        return expanded(match["bare"].partition(" #")[0].rstrip())
    if quoted[0] == "'":
        return quoted[1:-1].replace("\\'", "'")
    return expanded(re.sub(r'\\([abfnrtv$"\\]|0[0-3][0-7]{2})', unescaped, quoted[1:-1]))


def _shell(entry: str, lookup: Lookup) -> str | None:
    special = rf"{_EXPANSION}|`|\$[({{\[\d$@*#?!-]"

    def part(match: re.Match[str]) -> str:
        text = match[0]
        if text[0] == "\\":
            return text[1].strip("\n")
        if text[0] == "'":
            return text[1:-1]
        if text[0] == '"':
            return re.sub(rf'\\[$`"\\\n]|{special}', part, text[1:-1])
        return _expansion(match, lookup, operand)

    def operand(text: str) -> str:
        if re.search(r"""['"\\]""", text):  # their meaning depends on the quotes around the expansion
            raise UnknownValueError
        return unquoted(text)

    def unquoted(text: str) -> str:
        pattern = rf"""'[^']*'|{_DOUBLE}|\\.|{special}|\$['"]|(?:^|(?<=:))~"""
        return re.sub(pattern, part, text, flags=re.DOTALL)

    match = SHELL_ENTRY.fullmatch(entry)
    return unquoted(match["word"]) if match else None


def _expansion(match: re.Match[str], lookup: Lookup, expanded: Callable[[str], str]) -> str:
    """The value of a reference, on which Compose and shells agree."""
    if not (name := match["plain"] or match["braced"]):
        raise UnknownValueError
    value, operator = lookup(name), match["operator"] or ""
    is_set = bool(value) if operator.startswith(":") else value is not None
    if operator.endswith("+"):
        return expanded(match["operand"]) if is_set else ""
    if operator.endswith("?") and not is_set:
        raise UnknownValueError
    return expanded(match["operand"]) if operator.endswith("-") and not is_set else value or ""


# Each returns None for an entry that it skips or rejects.
LOADERS: dict[str, Callable[[str, Lookup], str | None]] = {
    "python-dotenv": _python_dotenv,
    "django-environ": _django_environ,
    "python-decouple": _python_decouple,
    "compose": _compose,
    "shell": _shell,
}
