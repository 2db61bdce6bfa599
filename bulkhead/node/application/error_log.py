"""Sends unhandled exceptions of requests and tasks to the journal, whatever the application's LOGGING says.

During a request or task, log records that the application writes to standard output or error become single
journal entries with their level, release and request id. Its own record of an unhandled exception would be a
duplicate there, and is left out. Other handlers, such as mail, files and Sentry, get every record.

Django replaces handlers whenever it is configured, so this extends the classes of `logging` instead.
"""

from __future__ import annotations

import contextlib
import logging
import os
import re
import socket
import sys
import traceback
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Any

JOURNAL_SOCKET = "/run/systemd/journal/socket"
SEND_SECONDS = 1.0
MAX_BYTES = 100_000  # a datagram holds about 200 kB
ERROR, DEBUG = 3, 7
OUTCOMES = "bulkhead-tasks"  # the identifier of entries for deploys, before the application's suffix
PRIORITIES = ((logging.CRITICAL, 2), (logging.ERROR, ERROR), (logging.WARNING, 4), (logging.INFO, 6))
JOURNAL_HANDLERS = ("JournalHandler", "JournaldLogHandler")  # of systemd-python and cysystemd
CELERY_LOGGER = "celery.app.trace"  # it logs a copy of an exception that cannot be pickled
# A segment of a path that may be a secret, as in a link to reset a password: it is long, and mixes digits and
# letters, or cases. Percent escapes do not count. HAProxy's logs use it too.
TOKEN = re.compile("/(?=[^/]{20})[^/]*((?<!%)(?<!%.)[0-9][A-Za-z]|[a-z][A-Z])[^/]*")
MASK = "/*"


@dataclass
class Work:
    """A request or a task."""

    title: str
    request_id: str = ""
    task_id: str = ""
    queries: int = 0  # see query_count.py
    query_seconds: float = 0.0
    logged: list[BaseException] = field(default_factory=list)  # their tracebacks are in the journal
    unhandled: list[BaseException] = field(default_factory=list)

    def fields(self) -> dict[str, str]:
        release = os.environ.get("RELEASE_ID", "")
        return {"REQUEST_ID": self.request_id, "TASK_ID": self.task_id, "RELEASE_ID": release}


current: ContextVar[Work | None] = ContextVar("bulkhead_work", default=None)


def request_title(method: str, path: str) -> str:
    return f"{method} {TOKEN.sub(MASK, path)}"


def report(error: BaseException | None) -> None:
    """Logs an exception that aborted the current request or task, unless it is already logged."""
    work = current.get()
    if work is None or error is None:
        return
    work.unhandled.append(error)
    if _contains(work.logged, error):
        return
    work.logged.append(error)
    lines = traceback.format_exception(type(error), error, error.__traceback__)
    message = f"Unhandled exception in {work.title}\n{''.join(lines).rstrip()}"
    if len(message) > MAX_BYTES // 2:
        message = f"{message[: MAX_BYTES // 8]}\n[...]\n{message[-MAX_BYTES // 8 :]}"
    if not send(message, ERROR, work.fields()):
        labels = " ".join(f"{name}={value}" for name, value in work.fields().items() if value)
        with contextlib.suppress(OSError):
            os.write(2, f"{message}\n{labels}\n".encode(errors="backslashreplace"))


def install() -> None:
    """Call it once in each worker, after the application is loaded."""
    handle, emit = logging.Handler.handle, logging.StreamHandler.emit

    def handle_once(handler: logging.Handler, record: logging.LogRecord) -> Any:
        # The first handler stores this in the record, because a QueueHandler passes it to another thread.
        _, is_duplicate = vars(record).setdefault("_bulkhead", _describe(record))
        return False if is_duplicate and _writes_to_journal(handler) else handle(handler, record)

    def emit_with_fields(handler: Any, record: logging.LogRecord) -> None:
        fields, _ = vars(record).get("_bulkhead", (None, False))
        if not (fields and _is_journal(handler.stream) and _send_record(handler, record, fields)):
            emit(handler, record)

    logging.Handler.handle = handle_once  # type: ignore[method-assign,assignment]  # logging has no hook
    logging.StreamHandler.emit = emit_with_fields  # type: ignore[method-assign,assignment]  # no hook here
    if "django" in sys.modules:
        from django.core.signals import got_request_exception

        got_request_exception.connect(lambda **_: report(sys.exc_info()[1]), weak=False)


def _describe(record: logging.LogRecord) -> tuple[dict[str, str] | None, bool]:
    """The record's journal fields, and whether it repeats an unhandled exception."""
    work = current.get()
    if work is None:
        return None, False
    error = _exception_of(record)
    from_celery = bool(work.unhandled) and record.name == CELERY_LOGGER
    return work.fields(), error is not None and (from_celery or _contains(work.unhandled, error))


def _exception_of(record: logging.LogRecord) -> BaseException | None:
    return record.exc_info[1] if isinstance(record.exc_info, tuple) else None


def _contains(errors: list[BaseException], error: BaseException) -> bool:
    return any(other is error for other in errors)


def _writes_to_journal(handler: logging.Handler) -> bool:
    return (
        _is_journal(getattr(handler, "stream", None))
        or type(handler).__name__ in JOURNAL_HANDLERS
        or getattr(handler, "address", None) == "/dev/log"
    )


def _is_journal(stream: Any) -> bool:
    try:
        status = os.fstat(stream.fileno())
    except (AttributeError, OSError, TypeError, ValueError):
        return False
    return os.environ.get("JOURNAL_STREAM") == f"{status.st_dev}:{status.st_ino}"


def _send_record(handler: logging.Handler, record: logging.LogRecord, fields: dict[str, str]) -> bool:
    try:
        message = handler.format(record)
    except Exception:  # the handler's own emit() reports it
        return False
    priority = next((priority for level, priority in PRIORITIES if record.levelno >= level), DEBUG)
    if not send(message, priority, fields):
        return False
    work, error = current.get(), _exception_of(record)
    if work is not None and error is not None and priority <= ERROR and "Traceback" in message:
        work.logged[:] = [*work.logged[-9:], error]  # bounded, because tracebacks keep their frames alive
    return True


def send(message: str, priority: int, fields: dict[str, str]) -> bool:
    """Sends one entry in the journal's native protocol. Returns whether the journal accepted it."""
    entry = {"MESSAGE": message, "PRIORITY": str(priority), **fields}
    values = {name: text.encode(errors="backslashreplace") for name, text in entry.items() if text}
    datagram = b"".join(
        b"%s\n%s%s\n" % (name.encode(), len(value).to_bytes(8, "little"), value)
        for name, value in values.items()
    )
    if len(datagram) > MAX_BYTES or "JOURNAL_STREAM" not in os.environ:
        return False
    try:
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as journal:
            journal.settimeout(SEND_SECONDS)
            journal.connect(JOURNAL_SOCKET)
            journal.send(datagram)
    except OSError:
        return False
    return True
