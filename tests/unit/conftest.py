"""Fixtures shared by the unit tests."""

import pytest
from clock_fake import Clock

from bulkhead.cluster import waiting
from bulkhead.operations.failover import handover, operation


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> Clock:
    """A fake clock: tests do not wait, and their results do not depend on this machine's load."""
    made = Clock()
    for module in (waiting, handover, operation):
        monkeypatch.setattr(module, "time", made)
    return made
