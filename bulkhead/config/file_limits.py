"""Limits on the size and nesting of the files that operators write.

Parsers recurse: deep nesting raises RecursionError in PyYAML, and crashes the process in libyaml.
"""

from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

import yaml

from bulkhead.errors import SettingsError

MAX_MEGABYTES = 10
MAX_DEPTH = 50
MAX_VALUES = 200_000
FAST_LOADER = yaml.CSafeLoader if yaml.__with_libyaml__ else yaml.SafeLoader


def require_small(path: Path) -> None:
    if path.is_file() and path.stat().st_size > MAX_MEGABYTES * 1_000_000:
        raise SettingsError(
            f"{path} is larger than {MAX_MEGABYTES} MB.", hint="Remove what is not configuration."
        )


@dataclass
class _Extent:
    """The size of a YAML node, with its aliases expanded."""

    values: int = 1
    depth: int = 0


def require_shallow(text: str, path: Path) -> None:
    """Checks YAML or JSON without recursion. Leaves syntax errors to the caller's parser."""
    parents: list[tuple[str | None, _Extent]] = [(None, _Extent())]
    anchors: dict[str | None, _Extent] = {}
    with suppress(yaml.YAMLError):
        # libyaml takes no subclass of str, and no surrogates.
        for event in yaml.parse(text.encode(errors="replace"), FAST_LOADER):
            if isinstance(event, yaml.CollectionStartEvent):
                parents.append((event.anchor, _Extent()))
                anchors[event.anchor] = _Extent(depth=MAX_DEPTH)  # an alias inside it would nest forever
                node = _Extent(values=0)
            elif isinstance(event, yaml.CollectionEndEvent):
                anchor, node = parents.pop()
                anchors[anchor] = node
            elif isinstance(event, yaml.AliasEvent):
                node = anchors.get(event.anchor, _Extent())
            else:
                node = _Extent()
            parent = parents[-1][1]
            parent.values += node.values
            parent.depth = max(parent.depth, node.depth + 1)
            if len(parents) + node.depth > MAX_DEPTH:
                line = event.start_mark.line + 1 if event.start_mark else 1
                raise SettingsError(
                    f"{path}, line {line}: nested more than {MAX_DEPTH} levels deep.",
                    hint="Check its brackets, indentation and aliases.",
                )
            if parent.values > MAX_VALUES:
                raise SettingsError(
                    f"{path} has more than {MAX_VALUES:,} values, counting those of its aliases.",
                    hint="Remove what is not configuration.",
                )
