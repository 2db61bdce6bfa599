"""The arguments of `bulkhead drain` and `bulkhead undrain`."""

from dataclasses import dataclass

from bulkhead.config.command_line import WITHOUT_APP, CommandLine


@dataclass(frozen=True)
class DrainRequest:
    host: str
    pool: str | None = None
    last: bool = False
    without_lock: str | None = None
    yes: bool = False
    dry_run: bool = False


def command_line(operation: str, request: DrainRequest, build: CommandLine = WITHOUT_APP) -> str:
    """Returns the command line for this host and pool. `operation` is drain or undrain."""
    return build(operation, request.host, *(("--pool", request.pool) if request.pool else ()))
