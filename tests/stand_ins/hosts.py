"""Changes the stand-in hosts and their project, and converges them."""

import contextlib
import json
import os
import signal
import subprocess
import sys
from pathlib import Path

from bulkhead.cluster.connections import Connections
from bulkhead.errors import UnreachableError
from tests.scenario import wait_until

FILES = Path(__file__).parent
HOSTS = ("host1", "host2", "host3")
# The services of site.yml, with their hosts.
SERVICES = {
    **dict.fromkeys(("base", "database", "balancer", "application"), HOSTS),
    "builder": ("host3",),
    "monitor": ("host1",),
}
INTERRUPTIONS = ("host dies", "SSH drops", "Ctrl-C", "controller is killed", "task fails")
CONVERGE_SECONDS = 180
PAUSE = """#!/bin/sh
[ -e "/srv/pause-at-$1" ] || exit 0
touch /srv/paused
while [ -e /srv/paused ]; do sleep 0.05; done
exit 1
"""


def descendants(parent):
    children = subprocess.run(["pgrep", "--parent", str(parent)], capture_output=True, check=False).stdout
    return [pid for child in map(int, children.split()) for pid in (child, *descendants(child))]


def kill(pids):
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)


class StandInConnections(Connections):
    """Reaches the hosts in $STAND_INS, where the SSH user is root."""

    def __init__(self):
        super().__init__()
        self.sent = []  # the standard input of each command

    def _execute(self, host, full, _shown, input, receive, timeout_seconds):
        data = input.read() if hasattr(input, "read") else (input or "").encode()
        self.sent.append(data)
        command = [FILES / "ssh", host.name, full.replace("sudo -n -- ", "")]
        result = subprocess.run(
            command, input=data, capture_output=True, timeout=timeout_seconds, check=False
        )
        if result.returncode == 255:
            raise UnreachableError(host.name, result.stderr.decode())
        receive(result.stdout)
        return result.stderr, result.returncode


class StandIns:
    def __init__(self, directory):
        self.directory = directory
        self.settings = dict.fromkeys(SERVICES, "first")
        for host in HOSTS:
            for name in ("lib/bulkhead", "local", "run"):
                (directory / host / name).mkdir(parents=True)
            self.file(host, "").mkdir()
            self.file(host, "privileges").write_text("LOGIN\n")
            self.file(host, "pause").write_text(PAUSE)
            self.file(host, "pause").chmod(0o755)

    def file(self, host, name):
        return self.directory / host / "srv" / name

    def differences(self):
        """The files on the hosts that are not as the project describes them."""
        expected = {self.file(host, "privileges"): "LOGIN\n" for host in HOSTS} | {
            self.file(host, f"{service}.{suffix}"): self.settings[service]
            for service, hosts in SERVICES.items()
            for host in hosts
            for suffix in ("conf", "loaded")
        }
        wrong = (file for file, text in expected.items() if not file.exists() or file.read_text() != text)
        return [str(file.relative_to(self.directory)) for file in wrong]

    def converge(self, *options):
        """Returns the output of a converge that exits with 0."""
        with self._started(*options) as process:
            assert process.wait(CONVERGE_SECONDS) == 0, self._output()
        return self._output()

    def interrupt(self, how, host, moment):
        """Interrupts a converge when the host reaches this moment: SERVICE-write or -reload."""
        pause, paused = self.file(host, f"pause-at-{moment}"), self.file(host, "paused")
        pause.touch()
        with self._started() as process:
            wait_until(lambda: paused.exists() or process.poll() is not None, CONVERGE_SECONDS, "it pauses")
            assert paused.exists(), self._output()
            processes = descendants(process.pid)
            if how == "Ctrl-C":
                os.killpg(process.pid, signal.SIGINT)
            elif how == "controller is killed":
                kill([process.pid, *processes])
            elif how == "task fails":
                paused.unlink()
            else:
                if how == "host dies":
                    (self.directory / host / "dead").touch()
                kill(pid for pid in processes if self._is_session(pid, host))
            assert process.wait(CONVERGE_SECONDS) != 0, self._output()
            assert "did not finish" not in self._output(), "Ansible has exited with 0"
            kill(processes)
        for file in (pause, paused, self.directory / host / "dead"):
            file.unlink(missing_ok=True)

    def _is_session(self, pid, host):
        with contextlib.suppress(OSError):
            return bytes(self.directory / host) in Path(f"/proc/{pid}/cmdline").read_bytes().split(b"\0")

    def _output(self):
        return (self.directory / "output").read_text()

    @contextlib.contextmanager
    def _started(self, *options):
        variables = {f"{service}_setting": value for service, value in self.settings.items()}
        del variables["monitor_setting"]
        variables |= {"rule_files": ["rules.yml"], "ansible_ssh_executable": str(FILES / "ssh")}
        (self.directory / "rules.yml").write_text(self.settings["monitor"])
        inventory = self.directory / "hosts.json"
        inventory.write_text(json.dumps({"all": {"hosts": dict.fromkeys(HOSTS), "vars": variables}}))
        environment = os.environ | {
            "STAND_INS": str(self.directory),
            "BULKHEAD_PROJECT": str(self.directory),
            "ANSIBLE_INVENTORY": str(inventory),
            "ANSIBLE_LOCAL_TEMP": str(self.directory / "tmp"),
            "ANSIBLE_STRATEGY": "mitogen_linear",
        }
        with (self.directory / "output").open("w") as output:
            process = subprocess.Popen(
                [sys.executable, "-um", __package__, *options],
                cwd=FILES.parents[1],
                env=environment,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                start_new_session=True,
                # A shell's background job ignores Ctrl-C, and so would its children.
                preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),
            )
        try:
            yield process
        finally:
            if process.poll() is None:
                kill([process.pid, *descendants(process.pid)])
                process.wait()
