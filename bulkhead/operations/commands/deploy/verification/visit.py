"""Visits the site's pages before and after a deploy, and reports what a user would find broken."""

import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from http.client import NOT_FOUND, OK, TOO_MANY_REQUESTS

from bulkhead.config.description.application import Application
from bulkhead.config.description.checks import Checks
from bulkhead.config.inventory import Inventory
from bulkhead.node.application.health import host_header
from bulkhead.node.load_balancers.browser import LOOP, Browser, Page, shown
from bulkhead.operations.releases.known_warnings import PAGES, KnownWarnings
from bulkhead.status.outside import Connection, client_context, is_closed, operator_headers, public_names
from bulkhead.terminal.text import plural

RESPONSE_SECONDS = 10
RETRIES, RETRY_SECONDS = 3, 1.0
MAX_ASSETS, ASSETS_AT_ONCE = 60, 3
PROTECTED = (401, 403, 405, TOO_MANY_REQUESTS)  # these say nothing about a page


Pages = Mapping[str, Page]  # by URL


def load_with_retries(load: Callable[[Sequence[str]], Pages], urls: Sequence[str]) -> Pages:
    """Loads a page again while it has a server error, so that a moment of overload does not decide."""
    pages = dict(load(urls))
    for _ in range(RETRIES):
        if failing := [url for url, page in pages.items() if page.status >= 500]:
            time.sleep(RETRY_SECONDS)  # polling interval
            pages |= load(failing)
    return pages


def regressions(before: Pages, after: Pages, checks: Checks) -> list[str]:
    """Describes the pages that worked before, and are now broken."""
    if checks.waives("page", ""):
        return []
    worked = {url: after[url] for url, page in before.items() if page.status == OK}
    return [
        f"{url} worked before, and now {page.problem or f'returns {page.status}'}"
        for url, page in worked.items()
        if page.status >= 500
        or page.status == NOT_FOUND
        or (page.problem == LOOP and not checks.waives("redirect", ""))
    ]


class Visit:
    def __init__(self, browser: Browser, urls: Sequence[str], checks: Checks) -> None:
        self._browser, self._urls, self._checks = browser, urls, checks
        self._before: Pages = {}
        self._after: Pages | None = None

    def before(self) -> None:
        self._before = self._load(self._urls)

    def failing(self, *, reload: bool) -> list[str]:
        """Describes the pages with a server error, whether or not they worked before."""
        if self._checks.waives("page", ""):
            return []
        pages = load_with_retries(self._load, self._urls) if reload or self._after is None else self._after
        return [f"{url} returns {page.status}" for url, page in pages.items() if page.status >= 500]

    def after(self, say: Callable[[str], None], known: KnownWarnings | None = None) -> list[str]:
        """Prints the warnings, and returns the regressions."""
        pages = self._after = load_with_retries(self._load, self._urls)
        broken = regressions(self._before, pages, self._checks)
        if broken or not pages:
            return broken
        working = [page for page in pages.values() if page.status == OK]
        assets = list(dict.fromkeys(url for page in working for url in page.assets))
        own = list(filter(self._browser.is_own, assets))[:MAX_ASSETS]
        findings = [*self._of_pages(pages), *self._of_assets(own)]
        findings += [
            ("mixed_content", f"{shown(url)} lacks HTTPS") for url in assets if url.startswith("http:")
        ]
        warnings = [f"{code}: {text}" for code, text in findings if not self._checks.waives(code, "")]
        heading = "WARNING: a browser finds these problems (docs/deploy.md#checks-of-pages):"
        is_new = (known or KnownWarnings()).report(PAGES, warnings, say, heading=heading)
        if is_new and any(page.status >= 500 for page in pages.values()):
            say("  See why: bulkhead logs --errors")
        if working and not warnings:
            say(f"  Loaded {plural(len(working), 'page')} and {plural(len(own), 'asset')} as a browser")
        return []

    def _load(self, urls: Sequence[str]) -> Pages:
        return {url: self._browser.open(url) for url in urls}

    def _of_pages(self, pages: Pages) -> Iterator[tuple[str, str]]:
        if not self._before and all(page.status != OK for page in pages.values()):
            yield "no_page", "NO PAGE of the site returned 200. If it has no front page, set `smoke_paths`"
        for url, page in pages.items():
            worked = url in self._before and self._before[url].status == OK
            is_absent_front_page = page.url == self._urls[0] and page.status == NOT_FOUND
            is_expected = (is_absent_front_page or page.status in PROTECTED) and not worked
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

    urls = list(pages_of(inventory, application)) if addresses and not is_closed(inventory) else []
    return Visit(Browser(names, connect, operator_headers(inventory)), urls, application.checks)


def pages_of(inventory: Inventory, application: Application) -> dict[str, int]:
    """Returns the URLs of `/` and all `smoke_paths`, each with the port of its pool."""
    names, pools = public_names(inventory), list(application.http_pools.values())
    if not (names and pools):
        return {}
    pages = {f"https://{host_header(names[0])}/": min(pools, key=lambda pool: len(pool.routes)).port}
    for pool in pools:
        name = next((route.host for route in pool.routes[:1] if route.host), names[0])
        pages |= {f"https://{host_header(name)}{path}": pool.port for path in pool.smoke_paths}
    return pages
