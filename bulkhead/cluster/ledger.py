"""The ledger of operations: who ran what and when, and each completed step.

Each step is written when it is done, so the ledger also shows how far an interrupted operation got. Entries
are lines of JSON beside the releases. While an operation holds the environment's lock, they also go to etcd,
where all operators can read them (`bulkhead ledger`).
"""

import contextlib
import getpass
import json
import math
import queue
import socket
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from functools import partial
from pathlib import Path
from typing import Any, Protocol

from bulkhead.cluster import etcd
from bulkhead.cluster.etcd import Call, Etcd
from bulkhead.config.inventory import Inventory, store_of
from bulkhead.errors import Error, RefusedError
from bulkhead.node.databases.ledger import KEPT
from bulkhead.node.etcd_gateway import decode, encode, end_of
from bulkhead.node.waiting import poll_until

FILE = "operations.jsonl"
PREFIX = f"{etcd.PREFIX}ledger/"
END_SECONDS = 20
RETRY_SECONDS = 1.0
# Recorded before the action itself, so that the next operation can tell whose drain it is, which release may
# run, and which data a restore has replaced.
AHEAD = ("draining", "starting", "stopping", "cloning", "returning")


def who() -> str:
    """The operator, as user@machine."""
    return f"{getpass.getuser()}@{socket.gethostname()}"


class Record(Protocol):
    def __call__(self, event: str, **fields: Any) -> None: ...


@contextmanager
def record(inventory: Inventory, operation: str, **plan: Any) -> Iterator[Record]:
    """Records the start of an operation, its events and its end. Raises an error if the start cannot be
    written, but ignores later write errors, so that the operation can finish."""
    started = time.time()
    write(inventory, operation, "began", **plan)

    def note(event: str, **fields: Any) -> None:
        with contextlib.suppress(RefusedError):
            write(inventory, operation, event, **fields)

    try:
        yield note
    except BaseException as error:
        note("ended", result=type(error).__name__, said=str(error), seconds=round(time.time() - started, 1))
        raise
    note("ended", result="done", seconds=round(time.time() - started, 1))


def nothing_to_do(inventory: Inventory, operation: str, **plan: Any) -> None:
    """Records that the operation had nothing to do. This closes an earlier one that was left open."""
    write(inventory, operation, "ended", result="done", seconds=0, **plan)


def write(inventory: Inventory, operation: str, event: str, **fields: Any) -> None:
    entry = {
        "operation": operation,
        "environment": inventory.environment_name,
        "at": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime()),
        "by": who(),
        "event": event,
        **({"application": inventory.application_name} if inventory.whole and inventory.has_several else {}),
        **({"suffix": inventory.suffix} if inventory.suffix else {}),
        **fields,
    }
    file = store_of(inventory) / FILE
    try:
        file.parent.mkdir(parents=True, exist_ok=True)
        with file.open("a") as lines:
            lines.write(json.dumps(entry) + "\n")
    except OSError as error:
        refused = RefusedError(
            f"Cannot write the ledger {file} ({error.strerror}).",
            hint="Free space there, or set release_store in the inventory.",
        )
        if event != "began":  # an operation that cannot start leaves no entry in etcd
            _put(entry)
        raise refused from None
    _put(entry)


def written_in(store: Path) -> Iterator[dict[str, Any]]:
    """The entries of this machine's file, oldest first. Skips lines that a full disk cut off."""
    file = store / FILE
    for line in file.read_text().splitlines() if file.exists() else []:
        with contextlib.suppress(ValueError):
            yield json.loads(line)


def _put(entry: dict[str, Any]) -> None:
    shared = _shared.get()
    if shared is not None:
        shared.put(entry)


# --- the copy in etcd ---------------------------------------------------------------------------------------


def key_of(revision: int, number: int | None = None) -> str:
    """The key of an operation or one of its entries. Keys sort in the order of events."""
    operation = f"{PREFIX}{revision:020}/"
    return operation if number is None else f"{operation}{number:06}"


class Shared:
    """Writes entries to etcd from its own thread, so that steps do not wait for it.

    Only the first entry and those of AHEAD are waited for, so that there is always a trace of the operation.
    While etcd is down, entries queue up. At the end they have END_SECONDS; later ones are only in the file.
    """

    def __init__(self, store: Etcd, revision: int) -> None:
        self._store = store
        self._revision = revision
        self._waiting: queue.SimpleQueue[tuple[dict[str, Any], threading.Event] | None] = queue.SimpleQueue()
        self._first_written = threading.Event()
        self._thread = threading.Thread(target=self._write, daemon=True)
        self._thread.start()

    def put(self, entry: dict[str, Any]) -> None:
        written = threading.Event()
        self._waiting.put((entry, written))
        (written if entry["event"] in AHEAD else self._first_written).wait(END_SECONDS)

    def close(self) -> bool:
        """Whether all entries were written."""
        self._waiting.put(None)
        self._thread.join(END_SECONDS)
        return not self._thread.is_alive()

    def _write(self) -> None:
        number = 0
        while batch := self._next_batch():
            puts: list[Call] = []
            for entry, _ in batch:
                number += 1
                key = encode(key_of(self._revision, number))
                puts.append(("kv/put", {"key": key, "value": encode(json.dumps(entry))}))
            # Retries forever: close() limits the wait to END_SECONDS.
            poll_until(partial(self._try, *puts), seconds=math.inf, poll_seconds=RETRY_SECONDS)
            self._first_written.set()
            for _, written in batch:
                written.set()
        if number:
            self._prune()

    def _next_batch(self) -> list[tuple[dict[str, Any], threading.Event]]:
        """Waits for entries and returns all of them, or none at the end. One request for several entries is
        faster, because a request to etcd takes longer than most steps."""
        batch = []
        while (pending := self._waiting.get()) is not None:
            batch.append(pending)
            if self._waiting.empty():
                return batch
        if batch:
            self._waiting.put(None)  # ends the next call
        return batch

    def _try(self, *calls: Call) -> bool:
        try:
            self._store.calls(*calls)
        except Error:
            return False
        return True

    def _prune(self) -> None:
        with contextlib.suppress(Error):
            operations = list(read(self._store, keys_only=True))
            if len(operations) > KEPT:
                end = key_of(operations[-KEPT])
                self._store.calls(
                    ("kv/deleterange", {"key": encode(PREFIX), "range_end": encode(end)}),
                )


def read(store: Etcd, *, keys_only: bool = False) -> dict[int, list[dict[str, Any]]]:
    """The entries of each operation, by the revision of its lock, oldest first."""
    request = {"key": encode(PREFIX), "range_end": encode(end_of(PREFIX)), "keys_only": keys_only}
    (response,) = store.calls(("kv/range", request))
    operations: dict[int, list[dict[str, Any]]] = {}
    for pair in response.get("kvs", []):
        operation = int(decode(pair["key"]).removeprefix(PREFIX).partition("/")[0])
        operations.setdefault(operation, [])
        if not keys_only:
            operations[operation].append(json.loads(decode(pair["value"])))
    return operations


@contextmanager
def shared(store: Etcd, revision: int) -> Iterator[None]:
    """Also writes entries to etcd, within this context."""
    mirror = Shared(store, revision)
    token = _shared.set(mirror)
    try:
        yield
    finally:
        _shared.reset(token)
        if not mirror.close():
            print(f"etcd did not store the complete ledger of this operation. {FILE} on this machine has it.")


_shared: ContextVar[Shared | None] = ContextVar("shared", default=None)
