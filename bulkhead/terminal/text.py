"""Formats text for a terminal."""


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
