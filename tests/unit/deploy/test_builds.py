"""Requirements in their common formats, built by the real build program with real pip and uv."""

import base64
import hashlib
import http.server
import json
import re
import shutil
import subprocess
import threading
from pathlib import Path
from urllib.parse import quote

import pytest
from build_fakes import Builder, content, sdist, unpack
from uv import find_uv_bin

from bulkhead.errors import FailedError
from bulkhead.node.build_release import environments, tools
from bulkhead.operations.releases.build import additions
from bulkhead.operations.releases.build import run as builds
from bulkhead.operations.releases.build.run import find_or_build
from tests.scenario import only_long
from tests.sources import PROJECT, package, repository, write

pytestmark = pytest.mark.real_programs

USER, PASSWORD = "ci", "s3cret/t@ken"
# Writes the versions of modules that the release can import.
WRITE_VERSIONS = """
import importlib, sys
print(*(f"{name} {importlib.import_module(name).version}" for name in sys.argv[1:]), file=open("proof", "w"))
"""


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    """The builder's home, with its pip. The only packages of these tests from an index are in `wheels`."""
    home = tmp_path_factory.mktemp("builder")
    server = next(line for line in additions.PINNED.read_text().split() if line.startswith("gunicorn=="))
    download = ["download", "--quiet", "--no-deps", f"--dest={home}/wheels", server]
    subprocess.run([*tools.pip(home), *download], check=True)
    return home


@pytest.fixture
def builder(home, tmp_path, monkeypatch):
    monkeypatch.setattr(additions, "OF_DRIVER", ())  # 5 MB
    return Builder(home, tmp_path)


@pytest.fixture
def shop(tmp_path):
    """An application without packages."""
    return write(tmp_path / "shop", {"versions.py": WRITE_VERSIONS})


def offline(builder, *places):
    """Settings of pip: packages come from these directories only."""
    return {"PIP_NO_INDEX": "1", "PIP_FIND_LINKS": " ".join(map(str, [builder.home / "wheels", *places]))}


def build(builder, source, *modules, secrets=None, **parts):
    """The release of the source, which can import the modules."""
    application = {
        "name": "shop",
        "source": str(source),
        "wsgi": "shop:application",
        "build": [["python", "versions.py", *modules]],
        **parts,
    }
    output = []
    secrets = secrets or offline(builder)
    release = find_or_build(builder.inventory(application, builder_secrets=secrets), builder, output.append)
    return release, output


def imported(release):
    return content(release)["app/proof"].decode().split("\n")[0]


def digest(archive):
    return f"--hash=sha256:{hashlib.sha256(archive.read_bytes()).hexdigest()}\n"


def pin(archive):
    name, version = archive.name.removesuffix(".tar.gz").split("-")
    return f"{name}=={version} {digest(archive)}"


def test_packages_without_wheels_are_built_from_their_hashed_sources(builder, shop):
    """One is found by its name, the other by its path in the source."""
    other = sdist(shop / "vendor", "smallshelf")
    lock = "--find-links packages\n" + pin(sdist(shop / "packages", "tinyshelf"))
    write(shop, {"requirements.txt": f"{lock}./vendor/{other.name} {digest(other)}"})
    release, output = build(builder, shop, "tinyshelf", "smallshelf")
    assert imported(release) == "tinyshelf 1.0 smallshelf 1.0"
    assert any("Added gunicorn" in line for line in output)


def test_every_python_process_of_a_release_loads_bulkheads_module(builder, shop):
    write(shop, {"requirements.txt": "", "versions.py": "import sys; sys.modules['bulkhead_startup']"})
    release, _ = build(builder, shop)
    assert any(path.endswith("/site-packages/bulkhead_storage.py") for path in content(release))


def lock_of(builder, source, monkeypatch, **parts):
    """The lock that a release of the source would be built from."""
    with monkeypatch.context() as changed:
        changed.setattr(builds, "build", lambda *_args, order, **_options: order["lock"])
        return build(builder, source, **parts)[0]


def test_job_queue_gets_a_client(builder, shop, monkeypatch):
    write(shop, {"requirements.txt": pin(sdist(shop / "packages", "tinyshelf"))})
    assert "\nredis==" in lock_of(builder, shop, monkeypatch, job_queue=True)


def test_requirements_without_hashes_are_resolved_once(builder, shop, monkeypatch):
    sdist(shop / "packages", "tinyshelf")
    sdist(shop / "packages", "smallshelf", requires=["tinyshelf", "never; sys_platform == 'win32'"])
    write(
        shop,
        {
            "requirements/base.txt": "smallshelf[more]  # a comment\n-c limits.txt\n",
            "requirements/limits.txt": "tinyshelf<2\n",
            "requirements/production.txt": "--find-links ../packages\n-r base.txt\n",
        },
    )
    parts = {"requirements": "requirements/production.txt"}
    release, output = build(builder, shop, "tinyshelf", "smallshelf", **parts)
    assert imported(release) == "tinyshelf 1.0 smallshelf 1.0"
    assert "requirements/shop-" in next(line for line in output if line.startswith("Locked them in"))
    # A newer version is out, and the code has changed.
    sdist(shop / "packages", "tinyshelf", "1.5")
    write(shop, {"new.py": ""})
    assert "tinyshelf==1.0 " in lock_of(builder, shop, monkeypatch, **parts)
    shutil.rmtree(builder.place / "store")  # as on the machine of another operator
    assert "tinyshelf==1.0 " in lock_of(builder, shop, monkeypatch, **parts)
    write(shop, {"requirements/base.txt": "smallshelf  # renewed\n"})
    assert "tinyshelf==1.5 " in lock_of(builder, shop, monkeypatch, **parts)


@only_long
def test_the_project_itself_can_be_a_package(builder, shop):
    sdist(shop / "packages", "tinyshelf")
    package(shop / "src", "shop", requires=["tinyshelf"])
    write(shop, {"requirements.txt": "--find-links packages\n-e ./src\n"})
    release, _ = build(builder, shop, "shop", "tinyshelf")
    assert imported(release) == "shop 1.0 tinyshelf 1.0"
    assert b"/releases/" in next(text for name, text in content(release).items() if name.endswith("shop.pth"))


@only_long
def test_packages_from_git_stay_at_their_commit(builder, shop, tmp_path, monkeypatch):
    commit = repository(package(tmp_path / "tinyshelf", "tinyshelf"))
    write(shop, {"requirements.txt": f"-e git+file://{tmp_path}/tinyshelf@main#egg=tinyshelf\n"})
    release, _ = build(builder, shop, "tinyshelf")
    assert imported(release) == "tinyshelf 1.0"
    repository(package(tmp_path / "tinyshelf", "tinyshelf", "2.0"))
    assert f"tinyshelf@{commit}\n" in lock_of(builder, shop, monkeypatch)


MEMBER = """
[project]
name = "{}"
version = "1.0"
requires-python = ">=3.11"
dependencies = {}
[tool.uv.sources]
tinyshelf = {{workspace = true}}
"""


@only_long
def test_uv_lock_of_a_workspace(builder, tmp_path):
    """The application is one member and requires another, which is outside of its directory."""
    workspace = tmp_path / "all"
    package(workspace / "libs/tinyshelf", "tinyshelf")
    files = {
        "pyproject.toml": '[tool.uv.workspace]\nmembers = ["apps/*", "libs/*"]\n',
        "libs/tinyshelf/pyproject.toml": PROJECT + MEMBER.format("tinyshelf", []),
        "apps/shop/pyproject.toml": MEMBER.format("shop", ["iniconfig", "tinyshelf"]),
        "apps/shop/versions.py": WRITE_VERSIONS + "import iniconfig",
    }
    write(workspace, files)
    subprocess.run([find_uv_bin(), "lock", "--quiet"], cwd=workspace, check=True)
    from_index = {"PIP_FIND_LINKS": f"{builder.home}/wheels"}
    release, _ = build(builder, workspace, "tinyshelf", secrets=from_index, directory="apps/shop")
    assert imported(release) == "tinyshelf 1.0"
    assert not [name for name in content(release) if name.startswith("app/libs")]


POETRY = """
[[package]]
name = "{name}"
version = "1.0"
optional = false
python-versions = ">=3.8"
files = [{{file = "{name}-1.0.tar.gz", hash = "{hash}"}}]
{more}
"""
UV_LOCK = """version = 1
requires-python = ">=3.11"
[[package]]
name = "shop"
version = "1.0"
source = {{virtual = "."}}
dependencies = [{{name = "smallshelf"}}]
metadata = {{requires-dist = [{{name = "smallshelf"}}]}}
[[package]]
name = "smallshelf"
version = "1.0"
source = {{registry = "{index}"}}
sdist = {{url = "{index}smallshelf/smallshelf-1.0.tar.gz", hash = "{hash}"}}
"""


@only_long
def test_poetry_lock_and_its_groups(builder, shop, tmp_path):
    """The lock has packages for tests and for Windows too, of which no file exists."""
    hashed = pin(sdist(tmp_path / "packages", "tinyshelf")).partition("--hash=")[2].strip()
    needs = """[package.dependencies]
tinyshelf = ">=1"
win = {version = "*", markers = "sys_platform == 'win32'"}"""
    packages = [("smallshelf", needs), ("tinyshelf", ""), ("pytest", ""), ("win", "")]
    source = '[package.source]\ntype = "directory"\nurl = "libs/smallshelf"\n'
    package(shop / "libs/smallshelf", "smallshelf", requires=["tinyshelf"])
    lock = "".join(POETRY.format(name=name, hash=hashed, more=more) for name, more in packages)
    lock = lock.replace(needs, needs + "\n" + source)
    pyproject = """
[tool.poetry]
name = "shop"
[tool.poetry.dependencies]
python = "^3.11"
smallshelf = {path = "libs/smallshelf"}
[tool.poetry.group.dev.dependencies]
pytest = "*"
"""
    write(shop, {"poetry.lock": lock, "pyproject.toml": pyproject})
    secrets = offline(builder, tmp_path / "packages")
    release, _ = build(builder, shop, "tinyshelf", "smallshelf", secrets=secrets)
    assert imported(release) == "tinyshelf 1.0 smallshelf 1.0"


@only_long
def test_pyproject_without_a_lock(builder, shop, tmp_path, monkeypatch):
    sdist(tmp_path / "packages", "tinyshelf")
    project = '[project]\nname = "shop"\nversion = "1.0"\ndependencies = ["tinyshelf>=1"]\n'
    write(shop, {"pyproject.toml": project})
    secrets = offline(builder, tmp_path / "packages")
    assert "tinyshelf==1.0 " in lock_of(builder, shop, monkeypatch, secrets=secrets)


class Index(http.server.BaseHTTPRequestHandler):
    """A package index and a Git server that need a password."""

    def do_GET(self):
        credentials = base64.b64decode(self.headers.get("Authorization", "").removeprefix("Basic ")).decode()
        if credentials != f"{USER}:{PASSWORD}":
            self.send_response(401)
            self.send_header("WWW-Authenticate", 'Basic realm="packages"')
            self.end_headers()
            return
        path = self.server.root / self.path.partition("?")[0].strip("/")
        if path.is_dir():
            links = "".join(f'<a href="{entry.name}">{entry.name}</a>' for entry in path.iterdir())
            content, kind = f"<!DOCTYPE html><html><body>{links}</body></html>".encode(), "text/html"
        elif path.is_file():
            content, kind = path.read_bytes(), "application/octet-stream"
        else:
            self.send_error(404)
            return
        self.send_response(200)
        self.send_header("Content-Type", kind)
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)

    def log_message(self, *_args):
        pass


@pytest.fixture
def server(tmp_path):
    """Serves the directory `served`."""
    (tmp_path / "served").mkdir()
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Index) as httpd:
        httpd.root = tmp_path / "served"
        threading.Thread(target=httpd.serve_forever, daemon=True).start()
        yield f"127.0.0.1:{httpd.server_port}"
        httpd.shutdown()


# Runs during a package's build, and writes the command lines of all its ancestor processes.
RECORD_COMMAND_LINES = """pid = os.getpid()
    while pid > 1:
        with open({seen!r}, "ab") as file:
            file.write(open(f"/proc/{{pid}}/cmdline", "rb").read() + b"\\n")
        pid = int(open(f"/proc/{{pid}}/stat").read().rpartition(")")[2].split()[1])"""


def test_credentials_work_for_indexes_and_git_and_never_leak(builder, shop, tmp_path, server):
    seen, traced = tmp_path / "commands", tmp_path / "git-commands"
    sdist(
        tmp_path / "served/simple/tinyshelf", "tinyshelf", check=RECORD_COMMAND_LINES.format(seen=str(seen))
    )
    package(tmp_path / "smallshelf", "smallshelf")
    # For its build, pip starts another pip.
    write(tmp_path / "smallshelf", {"pyproject.toml": PROJECT.replace("[]", '["tinyshelf"]')})
    repository(tmp_path / "smallshelf")
    subprocess.run(
        ["git", "clone", "-q", "--bare", "smallshelf", "served/small.git"], cwd=tmp_path, check=True
    )
    subprocess.run(["git", "update-server-info"], cwd=tmp_path / "served/small.git", check=True)
    shutil.copytree(builder.home / "wheels", tmp_path / "served/simple/gunicorn")
    secrets = {
        "PIP_INDEX_URL": f"http://{USER}:{quote(PASSWORD, safe='')}@{server}/simple/",
        "TOKEN": quote(PASSWORD, safe=""),
        "GIT_TRACE": str(traced),
    }
    requirements = f"tinyshelf\ngit+http://{USER}:${{TOKEN}}@{server}/small.git#egg=smallshelf\n"
    write(shop, {"requirements.txt": requirements})
    release, output = build(builder, shop, "tinyshelf", "smallshelf", secrets=secrets)
    assert imported(release) == "tinyshelf 1.0 smallshelf 1.0"
    assert server.encode() in seen.read_bytes()
    assert server.encode() in traced.read_bytes()
    texts = [*content(release).values(), *(line.encode() for line in [*output, *builder.commands])]
    texts += [builder.output.encode(), seen.read_bytes(), traced.read_bytes()]
    kept = [*builder.home.rglob("*"), *(tmp_path / "store").rglob("*")]
    texts += [file.read_bytes() for file in kept if file.is_file()]
    for form in (PASSWORD, quote(PASSWORD, safe="")):
        assert not [text[:200] for text in texts if form.encode() in text]


@only_long
@pytest.mark.parametrize("tool", ["uv", "poetry"])
def test_private_package_is_requested_only_from_its_index(builder, shop, tmp_path, server, monkeypatch, tool):
    """Its build needs a package of the other index."""
    requested = []
    monkeypatch.setattr(Index, "log_request", lambda self, *_: requested.append(self.path))
    source = package(tmp_path / "smallshelf-1.0", "smallshelf")
    write(source, {"pyproject.toml": PROJECT.replace("[]", '["tinyshelf"]'), "tool": tool})
    name = tmp_path / "served/private/smallshelf" / source.name
    hashed = digest(Path(shutil.make_archive(name, "gztar", tmp_path, source.name))).partition("=")[2].strip()
    sdist(tmp_path / "served/public/tinyshelf", "tinyshelf")
    shutil.copytree(builder.home / "wheels", tmp_path / "served/public/gunicorn")
    index = f"http://{server}/private/"
    origin = f'[package.source]\ntype = "legacy"\nurl = "{index}"'
    locks = {
        "uv": UV_LOCK.format(index=index, hash=hashed),
        "poetry": POETRY.format(name="smallshelf", hash=hashed, more=origin),
    }
    write(shop, {f"{tool}.lock": locks[tool], "pyproject.toml": MEMBER.format("shop", ["smallshelf"])})
    secrets = {"PIP_INDEX_URL": f"http://{USER}:{quote(PASSWORD, safe='')}@{server}/public/"}
    release, _ = build(builder, shop, "smallshelf", secrets=secrets)
    assert imported(release) == "smallshelf 1.0"
    assert "/public/smallshelf/" not in requested


@only_long
@pytest.mark.parametrize("place", ["file", "environment"])
def test_hashed_package_is_requested_only_from_the_extra_index_that_has_it(
    builder, shop, tmp_path, server, monkeypatch, place
):
    requested = []
    monkeypatch.setattr(Index, "log_request", lambda self, *_: requested.append(self.path))
    private = sdist(tmp_path / "served/private/smallshelf", "smallshelf", f"1.{len(place)}")
    if place == "file":  # the page then lists the hash; otherwise it has none
        (private.parent / digest(private).partition(":")[2].strip()).touch()
    public = sdist(tmp_path / "served/public/tinyshelf", "tinyshelf")
    shutil.copytree(builder.home / "wheels", tmp_path / "served/public/gunicorn")
    index = f"http://{server}/private/"
    option = f"--extra-index-url {index}\n" if place == "file" else ""
    write(shop, {"requirements.txt": option + pin(private) + pin(public)})
    secrets = {"PIP_INDEX_URL": f"http://{USER}:{quote(PASSWORD, safe='')}@{server}/public/"}
    secrets |= {} if option else {"PIP_EXTRA_INDEX_URL": index}
    release, _ = build(builder, shop, "smallshelf", "tinyshelf", secrets=secrets)
    assert imported(release) == f"smallshelf 1.{len(place)} tinyshelf 1.0"
    assert "/public/tinyshelf/" in requested
    assert "/public/smallshelf/" not in requested


@only_long
def test_extra_index_that_cannot_be_read_stops_the_build(builder, shop, tmp_path, server, monkeypatch):
    requested = []
    monkeypatch.setattr(Index, "log_request", lambda self, *_: requested.append(self.path))
    public = sdist(tmp_path / "served/public/tinyshelf", "tinyshelf", "1.77")
    shutil.copytree(builder.home / "wheels", tmp_path / "served/public/gunicorn")
    index = f"http://localhost:{server.partition(':')[2]}/private"  # a host without credentials
    write(shop, {"requirements.txt": f"--extra-index-url {index}\n{pin(public)}"})
    secrets = {"PIP_INDEX_URL": f"http://{USER}:{quote(PASSWORD, safe='')}@{server}/public/"}
    with pytest.raises(FailedError, match=rf"{index} \(HTTP Error 401"):
        build(builder, shop, "tinyshelf", secrets=secrets)
    assert "/public/tinyshelf/" not in requested


def test_syntax_errors_do_not_fail_the_build(tmp_path):
    write(
        tmp_path, {"template.py": "{{ name }} = 1 +\n", "old.py": "print 'Python 2'\n", "shop.py": "x = 1\n"}
    )
    tools.compile_all(tmp_path, {})
    assert [file.name.partition(".")[0] for file in tmp_path.rglob("*.pyc")] == ["shop"]


@pytest.fixture
def conda():
    """Settings with which the builder reaches PyPI, conda-forge and npm's registry."""
    return {"PIP_NO_INPUT": "1"}


@only_long
@pytest.mark.parametrize("version", ["3.12", "3.14"])
def test_another_python_is_part_of_the_release(builder, shop, conda, version):
    write(shop, {"requirements.txt": pin(sdist(shop / "packages", "tinyshelf")) + "--find-links packages\n"})
    release, _ = build(builder, shop, "tinyshelf", secrets=conda, python=version)
    releases = builder.applications / "shop/releases"
    unpack(release, releases / release.id)
    (builder.home / "conda").rename(builder.home / "gone")  # as on a host that is no builder
    try:
        program = (
            "import gunicorn, sqlite3, ssl, sys, tinyshelf, zoneinfo; zoneinfo.ZoneInfo('Europe/Berlin'); "
            "print(sys.version, ssl.create_default_context().cert_store_stats()['x509_ca'] > 10)"
        )
        command = [releases / release.id / "venv/bin/python", "-c", program]
        output = subprocess.run(command, env={}, capture_output=True, text=True, check=True).stdout
    finally:
        (builder.home / "gone").rename(builder.home / "conda")
    assert output.startswith(f"{version}.")
    assert output.endswith("True\n")


@only_long
@pytest.mark.parametrize("manager", ["npm@10.9.0", "yarn@1.22.22", "yarn@4.5.3", "pnpm@9.15.0"])
def test_front_ends_are_built_and_leave_no_packages(builder, shop, conda, manager):
    script = "require('fs').writeFileSync('../proof', String(require('is-number')(7)))"
    manifest = {
        "packageManager": manager,
        "scripts": {"build:css": "node build.js"},
        "devDependencies": {"is-number": "7.0.0"},
    }
    write(shop, {"requirements.txt": "", "ui/package.json": json.dumps(manifest), "ui/build.js": script})
    frontend = {"directory": "ui", "scripts": ["build:css"]}
    parts = {"build": [["node", "--version"]], "environment": {"NODE_ENV": "production"}}
    release, _ = build(builder, shop, secrets=conda, frontends=[frontend], **parts)
    assert imported(release) == "true"
    assert not [path for path in content(release) if "node_modules" in path]

    # With the lock file that it wrote, and from the cache alone.
    locks = {path: text for path, text in content(release).items() if re.search(r"app/ui/.*lock", path)}
    write(shop, {path.removeprefix("app/"): text.decode() for path, text in locks.items()})
    offline = {"npm_config_offline": "true", "YARN_ENABLE_NETWORK": "0"}
    frontends = [{**frontend, "keep_node_modules": True}]
    release, _ = build(builder, shop, secrets=conda | offline, frontends=frontends, **parts)
    assert imported(release) == "true"
    assert any("is-number" in path for path in content(release)) == (manager != "yarn@4.5.3")


def test_pip_names_its_default_index(home):
    environment = {"PIP_CONFIG_FILE": "/dev/null", "PIP_EXTRA_INDEX_URL": "https://packages.example.com"}
    extra, default = environments._usual_indexes(tools.pip(home), environment).split()
    assert extra == environment["PIP_EXTRA_INDEX_URL"]
    assert re.fullmatch(r"https://\S+/simple/?", default)
