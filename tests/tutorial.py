"""A reader of docs/tutorial.md, with Bulkhead from a wheel, an SSH key, and trust in pebble."""

from __future__ import annotations

import os
import pty
import re
import shlex
import shutil
import subprocess
import sys
import threading
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path

import yaml

from tests.lab_operator import STATE, container
from tests.pebble import Pebble

ROOT = Path(__file__).resolve().parents[1]
DOMAIN = "shop.example.org"
ACCEPTANCE = "bulkhead drill acceptance"
SERVERS = {f"bulkhead-tutorial-server{number}": f"198.18.53.1{number}" for number in (1, 2, 3)}


def commands(logins: Sequence[str], name: str = "tutorial.md", notify: str = "none") -> list[str]:
    """A page's commands, for these hosts. Options answer the questions of `new`.

    Without a receiver the acceptance test cannot pass, so it is left out."""
    page = (ROOT / "docs" / name).read_text()
    text = "".join(re.findall(r"^```sh\n(.*?)^```", page, re.MULTILINE | re.DOTALL)).replace("\\\n", "")
    answers = f"--backups none --notify {notify} --dns none"
    text = re.sub(r"(?<=--hosts )\S+", f"{','.join(logins)} {answers}", text)
    assert "203.0.113." not in text, "a command would contact a host outside the lab"
    lines = [line.partition(" #")[0].rstrip() for line in text.splitlines()]
    return [line for line in lines if notify != "none" or line != ACCEPTANCE]


@contextmanager
def rebootable_servers() -> Iterator[None]:
    """A container that reboots stops, and does not start by itself."""
    stop = threading.Event()

    def start_stopped() -> None:
        while not stop.wait(3):
            subprocess.run(["podman", "start", *SERVERS], capture_output=True)

    (thread := threading.Thread(target=start_stopped)).start()
    try:
        yield
    finally:
        stop.set()
        thread.join()


class Reader:
    """Works in `home`/work. The application must be in `home`/shop."""

    def __init__(self, home: Path, pebble: Pebble, addresses: Sequence[str], command_seconds: int) -> None:
        self.home, self.pebble, self.command_seconds = home, pebble, command_seconds
        self.variables = pebble.variables()  # added to a new project
        self.directory = home / "work"
        self.directory.mkdir()
        programs = Path(sys.executable).parent
        subprocess.run([programs / "uv", "build", "--quiet", "--wheel", "--out-dir", home, ROOT], check=True)
        install = [programs / "uv", "pip", "install", "--quiet", "--no-deps", "--target", home / "packages"]
        subprocess.run([*install, *home.glob("*.whl")], check=True)
        # ssh ignores $HOME, so a wrapper gives it this configuration.
        (home / "ssh_config").write_text(
            f"IdentityFile {STATE}/ssh_key\nUserKnownHostsFile {home}/known_hosts\n"
        )
        (home / "bin").mkdir()
        (home / "bin/ssh").write_text(f'#!/bin/sh\nexec {shutil.which("ssh")} -F {home}/ssh_config "$@"\n')
        (home / "bin/ssh").chmod(0o755)
        (home / "root.crt").write_text(pebble.root())
        dns = f"resolve {DOMAIN}:443:{','.join(addresses)}"
        (home / ".curlrc").write_text(f"fail\nno-progress-meter\ncacert {home}/root.crt\n{dns}\n")
        path = f"{home}/bin:{programs}:{os.defpath}"
        self.environment = {"HOME": str(home), "PATH": path, "PYTHONPATH": str(home / "packages")}

    def run(
        self, command: str, *, capture: bool = False, answer: str = "yes"
    ) -> subprocess.CompletedProcess[str]:
        """Answers a few prompts."""
        keyboard, terminal = pty.openpty()
        try:
            os.write(keyboard, f"{answer}\n".encode() * 5)
            return subprocess.run(
                shlex.split(command),
                cwd=self.directory,
                env=self.environment,
                stdin=terminal,
                capture_output=capture,
                text=True,
                timeout=self.command_seconds,
                check=False,
            )
        finally:
            os.close(keyboard)
            os.close(terminal)

    def follow(self, lines: Sequence[str]) -> None:
        for line in lines:
            arguments, started = shlex.split(line), time.monotonic()
            print(f"\n$ {shlex.join(arguments)}", flush=True)
            if arguments[0] == "cd":
                self.directory /= arguments[1]
                continue
            assert self.run(line).returncode == 0, line
            print(f"({time.monotonic() - started:.0f} s)")
            if arguments[1] == "new":
                variables = self.directory / arguments[2] / "inventories/production/group_vars/all"
                (variables / "pebble.yml").write_text(yaml.safe_dump(self.variables))


def reader_for(home: Path, servers: Mapping[str, str]) -> Reader:
    """Limits the containers to 4 GB, and points the domain at their addresses."""
    pebble, addresses = Pebble(container("ca")), list(servers.values())
    pebble.start()
    pebble.point(DOMAIN, addresses, list(servers))
    for server in servers:
        subprocess.run(["podman", "update", "--memory=4g", server], check=True, capture_output=True)
    return Reader(home, pebble, addresses, command_seconds=1800)
