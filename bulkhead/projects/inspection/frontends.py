"""Finds the directories with a package.json that the project's pages need."""

import json
import re
from pathlib import PurePosixPath
from typing import Any

from bulkhead.config.description.frontends import NODE, PACKAGE
from bulkhead.node.build_release.frontends import LOCKS
from bulkhead.projects.inspection import image_packages
from bulkhead.projects.inspection.description import Description, Line
from bulkhead.projects.inspection.layout import ASIDE, HERE, Layout
from bulkhead.projects.inspection.settings import Settings

_THIRD_PARTY = ASIDE | {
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
# npm packages whose program has another name.
_PROGRAMS = {"less": "lessc", "typescript": "tsc", "coffeescript": "coffee", "uglify-js": "uglifyjs"}
_PART = re.compile(r"(build|compile)[:_-].*|.*[:_-](build|compile)")
_DEVELOPMENT = re.compile(r"watch|dev|test|doc|storybook|analy|serve|lint")


def directories(layout: Layout) -> list[PurePosixPath]:
    """Returns every directory with a package.json of the project's own."""
    folders = [path.parent for path in layout.tree.below(HERE, "package.json")]
    return [folder for folder in folders if not _THIRD_PARTY & {*folder.parts} and _manifest(layout, folder)]


def referenced_outside(layout: Layout, settings: Settings) -> list[PurePosixPath]:
    """Returns the front ends beside the project that its settings name, or that refer to the project."""
    texts = {part for name in settings.names for text in settings.texts(name) for part in text.split("/")}
    return [
        folder
        for folder in directories(layout)
        if not folder.is_relative_to(layout.base)
        and _scripts(layout, folder)
        and (
            folder.name in texts
            or any(
                f"{layout.base.name}/" in layout.tree.text(path)
                for path in layout.tree.below(folder, "*.js*") + layout.tree.below(folder, "*.config.*")
                if path.parent == folder and "lock" not in path.name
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
    for folder in directories(layout):
        scripts = _scripts(layout, folder)
        has_lock = any(folder / name in layout.tree.files for name in LOCKS)
        if not has_lock and any(
            folder.is_relative_to(root) and _is_workspace(layout, root) for root in built
        ):
            continue
        if not folder.is_relative_to(layout.base):
            if scripts:
                description.remark(f"{folder}/package.json is outside `directory`, so it is not built.")
        elif scripts or (is_served and (has_lock or not frontends)):
            frontend: dict[str, Any] = {"directory": str(folder.relative_to(layout.base))}
            frontend |= {"scripts": scripts} if scripts != ["build"] else {}
            frontend |= {"node": node} if (node := _node(layout, folder)) != NODE else {}
            frontend |= {"keep_node_modules": True} if is_served and is_live else {}
            frontend |= {"tools": tools} if (tools := _tools(settings, folder)) else {}
            if is_served and image_packages.omits_dev_packages(layout):
                frontend["collected_dev_packages"] = _served_dev_packages(settings, folder)
            frontends.append(frontend)
            built += [folder] if scripts else []
        elif _manifest(layout, folder).get("dependencies"):
            description.remark(
                f"{folder / 'package.json'} has no build script. If pages need it, add it to `frontends`."
            )
    if frontends:
        description.application["frontends"] = Line(frontends)
    used = [tool for frontend in frontends for tool in frontend.get("tools", ())]
    if unused := [tool for tool in image_packages.global_tools(layout) if tool not in used]:
        description.remark(
            f"The container image also installs {', '.join(unused)} from npm. If the build needs that, "
            "add it to `tools` of a front end. Hosts have no Node.js."
        )


def _tools(settings: Settings, folder: PurePosixPath) -> list[str]:
    """The image's global npm packages whose programs the scripts or the settings name."""
    layout = settings.layout
    texts = [text for name in settings.names for text in settings.texts(name)]
    words = set(re.findall(r"[\w-]+", " ".join([str(_manifest(layout, folder).get("scripts")), *texts])))
    return [
        tool
        for tool in image_packages.global_tools(layout)
        for name in [re.sub(r"(?<!^)@.*", "", tool)]
        if words & {_PROGRAMS.get(name), name, re.sub(r"^@|[-/](cli|embedded)$", "", name)}
    ]


def _served_dev_packages(settings: Settings, folder: PurePosixPath) -> list[str]:
    """Development packages that pages use, although the image omits the others."""
    tree, base = settings.layout.tree, settings.layout.base
    texts = [*(text for name in settings.names for text in settings.texts(name))]
    texts += [tree.text(path) for pattern in ("*.html", "*.css") for path in tree.below(base, pattern)]
    text, names = "\n".join(texts), _manifest(settings.layout, folder).get("devDependencies")
    valid = [name for name in names if re.fullmatch(PACKAGE, name)] if isinstance(names, dict) else []
    return [name for name in valid if f"{name}/" in text or name in texts]


def _manifest(layout: Layout, folder: PurePosixPath) -> dict[str, Any]:
    try:
        manifest = json.loads(layout.tree.text(folder / "package.json"))
    except ValueError, RecursionError:
        return {}
    return manifest if isinstance(manifest, dict) else {}


def _is_workspace(layout: Layout, folder: PurePosixPath) -> bool:
    return "workspaces" in _manifest(layout, folder) or folder / "pnpm-workspace.yaml" in layout.tree.files


def _scripts(layout: Layout, folder: PurePosixPath) -> list[str]:
    """Returns the scripts that its container image runs, or else those whose names suggest a build."""
    scripts = _manifest(layout, folder).get("scripts")
    names = (
        [name for name in scripts if re.fullmatch(r"\w[\w:./-]*", name)] if isinstance(scripts, dict) else []
    )
    names = [name for name in names if not _DEVELOPMENT.search(name)]
    steps = " ".join(re.findall(r"^\s*RUN .*", "\n".join(layout.images()).replace("\\\n", " "), re.MULTILINE))
    in_image = re.findall(r"\b(?:npm|yarn|pnpm)(?: run(?:-script)?)? (\w[\w:./-]*)", steps)
    chosen = [name for name in dict.fromkeys(in_image) if name in names and name not in ("install", "start")]
    return chosen or [name for name in _PRODUCTION if name in names][:1] or [*filter(_PART.fullmatch, names)]


def _node(layout: Layout, folder: PurePosixPath) -> str:
    """Returns the major version of Node.js that the front end requires."""
    folders = (folder, *folder.parents)
    texts = [layout.tree.text(path / name) for path in folders for name in (".nvmrc", ".node-version")]
    engines = _manifest(layout, folder).get("engines")
    required = str(engines.get("node", "")) if isinstance(engines, dict) else ""
    if lowest := re.fullmatch(r">=? ?v?(\d+)[\d.x]*", required.strip()):
        required = lowest[1] if int(lowest[1]) > int(NODE) else ""
    texts += [NODE if NODE in re.findall(r"(?<![\d.<])\d+", required) else required]
    texts += re.findall(r"FROM (?:\S+ )?(?:\S+/)?node:(\S+)", "\n".join(layout.images()))
    majors = [major[1] for text in texts if (major := re.match(r"[\s^~>=v]*([1-9]\d)\b", text))]
    return next(iter(majors), NODE)
