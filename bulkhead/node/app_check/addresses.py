"""Addresses in the settings that lead nowhere: those of the site, of services, and of the mail server."""

from __future__ import annotations

import re
import socket
from collections.abc import Collection, Iterator
from concurrent.futures import ThreadPoolExecutor, wait

from bulkhead.node.app_check.model import Finding, Site, Value, in_overlay

URL = re.compile(r"(?P<scheme>[a-z][a-z0-9+]*)://(\S*@)?(?P<host>[\w.,-]+|\[::1\])(:\d+)?([/?]\S*)?", re.I)
HOST = re.compile(r"(?P<host>[\w.,-]+)(:\d+)?/?")
HOST_SETTING = re.compile(r"(.*_)?(HOSTS?|HOSTNAME|DOMAIN)")
SITE_SETTING = re.compile(
    r"(WAGTAILADMIN_|SITE_|PUBLIC_)?(SITE|BASE|ROOT|PUBLIC)_?(URL|ROOT|URI|DOMAIN)|DOMAIN"
)
# Lists of what is allowed, and settings that another check covers.
NOT_CONTACTED = re.compile(
    r"ALLOW|ORIGIN|(WHITE|BLACK|BLOCK|DENY)_?LIST|BLOCKED|TRUSTED|^CSP_|SECURITY_POLICY|(^|[._])(DEV|TEST)[._]"
    r"|^(DATABASES|MAILERS|EMAIL_HOST)\b|COOKIE_DOMAIN",
    re.IGNORECASE,
)
# Only their URLs name a host. Others do not, such as logging's ext://sys.stdout or s3://bucket.
NETWORK_SCHEME = re.compile(
    "http|^wss?$|redis|valkey|sentinel|amqp|postg|pgsql|mysql|mongo|memcache|elastic|smtp|imap|ldap|ftp"
    "|tcp|udp|grpc|mqtt|kafka|nats",
    re.IGNORECASE,
)
LOCAL = re.compile(r"(.*\.)?localhost|127(\.\d+){3}|0\.0\.0\.0|\[::1\]")
EXAMPLE = re.compile(r"(.*\.)?(example\.(com|org|net)|(your|my)-?domain\.\w+)|.*\.(example|invalid|test)")
LOOKUP_SECONDS = 2
SMTP = (
    'EMAIL_BACKEND = "django.core.mail.backends.smtp.EmailBackend", with EMAIL_HOST, EMAIL_HOST_USER and '
    "EMAIL_HOST_PASSWORD"
)


def addresses(site: Site) -> Iterator[Finding]:
    hosts = {value: host for value in site.values if (host := _host(site, value))}
    unknown = _unresolved({host for host in hosts.values() if not _defect(site, host)})
    for value, host in hosts.items():
        defect = _defect(site, host)
        if not (reason := defect or ("does not resolve" if host in unknown else "")):
            continue
        if host in site.names:
            yield Finding("address", value.path, f"{value.path} {reason}", f"Add DNS records for {host}.")
        elif SITE_SETTING.fullmatch(value.path):
            address = ("https://" if "://" in value.text else "") + next(iter(site.names), "YOUR_DOMAIN")
            message = f"{value.path} {reason}, so links to the site are broken"
            yield Finding("site_address", value.path, message, value.assign(f'"{address}"'), bool(defect))
        elif "," not in host:
            is_redis = value.text.startswith("redis")
            target = 'os.environ["CACHE_URL"]  # needs `cache: true`' if is_redis else '"ITS ADDRESS"'
            yield Finding("address", value.path, f"{value.path} {reason}", value.assign(target))


def _host(site: Site, value: Value) -> str:
    is_overridden = f"CELERY_{value.path.removeprefix('CELERY_')}" in site.environment
    if NOT_CONTACTED.search(value.path) or is_overridden:
        return ""
    if url := URL.fullmatch(value.text):
        host = url["host"].lower() if NETWORK_SCHEME.search(url["scheme"]) else ""
    else:
        is_address = HOST_SETTING.fullmatch(value.name) or SITE_SETTING.fullmatch(value.path)
        host = bare["host"].lower().strip(".") if is_address and (bare := HOST.fullmatch(value.text)) else ""
    # The cluster's own services are behind this address, which can be 127.0.0.1.
    proxy = site.environment.get("DATABASE_HOST")
    is_provided = f"@{proxy}:" in value.text or any(
        value.text in given for given in site.environment.values()
    )
    return "" if host == proxy and is_provided else host


def _defect(site: Site, host: str) -> str:
    if "," in host:
        return "has several names"
    if LOCAL.fullmatch(host):
        return "is on localhost"
    return "is on an example domain" if EXAMPLE.fullmatch(host) and host not in site.names else ""


def _unresolved(hosts: Collection[str]) -> set[str]:
    """A resolver that does not respond proves nothing, except about a bare name such as a container's."""
    pool = ThreadPoolExecutor(16)
    lookups = {host: pool.submit(socket.getaddrinfo, host, None) for host in hosts}
    done = wait(lookups.values(), LOOKUP_SECONDS).done
    errors = {
        host: lookup.exception() if lookup in done else TimeoutError() for host, lookup in lookups.items()
    }
    return {
        host
        for host, error in errors.items()
        if error and ("." not in host or getattr(error, "errno", 0) == socket.EAI_NONAME)
    }


def mail(site: Site) -> Iterator[Finding]:
    if site.get("MAILERS"):
        paths, fix = (
            ("MAILERS.default.BACKEND", "MAILERS.default.OPTIONS.host"),
            'MAILERS["default"] = YOUR_SERVER',
        )
    else:
        paths, fix = ("EMAIL_BACKEND", "EMAIL_HOST"), SMTP
    backend, host = str(site.get(paths[0]) or ".smtp."), str(site.get(paths[1]) or "localhost")
    sends_mail = site.has_app("django.contrib.auth") or any("MAIL" in value.path for value in site.values)
    if sink := re.search(r"\.(console|dummy|locmem|filebased)\.", backend):
        leak = ", and password reset links end up in the logs" if sink[1] == "console" else ""
        is_intended = sink[1] == "dummy"  # as in a rehearsal; the others are for development
        yield Finding("mail", paths[0], f"{paths[0]} sends no mail{leak}", in_overlay(fix), not is_intended)
    elif ".smtp." in backend and sends_mail and not (LOCAL.fullmatch(host) and _has_local_relay()):
        reason = _defect(site, host) or ("does not resolve" if _unresolved([host]) else "")
        if reason:
            yield Finding("mail", paths[1], f"{paths[1]} {reason}, so sending mail fails", in_overlay(fix))


def _has_local_relay() -> bool:
    with open("/proc/net/tcp") as sockets:
        return ":0019 00000000:0000 0A" in sockets.read()  # a listener on port 25
