"""Credentials reach real pip, Git and npm intact, from a server that checks them for each path."""

import base64
import functools
import http.server
import json
import shutil
import subprocess
import threading
from urllib.parse import quote

import pytest
from build_fakes import sdist

from bulkhead.errors import HostError
from bulkhead.node.build_release import steps
from bulkhead.node.build_release.access import access, for_node, of_named_indexes
from bulkhead.node.credentials import is_ambiguous, separated
from bulkhead.node.errors import Refusal
from tests.sources import package, repository, write
from tests.unit.deploy import test_builds
from tests.unit.deploy.test_builds import build, imported

pytestmark = pytest.mark.real_programs
home, builder, shop = test_builds.home, test_builds.builder, test_builds.shop

LOGINS = {"p1": "ann@example.org:s3cret@pw", "p2": "b:token2"}  # by the first part of the path


class Files(http.server.SimpleHTTPRequestHandler):
    def do_GET(self):
        login = base64.b64decode(self.headers.get("Authorization", "").removeprefix("Basic ")).decode()
        if login == LOGINS.get(self.path.split("/")[1]):
            super().do_GET()
        else:
            self.send_response(401)
            self.send_header("WWW-Authenticate", 'Basic realm="packages"')
            self.end_headers()

    def log_message(self, *_args):
        pass


@pytest.fixture
def host(tmp_path, monkeypatch):
    monkeypatch.setattr(steps, "_secrets", [])
    with http.server.ThreadingHTTPServer(
        ("127.0.0.1", 0), functools.partial(Files, directory=tmp_path)
    ) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield f"127.0.0.1:{server.server_port}"
        server.shutdown()


def serve_repository(root, path):
    repository(package(root / "smallshelf", "smallshelf"))
    subprocess.run(["git", "clone", "-q", "--bare", "smallshelf", path], cwd=root, check=True)
    subprocess.run(["git", "update-server-info"], cwd=root / path, check=True)


@pytest.mark.parametrize(
    ("url", "bare", "user", "password"),
    [
        (
            "https://ann@example.org:s3cretpw@host/simple/",
            "https://host/simple/",
            "ann@example.org",
            "s3cretpw",
        ),
        ("https://a:p@ss:w'rd@host:8443", "https://host:8443", "a", "p@ss:w'rd"),
        ("HTTPS://a%40b:x%2fy@[::1]:80/", "HTTPS://[::1]:80/", "a@b", "x/y"),
        ("git+https://t0ken@host/r.git@main#egg=r", "git+https://host/r.git@main#egg=r", "t0ken", ""),
    ],
)
def test_credentials_end_at_the_last_at_sign(url, bare, user, password):
    text, (credential,) = separated(url)
    assert (text, credential.user, credential.password) == (bare, user, password)
    assert not is_ambiguous(url)


def test_slash_in_the_password_of_a_mail_address_is_ambiguous():
    assert is_ambiguous("https://ann@example.org:s3/cret@host/simple/")


def test_index_and_repository_on_one_host_have_their_own_logins(builder, shop, tmp_path, host):
    """The repository's login is only in the requirements, and the resolved lock lacks it."""
    sdist(tmp_path / "p1/tinyshelf", "tinyshelf")
    shutil.copytree(builder.home / "wheels", tmp_path / "p1/gunicorn")
    serve_repository(tmp_path, "p2/small.git")
    write(
        shop,
        {"requirements.txt": f"tinyshelf\nsmallshelf @ git+http://b:${{TOKEN}}@{host}/p2/small.git@main\n"},
    )
    secrets = {"PIP_INDEX_URL": f"http://{LOGINS['p1']}@{host}/p1/", "TOKEN": "token2"}
    secrets["UNUSED"] = f"http://c:token3@{host}/p3/"
    release, output = build(builder, shop, "tinyshelf", "smallshelf", secrets=secrets)
    assert imported(release) == "tinyshelf 1.0 smallshelf 1.0"
    for secret in ("s3cret", "token2"):
        assert secret not in builder.output + str(output)


def test_two_logins_for_pip_on_one_host_are_refused(builder, shop, host):
    write(shop, {"requirements.txt": "tinyshelf\n"})
    secrets = {"PIP_INDEX_URL": f"http://a:token1@{host}/p1/", "UV_INDEX": f"two=http://b:token2@{host}/p2/"}
    with pytest.raises(HostError, match=f"{host}/p1 and http://{host}/p2") as refused:
        build(builder, shop, secrets=secrets)
    assert "token1" not in str(refused.value)
    assert "token2" not in str(refused.value)


def test_two_ports_of_one_host_cannot_have_different_logins():
    secrets = {"A": "https://a:token1@host:1", "B": "https://b:token2@host:2"}
    with pytest.raises(Refusal):
        access(secrets, (), {}, "--index-url https://host:1/simple\n--find-links https://host:2/wheels")


def test_each_repository_gets_its_own_login(tmp_path, host):
    secrets = {"GROUP": f"http://{LOGINS['p2']}@{host}/p2/", "HOST": f"http://{LOGINS['p1']}@{host}"}
    environment = access(secrets, (), {"GIT_TERMINAL_PROMPT": "0"})
    for path in ("p1/a.git", "p2/b.git"):
        serve_repository(tmp_path, path)
        subprocess.run(["git", "ls-remote", f"http://{host}/{path}"], env=environment, check=True)


@pytest.mark.parametrize(
    ("table", "prefix"),
    [("uv.index", "UV_INDEX_OUR_INDEX"), ("poetry.source", "POETRY_HTTP_BASIC_OUR_INDEX")],
)
def test_login_can_be_in_the_variables_of_a_named_index(home, tmp_path, host, table, prefix):
    sdist(tmp_path / "p1/tinyshelf", "tinyshelf")
    index = f"http://{host}/p1/"
    write(tmp_path, {"pyproject.toml": f'[[tool.{table}]]\nname = "our-index"\nurl = "{index}"'})
    secrets = dict(zip((f"{prefix}_USERNAME", f"{prefix}_PASSWORD"), LOGINS["p1"].split(":"), strict=True))
    environment = access(secrets, of_named_indexes(secrets, [tmp_path]), {"PIP_NO_INPUT": "1"}, index)
    command = [*test_builds.tools.pip(home), "index", "versions", "tinyshelf", f"--index-url={index}"]
    assert "1.0" in subprocess.check_output(command, env=environment, text=True)


@pytest.mark.skipif(not shutil.which("npm"), reason="needs npm")
def test_npm_gets_the_login_in_its_registry_url(tmp_path, host):
    versions = {"1.0.0": {"name": "shelf", "version": "1.0.0"}}
    write(
        tmp_path,
        {"p2/shelf": json.dumps({"name": "shelf", "dist-tags": {"latest": "1.0.0"}, "versions": versions})},
    )
    secrets = {"npm_config_registry": f"http://{LOGINS['p2']}@{host}/p2/"}
    environment = for_node(secrets, {"HOME": str(tmp_path), "npm_config_update_notifier": "false"})
    command = [shutil.which("npm"), "view", "shelf", "version"]
    assert subprocess.check_output(command, env=environment, cwd=tmp_path, text=True).strip() == "1.0.0"
    assert "token2" not in steps.shown(secrets["npm_config_registry"])


def test_proxy_keeps_its_login_and_every_form_is_masked(host):
    secrets = {"HTTPS_PROXY": f"http://a:pass%2fw@rd@{host}", "UV_PUBLISH_TOKEN": "t0ken"}
    assert access(secrets, (), {})["HTTPS_PROXY"] == secrets["HTTPS_PROXY"]
    header = base64.b64encode(b"a:pass/w@rd").decode()
    for form in ("pass%2fw@rd", "pass/w@rd", quote("pass/w@rd", safe=""), header, "t0ken"):
        assert steps.shown(form) == "****"
