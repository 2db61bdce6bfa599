"""Finds the destinations that OpenSSH's configuration treats alike, so that one `ssh -G` serves them all.

Only ssh interprets the settings. This reads just enough to know whether two lookups can differ, and assumes
that they can if in doubt.
"""

import re
from collections.abc import Iterable
from dataclasses import dataclass, field

from bulkhead.cluster.known_hosts import matches

# Names that ssh does not normalize: IPv4 addresses without leading zeros, and lower-case host names.
_PLAIN_NAME = re.compile(r"((0|[1-9]\d{0,2})\.){3}(0|[1-9]\d{0,2})|[a-z][a-z0-9_.-]*", re.ASCII)
_LINE = re.compile(r"\s*(\w+)(?:\s*=\s*|\s+)(.*)")
# `ssh -G` prints their tokens, such as %h, unexpanded, or Bulkhead does not use them.
_MAY_HAVE_TOKENS = {"certificatefile", "controlpath", "identityfile", "proxycommand"}


@dataclass
class Block:
    patterns: list[str]  # of a Host line, without negations' marks
    keywords: set[str] = field(default_factory=set)


def blocks_of(files: Iterable[str]) -> list[Block] | None:
    """The Host blocks in these texts. None if more than their patterns can set destinations apart."""
    blocks = []
    for text in files:
        blocks.append(Block(["*"]))
        for line in filter(None, map(str.strip, text.splitlines())):
            if line.startswith("#"):
                continue
            if not (parsed := _LINE.fullmatch(line)):
                return None
            keyword, value = parsed[1].lower(), parsed[2]
            has_tokens = "%" in value and keyword not in _MAY_HAVE_TOKENS
            if has_tokens or keyword in ("match", "canonicalizehostname"):
                return None
            if keyword != "host":
                blocks[-1].keywords.add(keyword)
            elif re.search(r"""["'\\]""", value):
                return None
            else:
                patterns = [pattern.lstrip("!") for pattern in value.split()]
                blocks.append(Block([*patterns, *map(str.lower, patterns)]))
    return blocks


def matched_patterns(blocks: Iterable[Block], destination: str) -> frozenset[str] | None:
    """Equal for destinations whose settings differ only in the host name. None if it needs its own lookup."""
    if not _PLAIN_NAME.fullmatch(destination):
        return None
    matched: set[str] = set()
    for block in blocks:
        patterns = [pattern for pattern in block.patterns if matches(pattern, destination)]
        if patterns and "hostname" in block.keywords:
            return None
        matched.update(patterns)
    return frozenset(matched)
