"""Builds front ends with npm, yarn or pnpm. Their caches stay in the builder's home."""

from __future__ import annotations

import json
import os
import re
import shutil
from collections.abc import Mapping
from pathlib import Path
from typing import Any, NamedTuple

from bulkhead.node.build_release import conda, dev_packages, node_modules, tools
from bulkhead.node.build_release.access import access, for_node
from bulkhead.node.build_release.hints import missing
from bulkhead.node.build_release.steps import run, timed
from bulkhead.node.build_release.working_copy import WorkingCopies
from bulkhead.node.errors import Refusal

LOCKS = {
    "pnpm-lock.yaml": "pnpm",
    "yarn.lock": "yarn",
    "package-lock.json": "npm",
    "npm-shrinkwrap.json": "npm",
}
# The major version that writes each format of the lock file, for projects without `packageManager`.
PNPM_VERSIONS = {"5": "7", "6": "8", "9": "10"}
YARN_VERSIONS = {"4": "2", "5": "3", "6": "3"}
QUIET = {"npm_config_audit": "false", "npm_config_fund": "false", "npm_config_update_notifier": "false"}


class Manager(NamedTuple):
    name: str
    package: str  # its name in the npm registry; empty for the npm bundled with Node.js
    install: tuple[str, ...]  # with development dependencies, whatever NODE_ENV says


def manager_of(root: Path) -> Manager:
    declared = re.match(r"(npm|yarn|pnpm)@(\d[\d.]*)", str(_manifest(root).get("packageManager", "")))
    locks = {name: root / file for file, name in LOCKS.items() if (root / file).is_file()}
    name = declared[1] if declared else next(iter(locks), "npm")
    lock = locks[name].read_text(errors="replace")[:1000] if name in locks else ""
    if name == "npm":
        return Manager(name, "", ("ci" if lock else "install", "--include=dev", "--prefer-offline"))
    lock_format = re.search(r"(?:lockfileVersion:|__metadata:\s+version:) '?(\d+)", lock)
    if name == "pnpm":
        version = (
            declared[2] if declared else PNPM_VERSIONS.get(lock_format[1] if lock_format else "9", "latest")
        )
        frozen = "--frozen-lockfile" if lock else "--no-frozen-lockfile"
        return Manager(name, f"pnpm@{version}", ("install", frozen, "--prod=false", "--prefer-offline"))
    version = declared[2] if declared else YARN_VERSIONS.get(lock_format[1], "4") if lock_format else "1"
    if version.partition(".")[0] == "1":
        return Manager(name, f"yarn@{version}", ("install", "--frozen-lockfile", "--production=false"))
    return Manager(name, f"@yarnpkg/cli-dist@{version}", ("install", "--immutable") if lock else ("install",))


def _manifest(directory: Path) -> dict[str, Any]:
    try:
        manifest = json.loads((directory / "package.json").read_text(encoding="utf-8-sig"))
    except FileNotFoundError:
        return {}
    except ValueError as error:
        raise Refusal(f"{directory.name}/package.json is not valid JSON: {error}") from None
    return manifest if isinstance(manifest, dict) else {}


def workspace_of(directory: Path, application: Path) -> Path:
    """The directory in which its packages are installed."""
    if not any((directory / lock).is_file() for lock in LOCKS):
        for parent in directory.parents:
            is_workspace = "workspaces" in _manifest(parent) or (parent / "pnpm-workspace.yaml").is_file()
            if parent.is_relative_to(application) and is_workspace:
                return parent
    return directory


def build(
    home: Path,
    order: Mapping[str, Any],
    application: Path,
    environment: dict[str, str],
    copies: WorkingCopies,
) -> None:
    """Adds Node.js to the PATH of `environment`, for the build commands that follow."""
    installed = set()
    for frontend in order.get("frontends", ()):
        directory = application / frontend["directory"]
        if not (directory / "package.json").is_file():
            raise Refusal(
                f"{frontend['directory']}/package.json is not in the source.\n"
                "  Correct `directory` in application.frontends."
            )
        root = workspace_of(directory, application)
        manager = manager_of(root)
        given = order.get("secrets", {})
        secrets = for_node(given, QUIET)
        node = conda.program(home, "nodejs", frontend["node"], access(given, (), environment))
        environment |= {**QUIET, "PATH": f"{node}/bin:{environment['PATH']}:{root}/node_modules/.bin"}
        for package in filter(None, (manager.package, *frontend.get("tools", ()))):
            tool = _install_tool(home, package, environment | secrets)
            environment["PATH"] = f"{tool}:{environment['PATH']}"
        if root not in installed:
            installed.add(root)
            command = [manager.name, *manager.install]
            inputs = [str(node), manager, order["environment"], order.get("debian"), order.get("secrets")]
            with (
                timed(f"Node.js packages{_of(root, application)}"),
                node_modules.cached(root, application, LOCKS, inputs, copies.of(root)) as is_reused,
            ):
                if not is_reused:
                    run("front end", command, environment | secrets, root, _hint)
        for script in frontend["scripts"]:
            with timed(f"{manager.name} run {script}{_of(directory, application)}"):
                run("front end", [manager.name, "run", script], environment, directory, _hint)


def _of(directory: Path, application: Path) -> str:
    return "" if directory == application else f" in {directory.relative_to(application)}"


def _install_tool(home: Path, package: str, environment: Mapping[str, str]) -> Path:
    prefix = home / "package-managers" / package.replace("/", "-")
    with tools.alone(home / "package-managers.lock"):
        if not (prefix / "complete").exists():
            prefix.mkdir(parents=True, exist_ok=True)
            run("front end", ["npm", "install", f"--prefix={prefix}", package], environment, prefix, _hint)
            (prefix / "complete").touch()
    return prefix / "node_modules/.bin"


def _hint(output: str) -> str:
    if re.search(
        r"engine \"?node|EBADENGINE|UNSUPPORTED_ENGINE|requires? (at least )?Node|_OSSL_EVP", output
    ):
        return "\n  It needs another version of Node.js. Set `node` in application.frontends."
    if re.search(r"can only install packages when|lockfile (needs|would have)|OUTDATED_LOCKFILE", output):
        return "\n  The lock file does not match package.json. Install the packages again, and commit it."
    if re.search(r"\bE40[13]\b|ERR_PNPM_FETCH_40[13]|Failed to replace env in config", output):
        return "\n  A registry refused access. Add the token that .npmrc names to `builder_secrets`."
    return missing(output)


def collected(order: Mapping[str, Any], application: Path) -> dict[Path, set[str]]:
    """The packages that collectstatic should see, by workspace. Without an entry, it sees all."""
    frontends: dict[Path, list[Mapping[str, Any]]] = {}
    for frontend in order.get("frontends", ()):
        root = workspace_of(application / frontend["directory"], application)
        frontends.setdefault(root, []).append(frontend)
    return {
        root: {name for member in members for name in member["collected_dev_packages"]}
        | dev_packages.production(root, [application / member["directory"] for member in members])
        for root, members in frontends.items()
        if all(member.get("collected_dev_packages") is not None for member in members)
    }


def clean(order: Mapping[str, Any], application: Path, copies: WorkingCopies) -> None:
    """Removes the installed packages, unless the release needs them."""
    roots = {
        keeps: {
            workspace_of(application / frontend["directory"], application)
            for frontend in order.get("frontends", ())
            if frontend["keep_node_modules"] == keeps
        }
        for keeps in (True, False)
    }
    for root in roots[False] - roots[True]:
        copies.of(root).keep()
        for directory, names, _ in os.walk(root):
            if "node_modules" in names:
                names.remove("node_modules")
                if Path(directory) not in roots[True]:
                    shutil.rmtree(Path(directory, "node_modules"), ignore_errors=True)
        shutil.rmtree(root / ".yarn/unplugged", ignore_errors=True)
