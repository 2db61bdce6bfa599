"""Cookies that browsers would send to previews, whose code nobody has reviewed yet."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from bulkhead.node.app_check import loader
from bulkhead.node.app_check.model import Finding, Site


def covering(settings: Mapping[str, Any], domain: str) -> list[str]:
    """The settings whose cookie domain includes the names below `domain`."""
    return [
        name
        for name, value in settings.items()
        if name.endswith("COOKIE_DOMAIN")
        and isinstance(value, str)
        and f".{domain}".endswith(f".{value.lower().strip('.')}")
    ]


def shared_with_previews(site: Site) -> Iterator[Finding]:
    for name in covering(site.settings, site.previews_domain) if site.previews_domain else ():
        message = f"{name} covers *.{site.previews_domain}, so previews would get your users' cookies"
        fix = "Set previews.domain to a name in another domain."
        yield Finding("preview_cookies", name, message, fix, is_certain=True)


def main(entry: str, domain: str) -> None:
    def report() -> list[str]:
        settings = loader.load(entry)
        return [] if settings is None else covering(loader.values_of(settings), domain)

    loader.print_and_exit(report)
