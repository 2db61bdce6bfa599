"""The deploy's visit of the site, against a web server on the loopback."""

import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from bulkhead.config.description.checks import Checks
from bulkhead.node.http_client import Connection
from bulkhead.node.load_balancers.browser import Browser
from bulkhead.operations.commands.deploy.verification import visit as subject


@pytest.fixture
def pages():
    """By path: the status, and the body or the redirect's target. A list has one for each request."""
    return {}


@pytest.fixture
def visit(pages, monkeypatch):
    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            page = pages.get(self.path, (404, ""))
            status, text = page.pop(0) if isinstance(page, list) else page
            self.send_response(status)
            self.send_header(*(("Location", text) if status == 302 else ("Content-Type", "text/html")))
            self.end_headers()
            self.wfile.write(text.encode())

    monkeypatch.setattr(subject, "RETRY_SECONDS", 0)
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        browser = Browser(["shop.example"], lambda _name: Connection(*server.server_address, seconds=10))
        yield subject.Visit(browser, ["https://shop.example/"], Checks())
        server.shutdown()


def warnings(visit):
    lines = []
    assert visit.after(lines.append) == []
    return [line.partition(":")[0].strip() for line in lines[1:]]


def test_missing_assets_and_mixed_content_are_found_behind_a_redirect(visit, pages):
    html = (
        '<link rel=stylesheet href=é.css><script src=/b.js></script><img src="http://x/i"><img src=//cdn/i>'
    )
    pages |= {"/": (302, "/login/"), "/login/": (200, html), "/login/%C3%A9.css": (200, "")}
    assert warnings(visit) == ["asset", "mixed_content"]


@pytest.mark.parametrize(
    ("target", "code"), [("/", "redirect"), ("http://localhost:8000/", "redirect"), ("/gone", "page")]
)
def test_broken_redirects_are_warnings(visit, pages, target, code):
    pages["/"] = (302, target)
    assert warnings(visit) == ["no_page", code]


def test_api_without_a_front_page_is_mentioned_only_after_its_first_deploy(visit):
    assert warnings(visit) == ["no_page"]
    visit.before()
    assert warnings(visit) == []


@pytest.mark.parametrize(
    ("statuses", "fails"),
    [
        ([200, *[500] * 4], True),
        ([200, 503, 200], False),
        ([500] * 5, False),
        ([200, 404], True),
        ([404, 404], False),
        ([200, 403], False),
    ],
)
def test_only_a_page_that_worked_and_keeps_failing_fails_the_deploy(visit, pages, statuses, fails):
    pages["/"] = [(status, "") for status in statuses]
    visit.before()
    assert bool(visit.after(print)) == fails


@pytest.mark.parametrize(("waive", "fails"), [((), True), (("redirect",), False), (("page",), False)])
def test_new_redirect_loop_fails_the_deploy_unless_waived(visit, pages, waive, fails):
    visit._checks = Checks(waive=waive)
    pages["/"] = (200, "")
    visit.before()
    pages["/"] = (302, "/")
    assert bool(visit.after(print)) == fails
