"""The commands that a project starts on other platforms: Procfile, Compose, supervisor, uWSGI and systemd."""

import re
import shlex
from collections.abc import Iterator
from typing import Any, NamedTuple

import yaml

from bulkhead.projects.inspection.layout import ASIDE, HERE, Layout

_SERVICE = re.compile(r"^\s*(?:command|ExecStart|(?:smart-)?attach-daemon\d?)\s*=\s*(.+)$", re.MULTILINE)
_ASSIGNMENT = re.compile(r"[A-Za-z_]\w*=.*", re.DOTALL)
_WRAPPERS = (["exec"], ["env"], ["poetry", "run"], ["uv", "run"], ["pipenv", "run"], ["pdm", "run"])
_IN_SCRIPT = re.compile(r"\bcelery\b.* (worker|beat)\b|manage\.py .*(worker|huey|cluster|dramatiq)")
_LOCAL = {"dev", "development", "local", ".devcontainer", ".github"}
_SHELLS = ("sh", "bash")
_SHELL_SYNTAX = re.compile(r"[$|<>`*?(){}%]|^&$")


class Command(NamedTuple):
    name: str  # of its process or service, or empty
    file: str  # Procfile, compose, service or script
    text: str
    words: list[str]  # without variables and wrappers; empty if its quotes do not match
    variables: list[str]  # NAME=VALUE

    @property
    def needs_shell(self) -> bool:
        return not self.words or any(map(_SHELL_SYNTAX.search, [*self.variables, *self.words]))

    @property
    def management(self) -> list[str]:
        """The arguments of manage.py, if it runs that."""
        for index, argument in enumerate(self.words):
            if argument.endswith(("manage.py", "django-admin")) or self.words[index - 1 : index + 1] == [
                "-m",
                "django",
            ]:
                return self.words[index + 1 :]
        return []

    @property
    def is_celery(self) -> bool:
        return any(re.fullmatch(r"(.*/)?celery(\.__main__\.main)?", word) for word in self.words[:6])

    def option(self, *names: str) -> list[str]:
        """The values of an option, in the forms -Q a, -Qa and --queues=a."""
        values = []
        for word, following in zip(self.words, [*self.words[1:], ""], strict=True):
            for name in names:
                if word == name:
                    values.append(following)
                elif word.startswith(f"{name}=" if name.startswith("--") else name):
                    values.append(word.removeprefix(name).removeprefix("="))
        return values


def of_project(layout: Layout) -> list[Command]:
    return [command for name, file, text in _lines(layout) for command in _parsed(name, file, text)]


def compose_variables(layout: Layout) -> set[str]:
    """The names in the `environment` of Compose's services."""
    sections = [service.get("environment") for _, service in _compose_services(layout)]
    entries = (entry for section in sections if isinstance(section, list | dict) for entry in section)
    return {str(entry).partition("=")[0] for entry in entries}


def _texts(layout: Layout, *patterns: str) -> Iterator[str]:
    paths = [path for pattern in patterns for path in layout.tree.below(HERE, pattern)]
    return (layout.tree.text(path) for path in dict.fromkeys(paths) if not (ASIDE | _LOCAL) & {*path.parts})


def _lines(layout: Layout) -> Iterator[tuple[str, str, str]]:
    for place in dict.fromkeys((layout.home, layout.base, HERE)):
        text = layout.tree.text(place / "Procfile")
        for name, line in re.findall(r"^([\w-]+):[ \t]*(.+)$", text, re.MULTILINE):
            yield name, "Procfile", line
    for text in _texts(layout, "*.ini", "*.conf", "*.service", "*.conf.*"):
        joined = re.sub(r"\\\n|\n[ \t]+(?=-)", " ", text)
        yield from (("", "service", line) for line in _SERVICE.findall(joined))
    for name, service in _compose_services(layout):
        parts = [service.get(key) or "" for key in ("entrypoint", "command")]
        line = " ".join(shlex.join(map(str, part)) if isinstance(part, list) else str(part) for part in parts)
        yield name, "compose", line.strip()
    # Those files often only name a script.
    for text in _texts(layout, "*.sh", "start*", "*entrypoint*"):
        for line in text.replace("\\\n", " ").splitlines():
            if _IN_SCRIPT.search(line) and not re.match(r"\s*(#|echo)", line):
                yield "", "script", line.rstrip("& \t")


def _compose_services(layout: Layout) -> Iterator[tuple[str, dict[str, Any]]]:
    for text in _texts(layout, "*.yml", "*.yaml"):
        if re.search(r"^services:", text, re.MULTILINE):
            try:
                services = yaml.safe_load(re.sub(r"!(override|reset)\b", "", text))["services"].items()
            except yaml.YAMLError, AttributeError, TypeError, KeyError, ValueError:
                continue
            yield from ((str(name), service) for name, service in services if isinstance(service, dict))


def _parsed(name: str, file: str, text: str) -> Iterator[Command]:
    """One command for each part of `a && b`, also inside `sh -c`."""
    lexer = shlex.shlex(text, posix=True, punctuation_chars="&;")
    lexer.whitespace_split = True
    try:
        tokens = list(lexer)
    except ValueError:
        yield Command(name, file, text, [], [])
        return
    words: list[str] = []
    variables: list[str] = []
    for token in [*tokens, ";"]:
        if token not in ("&&", ";"):
            (variables if not words and _ASSIGNMENT.fullmatch(token) else words).append(token)
            words = [] if words in _WRAPPERS else words
            continue
        if words[2:] and words[0].rpartition("/")[2] in _SHELLS and words[1].endswith("c"):
            yield from _parsed(name, file, re.sub(r"(?<![&\\])\n", " ; ", words[2].replace("\\\n", " ")))
        elif words:
            yield Command(name, file, text.strip(), words, variables)
        words, variables = [], []
