"""The controller's release store, and the dependency locks that were resolved for its releases."""

from __future__ import annotations

import hashlib
import json
import re
from dataclasses import asdict, fields
from pathlib import Path

from bulkhead.errors import FailedError, RefusedError, SettingsError
from bulkhead.operations.releases.manifest import Manifest, Release

RELEASE_ID = re.compile(r"[0-9a-f]{12}")
LOCKS = "requirements"


def newest_only(folder: Path, pattern: str, keep: int) -> list[Path]:
    """Removes all but the newest files, and returns the removed ones. Names must start with a timestamp."""
    expired = sorted(folder.glob(pattern), reverse=True)[keep:]
    for file in expired:
        file.unlink()
    return expired


def manifest_of(store: Path, release: str) -> Manifest | None:
    """Returns the release's manifest, ignoring fields from a newer version of Bulkhead."""
    manifest_file = store / f"{release}.json"
    if not manifest_file.exists():
        return None
    try:
        values = json.loads(manifest_file.read_text())
        known = {field.name for field in fields(Manifest)}
        return Manifest(**{name: value for name, value in values.items() if name in known})
    except (AttributeError, TypeError, ValueError) as error:
        raise FailedError(
            f"{manifest_file} cannot be read ({error}).",
            hint=f"Remove {manifest_file} and {manifest_file.with_suffix('.tar.zst')}, then deploy again.",
        ) from None


def stored(store: Path, release: str) -> Release | None:
    """Returns the release if the store has it. Raises an Error if its archive is corrupt."""
    manifest_file, archive = store / f"{release}.json", store / f"{release}.tar.zst"
    manifest = manifest_of(store, release) if archive.exists() else None
    if manifest is None:
        return None
    digest = file_digest(archive)
    if digest != manifest.sha256:
        raise RefusedError(
            f"{archive} is corrupt: its sha256 is {digest}, but its manifest says {manifest.sha256}.",
            hint=f"Remove {manifest_file} and {archive}, then deploy to rebuild it.",
        )
    return Release(manifest, archive)


def require_stored(store: Path, release: str) -> Release:
    if not RELEASE_ID.fullmatch(release):
        raise SettingsError(
            f"{release!r} is not a release id, which has 12 hexadecimal digits.",
            hint="Without an id, a deploy builds the current source.",
        )
    archived = stored(store, release)
    if archived is None:
        manifest_files = sorted(
            store.glob("*.json"), key=lambda manifest_file: manifest_file.stat().st_mtime, reverse=True
        )
        known = ", ".join(manifest_file.stem for manifest_file in manifest_files[:10]) or "none"
        raise RefusedError(
            f"Release {release} is not in the store {store}, which has: {known}.",
            hint="Check out its source, then deploy it: the same source gives the same id.",
        )
    return archived


def add(store: Path, release: Release) -> None:
    """Writes the manifest of an archive in the store. An archive without one counts as incomplete."""
    _write(store / f"{release.id}.json", json.dumps(asdict(release.manifest), indent=2) + "\n")


def lock_file(store: Path, application: str, key: str) -> Path:
    return store / LOCKS / f"{application}-{key}.txt"


def keep_lock(file: Path, text: str) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    _write(file, text)


def file_digest(path: Path) -> str:
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


def _write(path: Path, text: str) -> None:
    part = path.with_name(f".{path.name}.part")
    part.write_text(text)
    part.replace(path)
