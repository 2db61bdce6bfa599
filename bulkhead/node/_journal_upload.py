"""The part of `bulkhead status` for role journal_upload."""

from __future__ import annotations

from bulkhead.node.probing import Settings, output


def uploads_journal(_settings: Settings) -> bool:
    """The upload keeps its connection open, and this probe's own login has just given it entries to send."""
    return bool(
        output("ss", "--no-header", "--tcp", "--numeric", "state", "established", "dport", "19532").strip()
    )
