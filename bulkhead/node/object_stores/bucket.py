"""Copies files between a directory and the bucket, with rclone and this host's Garage."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Mapping
from pathlib import Path
from typing import Any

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


class Bucket:
    """Its methods raise OSError."""

    def __init__(self, key: Mapping[str, str], owner: os.stat_result | None = None) -> None:
        """`owner`: a file as whose user and group rclone runs."""
        self._remote = f":s3:{key['bucket']}" if "bucket" in key else REMOTE
        self._options: dict[str, Any] = {
            "env": {"RCLONE_S3_ACCESS_KEY_ID": key["id"], "RCLONE_S3_SECRET_ACCESS_KEY": key["secret"]},
            **({"user": owner.st_uid, "group": owner.st_gid, "extra_groups": []} if owner else {}),
        }

    def _run(self, *arguments: str | Path) -> str:
        command = ["/usr/bin/rclone", *OPTIONS, *arguments]
        result = subprocess.run(command, capture_output=True, check=False, cwd="/", **self._options)
        if result.returncode:
            lines = result.stderr.decode(errors="replace").splitlines() or ["no message"]
            raise OSError(f"rclone: {next((line for line in lines if 'ERROR' in line), lines[-1])[:300]}")
        return str(result.stdout.decode(errors="replace"))

    def is_empty(self) -> bool:
        return not self._run("lsf", self._remote)

    def delete_all(self) -> None:
        self._run("delete", self._remote)

    def mirror(self, directory: Path) -> None:
        directory.mkdir(exist_ok=True)
        # The claims of bulkhead_storage.py vanish during the copy, which would fail it.
        self._run("sync", "--exclude=.bulkhead-claims/**", self._remote, directory)

    def add(self, directory: Path, existing: str = "--ignore-existing") -> None:
        """`existing`: rclone's rule for files that the bucket has already."""
        self._run("copy", existing, directory, self._remote)

    def compare(self, directory: Path) -> None:
        """Fails unless the bucket has every file of the directory, with the same size and checksum."""
        self._run("check", "--one-way", directory, self._remote)
