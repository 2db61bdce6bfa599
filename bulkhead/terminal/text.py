"""Formats text for a terminal."""

from collections.abc import Sequence


def plural(count: int, noun: str) -> str:
    """`1 host`, `2 hosts`."""
    return f"{count} {noun}{'s' if count != 1 else ''}"


def printable(text: str) -> str:
    """The text with escapes such as \\x1b for control characters, line breaks and bidirectional overrides."""
    if text.isprintable():
        return text
    return "".join(
        character if character.isprintable() else character.encode("unicode_escape").decode()
        for character in text
    )


def columns(rows: Sequence[Sequence[str]]) -> list[str]:
    """A line for each row, with aligned and printable cells."""
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    padded = ((cell.ljust(width) for cell, width in zip(row, widths, strict=True)) for row in rows)
    return [printable("  ".join(cells).rstrip()) for cells in padded]
