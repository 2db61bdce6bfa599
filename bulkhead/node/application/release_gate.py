"""The release gate of the pools' Gunicorn workers (gunicorn_worker.py, asgi_worker.py).

A new release starts beside the old one on the same listening socket. A plain worker would serve real requests
immediately, ready or not. These workers listen only on their private readiness socket until the `current`
link points to their release. They stop listening when another release has taken over, and can start again.
"""

from __future__ import annotations

import contextlib
import importlib
import os
import signal
import sys
from collections.abc import Iterable
from pathlib import Path
from typing import Any

from gunicorn import __version__

from bulkhead.node.application.gates import ACCEPTING, CONSUMER, LOADED, NEXT, PAUSED, USE_NEXT

FIRST_VERSION = 27
PRIVATE_SOCKET = ".ready.sock"
POLL_SECONDS = 0.05  # during a switch. Otherwise once a second, and before each connection
RUNTIME = Path(os.environ["RUNTIME_DIRECTORY"])

# Older workers have most of the hooks, but a stop takes them up to the drain deadline, and they can lose a
# late request.
if int(__version__.partition(".")[0]) < FIRST_VERSION:
    raise RuntimeError(
        f"gunicorn {__version__} is too old for the release gate: lock gunicorn {FIRST_VERSION} or newer in "
        "the application's requirements and deploy again"
    )


def require_hooks(worker: type, *hooks: str) -> None:
    """Rejects a Gunicorn that lacks one of the hooks, because the gate would silently stop working."""
    for hook in hooks:
        if not hasattr(worker, hook):
            raise RuntimeError(
                f"gunicorn {__version__} does not work with the release gate (its {worker.__name__} has no "
                f"{hook}): lock another version in the application's requirements and deploy again"
            )


def divide(listeners: Iterable[Any]) -> tuple[list[Any], list[Any]]:
    """The private readiness socket, and the pool's socket that all releases share."""
    private: list[Any] = []
    shared: list[Any] = []
    for listener in listeners:
        (private if listener.getsockname().endswith(PRIVATE_SOCKET) else shared).append(listener)
    return private, shared


class Gate:
    """Whether this process may accept connections on the shared socket."""

    def __init__(self, log: Any) -> None:
        self.is_open = False
        self._log = log
        if (RUNTIME.parent / PAUSED).exists():
            _warm_up()
        (RUNTIME / LOADED).touch()

    @property
    def is_switching(self) -> bool:
        """Whether to poll fast. A process that opens late would leave its share of the requests waiting."""
        return not self.is_open or (RUNTIME.parent / CONSUMER).exists()

    def update(self) -> bool:
        serving, mark = _serving(), RUNTIME / ACCEPTING
        # It closes only once its successor accepts, so that no request waits.
        is_open = serving == RUNTIME or (self.is_open and not (serving / ACCEPTING).exists())
        if serving == RUNTIME and not mark.exists():
            mark.touch()
        elif not is_open:
            mark.unlink(missing_ok=True)
        if is_open != self.is_open:
            state = "takes requests" if is_open else "stands by"
            self._log.info("Release %s %s", os.environ["RELEASE_ID"], state)
        self.is_open = is_open
        return is_open


def _warm_up() -> None:
    """Loads the views and the bucket's client. Otherwise a request would, after waiting for the migration."""
    if urls := sys.modules.get("django.urls"):
        with contextlib.suppress(Exception):  # it recurs at first use, unless the migration cures it
            _ = urls.get_resolver().url_patterns
            storage = importlib.import_module("django.core.files.storage").default_storage
            if hasattr(storage, "load_client"):  # bulkhead_storage.Storage
                storage.load_client()


def _serving() -> Path:
    """The runtime directory of the instance that is to get this pool's requests."""
    try:
        release = os.path.basename(os.readlink(os.environ["RELEASE_CURRENT"]))
    except FileNotFoundError:
        release = ""
    suffix = NEXT if (RUNTIME.parent / USE_NEXT).exists() else ""
    return RUNTIME.with_name(f"{RUNTIME.name.partition('@')[0]}@{release}{suffix}")


def retired_mark(pid: int) -> Path:
    return RUNTIME / f"retired-{pid}"


def retire(worker: Any) -> None:
    """Starts a replacement for this worker, which then only finishes its requests."""
    retired_mark(worker.pid).touch()
    os.kill(worker.ppid, signal.SIGTTIN)  # add a worker


def replace_retired(arbiter: Any, worker: Any) -> None:
    """Runs in the master when a worker exits. Keeps the configured number, not counting retiring ones."""
    retired_mark(worker.pid).unlink(missing_ok=True)
    arbiter.num_workers = arbiter.cfg.workers + len(list(RUNTIME.glob("retired-*")))
