"""Gunicorn with a worker of bulkhead/node, started as systemd does it: with two sockets and directories."""

from __future__ import annotations

import http.client
import os
import shutil
import socket
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

import pytest

from bulkhead.node.application.gates import ACCEPTING, CONSUMER, NEXT, USE_NEXT
from bulkhead.node.http_client import Connection
from bulkhead.node.release.instances import move
from bulkhead.node.waiting import poll_until

ROOT = Path(__file__).resolve().parents[1]
EXAMPLE = ROOT / "molecule/gunicorn/files/example"
CONFIGURATION = """
import os
import sys

sys.path.insert(0, {root!r})
from bulkhead.node.application.{module} import ReleaseWorker
from bulkhead.node.application.release_gate import replace_retired

worker_class = ReleaseWorker
child_exit = replace_retired
worker_tmp_dir = os.environ["RUNTIME_DIRECTORY"]
control_socket_disable = True
limit_request_line = 0
keepalive = 0
"""
# systemd passes sockets as descriptors 3 and 4, and names the process that they are for.
START = """
import fcntl, os, sys

for number, given in enumerate([fcntl.fcntl(int(each), fcntl.F_DUPFD, 100) for each in sys.argv[1:3]]):
    os.dup2(given, 3 + number)
os.environ["LISTEN_PID"] = str(os.getpid())
os.execv(sys.argv[3], sys.argv[3:])
"""
SECONDS = 240  # a busy machine takes over a minute to start Gunicorn


def installed(directory: Path) -> Path:
    """An environment with the example's own Gunicorn."""
    uv = str(Path(sys.executable).with_name("uv"))
    subprocess.run([uv, "venv", "--quiet", "--python", sys.executable, str(directory)], check=True)
    locked = ["--require-hashes", "--requirement", str(EXAMPLE / "requirements.txt")]
    python = ["--python", str(directory / "bin/python")]
    subprocess.run([uv, "pip", "install", "--quiet", *python, *locked], check=True)
    return directory / "bin/gunicorn"


class Pool:
    """The socket that all releases share, the link that names the current one, and the running instances."""

    def __init__(self, gunicorn: Path, directory: Path, module: str, entry: str, **settings: Any) -> None:
        self.gunicorn, self.directory, self.entry = gunicorn, directory, entry
        self.shared = self._listener(directory / "web.sock")
        self.instances: dict[str, subprocess.Popen[bytes]] = {}
        text = CONFIGURATION.format(root=str(ROOT), module=module)
        text += "".join(f"{name} = {value!r}\n" for name, value in settings.items())
        (directory / "gunicorn.conf.py").write_text(text)

    def _listener(self, path: Path) -> socket.socket:
        listener = socket.socket(socket.AF_UNIX)
        listener.bind(str(path))
        listener.listen(1024)
        return listener

    def start(self, release: str) -> None:
        """Returns when the instance responds on its private socket."""
        runtime = self.directory / f"web@{release}"
        shutil.rmtree(runtime, ignore_errors=True)
        runtime.mkdir()
        private = self.directory / f"{release}.ready.sock"
        private.unlink(missing_ok=True)
        with self._listener(private) as listener, open(self.directory / f"{release}.log", "ab") as log:
            self.instances[release] = subprocess.Popen(
                [
                    sys.executable, "-c", START, str(self.shared.fileno()), str(listener.fileno()),
                    str(self.gunicorn),
                    "--config", str(self.directory / "gunicorn.conf.py"), self.entry,
                ],
                pass_fds=[self.shared.fileno(), listener.fileno()],
                cwd=EXAMPLE,
                stdout=log,
                stderr=log,
                env={
                    "PATH": os.environ["PATH"], "LISTEN_FDS": "2", "PYTHONDONTWRITEBYTECODE": "1",
                    "RUNTIME_DIRECTORY": str(runtime), "RELEASE_ID": release.partition("-")[0],
                    "RELEASE_CURRENT": str(self.directory / "current"), "NODE_NAME": release,
                    "EXAMPLE_READY": "yes", "EXAMPLE_HOLD": str(self.directory / "hold"),
                },
            )  # fmt: skip
        self.wait(lambda: self.ask("/readyz", private=release)[0] == 200, "ready")

    def switch(self, instance: str) -> None:
        """As `release flip` does once the instance is ready."""
        (self.directory / CONSUMER).touch()
        move(self.directory / "current", instance.removesuffix(NEXT))
        if instance.endswith(NEXT):
            (self.directory / USE_NEXT).touch()
        else:
            (self.directory / USE_NEXT).unlink(missing_ok=True)
        mark = self.directory / f"web@{instance}" / ACCEPTING
        self.wait(lambda: list(self.directory.glob(f"*/{ACCEPTING}")) == [mark], "the only one that accepts")

    def signal(self, release: str, number: int) -> None:
        self.instances[release].send_signal(number)

    def ended(self, release: str) -> None:
        self.instances[release].wait(SECONDS)

    def log(self, release: str) -> str:
        return (self.directory / f"{release}.log").read_text()

    def connect(self) -> socket.socket:
        link = socket.socket(socket.AF_UNIX)
        link.settimeout(SECONDS)
        link.connect(str(self.directory / "web.sock"))
        return link

    def ask(
        self,
        path: str,
        *,
        private: str = "",
        headers: dict[str, str] | None = None,
        seconds: float = SECONDS,
        body: str | None = None,
    ) -> tuple[int, dict[str, str], str]:
        """Status, headers and body."""
        where = self.directory / (f"{private}.ready.sock" if private else "web.sock")
        connection = Connection(str(where), seconds=seconds)
        try:
            connection.request("GET" if body is None else "POST", path, body, headers or {})
            response = connection.getresponse()
            return response.status, dict(response.headers), response.read().decode()
        except (http.client.HTTPException, OSError) as error:
            return 0, {}, repr(error)
        finally:
            connection.close()

    def wait(self, condition: Any, what: str) -> None:
        if not poll_until(condition, bool, seconds=SECONDS, poll_seconds=0.05):
            logs = "\n".join(self.log(release) for release in self.instances)
            pytest.fail(f"not {what} after {SECONDS} s:\n{logs[-4000:]}")

    def close(self) -> None:
        for instance in self.instances.values():
            if instance.poll() is None:
                instance.terminate()
        started = time.monotonic()
        for instance in self.instances.values():
            try:
                instance.wait(max(0.1, 10 - (time.monotonic() - started)))
            except subprocess.TimeoutExpired:
                instance.kill()
                instance.wait()
        self.shared.close()
