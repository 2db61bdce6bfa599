"""Runs the release program on a host."""

import shlex

from bulkhead.cluster.lock import Actions
from bulkhead.cluster.ssh_settings import ssh_command
from bulkhead.config.inventory import Host
from bulkhead.operations.releases.failure import failure
from bulkhead.operations.releases.manifest import PROGRAM

START_DEADLINE_SECONDS = 120  # default of the roles gunicorn and celery


def call(actions: Actions, host: Host, command: str, timeout_seconds: float, stdin: str | None = None) -> str:
    """Runs the host's release program (bulkhead/node/release) and returns its output. First waits for any run
    that another controller left behind, which finishes on its own."""
    action, *arguments = shlex.split(command)
    result = PROGRAM.of(host.suffix).run_when_idle(
        actions, host, action, *arguments, input=stdin, seconds=timeout_seconds
    )
    if result.code:
        raise failure(
            host,
            f"`release {action}` failed",
            result,
            action=action,
            hint=f"List its releases: {ssh_command(host)} sudo {PROGRAM.of(host.suffix)} list",
        )
    return result.stdout
