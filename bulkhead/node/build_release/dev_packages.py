"""Hides development packages from collectstatic, which would copy and hash each of their files.

They are only moved aside, so the next build can still reuse node_modules.
"""

from __future__ import annotations

import contextlib
import json
import tempfile
from collections.abc import Collection, Iterable, Iterator, Mapping
from pathlib import Path

from bulkhead.node.build_release.node_modules import NAME

_NEEDED = ("dependencies", "optionalDependencies", "peerDependencies")


def production(root: Path, projects: Iterable[Path]) -> set[str]:
    """The names of the packages that these projects need when they run. `root`: their workspace."""
    names: set[str] = set()
    pending, seen = [root, *projects], set()
    while pending:
        if (package := pending.pop().resolve()) in seen:
            continue
        seen.add(package)
        with contextlib.suppress(OSError, ValueError, AttributeError, TypeError):
            manifest = json.loads((package / "package.json").read_bytes())
            for name in (name for table in _NEEDED for name in manifest.get(table) or ()):
                names.add(name)
                places = (directory / NAME / name for directory in (package, *package.parents))
                pending += [place for place in places if place.is_dir()][:1]  # as Node.js resolves it
    return names


@contextlib.contextmanager
def hidden(visible: Mapping[Path, Collection[str]], tree: Path) -> Iterator[None]:
    """`visible`: the packages that stay, by workspace."""
    packages = [
        package
        for root, names in visible.items()
        for pattern in ("[!.@]*", "@*/*")
        for package in (root / NAME).glob(pattern)
        if package.is_dir() and str(package.relative_to(root / NAME)) not in names
    ]
    with contextlib.ExitStack() as undo:
        aside = undo.enter_context(tempfile.TemporaryDirectory(dir=tree))
        for number, package in enumerate(packages):
            undo.callback(package.rename(f"{aside}/{number}").rename, package)
        yield
