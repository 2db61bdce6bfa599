"""Errors that operators see, with their exit codes (docs/everyday.md#how-commands-work lists them)."""

import re

# Control characters other than tab and line feed, and bidirectional overrides.
_CONTROL = re.compile("[\x00-\x08\x0b-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069]")


def escaped(text: str) -> str:
    """The lines with escapes such as \\x1b for characters that a terminal would interpret."""
    return _CONTROL.sub(lambda match: match[0].encode("unicode_escape").decode(), text.replace("\r\n", "\n"))


class Error(Exception):
    """`message` says what happened and where; `hint` says what to run or change."""

    exit_code = 4

    def __init__(self, message: str, *, hint: str = "") -> None:
        message, hint = escaped(message), escaped(hint)  # they may quote the output of a build or a release
        super().__init__(message)
        self.message = message
        self.reason = message  # the message without the host's name
        self.hint = hint

    def __str__(self) -> str:
        return f"{self.message}\n  {self.hint}" if self.hint else self.message


class SettingsError(Error):
    """The command line, the inventory or a user's file is wrong. Nothing was changed."""

    exit_code = 2


class ForbiddenError(SettingsError):
    """A host refuses a command, because of the role of the operator's key."""


class RefusedError(Error):
    """A precondition failed, or the operator declined. Nothing was changed."""

    exit_code = 3


class NoReleaseError(RefusedError):
    """The operation acts on the live release, and nothing has been deployed yet."""


class FailedError(Error):
    """The operation started and failed; the message gives the current state."""

    exit_code = 4


class RolledBackError(FailedError):
    """A deploy failed, and every host is back on its previous release."""

    exit_code = 7


class PartialError(FailedError):
    """The release is live, but not on every host, or a step after the rollout has failed."""


class HeldError(FailedError):
    """A deploy failed and stopped without a rollback (`--on-failure hold`): hosts run different releases."""

    exit_code = 8


class HostError(FailedError):
    """A failure on one host; `host` is its inventory name."""

    def __init__(self, host: str, message: str, *, hint: str = "") -> None:
        super().__init__(f"{host}: {message}", hint=hint)
        self.host = host
        self.reason = escaped(message)


class UnreachableError(HostError):
    """No SSH session with the host: it is down, partitioned, or rejects this user."""


class LateError(UnreachableError):
    """The host did not respond in time: it is down or busy."""

    def __init__(self, host: str, seconds: float) -> None:
        super().__init__(host, f"no response within {seconds:g} s.")
        self.seconds = seconds


class CutOffError(UnreachableError):
    """The session was lost while a command ran; the command may still be running."""


class UntrustedHostError(UnreachableError):
    """The host's key differs from the one on record. Nothing was sent to the host."""

    exit_code = 2


class CommandError(HostError):
    """A command on a host exited with a code other than 0."""

    def __init__(self, host: str, command: str, code: int, output: str, *, hint: str = "") -> None:
        lines = [line for line in output.strip().splitlines() if line.strip()][-5:]
        shown = "".join(f"\n    {line}" for line in lines) or "\n    (no output)"
        super().__init__(host, f"`{command}` exited with code {code}:{shown}", hint=hint)
        self.command = command
        self.code = code
        self.output = output


class TimedOutError(HostError):
    """A command on a host did not finish in time; it may still be running."""


class LostError(FailedError):
    """The lease was not renewed in time: another operation may hold the environment's lock."""


class NewerError(HostError):
    """A newer Bulkhead has changed the host, and this one would misread its data."""

    exit_code = 3


class OvertakenError(HostError):
    """The host has already seen a later operation."""


# After any of these, this operation must not change any host.
FATAL = (LostError, OvertakenError, NewerError)


class CancelledError(Error):
    """Ctrl-C; the message gives the current state."""

    exit_code = 130
