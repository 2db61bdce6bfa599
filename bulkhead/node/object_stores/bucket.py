"""Copies files between a directory and the bucket, with rclone and this host's Garage."""

from __future__ import annotations

import contextlib
import os
import re
import subprocess
import tempfile
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from bulkhead.node.disks.budget import ReserveError
from bulkhead.node.object_stores.names import SPLIT, key_of, path_of

LOCAL_PORT = 3903
REMOTE = ":s3:uploads"
OPTIONS = (
    *(
        "--config=",
        "--s3-provider=Other",
        "--s3-region=garage",
        f"--s3-endpoint=http://127.0.0.1:{LOCAL_PORT}",
    ),
    *("--s3-no-check-bucket", "--log-format=", "--low-level-retries=3"),
    # Compares by the listing alone. Otherwise each file costs a request.
    *("--use-server-modtime", "--modify-window=1s"),
    # Little memory, beside the host's services.
    *("--buffer-size=1M", "--s3-upload-concurrency=1", "--multi-thread-streams=0"),
)
_CLAIMS = ".bulkhead-claims/**"  # of bulkhead_storage.py. They vanish during a copy, which would fail it
_SPLIT_FILES = f"*{SPLIT}/**"


class Bucket:
    """Its methods raise OSError."""

    def __init__(self, key: Mapping[str, str], owner: os.stat_result | None = None) -> None:
        """`owner`: a file as whose user and group rclone runs."""
        self._remote = f":s3:{key['bucket']}" if "bucket" in key else REMOTE
        self._options: dict[str, Any] = {
            "env": {"RCLONE_S3_ACCESS_KEY_ID": key["id"], "RCLONE_S3_SECRET_ACCESS_KEY": key["secret"]},
            **({"user": owner.st_uid, "group": owner.st_gid, "extra_groups": []} if owner else {}),
        }

    def _run(self, *arguments: str | Path, **streams: Any) -> str:
        command = ["/usr/bin/rclone", *OPTIONS, *arguments]
        options = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, **streams, **self._options}
        result = subprocess.run(command, check=False, cwd="/", **options)
        if result.returncode:
            lines = result.stderr.decode(errors="replace").splitlines() or ["no message"]
            raise OSError(f"rclone: {next((line for line in lines if 'ERROR' in line), lines[-1])[:300]}")
        return str((result.stdout or b"").decode(errors="replace"))

    def is_empty(self) -> bool:
        return not self._run("lsf", self._remote)

    def delete_all(self) -> None:
        self._run("delete", self._remote)

    def mirror(self, directory: Path) -> None:
        directory.mkdir(exist_ok=True)
        split = self._split_keys()
        for path in set(_split_files(directory)) - set(split.values()):
            (directory / path).unlink()
        for key in split:
            if key == path_of(key) and (directory / key).is_file():
                (directory / key).unlink()  # a directory needs its name now
        _remove_empty_directories(directory)
        excluded = "\n".join([_CLAIMS, _SPLIT_FILES, *map(_pattern, split)]).encode()
        try:
            # By default, rclone deletes nothing if one file has failed.
            self._run("sync", "--delete-before", "--exclude-from=-", self._remote, directory, input=excluded)
        except ReserveError:
            split = {}
            raise
        finally:
            for key, path in split.items():
                self._run("copyto", f"{self._remote}/{key}", directory / path)

    def _split_keys(self) -> dict[str, str]:
        """The keys that need another path in the mirror, with that path."""
        with tempfile.TemporaryFile("w+", encoding="utf-8", newline="\n") as listing:
            self._run("lsf", "--recursive", self._remote, stdout=listing)
            listing.seek(0)
            directories = {line[:-2] for line in listing if line.endswith("/\n")}
            listing.seek(0)
            keys = (line[:-1] for line in listing if not line.endswith("/\n"))
            paths = ((key, path_of(key, is_also_directory=key in directories)) for key in keys)
            # rclone would resolve the dots, which could lead out of the mirror.
            return {
                key: path for key, path in paths if path != key and {"", ".", ".."}.isdisjoint(key.split("/"))
            }

    def restore(self, directory: Path, existing: str) -> None:
        """Like add(), for files of a mirror."""
        self._run("copy", existing, f"--exclude={_SPLIT_FILES}", directory, self._remote)
        for path in _split_files(directory):
            self._run("copyto", existing, directory / path, f"{self._remote}/{key_of(path)}")

    def add(self, directory: Path, existing: str = "--ignore-existing") -> None:
        """`existing`: rclone's rule for files that the bucket has already."""
        self._run("copy", existing, directory, self._remote)

    def compare(self, directory: Path) -> None:
        """Fails unless the bucket has every file of the directory, with the same size and checksum."""
        self._run("check", "--one-way", directory, self._remote)


def _pattern(key: str) -> str:
    """A filter of rclone that matches only this key. It would strip a space at the end."""
    return "/" + re.sub(r"\s$", r"[\g<0>]", re.sub(r"[\\*?\[\]{}]", r"\\\g<0>", key))


def _split_files(directory: Path) -> Iterator[str]:
    for parent, _, names in os.walk(directory):
        if f"{SPLIT}/" in f"{parent}/":
            yield from (str(Path(parent, name).relative_to(directory)) for name in names)


def _remove_empty_directories(directory: Path) -> None:
    """They would keep the names of deleted files."""
    for parent, _, names in os.walk(directory, topdown=False):
        if not names and Path(parent) != directory:
            with contextlib.suppress(OSError):
                Path(parent).rmdir()
