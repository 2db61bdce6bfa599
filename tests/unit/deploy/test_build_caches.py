"""What a build reuses, with the real build program, pip and npm: never a stale or half-written entry."""

import base64
import functools
import hashlib
import http.server
import json
import os
import random
import shutil
import subprocess
import threading
from pathlib import Path

import pytest
from build_fakes import content, sdist, unpack

from bulkhead.config.description.frontends import NODE
from bulkhead.errors import CutOffError, HostError
from bulkhead.node.build_release import node_modules, steps
from bulkhead.node.build_release.frontends import LOCKS
from bulkhead.node.build_release.working_copy import PREFIX, WorkingCopy
from bulkhead.operations.releases.store.local import require_stored
from tests.sources import write
from tests.unit.deploy import test_builds
from tests.unit.deploy.test_builds import build, imported, pin

pytestmark = pytest.mark.real_programs
home, builder, shop = test_builds.home, test_builds.builder, test_builds.shop


@pytest.fixture
def large(shop):
    """An application with 4 MB of static files, and a package."""
    generator = random.Random(0)  # noqa: S311  # seeded test data
    lock = "--find-links packages\n" + pin(sdist(shop / "packages", "tinyshelf"))
    files = {f"static/{number}.js": generator.randbytes(50_000).hex() for number in range(40)}
    return write(shop, {"requirements.txt": lock, "site/views.py": "def view(): ...", **files})


def test_one_line_moves_a_twentieth_of_the_bytes(builder, large, tmp_path):
    first, _ = build(builder, large, "tinyshelf")
    whole, builder.bytes = builder.bytes, 0
    write(large, {"site/views.py": "def view(): return 1"})
    second, output = build(builder, large, "tinyshelf")
    assert builder.bytes < whole / 20
    assert any(line.endswith(" s python versions.py tinyshelf") for line in output)
    before, after = content(first), content(second)
    assert {path for path in after if after[path] != before[path] and "venv/bin/" not in path} <= {
        "app/site/views.py",
        *(path for path in after if path.startswith("app/site/__pycache__/views.")),
        "release.json",
        "venv/pyvenv.cfg",
    }
    # The caches do not change the result.
    for cache in (second.store, builder.home / "sources", *builder.applications.glob(f"*/*/{PREFIX}*")):
        shutil.rmtree(cache)
    assert build(builder, large, "tinyshelf")[0].manifest.layers == second.manifest.layers
    # Tracebacks need the real path, which the bytecode lacks.
    unpack(second, tree := tmp_path / "tree")
    program = "import tinyshelf, views; print(views.view.__code__.co_filename)"
    printed = subprocess.check_output([tree / "venv/bin/python", "-c", program], cwd=tree / "app/site")
    assert printed.strip() == bytes(tree / "app/site/views.py")


def test_damaged_source_and_layers_are_sent_again(builder, large):
    first, _ = build(builder, large, "tinyshelf")
    expected = content(first)
    for cache in (builder.home / "sources", first.store / "layers"):
        files = sorted(cache.iterdir())
        for file in files[1::2]:
            file.write_bytes(file.read_bytes()[:-9])
        for file in files[2::2]:
            shutil.copy(files[0], file)
    write(large, {"new.txt": ""})
    after = content(build(builder, large, "tinyshelf")[0])
    assert all(after[path] == expected[path] for path in expected if path.startswith(("app/", "venv/lib/")))


def test_interrupted_or_corrupt_download_stores_no_release(builder, large, monkeypatch):
    store, follow = builder.place / "store", builder.follow

    def lose_connection(host, command, receive, **options):
        follow(host, command, receive, **options)
        if command.endswith(" build"):
            raise CutOffError(host.name, "the connection was lost")

    def half(output):
        return output[: len(output) // 2] if len(output) > 100_000 else output

    with monkeypatch.context() as changed:
        changed.setattr(builder, "follow", lose_connection)
        builder.network = half
        with pytest.raises(CutOffError):
            build(builder, large)
    kept = {file: file.stat().st_ino for file in store.glob("layers/*")}
    builder.network = lambda output: output.replace(b"\x28\xb5\x2f\xfd", b"oops")  # Zstandard's magic number
    with pytest.raises(HostError, match="corrupted"):
        build(builder, large)
    assert not list(store.glob("*.json"))
    builder.network = lambda output: output
    release, _ = build(builder, large)
    assert require_stored(store, release.id) == release
    assert kept
    assert kept.items() < {file: file.stat().st_ino for file in store.glob("layers/*")}.items()


def test_changed_lock_and_interrupted_installation_are_not_reused(builder, shop):
    for version in ("1.0", "2.0"):
        lock = "--find-links packages\n" + pin(sdist(shop / "packages", "tinyshelf", version))
        write(shop, {"requirements.txt": lock})
        assert imported(build(builder, shop, "tinyshelf")[0]) == f"tinyshelf {version}"
    for environment in (builder.home / "environments").iterdir():
        (environment / "complete").unlink()
        shutil.rmtree(environment / "venv/lib")
    write(shop, {"new.txt": ""})
    assert imported(build(builder, shop, "tinyshelf")[0]) == "tinyshelf 2.0"


def test_failure_shows_the_last_lines_and_then_the_cause(builder, shop):
    write(shop, {"requirements.txt": ""})
    with pytest.raises(HostError) as failure:
        build(builder, shop, build=[["sh", "-c", "seq 100; sass main.scss"]])
    first, *lines, file, cause = failure.value.message.splitlines()
    assert "exited with 127" in first
    assert [line.strip() for line in lines[-3:-1]] == ["99", "100"]
    assert Path(file.split()[-1]).is_file()
    assert "sass: not found" in cause


def test_slow_step_is_reported_while_it_runs(monkeypatch):
    events, is_reported = [], threading.Event()
    monkeypatch.setattr(steps, "REMINDER_SECONDS", (0, 60))
    monkeypatch.setattr(steps, "report", lambda **event: (events.append(event), is_reported.set()))
    with steps.timed("slow"):
        assert is_reported.wait(60)
    assert [(event["step"], event.get("running")) for event in events] == [("slow", True), ("slow", None)]


# --- working copies ----------------------------------------------------------------------------------------

MODULE = "lib/shelf/module.py"


def use(top, release, key="key", step=lambda _tree: None):
    """Returns whether the copy was reused."""
    tree = top / release
    tree.mkdir()
    copy = WorkingCopy(tree, "python")
    if not (is_reused := copy.take(key)):
        assert os.listdir(tree) == []
        write(tree, {MODULE: "version = 1\n", "lib/launcher": f"{tree}/lib"})
        copy.record(key, [tree / "lib"], [tree / "lib/launcher"])
    files = {str(path.relative_to(tree)): path.read_text() for path in tree.rglob("*") if path.is_file()}
    assert files == {MODULE: "version = 1\n", "lib/launcher": f"{tree}/lib"}
    step(tree)
    copy.keep()
    shutil.rmtree(tree)
    return is_reused


def edit_in_secret(tree):
    before = (tree / MODULE).stat()
    (tree / MODULE).write_text("version = 2\n")
    os.utime(tree / MODULE, ns=(before.st_atime_ns, before.st_mtime_ns))


STEPS = {
    "edit": edit_in_secret,
    "delete": lambda tree: (tree / MODULE).unlink(),
    "delete all": lambda tree: shutil.rmtree(tree / "lib"),
    "chmod": lambda tree: (tree / MODULE).chmod(0o755),
    "add": lambda tree: write(tree, {"lib/.cache/more/extra.py": ""}),
    "rewrite": lambda tree: (tree / MODULE).write_text("version = 1\n"),
}


@pytest.mark.parametrize("step", STEPS)
def test_build_step_changes_only_its_own_release(tmp_path, step):
    assert not use(tmp_path, "1", step=STEPS[step])
    assert use(tmp_path, "2") is (step in ("add", "rewrite"))
    assert use(tmp_path, "3")
    assert not use(tmp_path, "4", "another key")


@pytest.mark.parametrize("fault", ["index.json", "0/shelf/module.py"])
def test_copy_that_changed_between_builds_is_discarded(tmp_path, fault):
    use(tmp_path, "1")
    (tmp_path / f"{PREFIX}python" / fault).write_text("[")
    assert not use(tmp_path, "2")


def test_digest_of_an_edited_file_is_not_reused(tmp_path):
    copy = WorkingCopy(write(tmp_path, {MODULE: "version = 1\n"}), "python")
    copy.record("key", [tmp_path / "lib"])
    assert copy.digest(MODULE, (tmp_path / MODULE).stat())
    edit_in_secret(tmp_path)
    assert copy.digest(MODULE, (tmp_path / MODULE).stat()) is None


# --- Node.js -----------------------------------------------------------------------------------------------

PROJECT = {"package.json": "{}", "package-lock.json": "{}", "views.py": ""}


def hook(command, **more):
    return json.dumps({"scripts": {"postinstall": command}, **more})


@pytest.mark.parametrize(
    ("both", "second", "written", "is_reused"),
    [
        ({}, {"views.py": "edited"}, {}, True),
        ({"package.json": hook("patch-package")}, {}, {}, True),
        ({"package.json": hook("husky install")}, {}, {".husky/_/husky.sh": ""}, True),
        ({"static/library/package.json": hook("make")}, {}, {}, True),
        ({}, {"package-lock.json": "{ }"}, {}, False),
        ({}, {".npmrc": "omit=optional"}, {}, False),
        ({}, {"patches/shelf.diff": ""}, {}, False),
        ({}, {"member/package.json": "{}"}, {}, False),
        ({"package.json": hook("npm run build")}, {}, {}, False),
        ({"package.json": '{"workspaces": ["ui"]}', "ui/package.json": hook("tsc")}, {}, {}, False),
        ({"package-lock.json": '"file:../shelf"'}, {}, {}, False),
        ({"package-lock.json": None}, {}, {}, False),
        ({}, {}, {".pnp.cjs": ""}, False),
    ],
)
def test_node_modules_are_reused_only_if_their_inputs_are_known(tmp_path, both, second, written, is_reused):
    reuses = []
    for release, files in (("1", PROJECT | both), ("2", PROJECT | both | second)):
        app = write(
            tmp_path / release / "app", {name: text for name, text in files.items() if text is not None}
        )
        copy = WorkingCopy(app.parent, "node")
        with node_modules.cached(app, app, LOCKS, [], copy) as was_reused:
            reuses.append(was_reused)
            if not was_reused:
                write(app, {"node_modules/shelf/launcher": str(app), **written})
        assert (app / "node_modules/shelf/launcher").read_text() == str(app)
        copy.keep()
    assert reuses == [False, is_reused]


@pytest.fixture
def registry(home, tmp_path):
    """Serves tmp_path, and gives the builder this machine's Node.js."""
    if not shutil.which("npm"):
        pytest.skip("needs npm")
    prefix = write(home / f"conda/nodejs-{NODE}", {"complete": ""})
    if not (prefix / "bin").exists():
        (prefix / "bin").symlink_to(Path(shutil.which("npm")).parent)
    handler = functools.partial(http.server.SimpleHTTPRequestHandler, directory=tmp_path)
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


def test_tools_are_on_the_path_and_collectstatic_sees_no_dev_packages(builder, shop, tmp_path, registry):
    log = tmp_path / "installations"
    packages = {
        "served": {"dependencies": {"needed": "1"}, "scripts": {"postinstall": f"echo once >> {log}"}},
        "painter": {"bin": {"painter": "paint"}},
        **{name: {} for name in ("needed", "linter", "widgets")},
    }
    for name, fields in packages.items():
        manifest = {"name": name, "version": "1.0.0", **fields}
        write(
            tmp_path / "package", {"package.json": json.dumps(manifest), "paint": "#!/bin/sh\necho painted"}
        )
        shutil.make_archive(tmp_path / name, "gztar", tmp_path, "package")
        versions = {"1.0.0": manifest | {"dist": {"tarball": f"{registry}/{name}.tar.gz"}}}
        listing = {"name": name, "dist-tags": {"latest": "1.0.0"}, "versions": versions}
        write(tmp_path, {name: json.dumps(listing)})
    manifest = {"dependencies": {"served": "1"}, "devDependencies": {"linter": "1", "widgets": "1"}}
    manifest["scripts"] = {"build": "painter > proof"}
    write(shop, {"requirements.txt": "", "package.json": json.dumps(manifest)})
    npm = {"npm_config_registry": registry}
    lock = ["npm", "install", "--package-lock-only", "--no-audit", "--no-update-notifier"]
    subprocess.run(lock, cwd=shop, env={"PATH": os.environ["PATH"], "HOME": str(tmp_path), **npm}, check=True)
    parts = {
        "frontends": [{"tools": ["painter@1"], "collected_dev_packages": ["widgets"]}],
        "build": [["sh", "-c", f"ls node_modules > {name}"] for name in ("collectstatic", "later")],
        "secrets": test_builds.offline(builder) | npm,
    }
    for change in "ab":
        release, _ = build(builder, write(shop, {"change": change}), **parts)
        assert imported(release) == "painted"
        assert content(release)["app/collectstatic"].split() == [b"needed", b"served", b"widgets"]
        assert b"linter" in content(release)["app/later"]
    assert log.read_text().split() == ["once"]


def test_npm_installs_once_for_each_lock_and_scripts_always_run(builder, shop, tmp_path, registry):
    log, fault = tmp_path / "installations", tmp_path / "fault"

    def lock(version):
        scripts = {"postinstall": f"echo {version} >> {log}; test ! -e {fault}"}
        manifest = json.dumps({"name": "shelf", "version": version, "scripts": scripts})
        write(tmp_path / "package", {"package.json": manifest, "version": f"{version} "})
        archive = Path(shutil.make_archive(tmp_path / version, "gztar", tmp_path, "package"))
        needs = {"dependencies": {"shelf": f"{registry}/{archive.name}"}}
        locked = {
            "version": version,
            "resolved": needs["dependencies"]["shelf"],
            "integrity": f"sha512-{base64.b64encode(hashlib.sha512(archive.read_bytes()).digest()).decode()}",
            "hasInstallScript": True,
        }
        script = "cat node_modules/shelf/version ../template > ../proof"
        packages = {"": needs, "node_modules/shelf": locked}
        write(shop, {"ui/package.json": json.dumps({**needs, "scripts": {"build": script}})})
        write(shop, {"ui/package-lock.json": json.dumps({"lockfileVersion": 3, "packages": packages})})

    def built(template, command="true", **options):
        write(shop, {"requirements.txt": "", "template": template})
        frontends = [{"directory": "ui", **options}]
        release, _ = build(builder, shop, frontends=frontends, build=[["sh", "-c", command]])
        assert any("node_modules" in path for path in content(release)) == bool(options)
        return imported(release), log.read_text().split()

    lock("1.0.0")
    assert built("a") == ("1.0.0 a", ["1.0.0"])
    with pytest.raises(HostError):
        built("b", "false")
    assert built("c", keep_node_modules=True) == ("1.0.0 c", ["1.0.0"])
    lock("2.0.0")
    fault.touch()
    with pytest.raises(HostError):  # halfway through the installation
        built("d")
    fault.unlink()
    assert built("d") == ("2.0.0 d", ["1.0.0", "2.0.0", "2.0.0"])
    with pytest.raises(HostError):  # the build program is killed
        built("e", "rm ui/node_modules/shelf/version; kill -KILL $PPID")
    assert built("e")[0] == "2.0.0 e"
