"""The archive of programs, on stand-in hosts: namespaces of this machine with their own /usr/local/lib."""

import io
import json
import os
import shlex
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from unittest.mock import Mock

import pytest
from cluster_fakes import tiers

from bulkhead.cluster import archive, fencing
from bulkhead.cluster.programs import Probe, Program
from bulkhead.config.fence import Fence
from bulkhead.config.inventory import Host
from bulkhead.errors import RefusedError
from bulkhead.node import versions
from bulkhead.node.launch import NOT_FOUND
from bulkhead.operations.skeleton.operation import Operation
from plugins.filter.node_programs import launcher, node_probe
from tests.stand_ins.hosts import FILES, StandInConnections, StandIns

pytestmark = pytest.mark.skipif(
    subprocess.run(
        ["sh", "-c", "unshare --map-root-user --mount-proc --pid --fork true"], check=False
    ).returncode
    != 0,
    reason="needs user namespaces",
)

HOST, PEER = (Host(name, "127.0.0.1", "127.0.0.1", {}) for name in ("host1", "host2"))
# A daemon that imports a module when its standard input closes.
LAZY = """\
import sys
def main(arguments):
    from bulkhead.node.instance import SUFFIX
    print(SUFFIX, *arguments, flush=True)
    sys.stdin.read()
    from bulkhead.node.disks.edition import EDITION
    print(EDITION)
"""


def clear_caches():
    archive.digest.cache_clear()
    archive.upload.cache_clear()


@pytest.fixture
def edition(monkeypatch):
    """Makes the controller another version of Bulkhead."""
    files = archive.files()

    def become(name):
        own = {"bulkhead/node/disks/lazy.py": LAZY, "bulkhead/node/disks/edition.py": f"EDITION = {name!r}"}
        monkeypatch.setattr(archive, "files", lambda: {**files, **own})
        clear_caches()
        return archive.digest()

    yield become
    clear_caches()


@pytest.fixture(autouse=True)
def root(tmp_path, monkeypatch):
    monkeypatch.setenv("STAND_INS", str(tmp_path))
    StandIns(tmp_path)
    return tmp_path / HOST.name


def mark_converged(root):
    """As a version without the archive leaves a host."""
    (root / "local/bulkhead").mkdir(exist_ok=True)
    (root / "lib/bulkhead/format").write_text("1\n")


def install(root):
    mark_converged(root)
    host = Host(root.name, "127.0.0.1", "127.0.0.1", {})
    StandInConnections().run(host, f"umask 077; {archive.RECEIVE}", input=archive.upload("install"))


def add_launcher(root, name):
    text = launcher("disk-watch").replace("disk_watch", "lazy")
    (root / "local/bulkhead" / name).write_text(text)
    (root / "local/bulkhead" / name).chmod(0o755)


def stored(root):
    return {path.name for path in (root / "local/bulkhead/versions").glob("*")}


def installed_version(connections, host=HOST):
    request = {"secrets": {"password": "hunter2"}, "modules": {}}
    settings = json.dumps({"parts": ["version"], "limit_seconds": 30})
    result = Probe("node").run(connections, host, settings, secrets=request, seconds=60)
    assert result.stderr == ""
    return json.loads(result.stdout)["parts"]["version"]


def uploads(connections):
    return sum(len(data) > 10_000 for data in connections.sent)


def is_verified():
    return (
        StandInConnections().run(HOST, archive.verification(), check=False).stdout.strip() == archive.digest()
    )


def test_archive_depends_only_on_the_files():
    files = archive.files()
    assert versions.pack(dict(reversed(files.items()))) == versions.pack(files)
    assert versions.digest_of({**files, "__main__.py": ""}) != archive.digest()


def test_routine_command_is_one_round_trip(root):
    install(root)
    connections = StandInConnections()
    assert installed_version(connections) == archive.digest()
    assert connections.outdated() == []
    assert (len(connections.sent), uploads(connections)) == (1, 0)


def test_secrets_are_not_on_the_command_line():
    runner = Mock()
    Probe("etcd").run(runner, HOST, secrets={"password": "hunter2"}, seconds=60)
    assert "hunter2" not in runner.run.call_args.args[1]
    assert "hunter2" in runner.run.call_args.kwargs["input"]


def test_missing_version_is_uploaded_once_and_not_installed(root):
    mark_converged(root)
    first, second = StandInConnections(), StandInConnections()
    with ThreadPoolExecutor(3) as pool:
        assert list(pool.map(installed_version, [first] * 3)) == [""] * 3
    assert installed_version(second) == ""
    assert (uploads(first), uploads(second)) == (1, 0)
    assert second.outdated() == [HOST]


def test_two_commands_upload_at_once(root):
    mark_converged(root)
    with ThreadPoolExecutor(3) as pool:
        assert list(pool.map(installed_version, [StandInConnections() for _ in range(3)])) == [""] * 3
    assert stored(root) == {archive.digest()}


def test_new_host_keeps_nothing_on_disk(root):
    first, second = StandInConnections(), StandInConnections()
    assert installed_version(first) is installed_version(second) is None
    assert (uploads(first), uploads(second)) == (1, 0)
    assert not [*(root / "local").iterdir()]
    assert first.outdated() == []
    assert json.loads(first.run(HOST, node_probe("memory")).stdout)["*"]["kills"] == 0


def test_probe_runs_on_a_full_disk(root):
    mark_converged(root)

    class FullDisk(StandInConnections):
        def _execute(self, host, full, *others):
            return super()._execute(
                host, f"mount -t tmpfs -o size=64k full {versions.LAUNCHERS}; {full}", *others
            )

    assert installed_version(FullDisk()) == ""
    assert (root / "run/bulkhead-versions" / archive.digest()).is_dir()


@pytest.mark.parametrize("share", [0.01, 0.5, 0.9999])
def test_interrupted_upload_changes_nothing(root, share):
    mark_converged(root)
    program, connections = archive.upload("install"), StandInConnections()
    assert connections.run(
        HOST, archive.RECEIVE, input=program[: int(len(program) * share)], check=False
    ).code
    assert not [*(root / "local/bulkhead").iterdir()]


def test_killed_unpacking_leaves_no_version(root):
    mark_converged(root)
    die = "import os; os.fsync = lambda _: os._exit(9)\n"
    assert (
        StandInConnections()
        .run(HOST, archive.RECEIVE, input=die + archive.upload("install"), check=False)
        .code
        == 9
    )
    assert archive.digest() not in stored(root)
    assert installed_version(StandInConnections()) == ""


def test_stream_reaches_the_program_after_an_upload(root):
    mark_converged(root)
    request = io.BytesIO(b"{}")
    assert StandInConnections().run(HOST, Probe("runtime_api").command(), input=request).stdout == "[]\n"


def test_command_brings_its_own_program(root, edition):
    edition("old")
    install(root)
    add_launcher(root, "lazy-blog")
    edition("new")
    connections = StandInConnections()
    assert Program("lazy").of("-blog").run(connections, HOST, "a b").stdout == "-blog a b\nnew\n"
    assert connections.run(HOST, Program("lazy-blog")).stdout.endswith("old\n")
    assert Program("lazy").run(connections, HOST, check=False).code == NOT_FOUND


def test_running_service_keeps_its_version(root, edition):
    unused = edition("unused")
    install(root)
    used = edition("used")
    install(root)
    add_launcher(root, "lazy")
    command = [FILES / "ssh", HOST.name, shlex.quote(Program("lazy"))]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as service:
        service.stdout.readline()
        new = edition("new")
        install(root)
        assert stored(root) == {unused, used, new}
        for digest in stored(root):
            os.utime(root / "local/bulkhead/versions" / digest, (0, 0))
        install(root)
        assert stored(root) == {used, new}
        assert service.communicate()[0] == "used\n"
    install(root)
    assert stored(root) == {new}


def test_installed_version_is_compiled_and_readable_by_all(root):
    install(root)
    paths = [root / "local/bulkhead/versions", *(root / "local/bulkhead/installed").rglob("*")]
    assert {path.stat().st_mode & 0o777 for path in paths} == {0o644, 0o755}
    assert sum(path.suffix == ".pyc" for path in paths) == len(archive.files())


@pytest.mark.parametrize(
    "damage", [Path.unlink, lambda file: file.write_text(""), lambda file: file.chmod(0o666)]
)
def test_install_repairs_a_damaged_version(root, damage):
    install(root)
    assert is_verified()
    damage(root / "local/bulkhead/installed/bulkhead/node/files.py")
    assert not is_verified()
    install(root)
    assert is_verified()


@pytest.fixture
def connections(root):
    """Has met HOST, which another version has converged."""
    mark_converged(root)
    connections = StandInConnections()
    fencing.remember(connections, Fence())
    installed_version(connections)
    return connections


def locked(connections, name, **options):
    return Operation(tiers(), name, dry_run=True, say=print).locked(connections, **options)


@pytest.mark.parametrize("name", ["deploy", "patch", "host.add host4"])
def test_operation_refuses_an_outdated_host(connections, name):
    with pytest.raises(RefusedError, match=HOST.name) as refusal, locked(connections, name):
        pytest.fail("it has started")
    assert "bulkhead converge" in refusal.value.hint


@pytest.mark.parametrize(
    "name", ["converge", "rollback", "db.restore --to latest", "volumes.restore a", "recover"]
)
def test_emergency_command_accepts_an_outdated_host(connections, name):
    with locked(connections, name):
        pass


def test_skipped_dead_and_converged_hosts_do_not_count(root, connections):
    with locked(connections, "deploy", exempt=[HOST.name]):
        pass
    (root / "dead").touch()
    with locked(connections, "deploy"):
        (root / "dead").unlink()
    install(root)
    with locked(connections, "deploy"):
        pass


def test_host_that_missed_the_converge_is_refused_before_the_question(root, connections):
    install(root)
    mark_converged(root.with_name(PEER.name))
    operation = Operation(tiers(), "deploy", dry_run=True)
    with operation.locked(connections):
        installed_version(connections, PEER)
        with pytest.raises(RefusedError, match=PEER.name):
            operation.confirm("Deploy?")
