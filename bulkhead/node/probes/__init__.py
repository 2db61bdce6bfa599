"""Programs that operations send to a host on standard input: standard library only, nothing stays behind.

A module of bulkhead/node that one of them imports is sent with it, as the host may have an older one or none.
"""

from __future__ import annotations

import functools
import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from pathlib import Path

NODE = Path(__file__).parents[1]
IMPORTS = re.compile(r"^\s*from bulkhead\.node\.([\w.]+) import (\([^)]*\)|.*)", re.MULTILINE)
# Python looks in sys.modules first, and then asks for no parent package. A module runs at its first use.
LOADER = """\
def _define(name, text):
    module = __import__("sys").modules[name] = __import__("types").ModuleType(name)
    def load(attribute):
        if attribute.startswith("__"):
            raise AttributeError(attribute)
        del module.__getattr__
        exec(compile(text, name, "exec"), vars(module))
        return getattr(module, attribute)
    module.__getattr__ = load
"""
MODULE = "_define({name!r}, {text!r})"


def source(name: str) -> str:
    return _joined((name,))


def importing(*functions: Callable[..., object]) -> str:
    """The start of a program that uses these functions of bulkhead/node."""
    return _joined((), functions)


def with_secrets(
    name: str, secrets: Mapping[str, object], *more: str, functions: Iterable[Callable[..., object]] = ()
) -> str:
    """A program whose main() takes secrets: they are embedded in its source, so no command line shows them.
    It can use the programs in `more`, and the `functions`."""
    return f"{_joined((name, *more), tuple(functions))}\n\nmain({dict(secrets)!r})\n"


@functools.cache
def _joined(names: tuple[str, ...], functions: tuple[Callable[..., object], ...] = ()) -> str:
    programs = [(NODE / "probes" / f"{name}.py").read_text() for name in names]
    programs += [f"from {function.__module__} import {function.__name__}" for function in functions]
    modules = imported("\n".join(programs), NODE, set())
    defined = [MODULE.format(name=f"bulkhead.node.{name}", text=file.read_text()) for name, file in modules]
    return "\n\n".join([LOADER, *defined, *programs])


def imported(text: str, root: Path, seen: set[str]) -> Iterator[tuple[str, Path]]:
    """The modules of the package at `root` that `text` imports, directly or not, with their files."""
    for module, names in IMPORTS.findall(text):
        for name in (module, *(f"{module}.{name}" for name in re.findall(r"\w+", names))):
            path = root / name.replace(".", "/")
            file = path / "__init__.py" if path.is_dir() else path.with_suffix(".py")
            if name not in seen and (name == module or file.exists()):
                seen.add(name)
                yield from imported(file.read_text(), root, seen)
                yield name, file
