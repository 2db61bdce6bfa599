"""Shares releases through a bucket (`release_s3`), so that one operator or CI job can deploy another's
build."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING

from bulkhead.config.cloud import ReleaseBucket
from bulkhead.config.inventory import Inventory, store_of
from bulkhead.config.schema import plain, problems_with
from bulkhead.errors import SettingsError

if TYPE_CHECKING:
    from bulkhead.cluster.aws.objects import Objects


def fetch(inventory: Inventory, release: str) -> None:
    """Downloads a release from the bucket to the controller's store, unless it is already there."""
    store, bucket = store_of(inventory), _bucket(inventory)
    archive, manifest = _files(release)
    if (
        bucket is None
        or ((store / manifest).exists() and (store / archive).exists())
        or not bucket.has(inventory.footprint.store_key(manifest))
    ):
        return
    store.mkdir(parents=True, exist_ok=True)
    for name in (archive, manifest):  # an archive without its manifest counts as incomplete
        bucket.get(inventory.footprint.store_key(name), store / name)


def share(inventory: Inventory, release: str) -> None:
    """Uploads a release from the controller's store to the bucket, unless it is already there."""
    bucket = _bucket(inventory)
    archive, manifest = _files(release)
    if bucket is None or bucket.has(inventory.footprint.store_key(manifest)):
        return
    for name in (archive, manifest):
        bucket.put(store_of(inventory) / name, inventory.footprint.store_key(name))


def _files(release: str) -> tuple[str, str]:
    return f"{release}.tar.zst", f"{release}.json"


def _bucket(inventory: Inventory) -> Objects | None:
    settings = inventory.variables.get("release_s3")
    if not settings:
        return None
    if problems := problems_with(ReleaseBucket, settings, "release_s3"):
        raise SettingsError(str(problems[0]))
    from bulkhead.cluster.aws.objects import Objects  # loads boto3, which takes a second

    assert isinstance(settings, Mapping)
    bucket = ReleaseBucket.model_validate(plain(settings))
    url = f"https://{bucket.endpoint}:{bucket.port}" if bucket.endpoint else None
    return Objects(bucket.bucket, bucket.region, url)
