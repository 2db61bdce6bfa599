"""Requests through a virtual IP, as a client sends them, with the certificate checked."""

import hashlib
import os
import ssl
import time
from dataclasses import dataclass
from pathlib import Path
from string import punctuation
from urllib.parse import quote, urldefrag, urljoin

from bulkhead.config.inventory import Inventory, VirtualAddress
from bulkhead.errors import SettingsError
from bulkhead.node import http_client
from bulkhead.node.application import health

RESPONSE_TIMEOUT_SECONDS = 3.0
_REDIRECTS = 3


@dataclass(frozen=True)
class AddressCheck:
    """The response of a public address to a request from this machine."""

    code: int | None
    milliseconds: int
    problem: str = ""
    stated: bool = True  # the application has a path for health checks
    path: str = ""
    location: str | None = None  # of a redirect

    @property
    def good(self) -> bool:
        return self.code is not None and health.is_good(self.code, stated=self.stated)


def check_address(inventory: Inventory, address: VirtualAddress) -> AddressCheck:
    """Requests the readiness path through a virtual IP, or `/` if the application has none."""
    return _get(inventory, address, ready_path(inventory), stated=has_ready_path(inventory))


def failing_page(inventory: Inventory, address: VirtualAddress, check: AddressCheck) -> AddressCheck | None:
    """The server error of a page that visitors load, although the health check has passed."""
    path = _first_page(inventory)
    page = check if path == check.path else _get(inventory, address, path, stated=False)
    site = f"https://{health.host_header(public_name(inventory, address.address))}"
    for _ in range(_REDIRECTS):
        try:
            url = urljoin(site + page.path, page.location) if page.location else ""
        except ValueError:
            break
        if not url.startswith(f"{site}/"):
            break
        page = _get(inventory, address, urldefrag(url).url.removeprefix(site), stated=False)
    return page if (page.code or 0) >= 500 else None


def _first_page(inventory: Inventory) -> str:
    for pool in (inventory.application.get("pools") or {}).values():
        if pool.get("smoke_paths") and not any(route.get("host") for route in pool.get("routes") or ()):
            return str(pool["smoke_paths"][0])
    return health.ANY_PAGE


def _get(inventory: Inventory, address: VirtualAddress, path: str, *, stated: bool) -> AddressCheck:
    name = public_name(inventory, address.address)
    host = health.host_header(name)
    started = time.monotonic()
    try:
        connection = _connected(inventory, address.address, name)
        # With `Prefer`, the load balancer does not hold the request during a database failover.
        headers = {"Host": host, "User-Agent": "bulkhead-status", "Prefer": "wait=0"}
        response = connection.fetch(
            quote(path, safe=punctuation), headers | operator_headers(inventory), max_bytes=0
        )
        code: int | None = response.status
        location = response.headers.get("Location")
        problem = health.problem(response.status, path, host, stated=stated, location=location)
    except OSError as error:
        code, problem, location = None, _describe_error(error), None
    return AddressCheck(code, round((time.monotonic() - started) * 1000), problem, stated, path, location)


def operator_headers(inventory: Inventory) -> dict[str, str]:
    """With these, a request passes maintenance mode and `site_login` (templates/haproxy/users.cfg.j2)."""
    secret = f"pass:{inventory.variables.get('haproxy_stats_password')}"
    return {"X-Bulkhead-Pass": hashlib.sha256(secret.encode()).hexdigest()}


def _connected(inventory: Inventory, address: str, name: str) -> Connection:
    """Tries the system's directory of CAs first. Reading its bundle takes longer than the request."""
    directory = ssl.get_default_verify_paths().capath
    connection = Connection(address, name, client_context(inventory, directory))
    try:
        connection.connect()
    except ssl.SSLCertVerificationError:
        return Connection(address, name, client_context(inventory))
    return connection


def public_name(inventory: Inventory, address: str) -> str:
    """The name that clients use for the cluster, or the address if it has no name."""
    return str((inventory.variables.get("public_names") or [address])[0])


def public_names(inventory: Inventory) -> list[str]:
    """Every name and address under which clients reach the site, the main one first. No wildcards."""
    addresses = inventory.public_addresses if inventory.footprint.is_first else []
    names = map(str, inventory.variables.get("public_names") or ())
    return [*(name for name in names if not name.startswith("*")), *addresses]


def ready_path(inventory: Inventory) -> str:
    return str((inventory.application.get("health") or {}).get("ready") or health.ANY_PAGE)


def has_ready_path(inventory: Inventory) -> bool:
    return bool((inventory.application.get("health") or {}).get("ready"))


def client_context(inventory: Inventory, ca_directory: str | None = None) -> ssl.SSLContext:
    """Trusts the system's CAs, a private ACME CA, and the cluster's CA or the one that BULKHEAD_CA names."""
    context = ssl.create_default_context(capath=ca_directory)
    authority = _chosen_ca() or inventory.variables.get("pki_ca_certificate")
    others = map(inventory.variables.get, ("pki_second_ca_certificate", "acme_ca_certificate"))
    for roots in (authority, *others):
        if isinstance(roots, str) and "BEGIN CERTIFICATE" in roots:
            context.load_verify_locations(cadata=roots)
    return context


def _chosen_ca() -> str | None:
    """The certificate that BULKHEAD_CA names, unless `.lab/env` set it for curl. The shell keeps that
    variable for other clusters too, and a lab's CA is in its inventory."""
    file = os.environ.get("BULKHEAD_CA")
    if not file or Path(file).parent.name == ".lab":
        return None
    try:
        return Path(file).read_text()
    except OSError as error:
        raise SettingsError(
            f"Cannot read {file}, which BULKHEAD_CA names ({error.strerror}).",
            hint="Correct the variable, or run `unset BULKHEAD_CA`.",
        ) from None


class Connection(http_client.Connection):
    """HTTPS to one address under the name that clients use."""

    def __init__(
        self,
        address: str,
        name: str,
        context: ssl.SSLContext,
        *,
        port: int = 443,
        timeout_seconds: float = RESPONSE_TIMEOUT_SECONDS,
    ) -> None:
        super().__init__(address, port, seconds=timeout_seconds, tls=context, name=name)


def _describe_error(error: BaseException) -> str:
    if isinstance(error, ssl.SSLCertVerificationError):
        return f"certificate: {error.verify_message}"
    if isinstance(error, TimeoutError):
        return "timed out"
    if isinstance(error, OSError) and error.strerror:
        return error.strerror.lower()
    return str(error) or type(error).__name__
