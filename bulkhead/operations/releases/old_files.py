"""Limits the timelines, reports and logs of failures in the release store."""

from pathlib import Path


def newest_only(folder: Path, pattern: str, keep: int) -> list[Path]:
    """Removes all but the newest files, and returns the removed ones. Names must start with a timestamp."""
    expired = sorted(folder.glob(pattern), reverse=True)[keep:]
    for file in expired:
        file.unlink()
    return expired
