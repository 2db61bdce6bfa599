"""Finds the private index of a package whose lock does not name it, as in a requirements.txt."""

from __future__ import annotations

import base64
import http.client
import netrc
import re
import urllib.parse
import urllib.request
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor

from bulkhead.node.build_release.locks import ORIGIN, Lock

_TIMEOUT_SECONDS = 15
_PARALLEL_REQUESTS = 8


def indexes(lock: Lock, option: str = "(?:extra-)?index-url") -> list[str]:
    """The URLs of the lock's options with this name."""
    return re.findall(rf"--{option}[ =]+(\S+)", " ".join(lock.options))


def with_origins(lock: Lock, environment: Mapping[str, str]) -> list[str]:
    """The hashed lines. One whose files are all on an extra index is restricted to it."""
    urls = [*indexes(lock, "extra-index-url"), *environment.get("PIP_EXTRA_INDEX_URL", "").split()]
    extras = [url.rstrip("/") for url in urls if url.startswith(("http://", "https://"))]
    with ThreadPoolExecutor(_PARALLEL_REQUESTS) as pool:
        return list(pool.map(lambda line: _with_origin(line, extras, environment), lock.hashed))


def _with_origin(line: str, extras: Sequence[str], environment: Mapping[str, str]) -> str:
    name, hashes = re.match(r"([\w.-]+)(\[.*?\])? *==", line), re.findall(r"--hash=\w+:(\w+)", line)
    if name and hashes and ORIGIN not in line:
        for index in extras:
            page = _page(f"{index}/{re.sub(r'[-_.]+', '-', name[1]).lower()}/", environment)
            if all(digest in page for digest in hashes):
                return f"{line}{ORIGIN}{index}"
    return line


def _page(url: str, environment: Mapping[str, str]) -> str:
    """Empty if it cannot be read. pip then asks every index, and reports any error."""
    try:
        request = urllib.request.Request(url)  # noqa: S310  # with_origins() passes only HTTP and HTTPS
        host = urllib.parse.urlsplit(url).hostname or ""
        if login := netrc.netrc(environment["NETRC"]).authenticators(host):
            token = base64.b64encode(f"{login[0]}:{login[2]}".encode()).decode()
            request.add_unredirected_header("Authorization", f"Basic {token}")
        # S310 warns of file: URLs, which with_origins() has left out.
        with urllib.request.urlopen(request, timeout=_TIMEOUT_SECONDS) as response:  # noqa: S310
            # Some private indexes redirect to the public one for packages that they lack.
            is_own = urllib.parse.urlsplit(response.url).hostname == host
            return str(response.read().decode(errors="replace")) if is_own else ""
    except (OSError, ValueError, KeyError, http.client.HTTPException, netrc.NetrcParseError):
        return ""
