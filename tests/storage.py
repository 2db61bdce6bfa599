"""Helpers for the storage scenarios: a writer that records acknowledged writes, and hosts that can fail."""

import itertools
import os
import re
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import testinfra
from testinfra.host import Host

from bulkhead.config.places import FILES
from bulkhead.operations.skeleton.containers import Nodes
from tests.scenario import wait_until
from tests.trees import Words

# The application's uid, as set in inventories/shared.
USER = 640
AS_THE_APPLICATION = f"setpriv --reuid={USER} --regid={USER} --clear-groups"
# Git writes to read-only files. After a restart, Linux's nfsd checks their mode again (do_open_fhandle).
READ_ONLY_FILE_LOST = r"state recovery failed for open file \S*tmp_\w+, error = -13"


def ssh_configuration() -> Path:
    return Path(os.environ["BULKHEAD_STATE"]) / "ssh_config"


class Node:
    """A host of the scenario. Faults are applied to its container, even if it has its own kernel."""

    def __init__(self, lab: str, name: str, address: str) -> None:
        self.name = name
        self.address = address
        self._nodes = Nodes(lab)

    @property
    def host(self) -> Host:
        return testinfra.get_host(f"ansible://{self.name}")

    def podman(self, action: str) -> None:
        self._nodes.inject(self.name, action)

    def boot(self) -> None:
        self.podman("start")
        subprocess.run([FILES / "lab/wait-for-ssh", f"{self.name}={self.address}"], check=True)

    def log_in(self, seconds: float) -> None:
        """Logs in on a new connection instead of reusing an open one."""
        subprocess.run(
            ["ssh", "-F", ssh_configuration(), "-o", "ControlPath=none", self.name, "true"],
            check=True,
            timeout=seconds,
        )

    def copy(self, source: Path, target: str) -> None:
        with source.open("rb") as file:
            subprocess.run(
                [
                    "ssh",
                    "-F",
                    ssh_configuration(),
                    self.name,
                    f"sudo tee {target} > /dev/null && sudo chmod 0755 {target}",
                ],
                stdin=file,
                check=True,
                timeout=60,
            )


class Writer:
    """One of the programs beside this file, run by the application's user on a client. It writes to a volume
    and logs each acknowledged write.
    """

    def __init__(self, node: Node, program: str, *words: str) -> None:
        self.host = node.host
        self.unit = "-".join((program, *words[:-1]))
        self.directory = words[-1]
        self.log = f"/var/tmp/{self.unit}"
        self.words = f"/usr/local/bin/{program} {' '.join(words)} {self.log}"

    def acknowledged(self) -> list[tuple[str, float]]:
        """Each acknowledged write, with the time on the host's clock when it reached stable storage."""
        lines = self.host.check_output(f"cat {self.log}").split("\n")
        return [(line.split()[0], float(line.split()[1])) for line in lines if line.count(" ") == 1]

    def goes_on(self, seconds: float = 60) -> float:
        """Waits for another acknowledged write, and returns the seconds it took."""
        before = len(self.acknowledged())
        try:
            return wait_until(lambda: len(self.acknowledged()) > before, seconds, f"{self.unit} writes again")
        except AssertionError as error:
            # The host is gone when somebody reads this.
            logs = f"systemctl status {self.unit}; journalctl -n 10 --unit {self.unit}; dmesg | tail -n 5"
            raise AssertionError(f"{error}\n{self.host.run(logs).stdout}") from None

    def longest_gap(self) -> float:
        times = [at for _, at in self.acknowledged()]
        return max((later - earlier for earlier, later in itertools.pairwise(times)), default=0.0)


@contextmanager
def writing(node: Node, program: str, *words: str, crashes: int = 0) -> Iterator[Writer]:
    """Runs a writer on the directory in its last argument. After it stops, its acknowledged writes match the
    volume's content. It exits by itself only on an error. Each of the filer's `crashes` may fail one write.
    """
    node.copy(Path(__file__).parent / program, f"/usr/local/bin/{program}")
    writer = Writer(node, program, *words)
    # On the volume as the application, since root is nobody there.
    writer.host.check_output(f"rm -f {writer.log} && {AS_THE_APPLICATION} rm -rf {writer.directory}")
    # `mixed`: a Mercurial client that gets the stop signal with the writer can leave a partial push.
    writer.host.check_output(
        f"systemd-run --quiet --collect --property=KillMode=mixed --unit={writer.unit} "
        f"{AS_THE_APPLICATION} {writer.words}"
    )
    try:
        wait_until(lambda: writer.host.run(f"test -s {writer.log}").rc == 0, 60, f"{writer.unit} writes")
        yield writer
        assert writer.host.run(f"systemctl is-active {writer.unit}").rc == 0, "the writer got an error"
        if failed := writer.host.run(f"cat {writer.log}.failed").stdout.split():
            lost_files = re.findall(READ_ONLY_FILE_LOST, writer.host.check_output("dmesg"))
            allowed = crashes + (len(lost_files) if "git" in words else 0)
            assert len(failed) <= allowed, f"writes failed for an unknown reason: {failed}"
    finally:
        writer.host.run(f"systemctl stop {writer.unit}")


def no_file_lost(writer: Writer, filer: Node, exported: str) -> int:
    """Checks that every acknowledged file is complete on the filer, and returns their number."""
    numbers = [int(number) for number, _ in writer.acknowledged()]
    assert numbers == list(range(1, len(numbers) + 1))
    content = filer.host.check_output(f"cd {exported} && cat $(ls -v)")
    lines = [int(line) for line in content.split("\n") if line.isdigit()]
    assert lines[: len(numbers)] == numbers
    return len(numbers)


def no_push_lost(writer: Writer, filer: Node, exported: str, words: Words) -> int:
    """Checks that the repository is intact and has every acknowledged push, and returns their number."""
    filer.host.check_output(words.check.format(directory=exported))
    history = filer.host.check_output(words.history.format(directory=exported)).split()
    commits = [commit for commit, _ in writer.acknowledged()]
    assert set(commits) <= set(history)
    return len(commits)
