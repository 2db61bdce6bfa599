"""Reads a Dockerfile as a build for production sees it: with its variables, and only the stages it needs."""

import re
import shlex
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from itertools import pairwise

_INSTRUCTION = re.compile(
    r"""^[ \t]*(\w+)[ \t]+(.*?<<-?["']?([A-Za-z_]\w*)["']?.*(?:\n.*)*?\n\s*\3$|.*)""", re.MULTILINE
)
_VARIABLE = re.compile(r"\$(?:(\w+)|\{(\w+)(?::?([-+])((?:[^{}]|\{[^{}]*\})*))?\})")
_FROM = re.compile(r"(?:--\S+ +)*(\S*)(?: +as +(\S+))?", re.IGNORECASE)
_FOR_PRODUCTION = re.compile(r"prod(uction)?|release|deploy")
_FOR_DEVELOPMENT = re.compile(
    r"(.*[-_])?(dev(el(op(ment)?)?|container)?|local|test(s|ing)?|ci|lint|docs|debug)([-_].*)?"
)
# Options of package managers that can precede the subcommand.
_WITH_VALUE = (
    "-C",
    "-P",
    "--cache-dir",
    "--cwd",
    "--dir",
    "--directory",
    "--prefix",
    "--project",
    "--python",
)
_LONGEST_VALUE = 10_000  # a variable can double with each line


@dataclass
class _Stage:
    name: str = ""
    needs: list[str] = field(default_factory=list)  # names or numbers of other stages
    variables: dict[str, str] = field(default_factory=dict)
    lines: list[str] = field(default_factory=list)


def resolved(text: str) -> str:
    """The instructions that lead to the image for production, one on each line."""
    stages = _stages(text)
    named = {key: stage for number, stage in enumerate(stages[1:]) for key in (str(number), stage.name)}
    candidates = [stage for stage in stages if _FOR_PRODUCTION.fullmatch(stage.name)]
    candidates = candidates or [stage for stage in stages if not _FOR_DEVELOPMENT.fullmatch(stage.name)]
    used = [candidates[-1] if candidates[-1] is not stages[0] else stages[-1]]
    for stage in used:
        used += [named[key] for key in stage.needs if key in named and named[key] not in used]
    return "".join(f"{line}\n" for stage in stages if stage in used for line in stage.lines)


def _stages(text: str) -> list[_Stage]:
    """The first has what precedes FROM."""
    stages = [_Stage()]
    text = re.sub(r"\\[ \t]*\n", " ", re.sub(r"(?m)^[ \t]*(#.*)?\n", "", text))
    for written, rest, _ in _INSTRUCTION.findall(text):
        keyword, stage = written.upper(), stages[-1]
        arguments = _expanded(rest, (stages[0] if keyword == "FROM" else stage).variables).replace(
            "\n", " ; "
        )
        if keyword == "FROM" and (match := _FROM.match(arguments.lower())):
            inherited = next((other.variables for other in stages[1:] if other.name == match[1]), {})
            stages.append(stage := _Stage(match[2] or "", [match[1]], dict(inherited)))
        elif keyword in ("ARG", "ENV"):
            words = _words(arguments)
            if keyword == "ENV" and words and "=" not in words[0]:
                words = [f"{words[0]}={' '.join(words[1:])}"]
            for name, has_value, value in (word.partition("=") for word in words):
                stage.variables[name] = (
                    value[:_LONGEST_VALUE] if has_value else stages[0].variables.get(name, "")
                )
        stage.needs += re.findall(r"\bfrom=([\w.-]+)", arguments.lower())
        stage.lines.append(f"{keyword} {arguments}")
    return stages


def _expanded(text: str, variables: Mapping[str, str]) -> str:
    def value(match: re.Match[str]) -> str:
        name, operator = match[1] or match[2], match[3]
        if operator and bool(variables.get(name)) == (operator == "+"):
            return _expanded(match[4], variables)
        return variables.get(name, "" if operator else match[0])

    return _VARIABLE.sub(value, text)


def _words(text: str) -> list[str]:
    lexer = shlex.shlex(text, posix=True, punctuation_chars="&;|()")
    lexer.whitespace_split, lexer.commenters = True, ""
    try:
        return list(lexer)
    except ValueError:
        return text.split()


def commands(image: str) -> Iterator[tuple[list[str], bool]]:
    """The words of each command in a resolved file, and whether it may depend on a condition."""
    for line in re.findall(r"(?m)^RUN (.*)", image):
        if line.startswith('["'):
            line = re.sub(r'",\s*"', '" "', line.strip("[] "))
        line = re.sub(r"""\b(?:ba)?sh"? +"?-\w*c"? +(["'])(.*?)\1""", r"\2", line)
        is_conditional = bool(re.search(r"\b(if|case|test) |\|\||\[ ", line))
        words: list[str] = []
        for word in [*_words(line), ";"]:
            if word.strip("&;|()"):
                words.append(word)
            elif words:
                yield words, is_conditional
                words = []


def after(words: list[str], program: str, *subcommands: str) -> list[str] | None:
    """The arguments, if the words run one of the subcommands. `program` is a pattern."""
    for index, word in enumerate(words):
        if word == "echo":
            break
        if re.fullmatch(rf"(.*/)?({program})", word):
            rest = words[index + 1 :]
            operands = (argument for last, argument in pairwise(["", *rest]) if last not in _WITH_VALUE)
            first = next((argument for argument in operands if not argument.startswith("-")), "")
            if first in subcommands:
                return [argument for argument in rest if argument is not first]
    return None


def option(arguments: list[str], *names: str) -> list[str]:
    """All values of an option, also those that commas or spaces separate."""
    words = [part for word in arguments for part in (word.split("=", 1) if word[:1] == "-" else [word])]
    values = [value for word, value in pairwise(words) if word in names]
    values += [word[2:] for word in words if word[:2] in names]
    return re.findall(r"[^,\s]+", " ".join(values))


def is_for_development(name: str) -> bool:
    return _FOR_DEVELOPMENT.fullmatch(name.lower()) is not None
