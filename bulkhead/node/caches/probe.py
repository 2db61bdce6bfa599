"""What `bulkhead status` reads on a cache host."""

from __future__ import annotations

from typing import Any

from bulkhead.node.caches.valkey_member import clients, settings_of, status
from bulkhead.node.probing import Settings


def cache(settings: Settings) -> dict[str, Any]:
    """The output of `valkey-member status`."""
    suffix = settings.get("suffix", "")
    try:
        member = settings_of(suffix)
    except FileNotFoundError:
        raise RuntimeError("this host was never converged as a cache") from None
    return status(*clients(member, suffix))
