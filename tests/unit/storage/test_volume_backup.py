"""Volume backups: repositories stay consistent during pushes, and nothing replaces a good backup."""

import dataclasses
import os
import re
import shutil
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from bulkhead.node.errors import REFUSED
from bulkhead.node.volume_backup import back_up, drill, history, references, restoring, state
from bulkhead.node.volume_backup.restic import Restic, ResticError, Snapshot
from bulkhead.node.volume_backup.restoring import Order
from bulkhead.node.volume_backup.settings import Settings, Store, Volume

PEOPLE = {
    "GIT_AUTHOR_NAME": "ann",
    "GIT_AUTHOR_EMAIL": "ann@example.org",
    "GIT_COMMITTER_NAME": "ann",
    "GIT_COMMITTER_EMAIL": "ann@example.org",
    "HGUSER": "ann",
    "HGPLAIN": "1",
    "HGRCPATH": "",
    "PATH": "/usr/bin:/bin",
}


def has_restic() -> bool:
    """Debian 12's restic cannot restore part of a backup."""
    if shutil.which("restic") is None:
        return False
    printed = subprocess.run(["restic", "version"], capture_output=True, text=True, check=True).stdout
    version = re.search(r"restic (\d+)\.(\d+)", printed)
    return version is not None and (int(version[1]), int(version[2])) >= (0, 18)


with_restic = pytest.mark.skipif(not has_restic(), reason="restic of Debian 13; the scenario has it")


def run(*command: object, cwd: Path) -> str:
    return subprocess.run(
        [str(part) for part in command], cwd=cwd, env=PEOPLE, capture_output=True, text=True, check=True
    ).stdout.strip()


class Git:
    """A repository on the volume, and a clone that pushes to it."""

    def __init__(self, volume: Path, clone: Path) -> None:
        self.path, self.clone, self.count = "repositories/17", clone, 0
        self.directory = volume / self.path
        run("git", "init", "-q", "--bare", "--initial-branch=main", self.directory, cwd=volume)
        run("git", "clone", "-q", self.directory, clone, cwd=volume)

    def push(self) -> None:
        self.count += 1
        (self.clone / f"file{self.count % 7}").write_text(f"{self.count}\n" * 50)
        run("git", "add", ".", cwd=self.clone)
        run("git", "commit", "-qm", str(self.count), cwd=self.clone)
        run("git", "push", "-q", "origin", "HEAD:main", f"HEAD:refs/heads/{self.count}", cwd=self.clone)

    def heads(self, directory: Path) -> str:
        return run("git", "--git-dir", directory, "for-each-ref", cwd=directory)


class Hg:
    def __init__(self, volume: Path, clone: Path) -> None:
        self.path, self.clone, self.count = "repositories/18", clone, 0
        self.directory = volume / self.path
        run("hg", "init", self.directory, cwd=volume)
        run("hg", "clone", "-q", self.directory, clone, cwd=volume)

    def push(self) -> None:
        self.count += 1
        (self.clone / f"file{self.count % 7}").write_text(f"{self.count}\n" * 50)
        run("hg", "commit", "-qAm", str(self.count), cwd=self.clone)
        run("hg", "push", "-q", cwd=self.clone)

    def heads(self, directory: Path) -> str:
        return run("hg", "-R", directory, "log", "-T", "{node} {phase}\n", cwd=directory)


Repository = Git | Hg


@pytest.fixture
def volume(tmp_path: Path) -> Path:
    path = tmp_path / "volume1"
    (path / "repositories").mkdir(parents=True)
    (path / "media").mkdir()
    (path / "media/photo[1].jpg").write_text("a photo")
    return path


@pytest.fixture(params=[Git, Hg])
def repository(request: pytest.FixtureRequest, volume: Path, tmp_path: Path) -> Repository:
    created: Repository = request.param(volume, tmp_path / "clone")
    created.push()
    return created


@pytest.fixture
def settings(volume: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Settings:
    for name in ("DIRECTORY", "CACHE"):
        (tmp_path / name).mkdir()
        monkeypatch.setattr(state, name, tmp_path / name)
    monkeypatch.setattr(back_up, "is_mounted", lambda path: path.exists())
    store = Store("backup1", str(tmp_path / "store"), {})
    return Settings((Volume("volume1", volume, "secret", (store,)),), 3, 7, 10**9)


def test_saved_references_make_a_later_copy_consistent(
    repository: Repository, volume: Path, tmp_path: Path
) -> None:
    started = time.time()
    before = repository.heads(repository.directory)
    (read,) = references.find(volume)
    repository.push()
    # A copy made during a push may have a branch without its objects, and a partial manifest.
    copy = tmp_path / "copy"
    shutil.copytree(volume, copy)
    for newer in (copy / repository.path / "refs/heads").glob("2"):
        newer.write_text("1" * 40 + "\n")
    for manifest in (copy / repository.path).glob(".hg/store/00manifest.i"):
        manifest.write_bytes(manifest.read_bytes()[:-30])
    assert references.parse(read.line()) == read
    references.reset(copy, read, started)
    references.check(copy, read)
    assert repository.heads(copy / repository.path) == before
    # A second time, as after an interruption.
    references.reset(copy, read, started)
    assert repository.heads(copy / repository.path) == before


def test_a_check_finds_missing_objects(repository: Repository, volume: Path) -> None:
    (read,) = references.find(volume)
    for file in (
        *repository.directory.glob("objects/??/*"),
        *repository.directory.glob(".hg/store/data/*.i"),
    ):
        file.unlink()
    with pytest.raises(references.UnsoundError):
        references.check(volume, read)


def test_changesets_are_counted_in_both_forms_of_a_changelog(tmp_path: Path) -> None:
    run("hg", "init", "small", cwd=tmp_path)
    changelog = tmp_path / "small" / references.CHANGELOG
    assert references.changesets(changelog) == 0
    for number in range(3):
        (tmp_path / "small/file").write_text(str(number))
        run("hg", "-R", "small", "commit", "-qAm", "x" * 100 * number + "x", cwd=tmp_path)
    assert references.changesets(changelog) == 3
    changelog.write_bytes(bytes(4) + bytes(60) + bytes(64 * 4) + bytes(30))
    assert references.changesets(changelog) == 5


@with_restic
def test_a_backup_during_pushes(repository: Repository, settings: Settings, tmp_path: Path) -> None:
    (volume,) = settings.volumes
    stop = threading.Event()

    def push() -> None:
        while not stop.is_set():
            repository.push()

    pushes = threading.Thread(target=push)
    pushes.start()
    try:
        for _ in range(3):
            assert back_up.back_up(settings, volume, volume.stores), state.read("volume1")
    finally:
        stop.set()
        pushes.join()
    snapshots = restic(settings).snapshots()
    assert len(snapshots) == 3
    for number, snapshot in enumerate(snapshots):
        into = tmp_path / f"restored{number}"
        restore(settings, (snapshot.id,), into=into)
        assert state.read(restoring.STATE)["damaged"] == []
        assert repository.heads(into / repository.path)
        assert (into / "media/photo[1].jpg").read_text() == "a photo"
    assert drill.drill(settings)
    assert state.read("volume1")["proven"]["repositories"] == 1
    assert not drill.drill(dataclasses.replace(settings, sample_bytes=1))
    assert "none of 1 repositories fits" in state.read("volume1")["failed"]["error"]


def restic(settings: Settings) -> Restic:
    (volume,) = settings.volumes
    return Restic(volume, volume.stores[0], "", state.CACHE)


def restore(
    settings: Settings, snapshots: tuple[str, ...], path: str = "", *, into: Path | str = "", **more: Any
) -> Order:
    order = Order("r1", "volume1", path, str(into), "backup1", snapshots, **{"in_place": False, **more})
    state.write(restoring.STATE, order=vars(order))
    restoring.restore(settings, restoring.order())
    return order


@pytest.fixture
def two_backups(volume: Path, settings: Settings) -> tuple[str, ...]:
    """The later one first. Between them, a photo was deleted and another one changed."""
    (volume / "media/deleted.jpg").write_text("deleted")
    (volume / "media/changed.jpg").write_text("old")
    assert back_up.back_up(settings, settings.volumes[0], settings.volumes[0].stores)
    (volume / "media/deleted.jpg").unlink()
    (volume / "media/changed.jpg").write_text("newer")
    time.sleep(1)  # restic's times are whole seconds here
    assert back_up.back_up(settings, settings.volumes[0], settings.volumes[0].stores)
    return tuple(snapshot.id for snapshot in reversed(restic(settings).snapshots()))


@with_restic
def test_lost_volume_is_fully_restored(
    two_backups: tuple[str, ...], volume: Path, settings: Settings
) -> None:
    shutil.rmtree(volume)
    (volume / "media").mkdir(parents=True)
    restore(settings, two_backups, in_place=True)
    contents = {file.name: file.read_text() for file in (volume / "media").iterdir()}
    assert contents == {"photo[1].jpg": "a photo", "deleted.jpg": "deleted", "changed.jpg": "newer"}


@with_restic
@pytest.mark.parametrize("path", ["media", "media/photo[1].jpg"])
def test_path_is_restored_beside_the_live_data_then_swapped_in(
    two_backups: tuple[str, ...], volume: Path, settings: Settings, path: str
) -> None:
    (volume / "media/photo[1].jpg").write_text("damaged")
    order = restore(settings, two_backups, path)
    assert (volume / "media/photo[1].jpg").read_text() == "damaged"
    done = restoring.place(settings, order)
    assert (volume / "media/photo[1].jpg").read_text() == "a photo"
    assert "The previous version is" in done
    with pytest.raises(FileNotFoundError, match="moved already"):
        restoring.place(settings, order)
    with pytest.raises(ResticError, match="the backups have no nowhere"):
        restore(settings, two_backups, "nowhere")


@with_restic
def test_an_unmounted_volume_does_not_replace_its_backup(volume: Path, settings: Settings) -> None:
    backed_up = settings.volumes[0]
    assert back_up.back_up(settings, backed_up, backed_up.stores)
    shutil.rmtree(volume)
    (volume / "repositories").mkdir(parents=True)
    assert not back_up.back_up(settings, backed_up, backed_up.stores)
    store = state.read("volume1")["stores"]["backup1"]
    assert re.fullmatch(r".*/volume1 is empty, and its last backup has \d+ files", store["error"])
    assert len(restic(settings).snapshots()) == 1


def upload(volume: Path, name: str, count: int) -> None:
    (volume / "media").mkdir(parents=True, exist_ok=True)
    for number in range(count):
        (volume / f"media/{name}{number}").write_text(name)


def back_up_days_ago(settings: Settings, days: float, **options: bool) -> bool:
    (volume,) = settings.volumes
    then = time.time() - days * 86400
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(back_up, "time", SimpleNamespace(time=lambda: then, monotonic=time.monotonic))
        return back_up.back_up(settings, volume, volume.stores, **options)


def file_counts(settings: Settings) -> list[int]:
    """The number of files in each snapshot, oldest first."""
    return [snapshot.files - 1 for snapshot in restic(settings).snapshots()]


@with_restic
@pytest.mark.real_programs
@pytest.mark.parametrize("uploads", [1, 300])
def test_a_rebuilt_volume_and_host_do_not_expire_good_snapshots(
    volume: Path, settings: Settings, uploads: int
) -> None:
    upload(volume, "old", 199)
    assert back_up_days_ago(settings, 30)
    shutil.rmtree(volume)
    upload(volume, "new", uploads)
    for days in (20, 10, 0):
        (state.DIRECTORY / "volume1.json").unlink()
        worked = back_up_days_ago(settings, days)
    assert file_counts(settings) == [200, uploads, uploads, uploads]
    assert not worked
    assert [snapshot.volume_files for snapshot in history.good(restic(settings).snapshots())] == [200]
    assert "0 of the 200 files" in state.read("volume1")["stores"]["backup1"]["suspect"]


@with_restic
@pytest.mark.real_programs
def test_retention_resumes_after_a_mass_deletion_is_accepted(volume: Path, settings: Settings) -> None:
    upload(volume, "old", 199)
    assert back_up_days_ago(settings, 30)
    for file in volume.glob("media/old*"):
        file.unlink()
    assert back_up_days_ago(settings, 10, accept_deletions=True)
    assert file_counts(settings) == [200, 1], "a mistaken confirmation can be undone"
    assert back_up_days_ago(settings, 0)
    assert file_counts(settings) == [1, 1]


@with_restic
@pytest.mark.real_programs
def test_recovery_to_an_earlier_time_is_repeatable_and_backed_up(volume: Path, settings: Settings) -> None:
    assert back_up_days_ago(settings, 3)
    upload(volume, "later", 20)
    assert back_up_days_ago(settings, 2)
    first = restic(settings).snapshots()[0].id
    shutil.rmtree(volume)
    upload(volume, "stray", 1)
    assert not back_up_days_ago(settings, 1)
    for is_intact in (False, True):
        restore(settings, (first,), in_place=True, only_if_lost=True)
        assert state.read(restoring.STATE).get("intact", False) == is_intact
        assert sorted(file.name for file in volume.glob("media/*")) == ["photo[1].jpg", "stray0"]
        (volume / "media/photo[1].jpg").touch()
    assert not state.read("volume1")["stores"]["backup1"]["suspect"]
    assert back_up.due(settings)
    assert [snapshot.volume_files for snapshot in history.good(restic(settings).snapshots())] == [1, 21, 2]


@with_restic
def test_only_due_volumes_are_backed_up(settings: Settings, monkeypatch: pytest.MonkeyPatch) -> None:
    sent: list[str] = []
    send: Callable[..., None] = back_up._send
    monkeypatch.setattr(back_up, "_send", lambda *of: (sent.append(of[1].id), send(*of)))
    assert back_up.due(settings)
    assert back_up.due(settings)
    assert sent == ["volume1"]
    back_up._publish(settings.volumes[0], settings.volumes[0].stores[0], error="no answer")
    assert back_up.due(settings)
    assert sent == ["volume1", "volume1"]


@pytest.mark.parametrize(("minutes", "is_due"), [(50, False), (60, True)])
def test_uploads_are_due_every_hour(
    settings: Settings, monkeypatch: pytest.MonkeyPatch, minutes: int, is_due: bool
) -> None:
    volume = dataclasses.replace(settings.volumes[0], hourly=True)
    sent: list[Any] = []
    monkeypatch.setattr(back_up, "back_up", lambda _settings, _volume, stores: sent.extend(stores))
    back_up._publish(volume, volume.stores[0], last=time.time() - 60 * minutes)
    back_up.due(dataclasses.replace(settings, volumes=(volume,)))
    assert bool(sent) == is_due


def hourly_snapshots(days: int, lost: range = range(0)) -> list[Snapshot]:
    """After each, the retention of 35 days applies. In the hours of `lost`, most files are missing."""
    snapshots: list[Snapshot] = []
    for hour in range(days * 24):
        parent, files = history.last_good(snapshots), 10 if hour in lost else 100
        snapshots.append(Snapshot(str(hour), hour * 3600, (), files, 0, parent.id if parent else "", files))
        if hour not in lost and hour % 24 == 23:
            snapshots = sorted({*snapshots} - {*history.expired(snapshots, 35)}, key=lambda one: one.at)
    return snapshots


def test_snapshots_are_hourly_for_a_week_and_daily_for_35_days() -> None:
    snapshots = hourly_snapshots(45)
    ages = [(snapshots[-1].at - snapshot.at) / 3600 for snapshot in reversed(snapshots)]
    assert ages == [*range(7 * 24), *range(7 * 24, 36 * 24 + 1, 24)]


def test_thinning_keeps_the_last_good_snapshot_before_a_loss_and_the_verdicts() -> None:
    lost = range(30, 60)
    snapshots = hourly_snapshots(20, lost)
    good = {int(snapshot.id) for snapshot in history.good(snapshots)}
    assert 29 in good
    assert {int(snapshot.id) for snapshot in snapshots} - good == {47, 59}


@with_restic
@pytest.mark.real_programs
def test_store_that_is_short_of_space_gives_up_a_week_each_day(
    settings: Settings, monkeypatch: pytest.MonkeyPatch
) -> None:
    settings = dataclasses.replace(settings, kept_days=35, min_kept_days=7)
    for days in (24, 18, 12, 3):
        assert back_up_days_ago(settings, days)
    assert len(file_counts(settings)) == 4
    monkeypatch.setattr(back_up, "_disk_space", lambda *_: {"free": 2, "reserve": 1, "is_short": True})
    for days, left in ((1.5, 4), (1.4, 5), (0, 5)):
        assert back_up_days_ago(settings, days)
        assert len(file_counts(settings)) == left


def test_in_place_restore_keeps_live_files(tmp_path: Path) -> None:
    for name, text in {"restored/a/one": "r", "restored/a/two": "r", "live/a/one": "live"}.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    left = list(restoring.merge(tmp_path / "restored", tmp_path / "live"))
    assert left == [str(tmp_path / "live/a/one")]
    assert (tmp_path / "live/a/one").read_text() == "live"
    assert (tmp_path / "live/a/two").read_text() == "r"


def test_lost_repository_is_reported_and_tried_once(
    settings: Settings, monkeypatch: pytest.MonkeyPatch
) -> None:
    reported = []

    def fail(*_: object) -> None:
        reported.append(state.read("volume1")["stores"]["backup1"])
        raise ResticError("no space")

    monkeypatch.setattr(back_up, "_send", fail)
    state.write("volume1", stores={"backup1": {"last": time.time(), "bytes": 60, "error": ""}})
    back_up.replace_missing(settings)
    assert not reported
    monkeypatch.setattr(back_up, "_lacks_repository", lambda *_: True)
    back_up.replace_missing(settings)
    back_up.replace_missing(settings)
    assert [(store["last"], store["bytes"], bool(store["error"])) for store in reported] == [(None, 0, True)]
    assert not back_up.due(settings)


@pytest.mark.parametrize(
    ("action", "exit_code"), [("due", 0), ("missing", 0), ("drill", 0), ("now", REFUSED)]
)
def test_timers_do_not_fail_when_the_settings_were_just_removed(tmp_path, action, exit_code):
    code = f"from bulkhead.node.volume_backup.commands import main; raise SystemExit(main([{action!r}]))"
    environment = {**os.environ, "BULKHEAD_VOLUME_BACKUP": str(tmp_path / "removed.json")}
    assert subprocess.call([sys.executable, "-c", code], env=environment) == exit_code
