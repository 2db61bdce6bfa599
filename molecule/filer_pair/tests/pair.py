"""The pair as tests see it: its state, its faults, and clients that write to it throughout."""

import json
import secrets
import subprocess
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import Any

from tests.lab_operator import bulkhead, on
from tests.scenario import wait_until
from tests.storage import Node, Writer, no_file_lost, no_push_lost, ssh_configuration, writing
from tests.trees import WORDS

LAB, NETWORK = "bulkhead-filer_pair", "198.18.61"
ETCD = f"{NETWORK}.11"
MOUNT, EXPORT = "/srv/volumes/volume2", "/srv/exports/volume2"
RECOVERY_SECONDS = 300
CLIENT = Node(LAB, "app1", f"{NETWORK}.22")


class Pair:
    def __init__(self) -> None:
        self.nodes = [Node(LAB, f"nfs{number}", f"{NETWORK}.6{number}") for number in (1, 2)]
        self.primary, self.standby = self.nodes

    def state(self, node: Node) -> dict[str, Any]:
        """Empty if the host is down."""
        ssh = [
            "ssh",
            "-F",
            ssh_configuration(),
            "-o",
            "ControlPath=none",
            "-o",
            "ConnectTimeout=5",
            node.name,
        ]
        command = [*ssh, "sudo /usr/local/lib/bulkhead/filer-pair status"]
        return json.loads(
            subprocess.run(command, capture_output=True, timeout=60, check=False).stdout or "{}"
        )

    def wait_until_in_sync(self) -> None:
        """Also finds the primary."""

        def is_ready() -> bool:
            if not self.state(self.primary).get("is_serving"):
                self.primary, self.standby = self.standby, self.primary
                return False
            command = ["bulkhead", "filers.failover", self.standby.name, "--dry-run"]
            is_connected = self.state(self.standby).get("peer_disk") == "UpToDate"
            return is_connected and subprocess.run(command, capture_output=True, check=False).returncode == 0

        wait_until(is_ready, RECOVERY_SECONDS, "the standby could take over", poll_seconds=1)

    def fail_over(self, *options: str) -> float:
        """Returns the seconds that the command took."""
        started = time.monotonic()
        bulkhead("filers.failover", *options, "--yes")
        self.primary, self.standby = self.standby, self.primary
        return time.monotonic() - started

    @contextmanager
    def fault(self, kind: str, node: Node) -> Iterator[None]:
        if kind == "partition":
            peer = next(other for other in self.nodes if other is not node)
            with cut_off(node, peer.address, ETCD):
                yield
        else:
            node.podman("kill" if kind == "kill" else "pause")
            try:
                yield
            finally:
                node.boot() if kind == "kill" else node.podman("unpause")

    @contextmanager
    def clients(self, title: str, *, crashes: int = 0) -> Iterator["Clients"]:
        """Git and Mercurial push, and a lock is held. Afterwards no acknowledged write is missing."""
        name = secrets.token_hex(4)
        with ExitStack() as stack:
            programs = {
                "git": ("push-commits", "git"),
                "hg": ("push-commits", "hg"),
                "files": ("number-files",),
                "lock": ("hold-lock",),
            }
            writers = {
                kind: stack.enter_context(
                    writing(CLIENT, *program, f"{MOUNT}/{name}-{kind}", crashes=crashes)
                )
                for kind, program in programs.items()
            }
            clients = Clients(writers)
            yield clients
            self.wait_until_in_sync()
            clients.go_on()
        pushes = {
            kind: no_push_lost(writers[kind], self.primary, f"{EXPORT}/{name}-{kind}", words)
            for kind, words in WORDS.items()
        }
        files = no_file_lost(writers["files"], self.primary, f"{EXPORT}/{name}-files")
        no_file_lost(writers["lock"], self.primary, f"{EXPORT}/{name}-lock")
        repeated = len(CLIENT.host.check_output("cat /var/tmp/*.failed").split())
        print(
            f"\n{title}: longest pause {clients.pause():.1f} s; {pushes}, {repeated} repeated, {files} files"
        )


class Clients:
    def __init__(self, writers: dict[str, Writer]) -> None:
        self._writers = writers

    def go_on(self) -> None:
        for writer in self._writers.values():
            writer.goes_on(RECOVERY_SECONDS)

    def count(self) -> int:
        return len(self._writers["files"].acknowledged())

    def pause(self) -> float:
        return max(self._writers[kind].longest_gap() for kind in ("files", "lock"))


@contextmanager
def cut_off(node: Node, *addresses: str) -> Iterator[None]:
    """The host's packets to these addresses are lost. The lab's kernel has no nftables."""
    cut = "ip neighbour replace {} dev eth0 lladdr 02:00:00:00:00:01 nud permanent"
    on(node.name, " && ".join(map(cut.format, addresses)))
    try:
        yield
    finally:
        on(node.name, "ip neighbour flush dev eth0 nud permanent")
