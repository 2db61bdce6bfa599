"""Fixtures shared by the unit tests."""

import pytest
from clock_fake import Clock

from bulkhead.cluster import waiting
from bulkhead.operations.tiers.load_balancers import failover, handover


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> Clock:
    """A fake clock: tests do not wait, and their results do not depend on this machine's load."""
    made = Clock()
    for module in (waiting, handover, failover):
        monkeypatch.setattr(module, "time", made)
    return made
