"""The controller's release store, and the dependency locks that were resolved for its releases."""

import contextlib
import fcntl
import hashlib
import json
import os
import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, fields, replace
from pathlib import Path
from typing import Any

from bulkhead.errors import FailedError, RefusedError, SettingsError
from bulkhead.operations.releases.manifest import LAYERS, Layer, Manifest, Release

RELEASE_ID = re.compile(r"[0-9a-f]{12}")
LOCKS = "requirements"
LAYERS_LOCK = ".layers.lock"


def manifest_of(store: Path, release: str) -> Manifest | None:
    """Returns the release's manifest, ignoring fields from a newer version of Bulkhead."""
    manifest_file = store / f"{release}.json"
    if not manifest_file.exists():
        return None
    try:
        values = json.loads(manifest_file.read_text())
        layers = tuple(Layer(**_fields_of(Layer, layer)) for layer in values.get("layers", ()))
        return replace(Manifest(**_fields_of(Manifest, values)), layers=layers)
    except (AttributeError, TypeError, ValueError) as error:
        raise FailedError(
            f"{manifest_file} cannot be read ({error}).",
            hint=f"Remove {manifest_file}, then deploy again.",
        ) from None


def _fields_of(record: type[Layer | Manifest], values: Mapping[str, Any]) -> dict[str, Any]:
    return {field.name: values[field.name] for field in fields(record) if field.name in values}


def stored(store: Path, release: str) -> Release | None:
    """Returns the release if the store has all of it. Raises an Error if one of its files is corrupt."""
    manifest = manifest_of(store, release)
    if manifest is None or not all((store / file).exists() for file in manifest.files):
        return None
    for file, digest in _digests(store / file for file in manifest.files).items():
        if digest != (expected := manifest.files[str(file.relative_to(store))]):
            raise RefusedError(
                f"{file} is corrupt: its sha256 is {digest}, but its manifest says {expected}.",
                hint=f"Remove {file}, then deploy to rebuild it.",
            )
    return Release(manifest, store)


def _digests(files: Iterable[Path]) -> dict[Path, str]:
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        return dict(pool.map(lambda file: (file, file_digest(file)), files))


def intact_layers(store: Path) -> dict[str, str]:
    """Returns the SHA-256 of each layer's file, by the layer's name. Removes corrupt ones."""
    layers = {}
    for file, digest in _digests((store / LAYERS).glob("*.tar.zst")).items():
        name = file.name.partition(".")[0]
        if file.name == f"{name}.{digest}.tar.zst":
            layers[name] = digest
        else:
            file.unlink(missing_ok=True)
    return layers


@contextlib.contextmanager
def adding(store: Path) -> Iterator[None]:
    """Keeps other processes from pruning layers whose manifest is not written yet."""
    with _locked(store, fcntl.LOCK_SH):
        yield


@contextlib.contextmanager
def _locked(store: Path, mode: int) -> Iterator[None]:
    (store / LAYERS).mkdir(parents=True, exist_ok=True)
    with (store / LAYERS_LOCK).open("a+") as lock:
        fcntl.flock(lock, mode)
        yield


def prune(store: Path, spare: Collection[str], keep: int) -> list[str]:
    """Removes the oldest releases beyond `keep`, except those to `spare`, and the layers of no release.
    Returns the removed releases."""
    manifests = sorted(store.glob("*.json"), key=lambda manifest: manifest.stat().st_mtime, reverse=True)
    removable = [manifest.stem for manifest in manifests if manifest.stem not in spare]
    expired = removable[max(0, keep - (len(manifests) - len(removable))) :]
    for release in expired:
        (store / f"{release}.json").unlink()  # first: files without their manifest are not a release
        (store / f"{release}.tar.zst").unlink(missing_ok=True)
    # The layers stay while a build runs, or if a manifest cannot be read.
    with contextlib.suppress(BlockingIOError, FailedError), _locked(store, fcntl.LOCK_EX | fcntl.LOCK_NB):
        kept = filter(None, (manifest_of(store, file.stem) for file in store.glob("*.json")))
        used = {store / file for manifest in kept for file in manifest.files}
        for file in set((store / LAYERS).iterdir()) - used:
            file.unlink()
    return expired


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


def add(store: Path, manifest: Manifest) -> None:
    """Writes the manifest of a release whose layers are in the store."""
    _write(store / f"{manifest.id}.json", json.dumps(asdict(manifest), indent=2) + "\n")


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
