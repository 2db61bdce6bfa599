"""The operator's S3 buckets: a source of uploads, and the test of a bucket for backups."""

import contextlib
import shutil
import uuid
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import IO, Any

lazy import boto3
lazy from botocore.config import Config
lazy from botocore.exceptions import BotoCoreError, ClientError

from bulkhead.config.backups import BackupBucket, BackupPaths, UploadsBucket
from bulkhead.errors import FailedError, RefusedError


def _client(bucket: BackupBucket, keys: Sequence[str]) -> Any:
    # With explicit keys, boto3 looks for no others.
    return boto3.client(
        "s3",
        endpoint_url=bucket.endpoint_url,
        region_name=bucket.region,
        aws_access_key_id=keys[0],
        aws_secret_access_key=keys[1],
        config=Config(
            s3={"addressing_style": "path"},
            connect_timeout=10,
            retries={"max_attempts": 3},
            request_checksum_calculation="when_required",  # many other services reject AWS's checksums
        ),
    )


def verify_backup_bucket(
    bucket: BackupBucket, keys: Sequence[str], environment: str, *, needs_versioning: bool
) -> bool:
    """Uses the key as a backup does. Returns whether what it deletes stays as a version."""
    client, prefix = _client(bucket, keys), BackupPaths(bucket.path).below("backup", environment)
    probe = {"Bucket": bucket.bucket, "Key": f"{prefix}test-{uuid.uuid4().hex}"}
    try:
        rows = client.list_objects_v2(Bucket=bucket.bucket, Prefix=prefix).get("Contents", ())
        if any(not row["Key"].startswith(f"{prefix}test-") for row in rows):
            raise RefusedError(
                f"{bucket.bucket} already has backups in {prefix}. Nothing was created.",
                hint="Append another directory to the URL. To restore them, see docs/disaster-recovery.md.",
            )
        version = client.put_object(**probe, Body=b"test").get("VersionId", "null")
        client.get_object(**probe)["Body"].read()
        client.delete_object(**probe)
    except (BotoCoreError, ClientError) as error:
        raise FailedError(
            f"Cannot use the bucket {bucket.bucket}: {error}",
            hint="Check the URL, its region, and that the key may list, write, read and delete objects.",
        ) from None
    if version == "null" and needs_versioning:
        raise RefusedError(
            f"{bucket.bucket} has no versioning, so one host could destroy all backups. Nothing was created.",
            hint="Enable it. If the service has none, add versioning=none to the URL's query.",
        )
    try:
        client.delete_object(**probe, VersionId=version)
    except BotoCoreError, ClientError:
        return bool(version != "null")
    return False


@dataclass(frozen=True)
class ObjectHeaders:
    modified: float
    encodings: frozenset[str]  # of Content-Encoding


class SourceBucket:
    def __init__(self, url: str, bucket: UploadsBucket, keys: Sequence[str]) -> None:
        self.url, self._name = url, bucket.bucket
        self._prefix = f"{bucket.path.strip('/')}/".lstrip("/")
        self._client = _client(bucket, keys)

    def sizes(self) -> dict[str, int]:
        """The size of each object, by its name below the prefix."""
        with self._reading(""):
            pages = self._client.get_paginator("list_objects_v2").paginate(
                Bucket=self._name, Prefix=self._prefix
            )
            rows = [row for page in pages for row in page.get("Contents", ())]
        # Consoles create an empty object for each folder.
        return {
            row["Key"].removeprefix(self._prefix): row["Size"] for row in rows if not row["Key"].endswith("/")
        }

    def download(self, name: str, file: IO[bytes]) -> ObjectHeaders | None:
        """Writes the object's stored bytes. Returns None if it does not exist."""
        with self._reading(f"{name} in "):
            try:
                response = self._client.get_object(Bucket=self._name, Key=f"{self._prefix}{name}")
            except self._client.exceptions.NoSuchKey:
                return None
            shutil.copyfileobj(response["Body"], file)
        encodings = response.get("ContentEncoding", "").lower().replace(",", " ").split()
        return ObjectHeaders(response["LastModified"].timestamp(), frozenset(encodings))

    @contextlib.contextmanager
    def _reading(self, prefix: str) -> Iterator[None]:
        try:
            yield
        except (BotoCoreError, ClientError) as error:
            raise FailedError(
                f"Cannot read {prefix}{self.url}: {error}",
                hint="Check the URL, its region, and that the key may list and read the bucket.",
            ) from None
