"""The application's own settings for each release on this host.

A converge writes the environment files in /etc/APP, and lists which of their values are the application's.
A deploy may bring others. Plain settings and aliases then belong to the release, so that a rollback restores
them. Secrets belong to the host, so that every release gets the current ones.

Services read `etc/environment` of their release. `etc` is a link to /etc/APP, or to a directory with the
differences applied. A converge removes the deployed secrets and the current release's record, so it wins.
"""

from __future__ import annotations

import json
import os
import shutil
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from bulkhead.node.application.service_environment import digests, read, text_of
from bulkhead.node.files import replace
from bulkhead.node.release import rollout
from bulkhead.node.release.host import ApplicationHost

Settings = dict[str, Any]  # `values`, `aliases` and `secrets`, each by name

# In /etc/APP. The second exists only if a deploy has changed something since the converge.
CONVERGED = "settings.json"
DEPLOYED = "settings.deployed.json"
# In a release. The record has the names of its secrets only. Without one, it has the converged settings.
RECORD = "settings.json"
STAGED = "settings.staged.json"  # for its next switch, which makes them final

ENVIRONMENT, DIRECT = "environment", "environment.direct"
# The second file has etcd's password, which systemd passes only to units that hold a lease.
MODES = {ENVIRONMENT: 0o640, DIRECT: 0o600}
LEASE_PASSWORD = "ETCD_PASSWORD"  # noqa: S105 - a name


def _read(file: Path) -> Any:
    try:
        return json.loads(file.read_text())
    except FileNotFoundError:
        return None


def _write(file: Path, content: Any) -> None:
    if content is None:
        file.unlink(missing_ok=True)
    else:
        replace(file, json.dumps(content), 0o600)


def _etc(node: ApplicationHost) -> Path:
    return Path(node.environment_file).parent


def _converged(node: ApplicationHost) -> Settings:
    return {"values": {}, "aliases": {}, "secrets": {}, **(_read(_etc(node) / CONVERGED) or {})}


def _record_of(settings: Settings) -> Settings:
    return {**settings, "secrets": sorted(settings["secrets"])}


def _deployed(node: ApplicationHost) -> Settings:
    """The record of the last deploy or converge, and every secret that this host knows."""
    converged = _converged(node)
    return _read(_etc(node) / DEPLOYED) or {"record": _record_of(converged), "secrets": converged["secrets"]}


def _with_secrets(record: Settings, secrets: Mapping[str, str]) -> Settings:
    return {**record, "secrets": {name: secrets[name] for name in record["secrets"] if name in secrets}}


def last_applied(node: ApplicationHost) -> Settings:
    """The settings of the last deploy or converge."""
    deployed = _deployed(node)
    return _with_secrets(deployed["record"], deployed["secrets"])


def of_release(node: ApplicationHost, release: str, *, staged: bool = False) -> Settings:
    """`staged`: as after its next switch. During that switch, it has those settings anyway."""
    tree, switch = node.releases / release, rollout.load(node)
    staged = staged or (switch is not None and switch.release == release)
    new = (_read(tree / STAGED) if staged else None) or {"secrets": {}}
    record = _record_of(new) if "values" in new else _read(tree / RECORD) or _record_of(_converged(node))
    return _with_secrets(record, _deployed(node)["secrets"] | new["secrets"])


def environments(node: ApplicationHost, settings: Settings) -> dict[str, dict[str, str]]:
    """The content of both environment files."""
    converged = _converged(node)
    common, direct = (read(_etc(node) / name) for name in (ENVIRONMENT, DIRECT))
    old, new = (side["values"] | side["secrets"] for side in (converged, settings))
    if old == new and converged["aliases"] == settings["aliases"]:
        return {ENVIRONMENT: common, DIRECT: direct}
    for values in (common, direct):
        for name in (*old, *new, *converged["aliases"], *settings["aliases"]):
            values.pop(name, None)
    common |= new
    for values, known in ((common, direct | common), (direct, direct)):
        aliases = settings["aliases"].items()
        values |= {alias: known[name] for alias, name in aliases if name in known and alias not in new}
    return {ENVIRONMENT: common, DIRECT: direct}


def install(node: ApplicationHost) -> None:
    """Brings the environment files of all releases up to date."""
    converged, installed = _converged(node), node.installed()
    copies = _etc(node) / "releases"
    used = set()
    for release in installed:
        settings = of_release(node, release, staged=release != node.current)
        directory = _etc(node)
        if settings != converged:
            directory = copies / release
            used.add(directory)
            for path in (copies, directory):
                path.mkdir(exist_ok=True)
                path.chmod(0o755)  # /etc/APP keeps other users out
            for name, values in environments(node, settings).items():
                replace(directory / name, text_of(values), MODES[name], node.application)
        link = node.releases / release / "etc"
        if not link.is_symlink() or link.readlink() != directory:
            temporary = link.with_name(".etc.new")
            temporary.unlink(missing_ok=True)
            temporary.symlink_to(directory)
            os.replace(temporary, link)
    for directory in set(copies.glob("*")) - used:
        shutil.rmtree(directory)


def is_installed(node: ApplicationHost) -> bool:
    """Whether `install` and `discard_staged` have nothing to do."""
    converged = _converged(node)
    for release in node.installed():
        tree, settings = node.releases / release, of_release(node, release)
        directory = _etc(node) if settings == converged else _etc(node) / "releases" / release
        if (tree / STAGED).exists() or (tree / "etc").resolve() != directory:
            return False
        files = environments(node, settings).items()
        if any(not (directory / name).exists() or read(directory / name) != values for name, values in files):
            return False
    return True


def stage(node: ApplicationHost, release: str, settings: Settings, *, discards_others: bool = True) -> None:
    """Keeps the settings for the release's next switch. A rollback sends only `secrets`."""
    node.require(release)
    if discards_others:
        discard_staged(node)
    _write(node.releases / release / STAGED, settings)


def would_change(node: ApplicationHost, release: str) -> bool:
    return of_release(node, release) != of_release(node, release, staged=True)


def commit(node: ApplicationHost, release: str, *, leaving: str | None) -> None:
    """Makes the staged settings the release's. The one that it replaces keeps its own, for a rollback."""
    tree, converged = node.releases / release, _converged(node)
    after = of_release(node, release, staged=True)
    if leaving and leaving != release:
        file = node.releases / leaving / RECORD
        _write(file, _read(file) or _record_of(converged))
    if staged := _read(tree / STAGED):
        last = _deployed(node)
        record = _record_of(staged) if "values" in staged else last["record"]
        deployed = {"record": record, "secrets": last["secrets"] | staged["secrets"]}
        is_new = deployed != {"record": _record_of(converged), "secrets": converged["secrets"]}
        _write(_etc(node) / DEPLOYED, deployed if is_new else None)
    _write(tree / RECORD, None if _record_of(after) == _record_of(converged) else _record_of(after))


def discard(node: ApplicationHost, release: str) -> None:
    _write(node.releases / release / STAGED, None)
    install(node)


def discard_staged(node: ApplicationHost) -> None:
    """So that no later switch applies the settings of a deploy that has failed."""
    for release in node.installed():
        _write(node.releases / release / STAGED, None)


def listing(node: ApplicationHost) -> dict[str, dict[str, str]]:
    """Digests of the settings that were last deployed or converged, and of those that run now."""
    current, switch = node.current, rollout.load(node)
    is_mixed = switch and switch.changes_settings
    return {
        "applied": digests(last_applied(node)),
        "running": digests(of_release(node, current)) if current and not is_mixed else {},
    }
