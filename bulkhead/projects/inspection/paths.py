"""Evaluates paths in settings, such as `BASE_DIR / "staticfiles"`."""

import ast
from collections.abc import Iterable, Iterator
from pathlib import PurePosixPath
from posixpath import normpath

from bulkhead.projects.inspection.settings import Part, Settings, Statement, in_production

_ROOT = PurePosixPath("/source")
_MAX_DEPTH = 30
_FUNCTIONS = {"Path", "PurePath", "str", "fspath", "join", "dirname", "abspath", "realpath", "normpath"}
_METHODS = {"resolve", "absolute", "joinpath", "as_posix", "path", "child"}


def directory(settings: Settings, name: str) -> PurePosixPath | None:
    """A setting's directory, relative to where commands run. None if it is elsewhere, or not known."""
    assignments = settings.current(name)
    if not assignments:
        return None
    return _inside(settings, _path(settings, assignments[0].value, assignments[0], 0))


def directories_of(settings: Settings, endings: tuple[str, ...]) -> set[PurePosixPath]:
    """Returns the missing directories of files with these suffixes: `BASE_DIR / "data/jobs.sqlite3"`."""

    def paths(node: ast.AST, at: Statement) -> Iterator[PurePosixPath]:
        path = _path(settings, node, at, 0) if isinstance(node, ast.expr) else None
        if path and path.name.endswith(endings):
            yield path
        else:
            for inner in ast.iter_child_nodes(node):
                yield from paths(inner, at)

    base = settings.layout.base
    existing = {
        folder for file in settings.layout.tree.files if file.name[0] != "." for folder in file.parents
    }
    missing = set()
    for at in settings.statements:
        if not (at.name and in_production(at.tests)):
            continue
        for path in paths(at.value, at):
            if inside := _inside(settings, path):
                lacking = [parent for parent in reversed(inside.parents) if base / parent not in existing]
                missing |= set(lacking[:1])
    return missing


def _inside(settings: Settings, path: PurePosixPath | None) -> PurePosixPath | None:
    home = _ROOT / settings.layout.base  # processes run there
    path = PurePosixPath(normpath(home / path)) if path else home
    return path.relative_to(home) if path != home and path.is_relative_to(home) else None


def _path(settings: Settings, node: ast.AST | None, at: Statement, depth: int) -> PurePosixPath | None:
    def joined(nodes: Iterable[ast.AST | None]) -> PurePosixPath | None:
        """One unknown part makes the whole path unknown."""
        parts = [_path(settings, node, at, depth + 1) for node in nodes]
        known = [part for part in parts if part is not None]
        if not known or len(known) < len(parts):
            return None
        return known[0].joinpath(*(str(part).lstrip("/") for part in known[1:]))

    if depth > _MAX_DEPTH:
        return None
    match node:
        case ast.Constant(str(text)) if text:
            return PurePosixPath(text)
        case ast.Name("__file__"):
            return _ROOT / at.file
        case ast.Name(name):
            assignments = settings.current(name, at)
            return _path(settings, assignments[0].value, assignments[0], depth + 1) if assignments else None
        case ast.Attribute(value=value, attr="parent"):
            return _up(joined([value]), 1)
        case ast.Subscript(value=ast.Attribute(value=value, attr="parents"), slice=ast.Constant(int(index))):
            return _up(joined([value]), index + 1)
        case ast.BinOp(left=left, op=ast.Sub(), right=ast.Constant(int(steps))):  # environ.Path(__file__) - 2
            return _up(joined([left]), steps)
        case ast.BinOp(left=left, op=ast.Div() | ast.Add(), right=right):
            return joined([left, right])
        case ast.JoinedStr(values=values):
            return joined(
                getattr(value, "value", None) if isinstance(value, ast.FormattedValue) else value
                for value in values
            )
        case ast.Call(func=function, args=arguments):
            if settings.read(Part(node, at)):
                defaults = [keyword.value for keyword in node.keywords if keyword.arg == "default"]
                return joined([*arguments[1:], *defaults][:1])
            name = ast.unparse(function).rpartition(".")[2]
            if isinstance(function, ast.Attribute) and name in _METHODS:
                return joined([function.value, *arguments])
            if name in _FUNCTIONS:
                return _up(joined(arguments), 1 if name == "dirname" else 0)
            if isinstance(function, ast.Name) and settings.current(name, at):  # environ.Path
                return joined([function, *arguments])
    return None


def _up(path: PurePosixPath | None, steps: int) -> PurePosixPath | None:
    return PurePosixPath(*path.parts[: max(1, len(path.parts) - steps)]) if path else None
