"""Paths in the mirror for keys that a file system cannot store. Backups depend on this format."""

from __future__ import annotations

SPLIT = ".bulkhead-split"  # ends the name of a directory whose entries continue that name
_NAME_BYTES = 255
_PIECE_CHARACTERS = 50  # of up to four bytes each
_TAIL_CHARACTERS = 10  # so the last piece has the extension, and is neither `..` nor a marker


def path_of(key: str, *, is_also_directory: bool = False) -> str:
    """The key itself, unless a part of it is too long or other keys are below it."""
    *parents, name = "/".join(map(_split, key.split("/"))).split("/")
    return "/".join([*parents, *([SPLIT] if is_also_directory else []), name])


def key_of(path: str) -> str:
    return path.replace(f"{SPLIT}/", "")


def _split(name: str) -> str:
    if len(name.encode()) <= _NAME_BYTES and not name.endswith(SPLIT):
        return name
    head, tail = name[:-_TAIL_CHARACTERS], name[-_TAIL_CHARACTERS:]
    pieces = [head[start : start + _PIECE_CHARACTERS] for start in range(0, len(head), _PIECE_CHARACTERS)]
    return f"{SPLIT}/".join([*pieces, tail])
