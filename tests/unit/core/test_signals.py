"""Every command cleans up on SIGTERM and SIGHUP, as on Ctrl-C."""

import signal
import subprocess
import sys

import pytest

PROGRAM = """
import os, sys, time
from invoke import Collection, Program
from bulkhead.terminal.tasks import operation

@operation()
def work(_context):
    try:
        print("working", flush=True)
        time.sleep(60)  # until the signal arrives
    finally:
        os.kill(os.getpid(), int(os.environ["SIGNAL"]))  # a closing terminal sends it twice
        print("cleaned up", flush=True)

Program(namespace=Collection(work)).run(["bulkhead", "work"])
"""


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGHUP])
def test_cleanup_completes(number, monkeypatch):
    monkeypatch.setenv("SIGNAL", str(int(number)))

    def default_handler():
        signal.signal(number, signal.SIG_DFL)  # the tests may run under nohup

    command = [sys.executable, "-c", PROGRAM]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, preexec_fn=default_handler) as process:
        assert process.stdout.readline() == "working\n"
        process.send_signal(number)
        assert process.stdout.read() == "cleaned up\n"
    assert process.returncode == 130
