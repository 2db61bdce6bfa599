"""Django's storage for a bucket, which treats names as a disk does (docs/files.md).

Every release has this module. To change its behaviour, subclass it: a deploy refuses a copy.
"""

from __future__ import annotations

import errno
import hashlib
import io
import json
import logging
import mimetypes
import os
import posixpath
import re
import time
from contextvars import ContextVar
from pathlib import PurePosixPath
from types import SimpleNamespace
from typing import Any

from boto3.s3.transfer import TransferConfig
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError
from django.conf import settings
from django.core.exceptions import SuspiciousFileOperation
from django.core.files.base import ContentFile
from django.core.files.utils import validate_file_name
from django.db import connections
from django.utils.encoding import filepath_to_uri
from storages.backends.s3 import S3Storage
from storages.utils import clean_name

_CLAIMS = ".bulkhead-claims"  # also in bulkhead/node/object_stores/bucket.py
_CLAIM_SECONDS = 300
_RENEW_SECONDS = 15
_TIE_SECONDS = 15  # longer than the store stalls when a host dies
_NAME_BYTES, _KEY_BYTES, _MAX_DEPTH = 255, 1000, 25
_GARAGE_KEY_BYTES = 478  # LMDB's 511, less the bucket's id and a directory's slash
# What S3's XML cannot list, and what rclone takes for its own escapes.
_UNSAFE = re.compile(r"[\x00-\x1f\x7f\ud800-\udfff\ufffe\uffff\u201b\u2400-\u2421]|^\uff0e{1,2}$")
# The options of django-storages without any AWS_* setting. The others are None.
_DEFAULTS = {
    "file_name_charset": "utf-8",
    "location": "",
    "querystring_auth": True,
    "querystring_expire": 3600,
    "url_protocol": "https:",
    "use_ssl": True,
    "use_threads": True,
}
_max_length: ContextVar[int | None] = ContextVar("max_length", default=None)  # _save() does not get it


class Storage(S3Storage):
    transfer_config = TransferConfig(use_threads=False)  # each thread would hold 8 MB of a large file

    def __init__(self, **options: Any) -> None:
        """Unless something names a bucket, it has the default storage's options: libraries omit them."""
        bucket = getattr(self, "bucket_name", None) or self.get_default_settings()["bucket_name"]
        if not options.get("bucket_name", bucket):
            default = getattr(settings, "STORAGES", {}).get("default", {}).get("OPTIONS", {})
            if "bucket_name" not in default:
                default = json.loads(os.environ.get("UPLOADS_S3_OPTIONS", "{}"))
            options = {name: value for name, value in default.items() if not hasattr(self, name)} | options
        super().__init__(**options)
        # django-storages would load boto3's model of S3 for each thread, although they share its `bucket`.
        self._connections, self._unsigned_connections = SimpleNamespace(), SimpleNamespace()
        if not _inherits() and hasattr(getattr(self, "client_config", 0), "ignore_configured_endpoint_urls"):
            self.client_config: Any = self.client_config.merge(Config(ignore_configured_endpoint_urls=True))

    def load_client(self) -> None:
        """Spares the first upload most of its CPU time. It sends no request to the bucket."""
        _ = self.bucket

    def get_default_settings(self) -> dict[str, Any]:
        defaults: dict[str, Any] = super().get_default_settings()
        if not _inherits():
            defaults |= {name: _DEFAULTS.get(name) for name in defaults if name != "gzip_content_types"}
            defaults["object_parameters"] = {}
        # With 0, opening a file loads all of it into memory.
        return defaults | {"max_memory_size": defaults["max_memory_size"] or 5_000_000}

    def get_object_parameters(self, name: str) -> dict[str, Any]:
        """As on a disk, the name decides a file's type. The sender's own claim does not count."""
        kind, compression = mimetypes.guess_type(name)
        kind = kind if kind and not compression else "application/octet-stream"
        return {"ContentType": kind, **super().get_object_parameters(name)}

    def url(self, name: str, *args: Any, **kwargs: Any) -> str:
        prefix = os.environ.get("UPLOADS_URL")
        if prefix and not self.querystring_auth:
            return f"{prefix}{filepath_to_uri(self._normalize_name(name or ''))}"
        url: str = super().url(name, *args, **kwargs)
        return url.replace(f"{self.endpoint_url}/{self.bucket_name}/", prefix, 1) if prefix else url

    def exists(self, name: str) -> bool:
        return not clean_name(name) or super().exists(name) or self._is_directory(name)

    def listdir(self, name: str) -> tuple[list[str], list[str]]:
        directories, files = super().listdir(name)
        return [directory for directory in directories if directory != _CLAIMS], files

    def get_available_name(self, name: str, max_length: int | None = None) -> str:
        validate_file_name(str(name).replace("\\", "/"), allow_relative_path=True)
        available = name = self._portable(name)
        if self.file_overwrite:
            return str(super().get_available_name(name, max_length))
        while (max_length and len(available) > max_length) or self.exists(available):
            available = self._alternative(name, max_length)
        return available

    def save(self, name: str | None, content: Any, max_length: int | None = None) -> str:
        token = _max_length.set(max_length)
        try:
            return str(super().save(name, content, max_length))
        finally:
            _max_length.reset(token)

    def _save(self, name: str, content: Any) -> str:
        wanted = name = self._portable(name)
        if isinstance(getattr(content, "file", None), io.StringIO):  # boto3 would count characters as bytes
            content = ContentFile(content.file.getvalue().encode())
        if self.file_overwrite:
            self._check_writable(name)
            return str(super()._save(name, content))
        while True:
            claim = _Claim(self, name)
            try:
                if claim.acquire():
                    return str(super()._save(name, _ClaimedFile(content, claim)))
            finally:
                claim.release()
            name = self._alternative(wanted, _max_length.get())

    def _open(self, name: str, mode: str = "rb") -> Any:
        if "w" in mode and not super().exists(name):
            self._check_writable(clean_name(name))
        return super()._open(name, mode)

    def _portable(self, name: str) -> str:
        """The nearest name that a file system, and so a backup, can hold."""
        parts = clean_name(str(name).replace("\\", "/")).split("/")
        parts = [_shortened(_UNSAFE.sub("_", part)) for part in parts]
        portable = "/".join(parts)
        if {"", ".", "..", _CLAIMS} & {*parts} or len(parts) > _MAX_DEPTH or not self._fits(portable):
            raise SuspiciousFileOperation(f"The file name {name!r} is reserved, too long or too deep.")
        return portable

    def _fits(self, name: str) -> bool:
        key = self._normalize_name(name).encode()
        limit = _GARAGE_KEY_BYTES if self.region_name == "garage" else _KEY_BYTES
        return len(key) <= limit and len(posixpath.basename(key)) <= _NAME_BYTES

    def _alternative(self, name: str, max_length: int | None) -> str:
        """The name with a random suffix, within the field's characters and the file system's bytes."""
        directory, base = posixpath.split(name)
        for extension in ("".join(PurePosixPath(base).suffixes), PurePosixPath(base).suffix):
            for length in range(len(base) - len(extension), 0, -1):
                other: str = posixpath.join(directory, self.get_alternative_name(base[:length], extension))
                if self._fits(other) and len(other) <= (max_length or _KEY_BYTES):
                    return other
        raise SuspiciousFileOperation(f"No free name for {name!r} is short enough. Raise max_length.")

    def _list(self, prefix: str) -> list[dict[str, Any]]:
        key = self._normalize_name(prefix)
        page = self.connection.meta.client.list_objects(Bucket=self.bucket_name, Prefix=key)
        return list(page.get("Contents", ()))

    def _is_directory(self, name: str) -> bool:
        name = clean_name(name).rstrip("/")
        return self._fits(name) and bool(self._list(f"{name}/"))

    def _check_parents(self, name: str) -> None:
        for parent in _parents(name):
            if super().exists(parent):
                raise NotADirectoryError(errno.ENOTDIR, "A file has the name of this directory", parent)

    def _check_writable(self, name: str) -> None:
        """For writes that cannot take another name."""
        if name != self._portable(name):
            raise OSError(errno.EINVAL, "The name is too long, or has a control character", name)
        if self._is_directory(name):
            raise IsADirectoryError(errno.EISDIR, "A directory has this name", name)
        self._check_parents(name)


class _Claim:
    """An empty object that reserves a name during an upload (ADR 48).

    A save writes its claim before it lists the others. So of two saves, at least one sees the other.
    """

    def __init__(self, storage: Storage, name: str) -> None:
        self.storage, self.name = storage, name
        self.prefix = storage._normalize_name(f"{_claims_of(name)}@")
        self.key = f"{self.prefix}{time.time_ns()}-{os.urandom(8).hex()}"
        self.written_at = 0.0

    def acquire(self) -> bool:
        storage, name, started = self.storage, self.name, time.time()
        self._write()
        deadline = time.monotonic() + _TIE_SECONDS
        while True:
            rivals, on_parents = self._rivals()
            if not rivals and not on_parents:
                break
            # Earlier claims sort first, and a directory wins over a file. The winner waits for the others to
            # withdraw, because one of them may not have seen it.
            is_overdue = time.monotonic() > deadline
            if any(is_overdue or key < self.key or not key.startswith(self.prefix) for key in rivals):
                return False
            if is_overdue:
                raise NotADirectoryError(errno.ENOTDIR, "A file is being saved as its directory", name)
            time.sleep(0.05)
        # Only now: a rival stores its file before it withdraws. A subclass may offer a name that exists.
        storage._check_parents(name)
        if storage.exists(name) and storage.get_available_name(name) != name:
            return False
        self.written_at = started
        return True

    def renew(self) -> None:
        started = time.time()
        if started - self.written_at < _RENEW_SECONDS:
            return
        self._write()
        if time.time() - self.written_at > _CLAIM_SECONDS / 2 and not self.acquire():
            raise FileExistsError(errno.EEXIST, "The upload stalled, and another took its name", self.name)
        self.written_at = started
        # PostgreSQL closes a transaction that is idle for a minute, and a large file takes longer.
        for connection in connections.all():
            if connection.in_atomic_block and connection.connection is not None:
                connection.is_usable()

    def release(self) -> None:
        try:
            self.storage.connection.meta.client.delete_object(Bucket=self.storage.bucket_name, Key=self.key)
        except (BotoCoreError, ClientError) as error:
            logging.getLogger(__name__).warning("The claim on %r is left to expire: %s", self.name, error)

    def _write(self) -> None:
        storage = self.storage
        # A bucket's policy may demand encryption.
        encryption = {
            name: value
            for name, value in storage.object_parameters.items()
            if name.startswith(("SSE", "ServerSide"))
        }
        storage.connection.meta.client.put_object(Bucket=storage.bucket_name, Key=self.key, **encryption)

    def _rivals(self) -> tuple[list[str], list[str]]:
        """The live claims on this name or below it, and those on its directories."""
        claims = self.storage._list(_claims_of(self.name))
        above = [
            row for parent in _parents(self.name) for row in self.storage._list(f"{_claims_of(parent)}@")
        ]
        # The store's clock decides, not this host's.
        now = max((row["LastModified"].timestamp() for row in claims), default=0)

        def live(rows: list[dict[str, Any]]) -> list[str]:
            keys = (row["Key"] for row in rows if now - row["LastModified"].timestamp() < _CLAIM_SECONDS)
            return [key for key in keys if key != self.key]

        return live(claims), live(above)


class _ClaimedFile:
    """Renews a claim for as long as the upload makes progress."""

    def __init__(self, content: Any, claim: _Claim) -> None:
        self.content, self.claim = content, claim

    def __getattr__(self, name: str) -> Any:
        return getattr(self.content, name)

    def read(self, *args: Any) -> Any:
        data = self.content.read(*args)
        self.claim.renew()
        return data


def _inherits() -> bool:
    """Settings that name this class themselves may have files below AWS_LOCATION."""
    return bool(getattr(settings, "UPLOADS_INHERIT_AWS_SETTINGS", True))


def _parents(name: str) -> list[str]:
    return [name[:index] for index, character in enumerate(name) if character == "/"]


def _claims_of(name: str) -> str:
    digests = (hashlib.sha256(part.encode()).hexdigest()[:12] for part in name.split("/"))
    return f"{_CLAIMS}/{'/'.join(digests)}/"


def _shortened(part: str) -> str:
    """A digest keeps long names distinct."""
    if len(part.encode()) <= _NAME_BYTES:
        return part
    ending = f"_{hashlib.sha256(part.encode()).hexdigest()[:7]}{PurePosixPath(part).suffix[:20]}"
    return part.encode()[: _NAME_BYTES - len(ending.encode())].decode(errors="ignore") + ending
