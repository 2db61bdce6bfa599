"""Refuses options that would have no effect, before any command runs.

Invoke and Fabric add options for their own `run`, and accept them after every command. Bulkhead's commands
do not use that `run`, so `--dry` alone would not stop them from acting.
"""

import os
import sys
from typing import Any

from invoke.exceptions import Exit
from invoke.parser.context import to_flag
from invoke.program import Program

from bulkhead.errors import SettingsError
from bulkhead.terminal.tasks import Task

DRY = ("--dry", "-R")
DRY_VARIABLES = ("INVOKE_RUN_DRY", "FABRIC_RUN_DRY")

# The program's options that work with a command. All others are refused, including any that Invoke adds.
ANYWHERE = ("dry", "environment")
BEFORE_COMMAND = (
    *("debug", "write-pyc", "collection", "search-root", "no-dedupe"),
    *("version", "print-completion-script", "list-agent-keys"),  # these exit without running the command
)

# A command's option, and the one that it needs.
NEEDS = {
    "db.import": {"passfile": "url", "one-way": "url"},
    "db.restore": {"remove": "into", "no-backup": "to"},
}
# A command's option, and those that it overrides.
EXCLUDES: dict[str, dict[str, tuple[str, ...]]] = {
    "deploy": dict.fromkeys(("ref", "source"), ("release", "resume")),
    "dashboard": {"grafana": ("port",)},
    "db.restore": {
        "into": ("resume", "back", "no-backup"),
        "remove": ("to",),
        "app": ("all-apps", "resume", "back", "no-backup"),
    },
    "recover": {"database-only": ("revision",)},
}


class StrictProgram(Program):
    def parse_tasks(self) -> None:
        """Takes `--dry` out first. Invoke would read it as an operand, or as another option's value."""
        tokens = self.core.unparsed
        if {*DRY} & {*tokens} and any(map(self._is_command, tokens)):
            self.core.unparsed = [token for token in tokens if token not in DRY]
            self.args.dry.value = True
        if "environment" in self.args:
            names = [token.partition("=")[0] for token in tokens]
            if self.args.environment.got_value + names.count("--environment") > 1:
                raise _exit(SettingsError("--environment is given more than once.", hint="Keep one."))
        super().parse_tasks()

    def update_config(self, *args: Any, **kwargs: Any) -> None:
        """Invoke's last step before the commands. Help, lists and completion have exited by now."""
        commands = [context for context in self.tasks if self._is_command(str(context.name))]
        try:
            if commands:
                self._check_program_options(str(commands[0].name))
            for command in commands:
                _check_command(command)
            super().update_config(*args, **kwargs)
            if source := self._dry_source():
                for command in commands:
                    _set_dry_run(command, source)
        except SettingsError as error:
            raise _exit(error) from None

    def _is_command(self, name: str) -> bool:
        """False also for the other tasks of an operator's own fabfile."""
        names = self.collection.task_names
        is_known = name in names or any(name in aliases for aliases in names.values())
        return is_known and isinstance(self.collection[name], Task)

    def _check_program_options(self, command: str) -> None:
        for name, option in self.args.items():
            if not option.got_value or {*option.names} & {*ANYWHERE}:
                continue
            flags = " or ".join(map(to_flag, sorted(option.names, key=len, reverse=True)))
            if name not in BEFORE_COMMAND:
                raise SettingsError(f"{command} has no option {flags}.", hint=_help_hint(command))
            if self.core_via_tasks.args[name].got_value:
                raise SettingsError(
                    f"{command} has no option {flags}.", hint=f"Omit it, or put it before {command}."
                )
        if self.core.remainder:
            raise SettingsError(
                f"{command} takes nothing after `--`, but got {self.core.remainder!r}.",
                hint=_help_hint(command),
            )

    def _dry_source(self) -> str | None:
        """The option or setting that asks for a dry run."""
        if self.args.dry.value:
            return "--dry"
        for name in DRY_VARIABLES:
            if os.environ.get(name, "") not in ("", "0"):  # Invoke's rule for booleans
                return name
        self.config.load_shell_env()
        return "run.dry in the configuration of Invoke or Fabric" if self.config.run.dry else None


def short_name(command: str) -> str:
    """A group's default command is typed as the group: `volumes`, not `volumes.show`."""
    return command.removesuffix(".show").removesuffix(".generate")


def unknown_option(command: Any) -> str | None:
    """An option that Invoke took for one of the command's operands."""
    operands = (str(operand.value) for operand in command.positional_args)
    return next((operand for operand in operands if operand.startswith("-")), None)


def _check_command(command: Any) -> None:
    name = command.name
    if option := unknown_option(command):
        raise SettingsError(f"{name} has no option {option}.", hint=_help_hint(name))
    given = {key: argument for key, argument in command.args.items() if argument.got_value}

    def label(key: str) -> str:
        return key.upper() if command.args[key].positional or key == "url" else f"--{key}"

    for key, argument in given.items():
        # An unset shell variable must not select the default, which is often every host.
        if argument.value == "":
            raise SettingsError(f"{label(key)} of {name} is empty.", hint="Give it a value, or omit it.")
        if (needed := NEEDS.get(name, {}).get(key)) and needed not in given:
            raise SettingsError(f"{label(key)} needs {label(needed)}.", hint=_help_hint(name))
        for other in EXCLUDES.get(name, {}).get(key, ()):
            if other in given:
                raise SettingsError(
                    f"{label(key)} and {label(other)} are mutually exclusive.", hint="Remove one of them."
                )


def _set_dry_run(command: Any, source: str) -> None:
    if "dry-run" not in command.args:
        raise SettingsError(
            f"{short_name(command.name)} has no dry run, but {source} asks for one. Nothing was changed.",
            hint="Remove that to run the command.",
        )
    command.args["dry-run"].value = True


def _help_hint(command: str) -> str:
    return f"`bulkhead {short_name(command)} --help` lists its options."


def _exit(error: SettingsError) -> Exit:
    return Exit(f"Error: {error}", code=error.exit_code)


def make_fab_strict() -> None:
    """Applies the same checks to a running `fab`. It has no hook between loading a fabfile and parsing."""
    fab = getattr(sys.modules.get("fabric.main"), "program", None)
    if fab is not None and not isinstance(fab, StrictProgram):
        fab.__class__ = type("StrictFab", (StrictProgram, type(fab)), {})
