"""The external check, with fake responses from the public addresses."""

from email.message import Message
from types import SimpleNamespace

import pytest
from cluster_fakes import inventory
from simulated_site import APPLICATION, NEW, OLD

from bulkhead.operations.commands.deploy.verification import outside


@pytest.mark.parametrize(
    ("status", "server", "release", "problem"),
    [
        (200, "app1", NEW, ""),
        (200, "app1", "v1.2.3", ""),  # the application's own header
        (200, "app9", OLD, ""),  # a host that --max-failed tolerates
        (200, "app1", OLD, f"app1 responded with release {OLD}"),
        (503, "", "", "/readyz returned 503"),
    ],
)
def test_each_address_needs_a_healthy_response(monkeypatch, status, server, release, problem):
    headers = Message()
    headers["X-Served-By"], headers["X-Release"] = server, release
    monkeypatch.setattr(
        outside.Connection, "fetch", lambda *_: SimpleNamespace(status=status, headers=headers)
    )
    monkeypatch.setattr(outside, "DEADLINE_SECONDS", 0)
    problems = outside.check(inventory(application=APPLICATION), "/readyz", ["app1"], NEW, print)
    assert [line.partition(": ")[2] for line in problems] == ([problem] * 2 if problem else [])
