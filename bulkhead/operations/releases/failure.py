"""Turns a failed program on a host into an error that names the cause. Saves the full output to a file."""

import re
import time
from collections.abc import Sequence
from pathlib import Path

from bulkhead.cluster.connections import Result
from bulkhead.config.inventory import Host, store_of
from bulkhead.config.private_file import replace_private
from bulkhead.errors import HostError, escaped
from bulkhead.node.cause import Cause, find_cause
from bulkhead.operations.releases.old_files import newest_only

# Starts the program's own messages, not the application's.
OWN = re.compile(r"(?:(?:build-)?release|preview): ")
HINT = re.compile(r"  (?=\S)")  # starts its hint, which follows the message and the further indented output
FAILURES = "failures"  # in the release store
KEPT_FILES = 20
LAST_LINES = 12
SHORT_LINES = 3  # output up to this length is shown unchanged


def failure(host: Host, summary: str, result: Result, *, action: str, hint: str = "") -> HostError:
    """Returns the error for `what`, such as "the build failed". `action` is part of the file's name."""
    errors, output = result.stderr.strip("\n"), result.stdout.strip("\n")
    lines = (errors or output or "it printed nothing").splitlines()
    cause = OWN.sub("", "\n".join(lines), count=1) if len(lines) <= SHORT_LINES else str(cause_of(lines))
    everything = f"{output}\n{errors}\n".lstrip("\n")
    if everything.count("\n") > SHORT_LINES and (file := _keep(host, action, everything)):
        cause += f"\n  Full output: {file}"
    return HostError(host.name, f"{summary}: {cause}", hint=hint)


def build_failure(host: Host, summary: str, log: str, *, action: str, hint: str) -> HostError:
    """Like failure(), with the last lines of the step that failed, and then the cause."""
    lines = log.strip("\n").splitlines() or ["it printed nothing"]
    start = max((number for number, line in enumerate(lines) if OWN.match(line)), default=None)
    own = lines if start is None else lines[start:]
    output = own if start is None else [line[4:] for line in own if line.startswith("    ")]
    if not output:
        return failure(host, summary, Result("", "\n".join(own), 1), action=action, hint=hint)
    step = "" if start is None else f": {OWN.sub('', own[0])}"
    last_line = next((line.strip() for line in reversed(output) if line.strip()), "")
    cause = find_cause("\n".join(own)) or Cause(last_line)
    fix = cause.fix or " ".join(line.strip() for line in own if start is not None and HINT.match(line))
    message = [f"{summary}{step}", *(f"    {line}" for line in output[-LAST_LINES:])]
    if file := _keep(host, action, log):
        message.append(f"  Full output: {file}")
    return HostError(host.name, "\n".join([*message, f"  Cause: {Cause(cause.what, fix)}"]), hint=hint)


def cause_of(lines: Sequence[str]) -> Cause:
    """Returns the cause in a program's output, or else the program's own last message."""
    own = [number for number, line in enumerate(lines) if OWN.match(line)]
    last = own[-1] if own else len(lines) - 1
    hint = " ".join(line.strip() for line in lines[last + 1 :] if HINT.match(line))
    cause = find_cause("\n".join(lines)) or Cause(OWN.sub("", lines[last]).strip())
    return Cause(cause.what, cause.fix or hint)


def _keep(host: Host, action: str, output: str) -> Path | None:
    """Saves the output and returns its file, or None if writing fails. The output may contain a secret, so
    only the owner can read the file."""
    folder = store_of(host) / FAILURES
    stamp = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
    file = folder / f"{stamp}-{host.name}-{action}.txt"
    try:
        folder.mkdir(parents=True, exist_ok=True)
        replace_private(file, escaped(output))
        newest_only(folder, "*.txt", KEPT_FILES)
    except OSError:
        return None
    return file
