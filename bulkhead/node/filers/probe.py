"""What `bulkhead status` reads on a filer of a pair."""

from __future__ import annotations

from dataclasses import asdict
from typing import Any

from bulkhead.node.filers.state import read
from bulkhead.node.probing import Settings


def filer_pair(_settings: Settings) -> dict[str, Any]:
    return asdict(read())
