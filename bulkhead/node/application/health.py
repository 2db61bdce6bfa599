"""Evaluates responses to health checks. Like a browser, a check requests the public name over HTTPS.

`stated`: the application has a health check path, which must return 2xx. Otherwise the check requests `/` and
accepts any page, including a redirect, a login form or a 404. It rejects 5xx, and also 400, which Django
returns for an unknown host name.
"""

from __future__ import annotations

from collections.abc import Iterable
from urllib.parse import urlsplit

# HAProxy's checks use the same rules (templates/haproxy/pools.cfg.j2).
ANY_PAGE = "/"
MAX_COOKIE_BYTES = 8000


class Cookies:
    """Those of a client that repeats a check. Without them, each check could create a session."""

    def __init__(self) -> None:
        self._pairs: dict[str, str] = {}

    @property
    def header(self) -> str:
        return "; ".join(self._pairs.values())

    def update(self, status: int, headers: Iterable[tuple[str, str]]) -> None:
        """Starts afresh after an error, which an old session may have caused."""
        pairs = (value.partition(";")[0].strip() for name, value in headers if name.lower() == "set-cookie")
        kept = self._pairs | {pair.partition("=")[0]: pair for pair in pairs}
        self._pairs = kept if status < 500 and sum(map(len, kept.values())) < MAX_COOKIE_BYTES else {}


def host_header(name: str) -> str:
    """The header for a host name or an IP address."""
    return f"[{name}]" if ":" in name and not name.startswith("[") else name


def is_good(status: int, *, stated: bool) -> bool:
    return 200 <= status < 300 if stated else status < 500 and status != 400


def problem(
    status: int, path: str, host: str, *, stated: bool, location: str | None = None, text: str = ""
) -> str:
    """What is wrong with a response, with a hint if there is one. Empty if it is healthy."""
    summary = f"{path} returned {status}"
    if status == 400:
        return f"{summary} to Host {host}: add it to ALLOWED_HOSTS"
    if 300 <= status < 400 and location is not None:
        if _is_same(location, path, host):
            return (
                f"{summary}, a redirect to itself: set SECURE_PROXY_SSL_HEADER to "
                "('HTTP_X_FORWARDED_PROTO', 'https') in Django's settings"
            )
        if stated:
            return f"{summary}, a redirect to {location}: set health.ready to a path that returns 200"
    if is_good(status, stated=stated):
        return ""
    if status == 404:
        return f"{summary}: correct health.ready, or remove it"
    line = " ".join(text.split())[:200]
    return f"{summary}: {line}" if line else summary


def is_final(status: int) -> bool:
    """Whether retrying is pointless, because the status follows from the application's settings."""
    return status in (400, 404) or 300 <= status < 400


def _is_same(location: str, path: str, host: str) -> bool:
    try:
        target = urlsplit(location)
    except ValueError:
        return False
    return (
        target.scheme in ("", "https")
        and target.netloc in ("", host)
        and (target.path or "/") == path.partition("?")[0]
    )
