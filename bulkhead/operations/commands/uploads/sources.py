"""Where the files of an import come from: a directory or a bucket."""

import gzip
import mimetypes
import os
import re
import shutil
import tarfile
import tempfile
import unicodedata
import zlib
from collections.abc import Callable, Collection
from pathlib import Path
from typing import IO

from bulkhead.cluster.bucket import SourceBucket
from bulkhead.config.problem import listed
from bulkhead.errors import FailedError, SettingsError
from bulkhead.terminal.text import printable

_NAME_BYTES, _KEY_BYTES = 255, 478  # of a file system, and of Garage
# S3's XML cannot list control characters, django-storages reads `\` as `/`, and rclone escapes with U+201B.
_UNSTORABLE = re.compile(r"[\x00-\x1f\\\u201b\ud800-\udfff]")
_GZIP_MAGIC = b"\x1f\x8b"
_GZIPPED_SUFFIXES = (".svg", ".css", ".js", ".mjs")  # what AWS_IS_GZIPPED compresses

Warn = Callable[[str], None]


class DirectorySource:
    def __init__(self, directory: str, warn: Warn) -> None:
        self._root, self._warn = Path(directory).expanduser(), warn
        self.name = str(self._root)

    def files(self) -> dict[str, int]:
        """Every file with its size. Raises SettingsError if one cannot be imported."""
        if not self._root.is_dir():
            raise SettingsError(
                f"{self.name} is not a directory on this machine.", hint="Pass a copy of MEDIA_ROOT."
            )
        sizes, compressed = {}, []
        for path in sorted(self._root.rglob("*")):
            if path.is_symlink() or not (path.is_file() or path.is_dir()):
                raise SettingsError(
                    f"{path} is a link or a special file.", hint="Replace it with a copy, or remove it."
                )
            if not os.access(path, os.R_OK):
                raise SettingsError(f"{path} is not readable.", hint="Fix its permissions.")
            if path.is_file():
                name = str(path.relative_to(self._root))
                sizes[name] = path.stat().st_size
                if path.suffix.lower() in _GZIPPED_SUFFIXES and _is_gzip(path):
                    compressed.append(name)
        _check_names(sizes, self.name, self._warn)
        if compressed:
            self._warn(
                f"Warning: these files are compressed with gzip, and would stay so: {_listed(compressed)}. "
                "If the directory is a copy of a bucket, import from the bucket's URL, which unpacks them."
            )
        return sizes

    def add_to(self, archive: tarfile.TarFile, name: str) -> None:
        archive.add(self._root / name, name)


class BucketSource:
    def __init__(self, bucket: SourceBucket, warn: Warn) -> None:
        self._bucket, self._warn = bucket, warn
        self.name = bucket.url

    def files(self) -> dict[str, int]:
        """Every file with its size. Raises SettingsError if one cannot be imported."""
        sizes = self._bucket.sizes()
        _check_names(sizes, self.name, self._warn)
        return sizes

    def add_to(self, archive: tarfile.TarFile, name: str) -> None:
        """Adds the file as django-storages reads it."""
        with tempfile.NamedTemporaryFile() as stored, tempfile.TemporaryFile() as unpacked:
            if not (headers := self._bucket.download(name, stored)):
                return  # the live site has deleted it meanwhile
            stored.flush()
            # django-storages also labels `a.tar.gz`, which it has not compressed.
            encodings = headers.encodings - {mimetypes.guess_type(name)[1], "aws-chunked", "identity"}
            content: IO[bytes] = stored
            if encodings in ({"gzip"}, {"x-gzip"}) and _is_gzip(Path(stored.name)):
                try:
                    with gzip.open(stored.name) as source:
                        shutil.copyfileobj(source, unpacked)
                except (gzip.BadGzipFile, EOFError, zlib.error) as error:
                    raise FailedError(
                        f"{name} in {self.name} is compressed with gzip, but damaged: {error}",
                        hint="Replace or delete it, and run the import again.",
                    ) from None
                content = unpacked
            elif unknown := encodings & {"br", "compress", "deflate", "zstd"}:
                self._warn(
                    f"Warning: {name} stays compressed ({listed(sorted(unknown))}), as Django reads it. "
                    "Browsers will no longer unpack it."
                )
            entry = tarfile.TarInfo(name)
            entry.size, entry.mtime = content.seek(0, os.SEEK_END), headers.modified
            content.seek(0)
            archive.addfile(entry, content)


def _is_gzip(path: Path) -> bool:
    with path.open("rb") as file:
        return file.read(len(_GZIP_MAGIC)) == _GZIP_MAGIC


def _check_names(names: Collection[str], source: str, warn: Warn) -> None:
    if not names:
        raise SettingsError(f"{source} has no files.", hint="Name the directory that has the uploads.")
    causes: dict[str, list[str]] = {}
    for name in names:
        if cause := _why_unstorable(name, names):
            causes.setdefault(cause, []).append(name)
    if causes:
        lines = (f"  {cause}: {_listed(affected)}" for cause, affected in causes.items())
        raise SettingsError(
            "\n".join([f"Some names in {source} cannot be stored.", *lines]),
            hint="Rename or delete them, in a copy if the site is live.",
        )
    if decomposed := [name for name in names if not unicodedata.is_normalized("NFC", name)]:
        warn(
            f"Warning: these names are not in Unicode's form NFC: {_listed(decomposed)}. A copy through a "
            "Mac can cause that, and the database then names files that do not exist. If so, convert a copy "
            "with: convmv -r -f utf8 -t utf8 --nfc --notest DIRECTORY"
        )


def _why_unstorable(name: str, names: Collection[str]) -> str | None:
    parts = name.split("/")
    if _UNSTORABLE.search(name):
        return "a control character, a backslash, U+201B or invalid UTF-8"
    if {"", ".", ".."} & {*parts}:
        return "not the path of a file"
    if len(name.encode()) > _KEY_BYTES or any(len(part.encode()) > _NAME_BYTES for part in parts):
        return f"over {_KEY_BYTES} bytes, or {_NAME_BYTES} between slashes"
    if any("/".join(parts[:count]) in names for count in range(1, len(parts))):
        return "below another file"
    return None


def _listed(names: list[str]) -> str:
    return listed(map(printable, names))
