"""Freezes, kills and starts the hosts of a lab, which are local podman containers."""

import os
import signal
import subprocess
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from bulkhead.cluster.waiting import retry_until
from bulkhead.config.inventory import Inventory
from bulkhead.errors import FailedError

PODMAN_SECONDS = 60
# Freezing a busy host fails if some of its processes do not stop in time. A retry succeeds.
AGAIN_SECONDS = 10.0
AGAIN_POLL_SECONDS = 0.2
RUNNING = "running"


@dataclass
class Nodes:
    """The containers of one environment."""

    lab_name: str
    environment: Mapping[str, str] = field(default_factory=lambda: dict(os.environ))
    touched: set[str] = field(default_factory=set)

    @classmethod
    def of(cls, inventory: Inventory) -> Nodes | None:
        """None if the environment is not a lab."""
        name, state = inventory.variables.get("lab_name"), inventory.variables.get("lab_state")
        if not isinstance(name, str) or not isinstance(state, str):
            return None
        # The same podman settings as in scripts/with-environment. The shell may have another lab's.
        settings = Path(state) / "containers.conf"
        return cls(name, {**os.environ, "CONTAINERS_CONF": str(settings)})

    def start(self, host: str) -> None:
        self._podman("start", self.container(host))

    def restart(self, host: str) -> None:
        self._podman("stop", self.container(host))
        self.start(host)

    def container(self, host: str) -> str:
        return f"{self.lab_name}-{host}"

    def kill(self, host: str) -> None:
        """Like a power cut."""
        self.inject(host, "kill")

    def freeze(self, host: str) -> None:
        """Stops its processes; its kernel still responds."""
        self.inject(host, "pause")

    def thaw(self, host: str) -> None:
        self._podman("unpause", self.container(host))

    def process(self, host: str) -> str:
        """The pid of the host's init process, as the controller sees it."""
        return self._podman("inspect", "--format={{.State.Pid}}", self.container(host)).strip()

    def inject(self, host: str, verb: str) -> None:
        self.touched.add(host)
        retry_seconds = AGAIN_SECONDS if verb == "pause" else 0.0
        retry_until(
            lambda: self._podman(verb, self.container(host)),
            seconds=retry_seconds,
            poll_seconds=AGAIN_POLL_SECONDS,
        )

    def state(self, host: str) -> str:
        return self._podman("inspect", "--format={{.State.Status}}", self.container(host)).strip()

    def repair(self, host: str) -> None:
        """Unpauses or starts the host, unless it is already running."""
        if (state := self.state(host)) != RUNNING:
            self._podman("unpause" if state == "paused" else "start", self.container(host))

    def heal(self) -> None:
        for host in sorted(self.touched):
            self.repair(host)

    def rescue(self, host: str, seconds: int) -> Rescue:
        """Starts a background process that unpauses or starts the host later, even if this program has
        died."""
        name = self.container(host)
        script = f"sleep {seconds}; podman unpause {name} || podman start {name}"
        return Rescue(
            subprocess.Popen(
                ["sh", "-c", script],
                env=self.environment,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
                start_new_session=True,
            )
        )

    def _podman(self, *arguments: str) -> str:
        try:
            result = subprocess.run(
                ["podman", *arguments],
                capture_output=True,
                text=True,
                timeout=PODMAN_SECONDS,
                check=True,
                env=self.environment,
            )
        except (OSError, subprocess.SubprocessError) as error:
            output = str(getattr(error, "stderr", "") or error).strip().splitlines()[-1]
            raise FailedError(
                f"`podman {' '.join(arguments)}` failed: {output}.",
                hint="The lab's containers belong to root. Run this as the user who started the lab.",
            ) from None
        return result.stdout


@dataclass(frozen=True)
class Rescue:
    process: subprocess.Popen[bytes]

    def dismiss(self) -> None:
        if self.process.poll() is None:
            os.killpg(self.process.pid, signal.SIGTERM)
        self.process.wait()
