"""Releases in layers: from a tree into the stores, onto hosts and between them, with the real programs."""

import contextlib
import io
import json
import os
import random
import shutil
import subprocess
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from cluster_fakes import inventory

from bulkhead.cluster.connections import Result, map_hosts
from bulkhead.config.inventory import Host
from bulkhead.errors import Error, FailedError, RefusedError
from bulkhead.node import layers as trees
from bulkhead.node.errors import BUSY, Refusal
from bulkhead.node.peers import PeerGroup
from bulkhead.node.platforms import this_platform
from bulkhead.node.release import catch_up, host, layers, receive, remove, staging, transfer
from bulkhead.node.waiting import poll_until
from bulkhead.operations.releases.manifest import Layer, Manifest, Release, layer_file
from bulkhead.operations.releases.store import local, shared, sources
from bulkhead.operations.releases.store.staging import needed_bytes, stage
from tests.sources import write

FIRST, SECOND = "1" * 12, "2" * 12
MODULE = "venv/lib/site-packages/shelf/__init__.py"
FILES = {
    MODULE: "version = 1\n",
    "venv/lib/site-packages/shelf/data with spaces\nand a line": "data",
    "-option": "",
    "app/static/big.js": random.Random(0).randbytes(200_000).hex(),  # noqa: S311  # seeded test data
    "app/shop/views.py": "one",
}

Step = Callable[[Path], object]


def files_of(tree: Path) -> list[trees.Entry]:
    return [entry for entry in trees.entries(tree) if entry.path not in ("received.json", layers.INDEX)]


def tree_of(top: Path, release: str) -> Path:
    manifest = json.dumps({**this_platform(), "id": release, "application": "shop"})
    tree = write(top / "built" / release, FILES | {"release.json": manifest, "app/shop/views.py": release})
    (tree / "app/empty").mkdir()
    (tree / "app/link").symlink_to("shop/views.py")
    (tree / "app/shop/views.py").chmod(0o700)
    return tree


def built(top: Path, release: str, step: Step = lambda _: None) -> Release:
    """Packs a tree into the store, as a build does."""
    tree, store, packed = tree_of(top, release), top / "store", []
    step(tree)
    with local.adding(store):
        for part in trees.split(trees.entries(tree)):
            trees.send(
                tree, name := trees.name_of(part), [entry.path for entry in part], frame := io.BytesIO()
            )
            header, _, content = frame.getvalue().partition(b"\n")
            sha256 = json.loads(header)["sha256"]
            (store / layer_file(name, sha256)).write_bytes(content)
            packed.append(Layer(name, sha256, len(content), sum(entry.size for entry in part)))
    sha256 = trees.identity(layer.name for layer in packed)
    local.add(store, Manifest(release, "shop", "", "", sha256, 0, 0, "", "", layers=packed))
    return local.require_stored(store, release)


def archived(top: Path, commands: str) -> Release:
    """A release as 0.5.0 stored it, with the archive that these commands print. `$id` is its tree."""
    tree, archive = tree_of(top, FIRST), top / f"{FIRST}.tar.zst"
    script = f"id={FIRST}; umask 0; {{ {commands}; }} | zstd --quiet -o {archive}"
    subprocess.run(["bash", "-c", script], cwd=tree.parent, check=True)
    manifest = json.loads((Path(__file__).parents[1] / "stored_data/format-2/0123456789ab.json").read_text())
    (top / f"{FIRST}.json").write_text(json.dumps(manifest | {"id": FIRST, "sha256": trees.digest(archive)}))
    return local.require_stored(top, FIRST)


class Hosts:
    """Connections and actions for two hosts in directories."""

    map_hosts = staticmethod(map_hosts)

    def __init__(self, top: Path) -> None:
        unused = dict.fromkeys(("environment_file", "migrate", "migrate_deadline_seconds", "groups"))
        self.nodes = {
            name: host.ApplicationHost({"application": "shop", "directory": top / name, **unused}, [])
            for name in ("one", "two")
        }
        for node in self.nodes.values():
            node.releases.mkdir(parents=True)
        self.one, self.two = self.nodes.values()
        self.uploaded = 0
        self.network: Callable[[bytes], bytes | None] = lambda request: request  # None: the host is busy

    def run(self, host: Host, command: str, *, input: Any, **_: Any) -> Result:
        request = self.network(input.encode() if isinstance(input, str) else input.read())
        if request is None:
            return Result("", "", BUSY)
        self.uploaded += len(request)
        try:
            response = staging.stage(self.nodes[host.name], command.split()[-1], io.BytesIO(request))
        except Refusal as refusal:
            return Result("", f"release: {refusal}", 1)
        return Result(json.dumps(response), "", 0)

    def install(self, release: Release, name: str = "one") -> Path:
        fake: Any = self
        self.uploaded = 0
        if error := stage(fake, fake, release, [Host(name, "", "", {})], print)[name]:
            raise error
        return self.nodes[name].releases / release.id


@pytest.fixture
def hosts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Hosts]:
    monkeypatch.setattr(receive, "subprocess", SimpleNamespace(run=lambda *_, **__: None))  # only `sync`
    umask = os.umask(0o077)  # root's on a hardened host
    yield Hosts(tmp_path)
    os.umask(umask)


def test_a_change_renames_few_layers() -> None:
    def names(entries: list[trees.Entry]) -> set[str]:
        return set(map(trees.name_of, trees.split(entries)))

    entries = [
        trees.Entry(f"venv/lib/{number // 20}/{number}", "f", number * 7, "") for number in range(9000)
    ]
    before = names(entries)
    assert 100 < len(before) < 1000
    for index in range(0, len(entries), 1000):
        edited = entries[index]._replace(size=500_000, content="new")
        for replacement in ([], [edited], [entries[index], edited._replace(path=f"{edited.path}.new")]):
            assert 0 < len(names([*entries[:index], *replacement, *entries[index + 1 :]]) - before) <= 2


def test_host_gets_the_built_tree_and_then_only_the_changes(hosts: Hosts, tmp_path: Path) -> None:
    first = hosts.install(built(tmp_path, FIRST))
    whole, release = hosts.uploaded, built(tmp_path, SECOND)
    second = hosts.install(release)
    assert hosts.uploaded < whole / 20
    assert needed_bytes(release, [FIRST]) < needed_bytes(release, ["f" * 12]) / 20
    assert (second / "app/static/big.js").samefile(first / "app/static/big.js")
    assert hosts.one.require(SECOND)["sha256"] == release.manifest.sha256
    for tree in (first, second):
        assert files_of(tree) == files_of(tmp_path / "built" / tree.name)
        modes = {path.stat().st_mode & 0o7777 for path in (tree, *tree.rglob("*"))}
        assert modes == {0o644, 0o755}


def test_installed_release_is_not_sent_again(hosts: Hosts, tmp_path: Path) -> None:
    release = built(tmp_path, FIRST)
    record = (hosts.install(release) / "received.json").read_text()
    shutil.rmtree(tmp_path / "store")
    assert (hosts.install(release) / "received.json").read_text() == record


def test_release_in_use_is_not_replaced_by_another_build(hosts: Hosts, tmp_path: Path) -> None:
    tree = hosts.install(built(tmp_path, FIRST))
    other = built(tmp_path / "other", FIRST, lambda tree: write(tree, {MODULE: "other"}))
    hosts.one.current_link.symlink_to(tree)
    with pytest.raises(Error, match="is in use"):
        hosts.install(other)
    hosts.one.current_link.unlink()
    assert (hosts.install(other) / MODULE).read_text() == "other"


EDITS: dict[str, Step] = {
    "edit": lambda tree: (tree / MODULE).write_text("version = 2\n"),
    "delete": lambda tree: (tree / MODULE).unlink(),
    "chmod": lambda tree: (tree / MODULE).chmod(0o755),
    "add": lambda tree: write(tree, {"venv/lib/extra.py": ""}),
    "remove": shutil.rmtree,
}


@pytest.mark.parametrize("place", ["release", "layer"])
@pytest.mark.parametrize("edit", EDITS)
def test_edit_on_a_host_ends_with_the_next_release(
    hosts: Hosts, tmp_path: Path, edit: str, place: str
) -> None:
    tree = hosts.install(built(tmp_path, FIRST))
    if place == "layer":
        tree = next(
            files for files in hosts.one.releases.glob(".layers/*/files") if (files / MODULE).exists()
        )
    EDITS[edit](tree)
    assert files_of(hosts.install(built(tmp_path, SECOND))) == files_of(tmp_path / "built" / SECOND)


def test_interrupted_upload_installs_nothing_and_is_resumed(hosts: Hosts, tmp_path: Path) -> None:
    release = built(tmp_path, FIRST)
    hosts.network = lambda request: request[:-10] if request.count(b"\n") > 1 else request
    with pytest.raises(Error, match="interrupted"):
        hosts.install(release)
    assert hosts.one.installed() == []
    write(hosts.one.releases, {".incoming/layer/files/half": ""})  # as if it had been killed
    hosts.network, sent = (lambda request: request), hosts.uploaded
    assert files_of(hosts.install(release)) == files_of(tmp_path / "built" / FIRST)
    assert hosts.uploaded < sent / 20


def test_upload_starts_over_if_the_host_was_busy(hosts: Hosts, tmp_path: Path) -> None:
    is_busy = iter([False, True, False])
    hosts.network = lambda request: None if next(is_busy) else request
    assert files_of(hosts.install(built(tmp_path, FIRST))) == files_of(tmp_path / "built" / FIRST)


def test_layer_with_other_content_is_refused(hosts: Hosts, tmp_path: Path) -> None:
    release = built(tmp_path, FIRST)
    one, other, *_ = release.manifest.files
    shutil.copy(release.store / one, release.store / other)
    with pytest.raises(Error, match="other content"):
        hosts.install(release)
    assert hosts.one.installed() == []


def test_layer_that_leaves_the_store_during_an_upload_is_reported(hosts: Hosts, tmp_path: Path) -> None:
    release = built(tmp_path, FIRST)
    (release.store / release.manifest.layers[-1].file).unlink()
    with pytest.raises(Error, match="still lacks 1 "):
        hosts.install(release)


@pytest.mark.parametrize(
    "order",
    [
        b"",
        b"[]\n",
        b'{"sha256": "0", "layers": {"%s": 1}}\n' % (b"a" * 64),
        json.dumps({"sha256": trees.identity(["../x"]), "layers": {"../x": 1}}).encode(),
        json.dumps({"sha256": trees.identity(["a" * 64]), "layers": {"a" * 64: 1}}).encode() + b"\ntext\n",
    ],
)
def test_invalid_order_is_refused(hosts: Hosts, order: bytes) -> None:
    with pytest.raises(Refusal):
        staging.stage(hosts.one, FIRST, io.BytesIO(order))
    assert os.listdir(hosts.one.releases) == []


def test_release_with_a_link_out_of_it_is_refused(hosts: Hosts, tmp_path: Path) -> None:
    with pytest.raises(Error, match="outside"):
        hosts.install(built(tmp_path, FIRST, lambda tree: (tree / "app/out").symlink_to(tmp_path)))


def test_layer_cannot_write_through_the_link_of_another(hosts: Hosts, tmp_path: Path) -> None:
    (outside := tmp_path / "outside").mkdir()
    first = built(tmp_path, FIRST, lambda tree: (tree / "out").symlink_to(outside))
    second = built(tmp_path, SECOND, lambda tree: write(tree, {"out/file": ""}))
    both = {layer.name: layer for layer in (*first.manifest.layers, *second.manifest.layers)}
    manifest = replace(first.manifest, layers=list(both.values()), sha256=trees.identity(both))
    with pytest.raises(Error, match="two layers"):
        hosts.install(replace(first, manifest=manifest))
    assert os.listdir(outside) == []


def test_full_disk_is_refused_before_the_upload(
    hosts: Hosts, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    first, second = built(tmp_path, FIRST), built(tmp_path, SECOND)
    hosts.install(first)
    monkeypatch.setattr(shutil, "disk_usage", lambda _: SimpleNamespace(free=100_000))
    hosts.install(second)
    with pytest.raises(Error, match="Free some space"):
        hosts.install(second, "two")
    assert hosts.uploaded < 10_000


@pytest.mark.parametrize("wait", [True, False])
def test_host_prunes_the_layers_of_no_release(hosts: Hosts, tmp_path: Path, wait: bool) -> None:
    node = hosts.one
    write(node.releases, {f"{remove.TRASH}interrupted/file": ""})
    hosts.install(built(tmp_path, FIRST))
    second = hosts.install(release := built(tmp_path, SECOND))
    remove.prune(node, 1, wait=wait)
    assert poll_until(
        lambda: sorted(os.listdir(node.releases)) == [layers.DIRECTORY, SECOND],
        seconds=0 if wait else 60,
        poll_seconds=0.05,
    )
    assert {*os.listdir(node.releases / layers.DIRECTORY)} == {
        layer.name for layer in release.manifest.layers
    }
    assert files_of(second) == files_of(tmp_path / "built" / SECOND)


def test_partly_removed_release_can_be_received_again(hosts: Hosts, tmp_path: Path) -> None:
    tree = hosts.install(release := built(tmp_path, FIRST))
    (tree / "received.json").unlink()
    (tree / MODULE).unlink()
    assert files_of(hosts.install(release)) == files_of(tmp_path / "built" / FIRST)


# --- releases of 0.5.0 and earlier -------------------------------------------------------------------------


def test_release_in_one_archive_is_installed_with_safe_modes(hosts: Hosts, tmp_path: Path) -> None:
    tree = hosts.install(archived(tmp_path, "chmod -R 6777 $id; tar --create $id"))
    assert files_of(tree) == files_of(tmp_path / "built" / FIRST)
    assert (tree / MODULE).stat().st_mode & 0o7777 == 0o755
    hosts.install(built(tmp_path, SECOND))
    assert hosts.one.installed() == [FIRST, SECOND]


@pytest.mark.parametrize(
    "commands",
    [
        "touch ../beside; tar --create --absolute-names $id ../beside",
        "mkdir other; tar --create $id other",
        "ln -s /etc $id/etc; tar --create $id",
        "ln -s ../../out $id/up; tar --create $id",
        "rm -r $id; ln -s /etc $id; tar --create $id",
        "mkfifo $id/pipe; tar --create $id",
        "tar --create --files-from=/dev/null",
        "echo no archive",
    ],
)
def test_invalid_archive_is_refused(hosts: Hosts, commands: str, tmp_path: Path) -> None:
    with pytest.raises(Error, match="archive"):
        hosts.install(archived(tmp_path, commands))
    assert os.listdir(hosts.one.releases) == []


def test_archive_that_changes_in_transit_is_refused(hosts: Hosts, tmp_path: Path) -> None:
    hosts.network = lambda request: request[:-1] + b"?" if request.count(b"\n") > 1 else request
    with pytest.raises(Error, match="sha256"):
        hosts.install(archived(tmp_path, "tar --create $id"))


# --- between hosts -----------------------------------------------------------------------------------------


@pytest.fixture
def group(hosts: Hosts, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[PeerGroup]:
    """The group of host two. Host one serves its releases."""
    request = "openssl req -x509 -newkey ed25519 -nodes -subj /CN=one -addext subjectAltName=DNS:one,DNS:two"
    command = [*request.split(), "-keyout", "node.key", "-out", "node.crt"]
    subprocess.run(command, cwd=tmp_path, capture_output=True, check=True)
    shutil.copy(tmp_path / "node.crt", tmp_path / "ca.crt")
    one = PeerGroup("one", {"one": "127.0.0.2", "two": "127.0.0.3"}, 0, str(tmp_path))
    with one.serve(lambda request, stream: transfer.respond(hosts.one, request, stream)) as server:
        two = replace(one, host="two", port=server.socket.getsockname()[1])
        monkeypatch.setattr(catch_up, "peer_group", lambda: two)
        monkeypatch.setattr(
            sources.Sources,
            "_choose",
            lambda _, host, _size, tried: "one" if host == "two" and not tried else None,
        )
        yield two
        server.shutdown()


@pytest.mark.usefixtures("group")
@pytest.mark.parametrize("edit", [None, "edit", "remove"])
def test_deploy_copies_from_a_peer_unless_its_files_differ(hosts: Hosts, tmp_path: Path, edit: str) -> None:
    hosts.install(release := built(tmp_path, FIRST))
    whole = hosts.uploaded
    if edit:
        EDITS[edit](
            next(top for top in hosts.one.releases.glob(".layers/*/files") if (top / MODULE).exists())
        )
    assert files_of(hosts.install(release, "two")) == files_of(tmp_path / "built" / FIRST)
    assert hosts.uploaded < whole / 20


def test_catch_up_fetches_only_missing_layers(hosts: Hosts, group: PeerGroup, tmp_path: Path) -> None:
    first = hosts.install(built(tmp_path, FIRST), "two")
    hosts.install(release := built(tmp_path, SECOND))
    with pytest.raises(Refusal, match="another build"):
        transfer.fetch(hosts.two, group, SECOND, "0" * 64)
    transfer.fetch(hosts.two, group, SECOND, release.manifest.sha256)
    second = hosts.two.releases / SECOND
    assert files_of(second) == files_of(tmp_path / "built" / SECOND)
    assert (second / MODULE).samefile(first / MODULE)


@pytest.mark.parametrize("request_line", ["layers ../../etc", "index ../etc", "../etc"])
def test_peer_serves_only_releases_and_layers(group: PeerGroup, request_line: str) -> None:
    with group.request("one", request_line) as stream:
        assert list(json.loads(stream.read())) == ["error"]


# --- the stores --------------------------------------------------------------------------------------------


def test_store_prunes_the_layers_of_no_release(tmp_path: Path) -> None:
    built(tmp_path, FIRST)
    second, store = built(tmp_path, SECOND), tmp_path / "store"
    write(store, {"layers/.interrupted.part": ""})
    everything = set(store.glob("layers/*"))
    with local.adding(store):  # another process builds
        assert local.prune(store, [SECOND], 1) == [FIRST]
    (store / "unreadable.json").write_text("{")
    local.prune(store, [], 2)
    assert set(store.glob("layers/*")) == everything
    (store / "unreadable.json").unlink()
    local.prune(store, [], 2)
    assert set(store.glob("layers/*")) == {store / file for file in second.manifest.files}


def test_store_never_returns_or_reuses_a_corrupt_layer(tmp_path: Path) -> None:
    release = built(tmp_path, FIRST)
    corrupt, *others = release.manifest.layers
    (release.store / corrupt.file).write_text("corrupt")
    with pytest.raises(RefusedError, match=corrupt.name):
        local.stored(release.store, FIRST)
    assert local.intact_layers(release.store) == {layer.name: layer.sha256 for layer in others}
    assert local.stored(release.store, FIRST) is None


def test_manifest_cannot_name_a_file_outside_of_the_store(tmp_path: Path) -> None:
    release = built(tmp_path, FIRST)
    file = release.store / f"{FIRST}.json"
    file.write_text(file.read_text().replace(release.manifest.layers[0].name, "../../name"))
    with pytest.raises(FailedError, match="cannot be read"):
        local.stored(release.store, FIRST)


class Bucket(dict[str, bytes]):
    def __init__(self) -> None:
        self.moved: list[str] = []
        self.broken = ""

    has = dict.__contains__

    def _move(self, name: str) -> None:
        if name == self.broken:
            raise FailedError("interrupted")
        self.moved.append(name)

    def put(self, file: Path, name: str) -> None:
        self._move(name)
        self[name] = file.read_bytes()

    def get(self, name: str, file: Path) -> None:  # type: ignore[override]  # a fake
        self._move(name)
        file.write_bytes(self[name])


def test_bucket_moves_each_layer_once_and_never_shows_half_a_release(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    bucket = Bucket()
    monkeypatch.setattr(shared, "_bucket", lambda _: bucket)
    ours, theirs = (inventory(release_store=str(tmp_path / name)) for name in ("store", "theirs"))
    releases = [built(tmp_path, FIRST), built(tmp_path, SECOND)]
    files = sorted({file for release in releases for file in release.manifest.files})
    for move, where in ((shared.share, ours), (shared.fetch, theirs)):
        bucket.moved, bucket.broken = [], releases[0].manifest.layers[-1].file
        with contextlib.suppress(FailedError):
            move(where, FIRST)
        assert (f"{FIRST}.json" in bucket) == (move is shared.fetch)
        assert not (tmp_path / f"theirs/{FIRST}.json").exists()
        bucket.broken = ""
        for release in releases:
            move(where, release.id)
        assert sorted(name for name in bucket.moved if name.startswith("layers/")) == files
    assert local.require_stored(tmp_path / "theirs", SECOND).manifest == releases[1].manifest
