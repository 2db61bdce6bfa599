"""Finds the directories with a package.json that the project's pages need."""

from __future__ import annotations

import json
import re
from pathlib import PurePosixPath
from typing import Any

from bulkhead.config.frontends import NODE
from bulkhead.node.build_release.frontends import LOCKS
from bulkhead.operations.inspection.description import Description, Line
from bulkhead.operations.inspection.layout import ASIDE, HERE, Layout
from bulkhead.operations.inspection.settings import Settings

_NOT_OURS = ASIDE | {
    "vendor",
    "vendors",
    "lib",
    "libs",
    "e2e",
    "cypress",
    "website",
    "mobile",
    "bower_components",
}
_PRODUCTION = (
    "build:prod",
    "build:production",
    "build-prod",
    "build",
    "prod",
    "production",
    "compile",
    "dist",
)
_PART = re.compile(r"(build|compile)[:_-].*|.*[:_-](build|compile)")
_DEVELOPMENT = re.compile(r"watch|dev|test|doc|storybook|analy|serve|lint")


def directories(layout: Layout) -> list[PurePosixPath]:
    """In the whole source, those with something to build or with packages."""
    places = [path.parent for path in layout.tree.below(HERE, "package.json")]
    return [place for place in places if not _NOT_OURS & {*place.parts} and _manifest(layout, place)]


def referenced_outside(layout: Layout, settings: Settings) -> list[PurePosixPath]:
    """Those beside the project that its settings name, or whose configuration names the project."""
    texts = {part for name in settings.names for text in settings.texts(name) for part in text.split("/")}
    return [
        place
        for place in directories(layout)
        if not place.is_relative_to(layout.base)
        and _scripts(layout, place)
        and (
            place.name in texts
            or any(
                f"{layout.base.name}/" in layout.tree.text(path)
                for path in layout.tree.below(place, "*.js*") + layout.tree.below(place, "*.config.*")
                if path.parent == place and "lock" not in path.name
            )
        )
    ]


def decide(settings: Settings, description: Description) -> None:
    layout = settings.layout
    is_served = any(
        re.search("node_modules|NpmFinder", text) for name in settings.names for text in settings.texts(name)
    )
    apps = settings.texts("INSTALLED_APPS")
    # These read their sources when a page is rendered.
    is_live = ("compressor" in apps and settings.value("COMPRESS_OFFLINE") is not True) or "pipeline" in apps
    frontends: list[dict[str, Any]] = []
    built: list[PurePosixPath] = []
    for place in directories(layout):
        scripts = _scripts(layout, place)
        has_lock = any(place / name in layout.tree.files for name in LOCKS)
        if not has_lock and any(place.is_relative_to(root) and _is_workspace(layout, root) for root in built):
            continue
        if not place.is_relative_to(layout.base):
            if scripts:
                description.remark(f"{place}/package.json is outside of `directory`, so it is not built.")
        elif scripts or (is_served and (has_lock or not frontends)):
            frontend: dict[str, Any] = {"directory": str(place.relative_to(layout.base))}
            frontend |= {"scripts": scripts} if scripts != ["build"] else {}
            frontend |= {"node": node} if (node := _node(layout, place)) != NODE else {}
            frontend |= {"keep_node_modules": True} if is_served and is_live else {}
            frontends.append(frontend)
            built += [place] if scripts else []
        elif _manifest(layout, place).get("dependencies"):
            description.remark(
                f"{place / 'package.json'} has no build. If pages need it, add it to `frontends`."
            )
    if frontends:
        description.application["frontends"] = Line(frontends)


def _manifest(layout: Layout, place: PurePosixPath) -> dict[str, Any]:
    try:
        manifest = json.loads(layout.tree.text(place / "package.json"))
    except (ValueError, RecursionError):
        return {}
    return manifest if isinstance(manifest, dict) else {}


def _is_workspace(layout: Layout, place: PurePosixPath) -> bool:
    return "workspaces" in _manifest(layout, place) or place / "pnpm-workspace.yaml" in layout.tree.files


def _scripts(layout: Layout, place: PurePosixPath) -> list[str]:
    """Those that its container image runs, or else those whose names say that they build."""
    scripts = _manifest(layout, place).get("scripts")
    names = (
        [name for name in scripts if re.fullmatch(r"\w[\w:./-]*", name)] if isinstance(scripts, dict) else []
    )
    names = [name for name in names if not _DEVELOPMENT.search(name)]
    steps = " ".join(re.findall(r"^\s*RUN .*", "\n".join(layout.images()).replace("\\\n", " "), re.MULTILINE))
    in_image = re.findall(r"\b(?:npm|yarn|pnpm)(?: run(?:-script)?)? (\w[\w:./-]*)", steps)
    chosen = [name for name in dict.fromkeys(in_image) if name in names and name not in ("install", "start")]
    return chosen or [name for name in _PRODUCTION if name in names][:1] or [*filter(_PART.fullmatch, names)]


def _node(layout: Layout, place: PurePosixPath) -> str:
    """The major version that it asks for."""
    places = (place, *place.parents)
    texts = [layout.tree.text(path / name) for path in places for name in (".nvmrc", ".node-version")]
    engines = _manifest(layout, place).get("engines")
    wanted = str(engines.get("node", "")) if isinstance(engines, dict) else ""
    if lowest := re.fullmatch(r">=? ?v?(\d+)[\d.x]*", wanted.strip()):
        wanted = lowest[1] if int(lowest[1]) > int(NODE) else ""
    texts += [NODE if NODE in re.findall(r"(?<![\d.<])\d+", wanted) else wanted]
    texts += re.findall(r"FROM (?:\S+ )?(?:\S+/)?node:(\S+)", "\n".join(layout.images()))
    majors = [major[1] for text in texts if (major := re.match(r"[\s^~>=v]*([1-9]\d)\b", text))]
    return next(iter(majors), NODE)
