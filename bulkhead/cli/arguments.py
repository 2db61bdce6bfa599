"""Rewrites a conventional command line into the order that Invoke's parser needs.

A line that runs several commands stays as it is, so every line that Invoke accepts keeps its meaning.
"""

import difflib
import shlex
from collections.abc import Sequence

from bulkhead.cli import namespace
from bulkhead.cli.options import short_name
from bulkhead.terminal.tasks import SEPARATOR

RUN = "app.run"
ENVIRONMENT = "--environment"
NAMES = {*namespace.task_names, *map(short_name, namespace.task_names)}
GROUPS = {name.partition(".")[0] for name in NAMES if "." in name}
# What other tools call a command.
SYNONYMS = {
    **dict.fromkeys(("init", "create"), "new"),
    **dict.fromkeys(("setup", "provision", "apply"), "converge"),
    **dict.fromkeys(("config", "env"), "settings"),
    **dict.fromkeys(("run", "exec", "shell", "console", "manage"), RUN),
    **dict.fromkeys(("psql", "dbshell", "db.psql"), "db.shell"),
    **dict.fromkeys(("ps", "health"), "status"),
    **{name: f"db.{name}" for name in ("backup", "restore")},
    "restart": "app.restart",
    **{f"config{mark}{name}": f"settings.{name}" for mark in ":." for name in ("set", "unset")},
}


def normalized(arguments: Sequence[str]) -> list[str]:
    """The arguments as: the program's options, the command, its operands, its options."""
    before, rest = [], list(arguments)
    while rest and rest[0].startswith("-") and rest[0] != "--":
        option = _pop_option(rest, ["--app"])
        before += ["=".join(option)] if option[0] == "--app" else option
    if rest[:1] == ["help"]:
        return normalized([*before, *rest[1:], "--help"])
    if not rest:
        return before
    command = rest.pop(0)
    if rest and f"{command}.{rest[0]}" in NAMES and not _is_volumes_then_drill(command, rest):
        command += f".{rest.pop(0)}"
    if command not in NAMES:
        return [*before, command, *rest]
    unchanged = [*before, command, *rest]
    task = namespace[command]
    flags = {_flag(name): option for option in task.get_arguments() for name in option.names}
    valued = [flag for flag, option in flags.items() if option.takes_value]
    operands: list[str] = []
    options = [text for text in before if text.startswith("--") and text.partition("=")[0] in flags]
    before = [text for text in before if text not in options]
    while rest:
        if command == RUN and (rest[0] == "--" or not rest[0].startswith("-")):
            program = rest[rest[0] == "--" :]
            return [*before, command, *([shlex.join(program)] if len(program) > 1 else program), *options]
        if rest[0] == "--":
            return unchanged
        if not rest[0].startswith("-"):
            operands.append(rest.pop(0))
        elif (option := _pop_option(rest, valued))[0].startswith(ENVIRONMENT):
            before += option
        else:
            options += ["--follow"] if [command, *option] == ["logs", "--tail"] else option
    if task.variadic and operands:
        operands = [SEPARATOR.join(operands)]
    optional = operands[len(task.positional) :]
    if len(optional) > bool(task.optional_operand) or NAMES.intersection(optional):
        return unchanged
    return [*before, command, *operands, *options]


def _is_volumes_then_drill(command: str, rest: Sequence[str]) -> bool:
    """The only pair that is also two commands. The second one's operand names a drill."""
    return (command, rest[0]) == ("volumes", "drill") and any(
        text.startswith(("lb.", "heal", "acceptance")) for text in rest
    )


def _flag(name: str) -> str:
    return f"-{name}" if len(name) == 1 else f"--{name}"


def _pop_option(rest: list[str], valued: Sequence[str]) -> list[str]:
    """Removes the first option and its value, and returns them."""
    name, equals, value = rest.pop(0).partition("=")
    name = ENVIRONMENT if name == "--env" else name
    # In `-yb 5`, the last letter takes the value. In `-b5`, the first one has it.
    is_group = not name.startswith("--") and name[:2] not in valued
    has_value = not equals and (f"-{name[-1]}" if is_group else name) in (*valued, ENVIRONMENT)
    return [name + equals + value, *([rest.pop(0)] if has_value and rest else [])]


def suggestion(unknown: str, arguments: Sequence[str]) -> str:
    """What to try instead of an argument that is neither a command nor an option."""
    command = next((argument for argument in arguments if argument in NAMES), None)
    if command == "new" and not unknown.startswith("-"):
        return "Write a list once, with commas and no spaces: --hosts A,B,C"
    if command and unknown.startswith("-"):
        flags = [_flag(option.names[0]) for option in namespace[command].get_arguments()]
        similar = difflib.get_close_matches(unknown, flags, n=1, cutoff=0.75)
        return f"Did you mean {similar[0]}?" if similar else f"`bulkhead {command} --help` lists its options."
    names = sorted(set(map(short_name, NAMES)))
    similar = [SYNONYMS[unknown]] if unknown in SYNONYMS else []
    similar += [name for name in names if name.endswith(f".{unknown}")]
    similar += difflib.get_close_matches(unknown, names, n=1, cutoff=0.75)
    group = unknown.partition(".")[0]
    listing = f"`bulkhead help {group}`" if group in GROUPS else "`bulkhead help`"
    return f"Did you mean `bulkhead {similar[0]}`?" if similar else f"{listing} lists the commands."
