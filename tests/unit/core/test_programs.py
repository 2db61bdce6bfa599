"""The client for programs on hosts, with this machine's shell in place of SSH."""

import copy
import json
import subprocess
import sys

import pytest

from bulkhead.cluster import programs
from bulkhead.cluster.connections import Result
from bulkhead.cluster.programs import Program, last_line
from bulkhead.node.errors import BUSY


class Shell:
    def __init__(self):
        self.commands = []

    def run(self, _host, command, *, input=None, timeout_seconds, **_):
        self.commands.append(command)
        result = subprocess.run(
            ["sh", "-c", command], input=input or "", capture_output=True, text=True, timeout=timeout_seconds
        )
        return Result(result.stdout, result.stderr, result.returncode)


@pytest.fixture
def install(tmp_path, monkeypatch):
    monkeypatch.setattr(programs, "LAUNCHERS", tmp_path)
    monkeypatch.setattr(programs.archive, "interpreter", list)
    monkeypatch.setattr(programs, "POLL_SECONDS", 0.01)

    def install(script):
        (tmp_path / "tool").write_text(script)
        (tmp_path / "tool").chmod(0o755)
        return Program("tool")

    return install


def test_program_is_its_installed_path():
    assert Program("release") == copy.deepcopy(Program("release")) == "/usr/local/lib/bulkhead/release"


def test_arguments_arrive_unchanged(install):
    program = install(f"#!{sys.executable}\nimport json, sys\nprint(json.dumps(sys.argv[1:]))\n")
    arguments = ["two words", "", "it's", "$HOME; *", json.dumps({"a": "b"})]
    assert program.json(Shell(), None, *arguments, 5, seconds=60) == [*arguments, "5"]


def test_busy_program_is_retried(install):
    program = install(f'#!/bin/sh\n[ -e "$0.ran" ] || {{ touch "$0.ran"; exit {BUSY}; }}\ncat; exit 1\n')
    shell = Shell()
    assert program.run_when_idle(shell, None, input="settings", seconds=60) == Result("settings", "", 1)
    assert len(shell.commands) == 2


@pytest.mark.parametrize(("output", "line"), [("Traceback\nreason\n\n", "reason"), (" \n", "no output")])
def test_last_line(output, line):
    assert last_line(output) == line
