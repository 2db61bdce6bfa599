"""Visits the site's pages before and after a deploy, and reports what a user would find broken."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from http.client import OK, TOO_MANY_REQUESTS

from bulkhead.config.description.application import Application
from bulkhead.config.description.checks import Checks
from bulkhead.config.inventory import Inventory
from bulkhead.node.application.health import host_header
from bulkhead.operations.commands.deploy.judge.browser import Browser, Page, shown
from bulkhead.status.outside import Connection, client_context, operator_headers, public_names
from bulkhead.terminal.text import plural

RESPONSE_SECONDS = 10
RETRIES, RETRY_SECONDS = 3, 1.0
MAX_ASSETS, MAX_WARNINGS, ASSETS_AT_ONCE = 60, 10, 3
PROTECTED = (401, 403, 405, TOO_MANY_REQUESTS)  # these say nothing about a page


class Visit:
    def __init__(self, browser: Browser, urls: Sequence[str], checks: Checks) -> None:
        self._browser, self._urls, self._checks = browser, urls, checks
        self._before: dict[str, Page] = {}

    def before(self) -> None:
        self._before = {url: self._browser.open(url) for url in self._urls}

    def after(self, say: Callable[[str], None]) -> list[str]:
        """Prints the warnings. Returns the pages that worked before, and now fail every time."""
        pages = {url: self._open_patiently(url) for url in self._urls}
        broken = [
            f"{url} worked before, and now returns {page.status}"
            for url, page in pages.items()
            if page.status >= 500 and self._worked(url) and not self._checks.waives("page", "")
        ]
        if broken or not pages:
            return broken
        working = [page for page in pages.values() if page.status == OK]
        assets = list(dict.fromkeys(url for page in working for url in page.assets))
        own = list(filter(self._browser.is_own, assets))[:MAX_ASSETS]
        findings = [*self._of_pages(pages), *self._of_assets(own)]
        findings += [
            ("mixed_content", f"{shown(url)} lacks HTTPS") for url in assets if url.startswith("http:")
        ]
        if warnings := [f"  {code}: {text}" for code, text in findings if not self._checks.waives(code, "")]:
            say(f"WARNING: a browser finds {plural(len(warnings), 'problem')} (docs/checks.md#pages):")
            for line in warnings[:MAX_WARNINGS]:
                say(line)
            if any(page.status >= 500 for page in pages.values()):
                say("  See why: bulkhead logs --errors")
        elif working:
            say(f"  Loaded {plural(len(working), 'page')} and {plural(len(own), 'asset')} as a browser")
        return []

    def _worked(self, url: str) -> bool:
        return url in self._before and self._before[url].status == OK

    def _open_patiently(self, url: str) -> Page:
        page = self._browser.open(url)
        for _ in range(RETRIES):
            if page.status < 500:
                break
            time.sleep(RETRY_SECONDS)  # so that a moment of overload does not decide
            page = self._browser.open(url)
        return page

    def _of_pages(self, pages: Mapping[str, Page]) -> Iterator[tuple[str, str]]:
        if not self._before and all(page.status != OK for page in pages.values()):
            yield "no_page", "NO PAGE of the site returned 200. If it has no front page, set `smoke_paths`"
        for url, page in pages.items():
            is_absent_front_page = page.url == self._urls[0] and page.status == 404
            is_expected = (is_absent_front_page or page.status in PROTECTED) and not self._worked(url)
            if page.problem:
                yield "redirect" if page.status else "page", f"{url} {page.problem}"
            elif page.status >= 400 and not is_expected:
                target = f" redirects to {shown(page.url)}, which" if page.url != url else ""
                yield "page", f"{url}{target} returns {page.status}"

    def _of_assets(self, urls: Sequence[str]) -> Iterator[tuple[str, str]]:
        with ThreadPoolExecutor(ASSETS_AT_ONCE) as pool:
            for url, asset in zip(urls, pool.map(self._browser.open, urls), strict=True):
                if not asset.status:
                    yield "asset", f"{shown(url)} {asset.problem}"
                    pool.shutdown(cancel_futures=True)  # each of the others could take as long
                    return
                if asset.status >= 400 and asset.status != TOO_MANY_REQUESTS:
                    yield "asset", f"{shown(url)} returns {asset.status}"


def of_site(inventory: Inventory, application: Application) -> Visit:
    """A visit of `/` and all `smoke_paths`, through the first load balancer that accepts connections."""
    names, addresses, context = public_names(inventory), inventory.public_addresses, client_context(inventory)

    def connect(name: str) -> Connection:
        nonlocal addresses
        for address in addresses:
            connection = Connection(address, name, context)
            try:
                connection.connect()
            except OSError:
                continue
            addresses = sorted(addresses, key=address.__ne__)
            connection.sock.settimeout(RESPONSE_SECONDS)
            return connection
        raise ConnectionError

    urls = [f"https://{host_header(name)}/" for name in names[:1]]
    for pool in application.http_pools.values() if names else ():
        name = next((route.host for route in pool.routes[:1] if route.host), names[0])
        urls += [f"https://{host_header(name)}{path}" for path in pool.smoke_paths]
    return Visit(
        Browser(names, connect, operator_headers(inventory)),
        list(dict.fromkeys(urls)) if addresses else [],
        application.checks,
    )
