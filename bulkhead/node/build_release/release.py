"""A release's tree and its layers, and the lock for its packages."""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import sys
import time
from collections.abc import Collection, Mapping, Sequence
from pathlib import Path
from typing import Any

from bulkhead.node import layers
from bulkhead.node.build_release import (
    dev_packages,
    frontends,
    interpreter,
    locks,
    packages,
    settings,
    sources,
    tools,
)
from bulkhead.node.build_release.access import access, of_named_indexes
from bulkhead.node.build_release.hints import of_command
from bulkhead.node.build_release.steps import report, run, timed
from bulkhead.node.build_release.working_copy import WorkingCopies, WorkingCopy
from bulkhead.node.credentials import Credential, separated, without_credentials
from bulkhead.node.errors import Refusal
from bulkhead.node.platforms import this_platform

APPLICATIONS = Path("/srv")


def build(order: Mapping[str, Any]) -> dict[str, Any]:
    """Sends the layers that the controller lacks, and returns the manifest."""
    home = Path.home()
    tree = APPLICATIONS / order["application"] / "releases" / order["id"]
    shutil.rmtree(tree, ignore_errors=True)
    tree.mkdir(mode=0o755)
    copies = WorkingCopies(tree)
    try:
        notes = _build_in(home, order, tree, copies)
        manifest = {**this_platform(), "application": order["application"], "id": order["id"]}
        (tree / "release.json").write_text(json.dumps(manifest, indent=2, sort_keys=True) + "\n")
        sizes = _send(tree, copies, set(order["known"]))
        if not order.get("draft"):
            copies.remove_others()
        return {**manifest, "layers": sizes, "notes": notes}
    finally:
        copies.keep()  # also after a failure: the next build checks them
        shutil.rmtree(tree, ignore_errors=True)


def _build_in(home: Path, order: Mapping[str, Any], tree: Path, copies: WorkingCopies) -> list[str]:
    """Returns notes for the operator."""
    environment = _environment(home) | {"RELEASE_ID": order["id"]}
    source_root = tree.parent / f".{order['id']}.source"  # packages outside of the project's directory
    shutil.rmtree(source_root, ignore_errors=True)
    try:
        with timed("unpack the source"):
            source = _unpack(order, tree / "app", source_root)
        with timed("Python packages"):
            notes = _install(home, order, source, tree / "venv", environment, copies.of(tree / "venv"))
    finally:
        shutil.rmtree(source_root, ignore_errors=True)
    if not (tree / "venv/bin/gunicorn").exists():
        raise Refusal("gunicorn is not among the packages, and the pools need it: add it to the requirements")
    add_modules(tree / "venv", order["modules"], environment)
    # Empty during the build. Hosts replace them with links.
    writable = [tree / "app" / directory for directory in order.get("writable", [])]
    for directory in writable:
        directory.mkdir(parents=True, exist_ok=True)
    environment |= {
        "PATH": f"{tree}/venv/bin:{environment['PATH']}",
        **order.get("placeholders", {}),
        **order["environment"],
    }
    if order.get("draft"):
        (tree / "app" / order["static"]).mkdir(parents=True, exist_ok=True)  # hosts require it
        settings.prepare_draft(tree, environment)
    else:
        notes += _generate(home, order, tree, environment, copies)
    for directory in writable:
        shutil.rmtree(directory)
    with timed("bytecode"):
        tools.compile_all(tree / "app", environment, tree / "venv/bin/python")
    return notes


def _generate(
    home: Path, order: Mapping[str, Any], tree: Path, environment: dict[str, str], copies: WorkingCopies
) -> list[str]:
    """Runs the front ends and the build commands, and returns notes for the operator."""
    application, placeholders = tree / "app", order.get("placeholders", {})
    frontends.build(home, order, application, environment, copies)
    for command in order["build"]:
        visible = frontends.collected(order, application) if "collectstatic" in " ".join(command) else {}
        with timed(" ".join(command)), dev_packages.hidden(visible, tree):
            run("build", command, environment, application, lambda output: of_command(output, placeholders))
    notes = settings.load(tree, environment, placeholders, order["build"])
    frontends.clean(order, application, copies)
    return notes


def _send(tree: Path, copies: WorkingCopies, known: Collection[str]) -> dict[str, int]:
    """Sends the layers that are not `known`. Returns the unpacked sizes of all, by name."""
    with timed("find the changed files"):
        parts = {layers.name_of(part): part for part in layers.split(layers.entries(tree, copies.digest))}
    new = [name for name in parts if name not in known]
    started = time.monotonic()
    for name in new:  # not in timed(): its reports would land inside the frames
        layers.send(tree, name, [entry.path for entry in parts[name]], sys.stdout.buffer)
    report(step=f"pack and download {len(new)} of {len(parts)} layers", seconds=time.monotonic() - started)
    return {name: sum(entry.size for entry in part) for name, part in parts.items()}


def add_modules(venv: Path, modules: Mapping[str, str], environment: Mapping[str, str]) -> None:
    """Installs Bulkhead's own files in the virtual environment. `modules`: their texts by name."""
    library = next(venv.glob("lib/python*/site-packages"))
    for name, text in modules.items():
        (library / name).write_text(text)
    files = [library / name for name in modules if name.endswith(".py")]
    command: list[str | Path] = [venv / "bin/python", *tools.COMPILE, "-f", "-s", venv.parent, *files]
    subprocess.run(command, env=environment, stdout=sys.stderr, check=True)


def lock(order: Mapping[str, Any]) -> str:
    """The lock for requirements without hashes. It is cached, so the same requirements get the same lock."""
    home = Path.home()
    cached = home / "requirements" / f"{order['id']}.txt"
    if cached.exists():
        return cached.read_text()
    source = home / f"{order['id']}.source"
    shutil.rmtree(source, ignore_errors=True)
    try:
        sources.extract(order["source"], source)
        secrets = order.get("secrets", {})
        credentials, texts = _credentials(order, source), [without_credentials(order["wanted"])]
        for name in order["files"]:
            text = (source / name).read_text(errors="surrogateescape")
            # Packages from Git cannot be editable: the release has no repositories.
            text = re.sub(r"(?m)^\s*(?:-e|--editable)[ =]*(?=\w+\+)", "", text)
            texts.append(without_credentials(text))
            (source / name).write_text(texts[-1], errors="surrogateescape")
        environment = access(secrets, credentials, _environment(home), _without_comments("\n".join(texts)))
        python = interpreter.chosen(home, order.get("python", ""), environment)
        result = locks.resolve(home, texts[0], source / order["directory"], source, environment, python)
    finally:
        shutil.rmtree(source, ignore_errors=True)
    cached.parent.mkdir(exist_ok=True)
    temporary = cached.with_suffix(f".{os.getpid()}")
    temporary.write_text(result)
    temporary.replace(cached)
    return result


def _credentials(order: Mapping[str, Any], source: Path) -> list[Credential]:
    """Those that the source has or names. A resolved lock has none."""
    secrets = order.get("secrets", {})
    texts = [(source / name).read_text(errors="surrogateescape") for name in order.get("files", ())]
    text = _without_comments("\n".join([order.get("wanted", ""), *texts]))
    projects = dict.fromkeys((source, source / order.get("directory", "")))
    return [*of_named_indexes(secrets, projects), *separated(text, secrets)[1]]


def _without_comments(requirements: str) -> str:
    return re.sub(r"(?m)(^|\s)#.*", "", requirements)


def python_version(order: Mapping[str, Any]) -> str:
    """The full version for `application.python`. Installs it if necessary."""
    environment = access(order.get("secrets", {}), (), _environment(Path.home()))
    return tools.version_of(interpreter.chosen(Path.home(), order["python"], environment))


def _environment(home: Path) -> dict[str, str]:
    return {
        "HOME": str(home),
        "LANG": "C.UTF-8",
        # Node.js, and any pip but Debian's, have their own lists of CAs, without those of the host.
        **dict.fromkeys(("NODE_EXTRA_CA_CERTS", "REQUESTS_CA_BUNDLE"), "/etc/ssl/certs/ca-certificates.crt"),
        "PATH": "/usr/local/bin:/usr/bin:/bin",
        "PIP_CACHE_DIR": str(home / "pip-cache"),
        "PIP_DISABLE_PIP_VERSION_CHECK": "1",
        "PIP_NO_INPUT": "1",
        "PYTHONDONTWRITEBYTECODE": "1",
        "PYTHONHASHSEED": "0",
        "SOURCE_DATE_EPOCH": layers.EPOCH,
        "TMPDIR": layers.TEMPORARY,  # some builds need gigabytes
    }


def _unpack(order: Mapping[str, Any], application: Path, source_root: Path) -> Path:
    """Puts the project into `application`, and returns the root of the source."""
    directory = order.get("directory", "")
    if not directory:
        sources.extract(order["source"], application)
        return application
    sources.extract(order["source"], source_root)
    (source_root / directory).rename(application)
    (source_root / directory).symlink_to(application)  # other packages may refer to it
    return source_root


def _install(
    home: Path,
    order: Mapping[str, Any],
    source: Path,
    target: Path,
    environment: Mapping[str, str],
    copy: WorkingCopy,
) -> list[str]:
    """Installs the packages and returns notes for the operator."""
    debian, secrets = order.get("debian", []), order.get("secrets", {})
    text, credentials = separated(order["lock"], secrets)
    locked = locks.parse(text)
    key = [*locked.options, *locked.hashed, *locked.direct, *debian]
    (target.parent / "requirements.txt").write_text(text)
    with_secrets = access(secrets, [*_credentials(order, source), *credentials], environment, text)
    _clear_stale_wheels(home, debian)
    python = interpreter.chosen(home, order.get("python", ""), with_secrets)
    cached = packages.install(home, locked, key, source, target, with_secrets, python, copy)
    interpreter.bundle(python, target.parent, environment)
    packages.install_directories(home, locked, source, target, order["id"], with_secrets, python)
    return packages.check(home, target, environment, None if locked.directories else cached, python)


def _clear_stale_wheels(home: Path, debian: Sequence[str]) -> None:
    """Deletes cached wheels if the Debian packages changed: other libraries may enable other features."""
    built_with = home / "pip-cache/debian-packages"
    now = " ".join(sorted(debian))
    if built_with.exists() and built_with.read_text() != now:
        shutil.rmtree(home / "pip-cache/wheels", ignore_errors=True)
    built_with.parent.mkdir(exist_ok=True)
    built_with.write_text(now)
