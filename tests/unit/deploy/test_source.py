"""Applications in directories and Git repositories, read by real Git."""

import http.server
import subprocess
import threading

import pytest

from bulkhead.config.description.application import parse
from bulkhead.errors import SettingsError
from bulkhead.operations.releases.build import inputs
from tests.sources import GIT, repository, submodule, write


@pytest.fixture(autouse=True)
def cache(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))


def read(source, **parts):
    """The inputs of a release of this source."""
    application, problems = parse({"name": "shop", "source": str(source), "wsgi": "shop:app", **parts})
    assert application, problems
    return inputs.read(application)


def paths(release_inputs):
    return [file.path for file in release_inputs.files]


def refusal(source, **parts):
    with pytest.raises(SettingsError) as refused:
        read(source, **parts)
    return str(refused.value)


@pytest.fixture
def shop(tmp_path):
    """A repository with a tag, a branch, and then a second commit."""
    shop = write(tmp_path / "shop", {"requirements.txt": "django\n", "first.py": ""})
    repository(shop)
    subprocess.run([*GIT, "tag", "v1.0"], cwd=shop, check=True)
    subprocess.run([*GIT, "branch", "feature/pay"], cwd=shop, check=True)
    repository(write(shop, {"second.py": ""}))
    return shop


def test_a_url_is_read_at_its_branch_tag_or_commit(shop):
    url = f"file://{shop}"
    newest = read(url)
    assert paths(newest) == ["first.py", "requirements.txt", "second.py"]
    before = read(url, ref="v1.0")
    assert paths(before) == ["first.py", "requirements.txt"]
    for ref in ("feature/pay", before.commit, before.commit[:8]):
        assert read(url, ref=ref) == before
    assert read(url, ref="main") == newest


def test_work_tree_includes_uncommitted_changes(shop):
    commit = read(shop).commit
    write(shop, {"first.py": "changed = True\n"})
    assert (read(shop).commit, read(shop).warnings) == (f"{commit}-dirty", [])


def test_untracked_file_is_named_and_claims_no_commit(shop):
    commit = read(shop).commit
    write(shop, {"shop.dump": ""})
    release_inputs = read(shop)
    assert "shop.dump" in paths(release_inputs)
    assert release_inputs.commit == f"{commit}-dirty"
    assert "shop.dump" in release_inputs.warnings[0]


def test_ignored_directory_claims_no_commit(shop):
    repository(write(shop, {".gitignore": "copy\n", "copy/requirements.txt": "django\n"}))
    assert read(shop / "copy").commit == ""


def test_submodules_are_a_part_of_the_source(shop, tmp_path):
    repository(write(tmp_path / "library", {"shelf.py": ""}))
    submodule(shop, tmp_path / "library", "vendor/library")
    repository(shop)
    assert "vendor/library/shelf.py" in paths(read(f"file://{shop}"))
    assert "vendor/library/shelf.py" in paths(read(shop))
    subprocess.run([*GIT, "clone", "--quiet", str(shop), "clone"], cwd=tmp_path, check=True)
    message = refusal(tmp_path / "clone")
    assert "vendor/library is empty" in message
    assert "submodule update --init --recursive" in message


def test_a_project_in_a_monorepo(tmp_path):
    """Only its own files, with copies of those that it links to."""
    monorepo = write(
        tmp_path / "all",
        {
            "apps/shop/requirements.txt": "django\n",
            "apps/shop/manage.py": "",
            "apps/blog/manage.py": "",
            "assets/logo.svg": "<svg/>",
            "LICENSE": "free",
        },
    )
    (monorepo / "apps/shop/LICENSE").symlink_to("../../LICENSE")
    (monorepo / "apps/shop/assets").symlink_to("../../assets")
    repository(monorepo)
    for source in (monorepo, f"file://{monorepo}"):
        release_inputs = read(source, directory="apps/shop")
        assert {file.path: file.content for file in release_inputs.files} == {
            "apps/shop/LICENSE": b"free",
            "apps/shop/assets/logo.svg": b"<svg/>",
            "apps/shop/manage.py": b"",
            "apps/shop/requirements.txt": b"django\n",
        }
    message = refusal(f"file://{monorepo}", directory="apps/store")
    assert "There is no directory apps/store" in message
    assert "The source has: apps, assets." in message


def test_an_overlay_adds_and_replaces_files(shop, tmp_path, monkeypatch):
    monkeypatch.setenv("BULKHEAD_PROJECT", str(tmp_path / "cluster"))
    write(tmp_path / "cluster/overlay", {"first.py": "ours", "local/settings.py": ""})
    release_inputs = read(f"file://{shop}", overlay="overlay")
    assert paths(release_inputs) == ["first.py", "local/settings.py", "requirements.txt", "second.py"]
    assert release_inputs.files[0].content == b"ours"
    write(shop, {"apps/shop/requirements.txt": "django\n"})
    assert paths(read(shop, directory="apps/shop", overlay="overlay")) == [
        "apps/shop/first.py",
        "apps/shop/local/settings.py",
        "apps/shop/requirements.txt",
    ]
    assert "is not a directory" in refusal(shop, overlay="overlya")


def test_a_directory_without_git_leaves_out_virtual_environments(tmp_path):
    files = {"requirements.txt": "", "shop.py": "", "env3/pyvenv.cfg": "", "env3/lib/django.py": ""}
    assert paths(read(write(tmp_path / "shop", files))) == ["requirements.txt", "shop.py"]


def test_an_unknown_ref_is_refused_with_similar_ones(shop):
    message = refusal(f"file://{shop}", ref="v1.1")
    assert "has no branch, tag or commit 'v1.1'" in message
    assert "The repository has: v1.0." in message
    assert "has no branch, tag or commit" in refusal(f"file://{shop}", ref="f" * 40)
    assert "Remove application.ref" in refusal(shop, ref="v1.0")


def test_a_repository_that_does_not_exist(tmp_path):
    url = f"file://{tmp_path}/none"
    message = refusal(url)
    assert "cannot be fetched" in message
    assert f"git ls-remote {url}" in message


class Private(http.server.BaseHTTPRequestHandler):
    """Asks for a password and rejects every one."""

    def do_GET(self):
        self.send_response(401)
        self.send_header("WWW-Authenticate", 'Basic realm="git"')
        self.end_headers()

    def log_message(self, *_args):
        pass


def test_a_url_that_asks_for_a_password(monkeypatch):
    for name in ("GIT_ASKPASS", "SSH_ASKPASS"):  # an editor's terminal has them
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv(
        "GIT_CONFIG_GLOBAL", "/dev/null"
    )  # without the credential helper of the user running the tests
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Private) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        address = f"127.0.0.1:{server.server_port}/shop.git"
        asked, refused = refusal(f"http://{address}"), refusal(f"http://ci:s3cret@{address}")
        unclear = refusal(f"http://ci:s3/cret@{address}")
        server.shutdown()
    assert f"http://{address} asks for a password: the repository is private, or the URL is wrong." in asked
    assert f"git ls-remote http://{address}" in asked
    assert f"http://{address} rejected the user name and password in application.source" in refused
    assert "s3cret" not in refused
    assert "write the slash as %2F" in unclear


def test_env_file_lacks_the_clusters_variables(tmp_path):
    kept = "# keep\r\nMODE=sandbox\r\n"
    text = f'export DATABASE_NAME=dev\r\nTOKEN="a\r\nb"\r\n{kept}'
    write(tmp_path, {"requirements.txt": "", ".env.example": "TOKEN=\n"})
    (tmp_path / ".env").write_bytes(text.encode())
    files = {file.path: file.content.decode() for file in read(tmp_path, secrets=["TOKEN"]).files}
    assert (files[".env"], files[".env.example"]) == (kept, "TOKEN=\n")


def test_ignored_files_outside_of_a_work_tree_are_named(tmp_path):
    names = (".env", "db.sqlite3", "media/a.pdf", "a.pyc", "requirements.txt")
    write(tmp_path, {**dict.fromkeys(names, ""), ".gitignore": ".env\n*.sqlite3\nmedia\n*.pyc\n"})
    [warning] = read(tmp_path).warnings
    assert ": .env, db.sqlite3 and media/." in warning
    assert not (tmp_path / ".git").exists()


@pytest.mark.parametrize(
    ("table", "is_private"),
    [
        ('[tool.uv.sources]\nacme_billing = {git = "ssh://git@git.example.org/billing.git"}', True),
        ("[build-system]\n[tool.uv.sources]\nacme-billing = {workspace = true}", True),
        ('[[tool.uv.index]]\nurl = "https://packages.example.org/simple"', True),
        ('[[tool.poetry.source]]\nurl = "https://packages.example.org/simple"', True),
        ('[tool.uv.sources]\nonly-for-tests = {path = "../tools"}', False),
    ],
)
def test_private_packages_need_a_lock(tmp_path, table, is_private):
    write(tmp_path, {"pyproject.toml": f'[project]\ndependencies = ["Acme-Billing>=2"]\n{table}\n'})
    if is_private:
        with pytest.raises(SettingsError, match="uv lock"):
            read(tmp_path)
    else:
        assert not read(tmp_path).warnings
