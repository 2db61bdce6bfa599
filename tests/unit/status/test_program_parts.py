"""The probe's parts `release` and `cache` report what their programs print."""

import json
import socketserver
import tempfile
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from bulkhead.node.application import probe as application_probe
from bulkhead.node.caches import probe as cache_probe
from bulkhead.node.caches import valkey, valkey_member
from bulkhead.node.probes import node
from bulkhead.node.release import host
from tests.sources import write

INFO = b"role:master\r\nused_memory:5\r\nmaxmemory:9"
MEMBER = {"user": "admin", "password": "x", "etcd": {}}


class Valkey(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        self.request.recv(1000)
        self.wfile.write(b"+OK\r\n$%d\r\n%s\r\n" % (len(INFO), INFO))


@pytest.fixture
def read(monkeypatch: pytest.MonkeyPatch):
    """Runs one part, and returns its result or its error."""

    def run(part, suffix: str):
        monkeypatch.setattr(node, part.__name__, part, raising=False)
        report = node._read_parts({"parts": [part.__name__], "suffix": suffix})
        return (report["parts"] | report["errors"])[part.__name__]

    return run


@pytest.fixture
def caches(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """The first application's Valkey is stopped, and that of `blog` runs."""
    with tempfile.TemporaryDirectory() as directory:  # the path of a socket must be short
        write(Path(directory), dict.fromkeys(("member.json", "member-blog.json"), json.dumps(MEMBER)))
        monkeypatch.setattr(valkey_member, "SETTINGS", directory + "/member{suffix}.json")
        monkeypatch.setattr(valkey, "SOCKET", directory + "/valkey{suffix}.sock")
        monkeypatch.setattr(valkey_member, "Members", lambda _: None)
        monkeypatch.setattr(valkey_member, "primary_of", lambda _: "192.0.2.1")
        with socketserver.UnixStreamServer(f"{directory}/valkey-blog.sock", Valkey) as server:
            threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
            yield
            server.shutdown()


@pytest.mark.usefixtures("caches")
def test_each_application_has_its_own_cache(read, monkeypatch, capsys) -> None:
    assert "not running" in read(cache_probe.cache, "")
    assert "never converged" in read(cache_probe.cache, "-wiki")
    monkeypatch.setattr(valkey_member, "SUFFIX", "-blog")
    assert valkey_member.main(["status"]) == 0
    assert read(cache_probe.cache, "-blog") == json.loads(capsys.readouterr().out)


def test_each_application_has_its_own_releases(read, tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(application_probe, "RELEASE_PROGRAM", str(tmp_path / "release"))
    monkeypatch.setattr(application_probe, "output", lambda *command: json.dumps(command[-2:]))
    monkeypatch.setattr(host, "SETTINGS_FILE", str(tmp_path / "release.json"))
    monkeypatch.setattr(host, "SERVICES_DIRECTORY", str(tmp_path / "release.d"))
    assert "never converged" in read(application_probe.release, "")
    write(tmp_path, {"release": "", "release-blog": ""})
    assert "bulkhead converge" in read(application_probe.release, "")
    settings = {"application": "shop", "directory": str(tmp_path), "environment_file": str(tmp_path / "own")}
    settings |= {"migrate": [], "migrate_deadline_seconds": 1, "groups": []}
    write(tmp_path, {"release.json": json.dumps(settings)})
    assert read(application_probe.release, "")["application"] == "shop"
    assert read(application_probe.release, "-blog") == [str(tmp_path / "release-blog"), "list"]
