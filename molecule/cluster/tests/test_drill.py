"""Drills on the whole cluster, with real faults and real load. Each must restore the previous state, and
stay within the lab's budgets."""

import re
import signal
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest
from breaking import wait_until_healthy

from bulkhead.config.places import project
from bulkhead.operations.commands.drills.faults import FAULTS
from tests.scenario import only_long, wait_until

pytestmark = pytest.mark.step(name="failover")

SECONDS = 4
DRAIN = "--drain-deadline=2"  # database sessions never close by themselves
# A dead controller's lock expires with its lease. test_lock waits for a lease of full length.
LEASE_SECONDS = 30
WITH_SHORT_LEASE = f"""\
from bulkhead.cluster import lock
lock.LEASE_SECONDS = {LEASE_SECONDS}
from fabric.main import program
program.run()"""
BEGIN_SECONDS = 120
TOLD_SECONDS = 60
Fab = Callable[..., subprocess.CompletedProcess[str]]


@only_long
@pytest.mark.parametrize("name", FAULTS)
def test_drill_reports_its_result_and_restores_the_cluster(name: str, fab: Fab) -> None:
    # A deadline would close connections that the planned drill counts. It also judges latency, which at the
    # default rate is that of a saturated machine, even before the move.
    option = "--rate=20" if name == "lb.planned" else DRAIN
    result = fab("drill", name, f"--duration={SECONDS}", option, "--yes")
    print(result.stdout + result.stderr)
    assert result.returncode == 0
    match = re.search(r"Report: (\S+[.]html)", result.stdout)
    assert match is not None
    page = Path(match[1]).read_text()
    assert "within its budgets" in page
    assert "<svg" in page
    wait_until_healthy(60)


@only_long
def test_interrupted_drill_is_reported_and_can_be_healed(fab: Fab) -> None:
    """The lock expires with its lease: this test does not remove it."""
    running = subprocess.Popen(
        [sys.executable, "-c", WITH_SHORT_LEASE, "drill", "lb.kill-haproxy", "--duration=60", "--yes"],
        cwd=project(),
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        text=True,
        bufsize=1,
    )
    assert running.stdout is not None
    assert any("SIGKILL" in line and line.lstrip().startswith("[2/") for line in running.stdout)
    wait_until(
        lambda: "strikes" in fab("ledger", "--json").stdout, BEGIN_SECONDS, "the ledger records the fault"
    )
    running.send_signal(signal.SIGKILL)
    running.wait()
    wait_until(
        lambda: "drill heal" in fab("status").stdout, LEASE_SECONDS + TOLD_SECONDS, "status reports the drill"
    )
    healed = fab("drill", "heal", DRAIN, "--yes")
    assert healed.returncode == 0, healed.stdout + healed.stderr
    wait_until_healthy(60)
