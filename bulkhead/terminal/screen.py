"""Progress lines and prompts."""

import sys
import time

from rich.console import Console

from bulkhead.errors import RefusedError, escaped


def console() -> Console:
    """Standard output: with colours on a terminal, otherwise plain text in 80 columns."""
    return Console(highlight=False, soft_wrap=False)


class Steps:
    """Progress lines for terminals and logs: step number, elapsed time, host, text."""

    def __init__(self, total: int, *, output: Console | None = None) -> None:
        self._total = total
        self._done = 0
        self._started = time.monotonic()
        self._output = output or console()

    @property
    def elapsed_seconds(self) -> float:
        return time.monotonic() - self._started

    def step(self, description: str, *, host: str = "") -> None:
        """Starts the next step."""
        self._done += 1
        self._line(f"[{self._done}/{self._total}]", description, host)

    def note(self, description: str, *, host: str = "") -> None:
        """Adds a line to the current step."""
        self._line("", description, host)

    def _line(self, number: str, text: str, host: str) -> None:
        width = 2 * len(str(self._total)) + 3
        prefix = f"{host}  " if host else ""
        # No wrapping, so that each message stays on one line in a log.
        self._output.print(
            escaped(f"{number:>{width}} {clock(self.elapsed_seconds)}  {prefix}{text}"),
            markup=False,
            soft_wrap=True,
        )


def clock(seconds: float) -> str:
    """Elapsed time as 0:07 or 12:30."""
    minutes, rest = divmod(int(seconds), 60)
    return f"{minutes:>2}:{rest:02}"


def confirm(question: str, *, yes: bool, answer: str = "yes") -> None:
    """Asks the operator to type a word. Anything else raises RefusedError. `yes` skips the prompt."""
    if yes:
        return
    if not sys.stdin.isatty():
        raise RefusedError(
            "This needs a confirmation, but there is no terminal.", hint="To continue without it, add --yes."
        )
    try:
        reply = input(f"{question} Type {answer} to continue: ")
    except EOFError:
        reply = ""
    if reply.strip() != answer:
        raise RefusedError("Not confirmed. Nothing was changed.")
