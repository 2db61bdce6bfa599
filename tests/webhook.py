"""What lab/webhook has received on the monitors of a lab."""

from __future__ import annotations

import json
import subprocess
import time
from dataclasses import dataclass
from typing import Any

from bulkhead.config import inventory
from bulkhead.node.waiting import poll_until


@dataclass(frozen=True)
class Delivery:
    time: float
    monitor: str
    status: str  # firing or resolved
    labels: dict[str, str]
    annotations: dict[str, str]


class Webhook:
    """Sees only what arrives after its creation."""

    def __init__(self) -> None:
        cluster = inventory.load()
        lab = cluster.variables["lab_name"]
        self._containers = {host.name: f"{lab}-{host.name}" for host in cluster.hosts("monitors")}
        self._lines: set[tuple[str, str]] = set()  # kept, because a monitor may be down at the next poll
        self.started = time.time()

    def requests(self, path: str) -> list[dict[str, Any]]:
        """The requests to a path, oldest first, each with `time`, `monitor` and `message`."""
        journal = ("journalctl", "--unit=lab-webhook", "--output=cat", "--all")
        for monitor, container in self._containers.items():
            command = ["podman", "exec", container, *journal, f"--since=@{int(self.started)}"]
            output = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False).stdout
            self._lines.update((monitor, line) for line in output.splitlines() if line.startswith("{"))
        entries = ({**json.loads(line), "monitor": monitor} for monitor, line in self._lines)
        recent = (entry for entry in entries if entry["path"] == path and entry["time"] >= self.started)
        return sorted(recent, key=lambda entry: entry["time"])

    def alerts(self, path: str = "/alerts") -> list[Delivery]:
        fields = ("status", "labels", "annotations")
        return [
            Delivery(entry["time"], entry["monitor"], *(entry["message"][field] for field in fields))
            for entry in self.requests(path)
        ]

    def heartbeats(self) -> list[float]:
        return [entry["time"] for entry in self.requests("/heartbeat")]

    def wait_for(self, code: str, seconds: float, status: str = "firing", **labels: str) -> Delivery:
        """The first delivery of an alert with this code and these labels. Fails the test on timeout."""
        expected = {"code": code, **labels}.items()

        def matching() -> list[Delivery]:
            return [
                alert
                for alert in self.alerts()
                if alert.status == status and expected <= alert.labels.items()
            ]

        deliveries = poll_until(matching, seconds=seconds, poll_seconds=3)
        others = sorted({(alert.status, alert.labels["alertname"]) for alert in self.alerts()})
        assert deliveries, (
            f"no {status} alert with {dict(expected)} within {seconds:.0f} s. Received: {others}"
        )
        return deliveries[0]
