"""Finds the private index of a package whose lock does not name it, as in a requirements.txt."""

from __future__ import annotations

import base64
import http.client
import netrc
import re
import ssl
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor

from bulkhead.node.build_release.locks import ORIGIN, Lock
from bulkhead.node.errors import Refusal

_TIMEOUT_SECONDS = 15
_PARALLEL_REQUESTS = 8
# An index in a bucket responds with 403 for a package that it lacks.
_MISSING = (http.HTTPStatus.FORBIDDEN, http.HTTPStatus.NOT_FOUND)
_CA_VARIABLES = ("PIP_CERT", "REQUESTS_CA_BUNDLE", "SSL_CERT_FILE")


def indexes(lock: Lock, option: str = "(?:extra-)?index-url") -> list[str]:
    """The URLs of the lock's options with this name."""
    return re.findall(rf"--{option}[ =]+(\S+)", " ".join(lock.options))


def with_origins(lock: Lock, environment: Mapping[str, str]) -> list[str]:
    """The hashed lines. One whose files are all on an extra index is restricted to it."""
    urls = [*indexes(lock, "extra-index-url"), *environment.get("PIP_EXTRA_INDEX_URL", "").split()]
    extras = [url.rstrip("/") for url in urls if url.startswith(("http://", "https://"))]
    with ThreadPoolExecutor(_PARALLEL_REQUESTS) as pool:
        return list(pool.map(lambda line: _with_origin(line, extras, lock, environment), lock.hashed))


def _with_origin(line: str, extras: Sequence[str], lock: Lock, environment: Mapping[str, str]) -> str:
    pin = re.match(r"([\w.-]+)(?:\[.*?\])? *== *([^\s;]+)", line)
    if not pin or ORIGIN in line:
        return line
    name, version = re.sub(r"[-_.]+", "-", pin[1]).lower(), pin[2]
    hashes = re.findall(r"--hash=\w+:(\w+)", line)
    for index in extras:
        try:
            page = _page(f"{index}/{name}/", lock, environment)
        except (OSError, ValueError, http.client.HTTPException, netrc.NetrcParseError) as error:
            raise Refusal(
                f"cannot read the package index {index} ({error}), so pip would ask the public index for "
                "private packages.\n  Check the URL and its credentials in builder_secrets. "
                "For a private CA, set PIP_CERT there."
            ) from None
        has_files = hashes and all(digest in page for digest in hashes)
        if has_files or _lists_only_by_name(page, version):
            return f"{line}{ORIGIN}{index}"
    return line


def _lists_only_by_name(page: str, version: str) -> bool:
    """Whether the page has a file of this version, and no SHA-256 hashes."""
    file = rf"-{re.escape(version)}(-|\.tar\.|\.zip)"
    return bool(re.search(file, urllib.parse.unquote(page))) and not re.search(r"\b[0-9a-f]{64}\b", page)


def _page(url: str, lock: Lock, environment: Mapping[str, str]) -> str:
    """Empty if the index lacks the package."""
    # A file: URL would read a local file, but with_origins() keeps only http:// and https:// indexes.
    request = urllib.request.Request(url)  # noqa: S310  # the scheme is checked, see above
    host = urllib.parse.urlsplit(url).hostname or ""
    if login := netrc.netrc(environment["NETRC"]).authenticators(host):
        token = base64.b64encode(f"{login[0]}:{login[2]}".encode()).decode()
        request.add_unredirected_header("Authorization", f"Basic {token}")
    try:
        with _opener(request, lock, environment).open(request, timeout=_TIMEOUT_SECONDS) as response:
            # Some private indexes redirect to the public one for packages that they lack.
            is_own = urllib.parse.urlsplit(response.url).hostname == host
            return str(response.read().decode(errors="replace")) if is_own else ""
    except urllib.error.HTTPError as error:
        if error.code in _MISSING or urllib.parse.urlsplit(error.url).hostname != host:
            return ""
        raise


def _opener(
    request: urllib.request.Request, lock: Lock, environment: Mapping[str, str]
) -> urllib.request.OpenerDirector:
    """Connects as pip does, with its certificates, trusted hosts and proxy."""
    host = urllib.parse.urlsplit(request.full_url).hostname or ""
    context = ssl.create_default_context()
    for bundle in filter(None, map(environment.get, _CA_VARIABLES)):
        context.load_verify_locations(bundle)
    if certificate := environment.get("PIP_CLIENT_CERT"):
        context.load_cert_chain(certificate)
    if {host, request.host} & {
        *indexes(lock, "trusted-host"),
        *environment.get("PIP_TRUSTED_HOST", "").split(),
    }:
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    lowered = {name.lower(): value for name, value in environment.items()}
    proxy = lowered.get("pip_proxy") or lowered.get(f"{request.type}_proxy")
    is_direct = any(
        f".{host}".endswith(f".{name}") for name in re.findall(r"\w[\w.-]*", lowered.get("no_proxy", ""))
    )
    return urllib.request.build_opener(
        urllib.request.HTTPSHandler(context=context),
        urllib.request.ProxyHandler({request.type: proxy} if proxy and not is_direct else {}),
    )
