"""Fixtures shared by the unit tests."""

import signal

import pytest
from clock_fake import Clock

from bulkhead.node import waiting
from bulkhead.operations.tiers.load_balancers import failover, handover
from tests import system_calls

system_calls.add_missing()


@pytest.fixture(autouse=True)
def _signal_handlers():
    """Programs set handlers for the rest of their process, which later tests would inherit."""
    numbers = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGPIPE, signal.SIGALRM)
    before = {number: signal.getsignal(number) for number in numbers}
    yield
    for number, handler in before.items():
        signal.signal(number, handler)


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> Clock:
    """A fake clock: tests do not wait, and their results do not depend on this machine's load."""
    made = Clock()
    for module in (waiting, handover, failover):
        monkeypatch.setattr(module, "time", made)
    return made
