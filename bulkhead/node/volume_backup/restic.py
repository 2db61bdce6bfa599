"""restic, with the settings of one volume and one store."""

from __future__ import annotations

import json
import os
import re
import subprocess
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import Any

from bulkhead.node.volume_backup.settings import Store, Volume

# Another command may hold the repository: a drill, or the weekly removal of old data.
WAIT = "--retry-lock=30m"
# restic itself tries for a quarter of an hour.
RESPONSE_SECONDS = 60
NO_REPOSITORY = 10
NOT_ALL_FILES = 3
# Not backed up: restored copies, and files of unfinished pushes.
RESTORED = ".restored"
PASSING = ("objects/tmp_objdir-*", "objects/incoming-*", "objects/pack/tmp_*", "objects/??/tmp_obj_*")
ACCEPTED = "accepted"  # tag of a snapshot that is good although it lacks most files of the one before
GONE = re.compile(r"no such file or directory|stale NFS file handle|stale file handle", re.IGNORECASE)
FRACTION = re.compile(r"(?<=\.)(\d{6})\d*")


class ResticError(Exception):
    """restic failed. The text is its error message."""


@dataclass(frozen=True)
class Snapshot:
    id: str
    at: float  # every file that existed then is in it, unless it was deleted during the backup
    paths: tuple[str, ...]
    files: int
    size: int  # of all its files
    parent: str = ""  # id of the snapshot that restic compared the files with
    inherited_files: int = 0  # files of the volume that the parent has too, changed or not
    accepted: bool = False
    original: str = ""  # its id before restic copied or rewrote it
    ended: float = 0.0  # none of its files was modified later

    @property
    def volume_files(self) -> int:
        """The number of files, without the one that has the references."""
        return max(self.files - 1, 0)

    @property
    def volume(self) -> str:
        """The volume's directory. The other path is that of the references."""
        return min(self.paths, key=lambda path: path.endswith(".references"))

    @property
    def references(self) -> str:
        return next((path for path in self.paths if path.endswith(".references")), "")


def snapshot_of(data: dict[str, Any]) -> Snapshot:
    summary = data.get("summary", {})
    return Snapshot(
        id=data["id"],
        at=_seconds(data["time"]),
        paths=tuple(data["paths"]),
        files=summary.get("total_files_processed", 0),
        size=summary.get("total_bytes_processed", 0),
        parent=data.get("parent", ""),
        inherited_files=max(summary.get("files_changed", 0) + summary.get("files_unmodified", 0) - 1, 0),
        accepted=ACCEPTED in data.get("tags", ()),
        original=data.get("original", ""),
        ended=_seconds(summary.get("backup_end", data["time"])),
    )


def _seconds(time: str) -> float:
    return datetime.fromisoformat(FRACTION.sub(r"\1", time.replace("Z", "+00:00"))).timestamp()


def literal(path: str) -> str:
    """A pattern that matches only this path."""
    return re.sub(r"([\\*?\[\]])", r"\\\1", path)


class Restic:
    def __init__(self, volume: Volume, store: Store, ca_file: str, cache: Path | None) -> None:
        self._volume = volume
        self._options = [f"--option={option}" for option in store.options]
        if ca_file:
            self._options.append(f"--cacert={ca_file}")
        self._options.append(f"--cache-dir={cache}" if cache else "--no-cache")
        self._environment = {
            **os.environ,
            **store.environment,
            "RESTIC_REPOSITORY": store.location,
            "RESTIC_PASSWORD": volume.password,
            "RESTIC_PROGRESS_FPS": "0.1",
            "GOMAXPROCS": "1",  # the host's services need the other processors
        }

    def _command(self, *arguments: str) -> list[str]:
        return ["restic", "--json", WAIT, *self._options, *arguments]

    def run(
        self, *arguments: str, accept: Sequence[int] = (0,), seconds: float | None = None
    ) -> subprocess.CompletedProcess[str]:
        with subprocess.Popen(
            self._command(*arguments),
            env=self._environment,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
            errors="replace",
        ) as process:
            try:
                output, errors = process.communicate(timeout=seconds)
            except subprocess.TimeoutExpired:
                process.kill()
                _, errors = process.communicate()
                cause = reason(errors).rpartition("retrying after ")[2]
                raise ResticError(f"no response within {seconds:.0f} s: {cause}") from None
        result = subprocess.CompletedProcess(arguments, process.returncode, output, errors)
        if result.returncode not in accept:
            raise ResticError(reason(result.stderr or result.stdout))
        return result

    def prepare(self) -> None:
        """Creates the repository, and removes locks of programs that have died."""
        result = self.run("cat", "config", accept=(0, NO_REPOSITORY), seconds=RESPONSE_SECONDS)
        if result.returncode == NO_REPOSITORY:
            self.run("init")
        self.run("unlock")

    def snapshots(self) -> list[Snapshot]:
        """Oldest first."""
        result = self.run("snapshots", accept=(0, NO_REPOSITORY), seconds=RESPONSE_SECONDS)
        entries = json.loads(result.stdout) if result.returncode == 0 else []
        return sorted((snapshot_of(entry) for entry in entries or ()), key=lambda entry: entry.at)

    def back_up(
        self,
        at: float,
        references: Path,
        report_progress: Callable[[float], None],
        *,
        parent: Snapshot | None = None,
        accepted: bool = False,
    ) -> None:
        """Sends what has changed. `at`: when the references were read."""
        volume = literal(str(self._volume.path))
        excluded = [f"{volume}/{RESTORED}", f"{volume}/lost+found", *PASSING]
        command = self._command(
            "backup",
            f"--host={self._volume.id}",
            f"--time={datetime.fromtimestamp(at):%Y-%m-%d %H:%M:%S}",
            *([f"--parent={parent.id}"] if parent else []),
            *([f"--tag={ACCEPTED}"] if accepted else []),
            *(f"--exclude={text}" for text in excluded),
            str(self._volume.path),
            str(references),
        )
        errors = []
        with subprocess.Popen(
            command,
            env=self._environment,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            errors="replace",
        ) as process:
            assert process.stdout is not None
            try:
                for message in _messages(process.stdout):
                    if message.get("message_type") == "status":
                        report_progress(float(message.get("percent_done", 0)))
                    elif message.get("message_type") in ("error", "exit_error"):
                        errors.append(_error_text(message))
            except OSError:
                process.terminate()
                process.communicate()  # with a closed pipe, it would die before it has removed its lock
                raise
        # Files may be deleted while restic reads the volume.
        serious = [text for text in errors if not GONE.search(text)]
        if process.returncode not in (0, NOT_ALL_FILES) or (process.returncode and serious):
            raise ResticError(_one_line((serious or errors or [f"exit code {process.returncode}"])[0]))

    def forget(self, snapshots: Sequence[Snapshot]) -> None:
        if snapshots:
            self.run("forget", *(snapshot.id for snapshot in snapshots))

    def dump(self, snapshot: Snapshot, path: str) -> Iterator[str]:
        """The lines of a file."""
        with subprocess.Popen(
            self._command("dump", snapshot.id, path),
            env=self._environment,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        ) as process:
            assert process.stdout is not None
            assert process.stderr is not None
            yield from process.stdout
            errors = process.stderr.read()
        if process.returncode:
            raise ResticError(reason(errors))

    def restore(self, snapshot: Snapshot, path: str, target: Path, *, only_missing: bool = False) -> None:
        """Restores `path` of the volume, or all of it, into `target`, where it has the same relative path."""
        source = Path(snapshot.volume, path)
        options = ["--overwrite=never" if only_missing else "--overwrite=if-changed"]
        if path:
            options.append(f"--include=/{literal(source.name)}")
            source, target = source.parent, (target / path).parent
        self.run("restore", f"{snapshot.id}:{source}", f"--target={target}", *options)

    def entries(self, snapshot: Snapshot, path: str, *, recursive: bool = False) -> list[dict[str, Any]]:
        """A directory of the volume and its entries. Empty if it does not exist."""
        source = str(Path(snapshot.volume, path))
        output = self.run("ls", *(["--recursive"] if recursive else []), snapshot.id, source).stdout
        return [entry for entry in _messages(output.splitlines()) if "path" in entry]

    def check(self) -> None:
        """Raises ResticError if the repository lacks something that a snapshot needs."""
        self.run("check")


def _messages(lines: Iterator[str] | Sequence[str]) -> Iterator[dict[str, Any]]:
    for line in lines:
        try:
            message = json.loads(line)
        except ValueError:
            message = {"message_type": "error", "message": line}
        if isinstance(message, dict):
            yield message


def _error_text(message: dict[str, Any]) -> str:
    error = message.get("error")
    detail = error.get("message", "") if isinstance(error, dict) else error or message.get("message", "")
    return f"{message.get('item', '')} {detail}".strip()


def reason(printed: str) -> str:
    """The last error, on one line."""
    errors = [_error_text(error) for error in _messages(printed.splitlines())]
    return _one_line(next((error for error in reversed(errors) if error), "no message"))


def _one_line(text: str) -> str:
    return " ".join(text.removeprefix("Fatal: ").split())[:300]
