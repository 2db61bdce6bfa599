"""Collector for the environment's lock and ledger."""

from __future__ import annotations

import calendar
import json
import re
import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from bulkhead.node.databases import ledger
from bulkhead.node.etcd_gateway import Gateway, decode
from bulkhead.node.files import PKI
from bulkhead.node.metrics.gauges import Sample, gauge
from bulkhead.node.probing import LIMIT, Settings

RECENT = 20  # operations
SUMMARY_CHARACTERS = 80
# The commands under which a host may be down.
REBOOTING = re.compile(r"patch|drill|(host|cloud)\..+|(db|lb)\.restart")

Entry = Mapping[str, Any]


@dataclass
class Operation:
    first: Entry
    last: Entry
    host: str = ""  # that the latest of its steps has named

    def targets(self) -> list[str]:
        """Also the next host of a rolling operation, which may be down before the monitors see its turn."""
        if not (hosts := self.first.get("hosts")):
            return str(self.first.get("host") or self.host).split(",")
        return list(hosts[hosts.index(self.host) :][:2] if self.host in hosts else hosts[:1])


class Ledger:
    """Keeps its session, because each etcd login is a write, and reads only new entries."""

    def __init__(self) -> None:
        self._gateway: Gateway | None = None
        self._operations: dict[int, Operation] = {}  # by the revision of their lock
        self._next_key = ledger.START

    def collect(self, settings: Settings) -> list[Sample]:
        # After an error the session is gone, and so is the cache: etcd may have been restored or rebuilt.
        gateway, self._gateway = self._gateway or self._connect(settings), None
        # The lock first: an operation records its end before it releases the lock.
        locks = ledger.lock(gateway).get("kvs", [])
        for row in ledger.rows(gateway, self._next_key):
            operation = self._operations.setdefault(row.revision, Operation(row.entry, row.entry))
            operation.last, operation.host = row.entry, row.entry.get("host") or operation.host
            self._next_key = row.key + "\0"
        self._operations = dict(sorted(self._operations.items())[-RECENT:])
        self._gateway = gateway
        return [*self._marks(), *(self._running(locks[0]) if locks else self._interrupted())]

    def _connect(self, settings: Settings) -> Gateway:
        gateway = Gateway(settings["endpoint"], PKI + "ca.crt", LIMIT.seconds)
        gateway.sign_in(settings["user"], settings["password"])
        first_keys = {row.revision: row.key for row in reversed(ledger.rows(gateway, keys_only=True))}
        self._operations = {}
        self._next_key = first_keys[sorted(first_keys)[-RECENT:][0]] if first_keys else ledger.START
        return gateway

    def _marks(self) -> Iterator[Sample]:
        for revision, operation in self._operations.items():
            first, last = operation.first, operation.last
            if first["event"] == "ended":
                continue  # it had nothing to do
            subjects = [first.get("release"), *(first.get("hosts") or [first.get("host")])]
            summary = " ".join(map(str, filter(None, subjects)))[:SUMMARY_CHARACTERS]
            labels = {"operation": _command(first["operation"]), "id": str(revision), "summary": summary}
            yield gauge("operation_start_timestamp_seconds", _seconds(first["at"]), **labels)
            if last["event"] == "ended":
                yield gauge("operation_end_timestamp_seconds", _seconds(last["at"]), **labels)

    def _running(self, lock: Mapping[str, str]) -> Iterator[Sample]:
        holder = json.loads(decode(lock["value"]))
        operation = self._operations.get(int(lock["create_revision"]))
        command = _command(holder["operation"])
        step = _seconds(operation.last["at"] if operation else holder["since"])
        yield gauge("operation_running", 1, operation=command)
        yield gauge("operation_step_timestamp_seconds", step, operation=command)
        for host in filter(None, operation.targets()) if operation and REBOOTING.fullmatch(command) else ():
            yield gauge("operation_target", 1, target=host)

    def _interrupted(self) -> Iterator[Sample]:
        for operation in list(self._operations.values())[-1:]:
            if operation.last["event"] != "ended":
                yield gauge("operation_interrupted", 1, operation=_command(operation.first["operation"]))


def _command(operation: str) -> str:
    """The command's name, without its operands and options."""
    return re.sub(r"^--environment \S+ ", "", operation).partition(" ")[0]


def _seconds(utc: str) -> int:
    """The lock and the ledger format times differently."""
    return calendar.timegm(time.strptime(utc[:19].replace("T", " "), "%Y-%m-%d %H:%M:%S"))
