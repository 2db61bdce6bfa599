"""What the project's container image installs: extras, groups, requirements files and npm packages."""

import re
from collections.abc import Iterator, Mapping
from itertools import pairwise
from typing import Any

from bulkhead.config.description.frontends import TOOL
from bulkhead.operations.releases.build import extras
from bulkhead.projects.inspection.dockerfile import after, commands, is_for_development, option
from bulkhead.projects.inspection.layout import Layout

_PIP = r"pip[\d.]*"
_WITH_EXTRAS = re.compile(r"(?:-e|--editable=)?([^\[]*)\[([^\]]+)\].*")
_MANAGERS = re.compile(r"(npm|yarn|pnpm|corepack)(@.*)?")
_WITHOUT_DEV = re.compile(r"--(production|prod|(production|prod)=true|omit=dev|only=prod(uction)?)")


def python_extras(layout: Layout, pyproject: Mapping[str, Any]) -> list[str]:
    """The project's extras and groups that its best image with Python packages installs."""
    for image in layout.images():
        installs = [
            [name for name in names if not (is_conditional and is_for_development(name))]
            for words, is_conditional in commands(image)
            if (names := _extras(words, pyproject)) is not None
        ]
        if installs:
            wanted = [name for names in installs for name in names]
            declared = extras.declared(pyproject)
            known = (*declared.extras, *declared.groups, *wanted * extras.has_dynamic_extras(pyproject))
            return sorted({*extras.matching(known, wanted)} - {*extras.PRODUCTION})
    return []


def _extras(words: list[str], pyproject: Mapping[str, Any]) -> list[str] | None:
    """None if the command installs nothing."""
    declared = extras.declared(pyproject)
    installers = (
        after(words, _PIP, "install", "wheel", "compile", "sync"),
        after(words, "uv|pdm", "sync", "export", "install"),
        poetry := after(words, "poetry", "install", "sync", "export"),
    )
    if (arguments := next((match for match in installers if match is not None), None)) is None:
        return None
    names = option(
        arguments, "--extra", "--extras", "-E", "--group", "-G", "--only-group", "--with", "--only"
    )
    names = [name.rpartition(":")[2] for name in names]  # pip also takes FILE:GROUP
    own = [pyproject.get("project", {}).get("name", "")]
    for match in filter(None, map(_WITH_EXTRAS.fullmatch, arguments)):
        if re.search(r"^[.$]|/|\.whl", match[1]) or extras.matching([match[1]], own):
            names += re.findall(r"[^,\s]+", match[2])
    names += declared.extras if "--all-extras" in arguments else ()
    names += declared.groups if "--all-groups" in arguments else ()
    if poetry is not None and "export" not in words and not option(arguments, "--only"):
        groups = pyproject.get("tool", {}).get("poetry", {}).get("group", {})
        names += [
            name for name in groups if not groups[name].get("optional") and not is_for_development(name)
        ]
    excluded = option(arguments, "--no-extra", "--no-group", "--without") + ["dev"] * (
        "--no-dev" in arguments
    )
    return [name for name in names if not extras.matching([name], excluded)]


def requirements_files(layout: Layout) -> Iterator[str]:
    """The paths inside the best image, which may differ from those in the source."""
    for words, is_conditional in commands(next(layout.images(), "")):
        if not is_conditional:
            yield from option(after(words, _PIP, "install", "wheel") or [], "-r", "--requirement")


def global_tools(layout: Layout) -> list[str]:
    """The npm packages that the images install globally, other than package managers."""
    tools = []
    for words, _ in commands("".join(layout.images())):
        arguments = after(words, "npm|pnpm", "install", "i", "add") or []
        if {"-g", "--global", "--location=global"} & {*arguments}:
            tools += [word for last, word in pairwise(["", *arguments]) if last != "--prefix"]
        tools += (after(words, "yarn", "global") or [])[1:]
    valid = (tool for tool in tools if re.fullmatch(TOOL, tool) and not _MANAGERS.fullmatch(tool))
    return list(dict.fromkeys(valid))


def omits_dev_packages(layout: Layout) -> bool:
    """Whether the best image's last installation leaves only the packages for production."""
    omits = False
    image = next(layout.images(), "")
    for words, _ in commands(image):
        arguments = after(words, "npm|pnpm|yarn", "ci", "install", "i", "prune", "workspaces", "")
        if arguments is None or {"apt", "apt-get", "apk", "-g", "--global", "-v", "--version"} & {*words}:
            continue
        joined = re.sub(r"(--omit|--only|--include) ", r"\1=", " ".join(arguments)).split()
        is_implied = re.search(r"\bNODE_ENV[= ]\W?production", image) and not (
            {"--include=dev", "--production=false", "--prod=false"} & {*joined}
        )
        omits = bool(is_implied) or any(map(_WITHOUT_DEV.fullmatch, joined))
    return omits
