"""`bulkhead app.inspect`: generates an application's description from its project."""

import os
import shutil
import sys
from collections.abc import Mapping
from pathlib import Path

from bulkhead.config import places
from bulkhead.config.problem import listed
from bulkhead.errors import SettingsError
from bulkhead.node.credentials import without_credentials
from bulkhead.operations.releases.build import git, uv
from bulkhead.projects.inspection.describe import describe
from bulkhead.projects.inspection.description import Description
from bulkhead.projects.inspection.files import allow_object_store
from bulkhead.projects.inspection.text import text_of

SHARED = "inventories/shared"
FILE = f"{SHARED}/group_vars/all/application.yml"
EXAMPLE = places.FILES / "examples/hello/inventory"
# With more `..` than this, the absolute path is easier to read.
MOST_STEPS_UP = 3


def operate(where: str, *, ref: str | None = None, directory: str | None = None) -> None:
    """Prints the description, and saves it if the operator's project has none yet."""
    files = files_for(places.project(), where, ref=ref, directory=directory)
    text = files.pop(FILE)
    sys.stdout.write(text)
    sys.stdout.flush()
    inside = not git.is_url(where) and places.project().is_relative_to(Path(where).expanduser().resolve())
    sys.stderr.write(f"\n{_next(where) if inside else _save(text, files)}\n")


def files_for(
    project: Path,
    where: str,
    *,
    ref: str | None = None,
    directory: str | None = None,
    allows_object_store: bool = False,
) -> dict[str, str]:
    """The description and the files that it needs, by their paths in the operator's project."""
    if git.is_url(where):
        url = without_credentials(where)
        with git.checkout(where, ref) as (root, _commit):
            name = url.rstrip("/").rpartition("/")[2].removesuffix(".git")
            description = _described(root, directory, name, allows_object_store)
        if url != where:
            description.remark("Give Git your credentials for the source: git config credential.helper store")
        return {**description.files, FILE: text_of(description, url, ref)}
    root = Path(where).expanduser().resolve()
    if not root.is_dir():
        raise SettingsError(
            f"{where} is not a directory.", hint="Pass a Django project's directory or Git URL."
        )
    if ref is not None:
        raise SettingsError(
            "--ref is for Git URLs only.", hint=f"Omit it, and check out {ref} in that directory."
        )
    if workspace := next(
        (parent for parent in root.parents if uv.has_member(parent / "uv.lock", root)), None
    ):
        root, directory = workspace, str((root / (directory or "")).relative_to(workspace))
    description = _described(root, directory, root.name, allows_object_store)
    return {**description.files, FILE: text_of(description, _relative(root, project))}


def _described(root: Path, directory: str | None, name: str, allows_object_store: bool) -> Description:
    try:
        description = describe(root, directory, name)
    except RecursionError:
        raise SettingsError(
            f"The settings of {name} are nested too deeply to read.",
            hint="Write the description by hand (docs/application.md).",
        ) from None
    if allows_object_store:
        allow_object_store(description)
    return description


def _relative(root: Path, project: Path) -> str:
    relative = os.path.relpath(root, project)
    return relative if relative.split(os.sep).count("..") <= MOST_STEPS_UP else str(root)


def _next(where: str) -> str:
    """The lab's state would be in the source, with its secrets."""
    return (
        f"Next: repeat this in a directory for the cluster, outside the source:\n"
        f"  mkdir ../cluster && cd ../cluster && bulkhead app.inspect {Path(where).resolve()}"
    )


def _save(text: str, others: Mapping[str, str]) -> str:
    """Saves the files, and returns a message with the next step. `others`: the other files, by path."""
    project = places.project()
    if project == places.FILES:
        hint = "`bulkhead new DIR` creates one"
        return f"Next: save these lines as {FILE} of your project ({hint}).{_shown(others)}"
    files = {name: content for name, content in {**others, FILE: text}.items() if _is_free(project, name)}
    if FILE not in files:
        return (
            f"{project / FILE} already describes an application, and was not changed. "
            f"Copy the lines that you need.{_shown(files)}"
        )
    try:
        for path in (path for path in EXAMPLE.rglob("*") if path.is_file()):
            target = project / SHARED / path.relative_to(EXAMPLE)
            if not target.exists():
                target.parent.mkdir(parents=True, exist_ok=True)
                shutil.copy(path, target)
        for name, content in files.items():
            (project / name).parent.mkdir(parents=True, exist_ok=True)
            (project / name).write_text(content, encoding="utf-8")
    except OSError as error:
        raise SettingsError(
            f"{error.filename} cannot be written ({error.strerror}).",
            hint="Copy the lines above into that file.",
        ) from None
    written = listed([str(project / FILE), *(name for name in others if name in files)])
    return f"Written to {written}. Read the comments, then run: bulkhead lab.up --hosts 3"


def _is_free(project: Path, name: str) -> bool:
    """Whether the file is missing, or is still the example's."""
    file = project / name
    example = EXAMPLE / name.removeprefix(f"{SHARED}/")
    return not file.exists() or (example.is_file() and file.read_bytes() == example.read_bytes())


def _shown(files: Mapping[str, str]) -> str:
    return "".join(f"\n\nSave this as {name}:\n\n{content}" for name, content in files.items())
