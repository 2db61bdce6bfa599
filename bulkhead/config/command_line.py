"""Command lines for hints."""

from dataclasses import dataclass


@dataclass(frozen=True)
class CommandLine:
    """Builds the line of a command that takes --app: `command_line("deploy", "--resume")`."""

    application: str = ""  # empty if the command needs no --app

    def __call__(self, command: str, *arguments: str) -> str:
        """The arguments are shell text."""
        option = ("--app", self.application) if self.application else ()
        return " ".join(("bulkhead", command, *option, *arguments))

    def of(self, operation: str) -> str:
        """The line of an operation, as the lock and the ledger name it."""
        arguments = operation.split(" ")
        end = 3 if arguments[0] == "--environment" else 1
        return self(" ".join(arguments[:end]), *arguments[end:])


WITHOUT_APP = CommandLine()
