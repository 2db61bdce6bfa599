"""The external check, with fake responses from the public addresses."""

from __future__ import annotations

import email.message
import random
from typing import Any

import pytest
from cluster_fakes import inventory as make_inventory
from rollout_fakes import NEW, OLD, POOLS, TARGET, balancers, nodes

from bulkhead.errors import FailedError
from bulkhead.operations.commands.deploy.judge import outside
from bulkhead.operations.commands.deploy.plan import DEPLOY, make_plan
from tests.unit.deploy.test_deploy import APPLICATION


class Public:
    """A random server handles each request. Requests advance the fake clock."""

    def __init__(self, hosts: list[str], monkeypatch: pytest.MonkeyPatch) -> None:
        self.hosts = hosts
        self.releases = dict.fromkeys(hosts, NEW)
        self.seconds = 0.0
        self.requests = 0
        self._random = random.Random(7)  # noqa: S311 - must be reproducible, not secret
        monkeypatch.setattr(outside, "_ask", self.ask)
        monkeypatch.setattr(outside.time, "sleep", self.sleep)
        monkeypatch.setattr(outside.time, "monotonic", lambda: self.seconds)

    def sleep(self, seconds: float) -> None:
        self.seconds += seconds

    def ask(self, *_: Any) -> tuple[int, email.message.Message]:
        self.requests += 1
        self.seconds += 0.03
        host = self._random.choice(self.hosts)
        headers = email.message.Message()
        headers["X-Served-By"], headers["X-Release"] = host, self.releases[host]
        return 200, headers


def verify(hosts: list[str], probe: Any = None) -> list[str]:
    plan = make_plan(DEPLOY, TARGET, nodes(hosts), POOLS, balancers(hosts))
    output: list[str] = []
    # The inventory names no CA: the certificate is publicly trusted.
    inventory = make_inventory(application=APPLICATION)
    outside.prove(inventory, inventory.checked_application(), plan, output.append, probe)
    return output


def names(count: int) -> list[str]:
    return [f"app{number}" for number in range(1, count + 1)]


@pytest.mark.parametrize("count", [1, 2, 200])
def test_check_reaches_every_server(count: int, monkeypatch: pytest.MonkeyPatch) -> None:
    public = Public(names(count), monkeypatch)
    assert verify(names(count)) == []
    assert public.requests >= count


def test_servers_are_probed_without_the_applications_headers(monkeypatch: pytest.MonkeyPatch) -> None:
    public = Public(names(3), monkeypatch)
    public.releases = dict.fromkeys(public.hosts, "v1.2.3")
    assert verify(names(3), lambda _host, _release: []) == []
    with pytest.raises(FailedError, match=f":\n  app2: served by {OLD}\n  All"):
        verify(names(3), lambda host, _release: [f"served by {OLD}"] * (host == "app2"))


def test_server_on_the_old_release_is_reported(monkeypatch: pytest.MonkeyPatch) -> None:
    public = Public(names(3), monkeypatch)
    public.releases["app2"] = OLD
    with pytest.raises(FailedError, match=r"Missing: app2 \(the last status was 200\)") as failed:
        verify(names(3))
    assert NEW in failed.value.message
