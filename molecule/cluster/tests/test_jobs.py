"""Background jobs, from the web page to the worker.

Every acknowledged job runs, both in a healthy cluster and when a host of these tiers is lost.
"""

import http.cookiejar
import json
import ssl
import time
import urllib.error
import urllib.parse
import urllib.request
import uuid
from typing import Any

import pytest
from breaking import PASSWORD, on_node

from bulkhead.status.outside import client_context
from tests.scenario import only_soak, wait_until

pytestmark = pytest.mark.step(name="upkeep")

JOBS_DONE_SECONDS = 120
LEASE_SECONDS = 60
# A request waits at most 3 s if no broker accepts its message (see the scenario `celery`). This limit allows
# for a busy machine.
REQUEST_SECONDS = 30
REPOSITORIES = 10


class Browser:
    """Requests the forge's pages as a browser does: keeps cookies, and loads a form before submitting it."""

    def __init__(self, url: str, context: ssl.SSLContext) -> None:
        self._url = url
        self._cookies = http.cookiejar.CookieJar()
        self._opener = urllib.request.build_opener(
            urllib.request.ProxyHandler({}),
            urllib.request.HTTPSHandler(context=context),
            urllib.request.HTTPCookieProcessor(self._cookies),
        )

    def get(self, path: str) -> str:
        with self._opener.open(self._url + path, timeout=REQUEST_SECONDS) as response:
            return str(response.read().decode())

    def send(self, path: str, **fields: str) -> str:
        self.get(path)
        token = next(cookie.value for cookie in self._cookies if cookie.name == "csrftoken")
        data = urllib.parse.urlencode({**fields, "csrfmiddlewaretoken": token}).encode()
        request = urllib.request.Request(self._url + path, data, {"Referer": self._url + path})
        with self._opener.open(request, timeout=REQUEST_SECONDS) as response:
            return str(response.read().decode())


@pytest.fixture
def browser(inventory: Any, public_addresses: Any) -> Browser:
    return Browser(f"https://{public_addresses[0].address}", client_context(inventory))


def announced(browser: Browser, names: list[str]) -> bool:
    """Checks for them in the activity feed, which only workers write."""
    page = browser.get("/activity/")
    return all(f"made writer/{name}" in page for name in names)


def test_worker_announces_a_repository_created_in_the_browser(browser: Browser, token: str) -> None:
    name = f"page-{uuid.uuid4().hex[:8]}"
    browser.send("/sign-in/", username="writer", password=PASSWORD)
    assert name in browser.send("/new/", name=name, kind="git", description="")
    took = wait_until(lambda: announced(browser, [name]), JOBS_DONE_SECONDS, "the worker's entry")
    print(f"announced {took:.1f} s after the page's answer")
    assert "done" in browser.get("/jobs/")


def test_scheduled_housekeeping_runs(browser: Browser) -> None:
    """The nightly housekeeping, every minute here."""
    wait_until(lambda: "housekeeping at " in browser.get("/jobs/"), 150, "a run of the housekeeping")
    wait_until(lambda: "jobs and " in browser.get("/jobs/"), JOBS_DONE_SECONDS, "the housekeeping finishes")


def holder(workers: list[str]) -> str:
    """The worker host with the active scheduler."""
    status = "systemctl show --property=StatusText --value 'forge-beat@*'"
    # A standby's status also contains "holds the lease", where it names the holder.
    return next((host for host in workers if on_node(host, status).startswith("holds the lease")), "")


@only_soak  # the scenarios `celery` and `rabbitmq` cover lost brokers and schedulers
@pytest.mark.parametrize("loss", ["a broker killed", "a broker frozen", "the scheduler's host killed"])
def test_jobs_continue_after_the_loss_of_a_broker_or_the_scheduler(
    loss: str, nodes: Any, inventory: Any, browser: Browser, public_addresses: Any, token: str, fab: Any
) -> None:
    workers = [host.name for host in inventory.hosts("workers")]
    brokers = [host.name for host in inventory.hosts("brokers")]
    lost = holder(workers) if "scheduler" in loss else brokers[0]
    assert lost, "no scheduler holds the lease"
    (nodes.freeze if "frozen" in loss else nodes.kill)(lost)
    names, slowest = [], 0.0
    for number in range(REPOSITORIES):
        name = f"jobs-{uuid.uuid4().hex[:8]}-{number}"
        request = urllib.request.Request(
            f"https://{public_addresses[number % 2].address}/api/repositories",
            data=json.dumps({"name": name, "kind": "git"}).encode(),
            headers={"Authorization": f"Bearer {token}", "Content-Type": "application/json"},
        )
        started = time.monotonic()
        try:
            with urllib.request.urlopen(
                request, timeout=REQUEST_SECONDS, context=client_context(inventory)
            ) as response:
                assert response.status == 201
        except OSError as error:
            body = error.read().decode() if isinstance(error, urllib.error.HTTPError) else ""
            pytest.fail(f"request {number}, {time.monotonic() - started:.1f} s: {error} {body}")
        slowest = max(slowest, time.monotonic() - started)
        names.append(name)
    took = wait_until(
        lambda: announced(browser, names), JOBS_DONE_SECONDS, f"{len(names)} jobs without {lost}"
    )
    print(f"{loss} ({lost}): {len(names)} jobs done {took:.1f} s later, slowest request {slowest:.1f} s")
    if lost in workers:
        others = [host for host in workers if host != lost]
        wait_until(lambda: bool(holder(others)), LEASE_SECONDS, "another scheduler is active")
    assert lost in fab("status").stdout, "status must name the lost host"
