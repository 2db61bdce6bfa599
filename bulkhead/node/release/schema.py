"""Analyses and changes the database's schema for a release, by running node/schema in its Python (ADR 55)."""

from __future__ import annotations

import contextlib
import fcntl
import hashlib
import json
import os
import re
import subprocess
import sys
import time
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from bulkhead.node.errors import Busy, Refusal
from bulkhead.node.files import replace
from bulkhead.node.release import application, settings
from bulkhead.node.release.host import ApplicationHost
from bulkhead.node.schema import gate
from bulkhead.node.schema.gate import Gate
from bulkhead.node.schema.plan import UNKNOWN, SchemaPlan

SHAPE = "models.json"  # in a release: the cached description of its models
RESPONSE_SECONDS = 300
START_SECONDS = 30  # await_gate waits this long for `migrate` to start
GRACE_SECONDS = 3  # and this long before it believes a result that is older than itself
_LOAD = "import json, sys; from sitecustomize import load; loader = load('app_check.loader')\n"
RESPOND = _LOAD + (
    "request = json.load(sys.stdin)\n"
    "loader.print_and_exit(lambda: loader.load(sys.argv[1]) and load('schema.commands').respond(request))"
)
REVERSE = _LOAD + (
    "loader.load(sys.argv[1]) and load('schema.commands').reverse()\n"
    "import os; sys.stdout.flush(); os._exit(0)"  # the application may have started threads
)
# Any other command may be a script, or a management command that calls `migrate`.
NO_MIGRATION = re.compile(
    r"(\S*/)?(true|false|echo|exit|sleep|touch|psql|alembic|flask|yoyo|aerich|dbmate|flyway|sqitch)( .*)?"
    r"|.*(manage\.py|django-admin|-m django) (check|collectstatic|createcachetable|loaddata)( .*)?|"
)


def analyse(
    node: ApplicationHost,
    release: str,
    entry: str,
    *,
    running: Sequence[str],
    migrates: bool,
    own: settings.Settings | None = None,
) -> SchemaPlan:
    """What the database needs so that `release` can serve, while `running` serve now. Changes nothing."""
    if migrates and not may_migrate(node.migrate):
        reason = "the migrate command runs no Django migration" if node.migrate else "`migrate` is not set"
        return SchemaPlan(UNKNOWN, [reason])
    request = {"action": "analyse", "migrates": migrates, **_shapes(node, release, entry, running)}
    response = _query(node, release, entry, request, application.as_application(node, release, own=own))
    if not response:
        return SchemaPlan(UNKNOWN, ["this is not a Django project on PostgreSQL"])
    return SchemaPlan(**response["plan"])


def migrate(
    node: ApplicationHost,
    release: str,
    entry: str,
    *,
    running: Sequence[str],
    migrates: bool,
    paused: bool,
    accept_loss: bool,
) -> None:
    """Does what `analyse` has planned. With `paused`, it waits for `open_gate` before its first change."""
    with _attended(node) as files:
        command = node.migrate if migrates else ["python", "-c", REVERSE, entry]
        if not command:
            return
        options = application.as_application(node, release)
        cached = _cached(node, release, options)
        # For whatever else the command does. A query that waits for a lock blocks every request behind it.
        options["env"] = {"PGOPTIONS": "-c lock_timeout=10s", **application.hooked(options["env"])}
        options["env"][gate.VARIABLE] = str(files.directory)
        seconds = node.migrate_deadline_seconds
        is_django = not migrates or may_migrate(command)
        request = {"migrates": migrates, "paused": paused, "accept_loss": accept_loss, **cached}
        shapes = _shapes(node, release, entry, running if is_django else ())
        # It gives up a little earlier, to name the session that blocks it.
        deadline = time.time() + max(seconds - 10, seconds * 0.7)
        replace(files.request, json.dumps({**request, **shapes, "deadline": deadline}), 0o644)
        replace(files.progress, "", 0o660, options.get("group"))
        started = time.time()

        def clock_start() -> float:
            """The wait for the pause does not shorten the migration's time."""
            return files.decision.stat().st_mtime if files.decision.exists() else started

        label = " ".join(command) if migrates else "the change of the schema"
        try:
            application.complete(
                node, command, options, f"{label} of release {release}", "no host was switched", clock_start
            )
        finally:
            if gate.read(files.decision) == gate.ABORT:
                raise Refusal("the pause was cancelled, so no migration was applied")
        if migrates and is_django and not gate.read(files.progress):
            print(f"Bulkhead saw no Django migration in `{label}`.")


def await_gate(node: ApplicationHost) -> None:
    """Returns when the paused migration waits, or has succeeded without waiting."""
    files, called = gate_of(node), time.time()
    has_started = False
    while True:
        waited = time.time() - called
        if files.is_attended():
            has_started = True
            if gate.read(files.progress) == gate.WAITING:
                return
        elif (result := gate.read(files.result)) and (has_started or waited > GRACE_SECONDS):
            is_recent = files.result.stat().st_mtime > called - START_SECONDS
            files.result.unlink()
            if is_recent and result == gate.SUCCEEDED:
                return
            if is_recent:
                raise Refusal(result)
        elif has_started or waited > START_SECONDS:
            raise Refusal("no migration is waiting for a pause on this host")
        time.sleep(gate.POLL_SECONDS)


def open_gate(node: ApplicationHost) -> None:
    _decide(node, gate.OPEN)


def abort_gate(node: ApplicationHost) -> None:
    _decide(node, gate.ABORT)


def clean_up(
    node: ApplicationHost,
    release: str,
    entry: str,
    *,
    keep: Sequence[str],
    dry_run: bool = False,
    accept_loss: bool = False,
) -> list[str]:
    """Drops what none of the releases `keep` needs, and returns a line for each.

    With `accept_loss`, that includes the columns and tables of migrations that were rolled back.
    """
    request = {"action": "clean_up", "dry_run": dry_run, "accept_loss": accept_loss}
    options = application.as_application(node, release)
    response = _query(node, release, entry, request | _shapes(node, release, entry, keep), options)
    return list(response["lines"]) if response else []


def may_migrate(command: Sequence[str]) -> bool:
    text = re.sub(r"^(\S*/)?(ba)?sh -\w*c ", "", " ".join(command))
    return not all(NO_MIGRATION.fullmatch(part.strip()) for part in re.split(r"(?<!>)[;&|\n]+", text))


def _shapes(node: ApplicationHost, release: str, entry: str, others: Sequence[str]) -> dict[str, Any]:
    """The models of the other releases. None stands for one that does not load: a deploy may be its fix."""
    shapes: list[Any] = []
    for other in sorted(set(others) - {release}):
        try:
            options = application.as_application(node, other, staged=False)
            response = _cached(node, other, options) or _query(
                node, other, entry, {"action": "shape"}, options
            )
            shapes.append(response.get("shape"))
        except Refusal:
            shapes.append(None)
    return {"others": shapes, "with_own": release in others}


def _digest(options: Mapping[str, Any]) -> str:
    """Of all that a release's models depend on: its settings, and the version of this program."""
    return hashlib.sha256(json.dumps([options["env"], __file__], sort_keys=True).encode()).hexdigest()


def _cached(node: ApplicationHost, release: str, options: Mapping[str, Any]) -> dict[str, Any]:
    with contextlib.suppress(OSError, ValueError):
        cached = json.loads((node.releases / release / SHAPE).read_text())
        if cached["digest"] == _digest(options):
            return {"shape": cached["shape"]}
    return {}


def _query(
    node: ApplicationHost, release: str, entry: str, request: Mapping[str, Any], options: Mapping[str, Any]
) -> dict[str, Any]:
    """The response of node/schema/commands.py. Empty unless this is a Django project on PostgreSQL."""
    cached = _cached(node, release, options)
    try:
        result = subprocess.run(
            ["python", "-c", RESPOND, entry],
            **{**options, "env": application.hooked(options["env"])},
            input=json.dumps({**request, **cached}),
            capture_output=True,
            text=True,
            errors="replace",
            timeout=RESPONSE_SECONDS,
            check=False,
        )
    except (subprocess.TimeoutExpired, OSError) as error:
        reason = getattr(error, "strerror", f"no result within {RESPONSE_SECONDS} s")
        raise Refusal(f"release {release} could not inspect the database's schema: {reason}") from None
    if result.returncode:
        sys.stderr.write(result.stderr)
        raise Refusal(f"release {release} could not inspect the database's schema, see above")
    # The application may print while Python starts.
    response: dict[str, Any] = json.loads(result.stdout.splitlines()[-1]) or {}
    if "error" in response:
        raise Refusal(response["error"])
    if response and not cached:
        with contextlib.suppress(OSError):  # a full disk must not stop a rollback
            content = json.dumps({"digest": _digest(options), "shape": response["shape"]})
            replace(node.releases / release / SHAPE, content, 0o600)
    return response


def gate_of(node: ApplicationHost) -> Gate:
    return Gate(node.runtime.with_name(f"bulkhead-migration-{node.runtime.name}"))


def _decide(node: ApplicationHost, decision: str) -> None:
    """The first decision stands."""
    files = gate_of(node)
    if files.is_attended():
        with contextlib.suppress(FileExistsError), files.decision.open("x") as file:
            os.fchmod(file.fileno(), 0o644)
            file.write(decision)


@contextlib.contextmanager
def _attended(node: ApplicationHost) -> Iterator[Gate]:
    """Holds the gate for one migration, and leaves its result for `await_gate`."""
    files = gate_of(node)
    files.directory.mkdir(parents=True, exist_ok=True)
    files.directory.chmod(0o755)
    if files.is_attended():
        raise Busy("another migration is running on this host; wait until it finishes")
    for file in (files.progress, files.decision, files.result):
        file.unlink(missing_ok=True)
    with files.lock.open("w") as lock:
        files.lock.chmod(0o644)
        fcntl.flock(lock, fcntl.LOCK_EX)
        result = "the migration failed"
        try:
            yield files
            result = gate.SUCCEEDED
        except Refusal as refusal:
            result = str(refusal)
            raise
        finally:
            if not files.decision.exists():
                replace(files.result, result, 0o644)
