"""Runs the application's own commands: as its user, in a release, with the service's environment."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import IO, Any, TextIO

from bulkhead.node.app_check import loader
from bulkhead.node.errors import Refusal
from bulkhead.node.instance import command_line
from bulkhead.node.release import marks, settings
from bulkhead.node.release.host import ApplicationHost

OUTPUT_SECONDS = 5
CHECK_SECONDS = 120
STARTUP = Path(__file__).parents[1] / "schema" / "startup"


def as_application(
    node: ApplicationHost, release: str, *, staged: bool = True, own: settings.Settings | None = None
) -> dict[str, Any]:
    """The subprocess arguments that run a command as the application. `own` replaces its settings."""
    node.require(release)
    tree = node.releases / release
    files = settings.environments(node, own or settings.of_release(node, release, staged=staged))
    files[settings.DIRECT].pop(settings.LEASE_PASSWORD, None)
    return {
        "env": {
            # As the services have them (roles/release/templates/sandbox.conf.j2).
            "PATH": f"{tree}/venv/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
            "TMPDIR": "/var/tmp",  # noqa: S108 - /tmp is in memory
            "LANG": "C.UTF-8",
            "HOME": "/nonexistent",
            "RELEASE_ID": release,
            **files[settings.ENVIRONMENT],
            # Settings that differ for commands (role release).
            **files[settings.DIRECT],
        },
        "cwd": tree / "app",
        "user": node.user,
        "group": node.user,
        "extra_groups": node.groups,
        "umask": 0o027,
    }


def hooked(environment: Mapping[str, str]) -> dict[str, str]:
    """The environment in which Django's `migrate` knows what deploys have kept (ADR 55)."""
    path = os.pathsep.join(filter(None, (str(STARTUP), environment.get("PYTHONPATH"))))
    return {**environment, "PYTHONPATH": path, "BULKHEAD_MIGRATION_HOOK": str(STARTUP)}


def for_command(node: ApplicationHost, release: str | None) -> dict[str, Any]:
    """The subprocess arguments for an operator's command in the current release, or in a staged one."""
    if not release and marks.load(node, marks.PENDING):
        raise Refusal("this host has missed a deploy, and has not caught up yet; run: bulkhead status")
    release = release or node.current
    if release is None:
        hint = command_line("deploy")
        raise Refusal(f"no release is in service here, so no command can run in it; run: {hint}")
    options = as_application(node, release, staged=release != node.current)
    return options | {"env": hooked(options["env"])}


def run(node: ApplicationHost, arguments: Sequence[str], release: str | None = None) -> int:
    """Runs an operator's command, and returns its exit code."""
    options = for_command(node, release)
    if terminal := os.environ.get("TERM"):
        options["env"] = {"TERM": terminal, **options["env"]}
    try:
        return subprocess.run(arguments, **options, check=False).returncode
    except (FileNotFoundError, PermissionError) as error:
        release = release or node.current
        raise Refusal(f"{arguments[0]} cannot be run in release {release}: {error.strerror}") from None


def check(node: ApplicationHost, release: str, entry: str, request: Mapping[str, Any]) -> None:
    """Prints the problems of the settings that this entry point loads.

    `request` has the `settings` to try and the facts of the `cluster`.
    """
    own = request["settings"]
    facts = {"cluster": request["cluster"], "secrets": list(own["secrets"]), "extras": request.get("extras")}
    try:
        result = subprocess.run(
            ["python", "-"],
            **as_application(node, release, own=own),
            input=loader.program("run", entry, facts).encode(),
            timeout=CHECK_SECONDS,
            check=False,
        )
    except subprocess.TimeoutExpired:
        raise Refusal(f"{entry} did not load within {CHECK_SECONDS} s") from None
    if result.returncode:
        raise Refusal(f"{entry} does not load, see above")


def after(node: ApplicationHost, release: str, arguments: Sequence[str]) -> None:
    """Once per deploy, after the last host has switched."""
    options = as_application(node, release)
    options["env"] = hooked(options["env"])
    label = f"{' '.join(arguments)} of release {release}"
    complete(node, arguments, options, label, "no host was rolled back")


def complete(
    node: ApplicationHost,
    command: Sequence[str],
    options: Mapping[str, Any],
    label: str,
    consequence: str,
    clock_start: Callable[[], float] = lambda: 0.0,
) -> None:
    """Runs the command to completion, even if the caller is gone. `clock_start` may postpone the deadline."""
    started = time.time()
    # An interrupted migration is worse than an unattended one, so ignore Ctrl-C and a closed terminal. Only
    # the deadline stops it.
    for number in (signal.SIGINT, signal.SIGHUP):
        signal.signal(number, signal.SIG_IGN)
    with subprocess.Popen(
        command,
        **options,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        errors="replace",
        start_new_session=True,  # so that the deadline also stops a script's commands
    ) as process:
        relays = [
            threading.Thread(target=_relay, args=streams)
            for streams in ((process.stdout, sys.stdout), (process.stderr, sys.stderr))
        ]
        for thread in relays:
            thread.start()
        try:
            while (code := process.poll()) is None:
                if time.time() > max(started, clock_start()) + node.migrate_deadline_seconds:
                    os.killpg(process.pid, signal.SIGKILL)
                    raise Refusal(
                        f"{label} took over {node.migrate_deadline_seconds} s and was stopped; {consequence}"
                    )
                time.sleep(0.02)
        finally:
            # Its child processes may outlive it and hold its output open.
            for thread in relays:
                thread.join(OUTPUT_SECONDS)
    if code == -signal.SIGKILL:
        raise Refusal(f"{label} was killed, probably out of memory; {consequence}; run: bulkhead status")
    if code:
        raise Refusal(f"{label} exited with {code}, see above; {consequence}")


def _relay(source: IO[str], target: TextIO) -> None:
    """Relays output. A migration that wrote directly to a disconnected caller would be killed."""
    for line in source:
        target.write(line)
        target.flush()
