"""Loads a page of the site as a browser would: with its redirects, cookies and assets."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from html.parser import HTMLParser
from urllib.parse import quote, urljoin, urlsplit

from bulkhead.node.http_client import Connection

MAX_REDIRECTS = 10
MAX_PAGE_BYTES = 2_000_000
LOOP = "redirects in a loop"
HEADERS = {"User-Agent": "Mozilla/5.0 (compatible; bulkhead-deploy)", "Accept": "text/html,*/*;q=0.8"}


@dataclass(frozen=True)
class Page:
    url: str  # after the redirects
    status: int  # 0 without a response
    problem: str = ""  # with the redirects or the connection
    assets: list[str] = field(default_factory=list)


class Browser:
    """It contacts only the site. `connect` returns a connection for one of its names."""

    def __init__(
        self,
        names: Collection[str],
        connect: Callable[[str], Connection],
        headers: Mapping[str, str] | None = None,
    ) -> None:
        self._names, self._connect = names, connect
        self._headers = {**HEADERS, **(headers or {})}
        self._cookies: dict[str, str] = {}

    def is_own(self, url: str) -> bool:
        parts = urlsplit(url)
        return (
            parts.scheme == "https" and parts.netloc.lower().removesuffix(":443").strip("[]") in self._names
        )

    def open(self, url: str) -> Page:
        try:
            for _ in range(MAX_REDIRECTS):
                status, location, html = self._get(url)
                if location is None:
                    return Page(url, status, assets=_Assets.of(url, html))
                url = urljoin(url, location)
                if not self.is_own(url):
                    return Page(url, status, f"redirects to {shown(url)}")
        except (OSError, ValueError) as error:
            return Page(url, 0, f"has no valid response ({type(error).__name__})")
        return Page(url, status, LOOP)

    def _get(self, url: str) -> tuple[int, str | None, str]:
        parts = urlsplit(url)
        target = quote(
            (parts.path or "/") + (f"?{parts.query}" if parts.query else ""), safe="%/?&=:;,+@!$'()*"
        )
        cookies = {"Cookie": "; ".join(self._cookies.values())} if self._cookies else {}
        headers = {**self._headers, **cookies, "Host": parts.netloc}
        response = self._connect(str(parts.hostname)).fetch(target, headers, max_bytes=MAX_PAGE_BYTES)
        for cookie in response.headers.get_all("Set-Cookie", ()):
            self._cookies[cookie.partition("=")[0]] = cookie.partition(";")[0]
        location = response.headers["Location"] if 300 <= response.status < 400 else None
        is_html = response.headers.get_content_type() == "text/html"
        return response.status, location, response.text if is_html else ""


def shown(url: str) -> str:
    """Without the query, which can have a signature or a token."""
    return url.partition("?")[0][:200]


class _Assets(HTMLParser):
    def __init__(self, base: str) -> None:
        super().__init__()
        self._base = base
        self._urls: list[str] = []

    @classmethod
    def of(cls, url: str, html: str) -> list[str]:
        parser = cls(url)
        with suppress(AssertionError):  # its error for a malformed declaration
            parser.feed(html)
        return parser._urls

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        attributes = {name: (value or "").strip() for name, value in attrs}
        is_style = tag == "link" and "stylesheet" in attributes.get("rel", "").lower().split()
        with suppress(ValueError):  # browsers also ignore an invalid URL
            if tag == "base":
                self._base = urljoin(self._base, attributes.get("href"))
            elif (is_style or tag in ("script", "img")) and (
                url := attributes.get("href" if is_style else "src")
            ):
                self._urls.append(urljoin(self._base, url))
