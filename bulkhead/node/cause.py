"""Finds the cause of a failure in the output of a program: Django, Gunicorn, Celery, pip or another one."""

from __future__ import annotations

import re
import textwrap
from collections.abc import Iterator, Sequence
from typing import NamedTuple

LONGEST = 300
MARK = "cause: "  # prefix of a line in which a host program reports the cause itself

# --- tracebacks
_TRACEBACK = "Traceback (most recent call last):"
_FRAME = re.compile(r'File "([^"]+)", line (\d+)')
_EXCEPTION = re.compile(r"(?P<type>[A-Za-z_][\w.]*)(?:: (?P<text>.*))?$")
_CHAINED = ("The above exception was the direct cause", "During handling of the above exception")
_OWN = re.compile(r".*/releases/[0-9a-f]{12}/app/(.+)")
# These only start the application: their line explains nothing.
_ENTRIES = ("manage.py", "wsgi.py", "asgi.py", "bulkhead_entry.py")
# Gunicorn exits with one of these after a worker's error.
_SECONDARY = ("HaltServer", "SystemExit", "KeyboardInterrupt")

# --- missing settings, as settings modules and their libraries report them
_MISSING_SETTING = re.compile(
    r"Set the (\w+) environment variable"  # django-environ
    r"|(\w+) not found\. Declare it as envvar"  # python-decouple
    r"|[Ee]nvironment variable:? [`'\"]?([A-Z]\w+)[`'\"]? (?:is )?(?:not set|missing)"  # environs
    r"|The (\w+) setting must not be empty"  # Django
)
_MISSING_FIELD = re.compile(r"^\s*(\w+)\n\s+Field required \[type=missing", re.MULTILINE)  # pydantic-settings
_OS = re.compile(r'<frozen os>"|/os\.py"')

# The output of a package's build, as pip quotes it.
_BUILD = re.compile(r"\[\d+ lines? of output\]\n(.*?)\n\s*\[end of output\]", re.DOTALL)
# Lines that name a cause without a traceback. The first pattern that matches wins.
_LINES = (
    r"ERROR: Cannot install .* conflicting dependencies",
    r"ERROR: No matching distribution found for .*",
    r"fatal error: .*",
    r"Failed to find attribute .* in .*",
    r"The module [\w.]+ was not found\.",
    r"(?:CommandError|SystemCheckError): .*",
    r"Unknown command: .*",
    r"Cannot connect to \S+: .*",
    r"npm error 404 +'.*' is not in this registry",
    r"ERR_PNPM_\w+ .*",
    r"ERROR: .*",
    r"[Ee]rror: .+",
    r"npm error code E\w+",
)
# A failed health check in the output of `release`. Versions before 0.3 print "answered".
_CHECK = re.compile(r"release: .*?(?P<what>/\S* (?:returned|answered) (?P<status>\d{3})\b.*)")


class Cause(NamedTuple):
    what: str
    fix: str = ""

    def __str__(self) -> str:
        return f"{self.what.removesuffix('.')}. {self.fix}" if self.fix else self.what


def find_cause(output: str) -> Cause | None:
    """The cause in one line, and the fix if it is known. None if the output has no known error."""
    lines = output.splitlines()
    check = next((match for line in lines if (match := _CHECK.match(line))), None)
    if check and int(check["status"]) < 500:
        return Cause(_short(check["what"]))
    cause = _marked(lines) or _error(output, lines)
    if check:
        summary = check["what"].partition(":")[0]
        return Cause(f"{summary}: {cause.what}", cause.fix) if cause else Cause(_short(check["what"]))
    return cause


def own_place(frame: str, *, entries: bool = False) -> str:
    """The application's own file and line that a line of a traceback names, or "". `entries`: also files that
    only start the application."""
    match = _FRAME.search(frame)
    own = match and _OWN.fullmatch(match[1])
    if not match or not own or (own[1].endswith(_ENTRIES) and not entries):
        return ""
    return f"{own[1]}:{match[2]}"


def _marked(lines: Sequence[str]) -> Cause | None:
    return next((Cause(line.removeprefix(MARK)) for line in lines if line.startswith(MARK)), None)


def _error(output: str, lines: Sequence[str]) -> Cause | None:
    if build := _BUILD.findall(output):
        return find_cause(textwrap.dedent(build[-1]))
    if raised := _decisive(_tracebacks(lines)):
        return _of_exception(raised)
    for pattern in _LINES:
        if indexes := [index for index, line in enumerate(lines) if re.search(pattern, line)]:
            return Cause(_sentence(lines[indexes[-1] :], pattern))
    return None


def _sentence(lines: Sequence[str], pattern: str) -> str:
    """The line from the pattern on. One that ends with a colon needs the next line that is not a heading."""
    match = re.search(pattern, lines[0])
    text = match[0] if match else lines[0]
    following = (line for line in lines[1:] if line.strip() and not line.rstrip().endswith(":"))
    return _short(f"{text} {next(following, '')}" if text.endswith(":") else text)


def _short(text: str) -> str:
    line = " ".join(text.split())
    return line if len(line) <= LONGEST else f"{line[: LONGEST - 3]}..."


# --- exceptions ---------------------------------------------------------------------------------------------


class _Raised(NamedTuple):
    """An exception as a traceback shows it."""

    type: str
    text: str
    details: str  # the lines after the first
    frames: Sequence[str]  # the `File ...` line of each frame
    chained: bool  # to the exception before

    @property
    def place(self) -> str:
        own = [place for frame in self.frames[:-1] if (place := own_place(frame))]
        last = self.frames[-1] if self.frames else ""
        return own_place(last, entries=True) or (own[-1] if own else "")


def _tracebacks(lines: Sequence[str]) -> Iterator[_Raised]:
    chained = False
    index = 0
    while index < len(lines):
        line = lines[index]
        index += 1
        chained = chained or line.strip().startswith(_CHAINED)
        if _TRACEBACK not in line:
            continue
        # Frames are indented more than the exception's line. A log may indent the whole traceback.
        margin = len(line) - len(line.lstrip()) if line.strip() == _TRACEBACK else 0
        frames = []
        while index < len(lines) and lines[index][margin : margin + 1] in (" ", ""):
            if _FRAME.search(lines[index]):
                frames.append(lines[index])
            index += 1
        end = _EXCEPTION.match(lines[index][margin:]) if index < len(lines) else None
        if end is None:
            continue
        index += 1
        rest = index
        while rest < len(lines) and lines[rest].strip() and not _resumes_log(lines[rest]):
            rest += 1
        yield _Raised(end["type"], end["text"] or "", "\n".join(lines[index:rest]), frames, chained)
        chained = False


def _resumes_log(line: str) -> bool:
    """Whether a line belongs to the log again, and not to an exception's text."""
    return line.startswith("[") or _TRACEBACK in line or line.strip().startswith(_CHAINED)


def _decisive(tracebacks: Iterator[_Raised]) -> _Raised | None:
    """The last exception of the last chain that involves the application's code. A library may raise another
    one while handling it."""
    chain: list[_Raised] = []
    for exception in tracebacks:
        # If the settings do not load, Django first fails to find the command.
        is_lookup = exception.type == "KeyError" and "".join(exception.frames[-1:]).endswith("fetch_command")
        if exception.type.rpartition(".")[2] not in _SECONDARY and not is_lookup:
            chain = [*chain, exception] if exception.chained else [exception]
    own = [exception for exception in chain if exception.place]
    return next(reversed(own or chain), None)


def _of_exception(raised: _Raised) -> Cause:
    place = f" ({raised.place})" if raised.place else ""
    if names := _missing_settings(raised):
        settings = f"the setting {names[0]} is" if len(names) == 1 else f"the settings {', '.join(names)} are"
        it = "it" if len(names) == 1 else "them"
        return Cause(
            f"{settings} missing{place}",
            f"Add {it} to application.secrets if secret, otherwise to application.environment.",
        )
    text = f"{raised.type}: {raised.text}" if raised.text else raised.type
    if raised.text.endswith(":") or not raised.text:
        text = f"{text} {raised.details}"
    fix = ""
    if raised.type == "ModuleNotFoundError":
        fix = "Correct the name, or add the package that has it to the application's requirements."
    return Cause(f"{_short(text)}{place}", fix)


def _missing_settings(raised: _Raised) -> list[str]:
    if raised.type == "KeyError" and raised.frames and _OS.search(raised.frames[-1]):
        return [raised.text.strip("'\"")]
    if match := _MISSING_SETTING.search(raised.text):
        return [next(filter(None, match.groups()))]
    if raised.type.endswith("ValidationError"):
        return [name.upper() for name in _MISSING_FIELD.findall(raised.details)]
    return []
