"""Shares releases through a bucket (`release_s3`), so that one operator or CI job can deploy another's
build."""

import tempfile
from collections.abc import Callable, Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from bulkhead.config.cloud import ReleaseBucket
from bulkhead.config.inventory import Inventory, store_of
from bulkhead.config.schema import plain, problems_with
from bulkhead.errors import FailedError, SettingsError
from bulkhead.operations.releases.store.local import adding, manifest_of
lazy from bulkhead.cluster.aws.objects import Objects

PARALLEL_FILES = 16


def fetch(inventory: Inventory, release: str) -> None:
    """Downloads the files of a release that the controller's store lacks, if the bucket has the release."""
    store, key, name = store_of(inventory), inventory.footprint.store_key, f"{release}.json"
    own = manifest_of(store, release)
    if own and all((store / file).exists() for file in own.files):
        return
    bucket = _bucket(inventory)
    if bucket is None or not bucket.has(key(name)):
        return
    with adding(store), tempfile.TemporaryDirectory(dir=store, prefix=".") as scratch:
        bucket.get(key(name), Path(scratch, name))
        manifest = manifest_of(Path(scratch), release)
        if manifest is None or manifest.id != release:
            raise FailedError(f"{key(name)} in the bucket of release_s3 is not the manifest of {release}.")
        missing = [file for file in manifest.files if not (store / file).exists()]
        _in_parallel(lambda file: bucket.get(key(file), store / file), missing)
        Path(scratch, name).replace(store / name)


def share(inventory: Inventory, release: str) -> None:
    """Uploads the files of a stored release that the bucket lacks."""
    store, key, name = store_of(inventory), inventory.footprint.store_key, f"{release}.json"
    bucket = _bucket(inventory)
    if bucket is None or bucket.has(key(name)):
        return
    manifest = manifest_of(store, release)
    assert manifest is not None

    def upload(file: str) -> None:
        if not bucket.has(key(file)):
            bucket.put(store / file, key(file))

    _in_parallel(upload, manifest.files)
    bucket.put(store / name, key(name))  # last: it tells others that the release is complete


def _in_parallel(transfer: Callable[[str], None], files: Iterable[str]) -> None:
    with ThreadPoolExecutor(PARALLEL_FILES) as pool:
        list(pool.map(transfer, files))


def _bucket(inventory: Inventory) -> Objects | None:
    settings = inventory.variables.get("release_s3")
    if not settings:
        return None
    if problems := problems_with(ReleaseBucket, settings, "release_s3"):
        raise SettingsError(str(problems[0]))
    assert isinstance(settings, Mapping)
    bucket = ReleaseBucket.model_validate(plain(settings))
    url = f"https://{bucket.endpoint}:{bucket.port}" if bucket.endpoint else None
    return Objects(bucket.bucket, bucket.region, url)
