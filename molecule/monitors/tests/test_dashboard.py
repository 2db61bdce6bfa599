"""`bulkhead dashboard` in a browser, after traffic, tasks, a deploy and a fault.

Screenshots are left in .molecule/monitors/log.
"""

import json
import re
import shlex
import signal
import subprocess
import time
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path

import pytest

from bulkhead.cluster.connections import cluster
from bulkhead.cluster.monitors import Monitor, monitors_of
from bulkhead.cluster.patroni import PSQL
from bulkhead.config.inventory import load
from bulkhead.dashboard import data
from bulkhead.dashboard.panels import PAGES, Page
from tests.browser import Browser
from tests.lab_operator import STATE, bulkhead, container, on, run
from tests.load import Load
from tests.scenario import wait_until
from tests.sequence.site import Site
from tests.webhook import Webhook

FAULT = "pool_errors"
ALERT_SECONDS = 420  # the alert lasts for five minutes after the fault
MARKUP = "<img src=//example.invalid>"
MARKUP_CALLS = 'rate(pg_statement_calls_total[1m]) > 0 and on (queryid) pg_statement_info{query=~".*<img.*"}'
# For each chart, the number of pixels that have the colour of an operation's mark.
PIXELS = """[...document.querySelectorAll("section:not(.wide)")].map(({plot}) => {
    const {data} = plot.ctx.getImageData(0, 0, plot.ctx.canvas.width, plot.ctx.canvas.height);
    const colour = getComputedStyle(document.body).getPropertyValue("--operation");
    const rgb = colour.match(/\\w\\w/g).map((hex) => parseInt(hex, 16));
    const matches = (at) => rgb.every((value, channel) => Math.abs(data[at + channel] - value) < 4);
    return data.filter((_, at) => at % 4 === 0 && matches(at)).length;
})"""

pytestmark = [pytest.mark.usefixtures("chromium", "drill"), pytest.mark.step(name="faults")]


@pytest.fixture(scope="module")
def monitor() -> Iterator[Monitor]:
    with cluster() as (inventory, connections):
        yield monitors_of(inventory, connections)[-1]


@pytest.fixture(scope="module")
def chromium(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Browser]:
    with closing(Browser(tmp_path_factory.mktemp("profile"))) as started:
        yield started


@pytest.fixture(scope="module")
def drill(monitor: Monitor) -> Iterator[None]:
    site, webhook = Site(load()), Webhook()

    def is_firing() -> bool:
        return bool(monitor.alertmanager("alerts", filter=f'code="{FAULT}"'))

    def misbehave() -> bool:
        for _ in range(3):
            site.request("GET", "/fail", site.addresses[0])
        # Job 0 succeeds. After five failures in a row, later tests would find task_failing for an hour.
        for number in (1, 0):
            site.request("POST", f"/failing-jobs/{number}", site.addresses[0])
        site.request("GET", "/slow-query", site.addresses[0])
        statement = shlex.quote(f'SELECT pg_sleep(0.2) AS "{MARKUP}"')
        on("db1", f"{PSQL} journal --command {statement}")
        return is_firing() and bool(monitor.prometheus("query", query=MARKUP_CALLS)["result"])

    with Load(site).running() as users:
        users.wait_until_steady()
        (STATE / "journal/journal/build.py").write_text(f"BUILT = {time.time()}\n")
        bulkhead("deploy", "--yes", "--bake=5")
        wait_until(misbehave, ALERT_SECONDS, f"{FAULT} and the slow statement", poll_seconds=1)
        yield
        wait_until(lambda: not is_firing(), ALERT_SECONDS, f"{FAULT} is resolved", poll_seconds=5)
    # Until the receiver has heard that, a later test's fault would give no new notification.
    webhook.wait_for(FAULT, ALERT_SECONDS, "resolved")


@contextmanager
def dashboard() -> Iterator[str]:
    """Runs the command, and yields its URL."""
    with subprocess.Popen(["bulkhead", "dashboard"], stdout=subprocess.PIPE, text=True) as process:
        try:
            yield process.stdout.readline().split()[-1]
        finally:
            process.send_signal(signal.SIGINT)
    assert process.returncode == 0


@pytest.fixture(scope="module")
def url() -> Iterator[str]:
    with dashboard() as address:
        yield address


@pytest.fixture
def browser(chromium: Browser, url: str) -> Iterator[Browser]:
    """Fails the test after a script error, or a request to anything but the dashboard."""
    chromium.open("about:blank")
    chromium.errors.clear()
    chromium.requests.clear()
    yield chromium
    assert chromium.texts("#problems p") == []
    assert chromium.errors == []
    assert [request for request in chromium.requests if not request.startswith((url, "data:"))] == []


def show(browser: Browser, url: str, page: str, selection: str = "") -> None:
    browser.open(f"{url}#page={page}&range=900{selection}")
    browser.wait_for(f"main[data-page={page}][aria-busy=false]")


def test_alert_is_shown_with_its_command(browser: Browser, url: str) -> None:
    show(browser, url, "requests")
    browser.wait_for("#alerts .critical code", "logs --errors")
    assert "critical" in browser.evaluate("document.title")


def test_silenced_alert_is_marked(browser: Browser, url: str) -> None:
    output = bulkhead("silence", FAULT, "--for=5m", "--reason=a test of the dashboard")
    try:
        show(browser, url, "requests")
        browser.wait_for("#alerts .muted", "silenced")
    finally:
        bulkhead("silence", f"--expire={output.split()[-1]}")


@pytest.mark.parametrize("scheme", ["dark", "light"])
@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.name)
def test_every_panel_has_data_and_every_chart_marks_the_deploy(
    browser: Browser, url: str, page: Page, scheme: str
) -> None:
    browser.emulate(scheme=scheme, height=1500)
    show(browser, url, page.name)
    browser.wait_for("#alerts li, #summary.good")
    browser.screenshot(STATE / f"log/dashboard-{page.name}-{scheme}.png")
    assert browser.texts("section:has(.empty)") == []
    assert len(browser.texts("section:has(canvas, td)")) == len(page.panels)
    assert "deploy" in browser.texts("#operations b")
    assert min(browser.evaluate(PIXELS)) > 100


def test_slowest_statements_are_escaped(browser: Browser, url: str) -> None:
    show(browser, url, "database")
    browser.wait_for("td.query", MARKUP)
    assert browser.texts("img") == []


def test_filter_zoom_and_refresh(browser: Browser, url: str) -> None:
    show(browser, url, "hosts", "&only=db1")
    assert browser.texts("td.host") == ["db1"]
    assert browser.texts("#only option")[1:] == sorted(load().everyone)
    updated = browser.texts("#updated")
    wait_until(lambda: browser.texts("#updated") != updated, 60, "the page refreshes itself")
    browser.drag(".u-over", 0.5, 0.9)
    browser.wait_for("#range option:checked", "paused")
    browser.wait_for("main[aria-busy=false]")
    times = browser.evaluate("document.querySelector('section').plot.data[0]")
    assert times[-1] - times[0] == pytest.approx(0.4 * 900, abs=30)


def test_every_query_of_the_grafana_export_returns_data(monitor: Monitor, tmp_path: Path) -> None:
    bulkhead("dashboard", f"--grafana={tmp_path}")
    now = data.clock(monitor).now
    empty = []
    for page in PAGES:
        exported = json.loads((tmp_path / f"bulkhead-{page.name}.json").read_text())
        targets = [target for panel in exported["panels"] for target in panel["targets"]]
        for target in [*targets, *exported["annotations"]["list"]]:
            query = data.expand(target["expr"], data.View(page, 900), 15)
            if target.get("instant"):
                result = monitor.prometheus("query", query=query)
            else:
                result = monitor.prometheus("query_range", query=query, start=now - 900, end=now, step=15)
            if not result["result"]:
                empty.append(query)
        for variable in exported["templating"]["list"][1:]:
            selector, label = re.fullmatch(r"label_values\((.+), (\w+)\)", variable["query"]).groups()
            assert monitor.prometheus(f"label/{label}/values", **{"match[]": selector})
    assert empty == []


def test_page_survives_one_monitor_and_reports_the_loss_of_both(chromium: Browser) -> None:
    first, second = (host.name for host in load().hosts("monitors"))
    with dashboard() as address:
        show(chromium, address, "hosts")
        chromium.wait_for("#updated", first)
        with ExitStack() as repairs:
            run("podman", "pause", container(first))
            repairs.callback(run, "podman", "unpause", container(first))
            chromium.wait_for("#updated", second)
            assert chromium.texts("#problems p") == []
            repairs.callback(on, second, "systemctl start prometheus")
            on(second, "systemctl stop prometheus")
            chromium.wait_for("#problems p", "out of date")
            assert chromium.texts("main.outdated")
        wait_until(lambda: not chromium.texts("#problems p, .outdated"), 120, "the page recovers")
    chromium.wait_for("#problems p", "connection is lost")
    chromium.wait_for("#summary", "unknown")
