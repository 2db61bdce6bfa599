"""`bulkhead new` asks for a bucket, a receiver and a DNS token, and tests them, here on loopback."""

import base64
import json
import os
import socketserver
import ssl
import subprocess
import sys
import threading
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from types import SimpleNamespace
from unittest import mock

import boto3
import pytest
import yaml
from moto.moto_server.werkzeug_app import create_backend_app
from werkzeug.serving import make_server

from bulkhead.config import inventory
from bulkhead.errors import FailedError, RefusedError, SettingsError
from bulkhead.node.probes import receiver as probe
from bulkhead.projects.new import offsite, run
from bulkhead.projects.new.environment import NewHost
from bulkhead.projects.new.run import Request
from tests.unit.config.test_new_project import use_hosts

TOKEN, PASSWORD = "dns-s3cret", "smtp-s3cret"


@pytest.fixture(scope="module")
def certificate(tmp_path_factory) -> str:
    """With its key."""
    file = str(tmp_path_factory.mktemp("tls") / "server.pem")
    command = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test"
    options = ["-addext", "subjectAltName=IP:127.0.0.1", "-keyout", file, "-out", file]
    subprocess.run([*command.split(), *options], check=True, capture_output=True)
    return file


def server_context(certificate: str) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate)
    return context


@contextmanager
def serving(server) -> Iterator[int]:
    threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
    try:
        yield server.server_address[1]
    finally:
        server.shutdown()
        server.server_close()


@pytest.fixture(autouse=True)
def _controller(tmp_path, monkeypatch, certificate) -> Iterator[None]:
    """Without a terminal. The hosts are never contacted, and the receiver's probe runs here."""

    def run_here(_host, _command, *, input, **_):
        launch = [sys.executable, "-c", "from bulkhead.node.launch import main; main()", offsite.PROBE.name]
        root = Path(__file__).parents[3]
        return subprocess.run(launch, input=input, capture_output=True, text=True, check=True, cwd=root)

    monkeypatch.setattr(run.Connections, "run", staticmethod(run_here))
    monkeypatch.setattr(run.playbooks, "check", mock.Mock(wraps=run.playbooks.check, return_value=None))
    monkeypatch.setattr(sys.stdin, "isatty", lambda: False)
    monkeypatch.chdir(tmp_path)
    addresses = [f"192.0.2.{number}" for number in (1, 2, 3)]
    use_hosts(monkeypatch, [NewHost(one, 22, "ada", one, one, 3900, False) for one in addresses])
    variables = {"AWS_CA_BUNDLE": certificate, "SSL_CERT_FILE": certificate, "no_proxy": "*"}
    variables |= {"BACKUP_ACCESS_KEY_ID": "id", "BACKUP_SECRET_ACCESS_KEY": "bucket-s3cret"}
    with mock.patch.dict(os.environ, variables, CLOUDFLARE_DNS_API_TOKEN=TOKEN, NOTIFY_SECRET=PASSWORD):
        os.environ.pop("BULKHEAD_STATE", None)
        yield


@pytest.fixture
def bucket(certificate):
    """It has versioning. Requests whose `METHOD QUERY` starts with one of `denied` get 403."""
    emulator, denied, name = create_backend_app("s3"), [], f"backups-{uuid.uuid4().hex}"

    def application(environ, respond):
        if f"{environ['REQUEST_METHOD']} {environ['QUERY_STRING']}".startswith(tuple(denied)):
            respond("403 Forbidden", [])
            return [b"<Error><Code>AccessDenied</Code><Message>Access Denied</Message></Error>"]
        return emulator(environ, respond)

    server = make_server("127.0.0.1", 0, application, threaded=True, ssl_context=server_context(certificate))
    with serving(server) as port:
        endpoint, keys = f"https://127.0.0.1:{port}", {"aws_access_key_id": "a", "aws_secret_access_key": "b"}
        client = boto3.client("s3", "us-east-1", endpoint_url=endpoint, verify=certificate, **keys)
        client.create_bucket(Bucket=name)
        client.put_bucket_versioning(Bucket=name, VersioningConfiguration={"Status": "Enabled"})
        client.create_bucket(Bucket=f"{name}-plain")
        yield SimpleNamespace(url=f"{endpoint}/{name}", name=name, client=client, denied=denied)


@pytest.fixture
def web(tmp_path_factory, monkeypatch):
    """A webhook that responds with the status in its path, and Cloudflare's API for example.org."""
    posts = []

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self):
            body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            posts.append((body, self.headers["Authorization"]))
            self.respond(int(self.path[1:4]), {})

        def do_GET(self):
            zones = [{"id": "z"}] if self.path == "/zones?name=example.org" else []
            self.respond(
                200 if self.headers["Authorization"] == f"Bearer {TOKEN}" else 403, {"result": zones}
            )

        def respond(self, status, body):
            self.send_response(status)
            self.send_header("Location", "/200")
            self.end_headers()
            self.wfile.write(json.dumps(body).encode())

        def log_message(self, *_):
            pass

    with serving(ThreadingHTTPServer(("127.0.0.1", 0), Handler)) as port:
        url, drivers = f"http://127.0.0.1:{port}", tmp_path_factory.mktemp("drivers")
        head, api, tail = (offsite.DRIVERS / "cloudflare.py").read_text().partition("\nAPI = ")
        assert api
        (drivers / "cloudflare.py").write_text(f"{head}{api}{url!r}  # {tail}")
        monkeypatch.setattr(offsite, "DRIVERS", drivers)
        yield SimpleNamespace(url=url, posts=posts)


@pytest.fixture
def mail(certificate):
    messages = []

    class Handler(socketserver.BaseRequestHandler):
        def handle(self):
            connection, lines = self.request, self.request.makefile("rb")
            connection.sendall(b"220 ready\r\n")
            while line := lines.readline():
                verb, reply = line.split()[0].upper(), b"250 ok"
                if verb == b"EHLO":
                    reply = b"250-test\r\n250-STARTTLS\r\n250 AUTH PLAIN"
                elif verb == b"STARTTLS":
                    connection.sendall(b"220 go\r\n")
                    connection = server_context(certificate).wrap_socket(connection, server_side=True)
                    lines = connection.makefile("rb")
                    continue
                elif verb == b"AUTH":
                    password = base64.b64decode(line.split()[2]).split(b"\0")[2].decode()
                    reply = b"235 ok" if password.startswith(PASSWORD) else b"535 wrong password"
                elif verb == b"DATA":
                    connection.sendall(b"354 go\r\n")
                    messages.append(b"".join(iter(lines.readline, b".\r\n")).decode())
                elif verb == b"QUIT":
                    reply = b"221 bye"
                connection.sendall(reply + b"\r\n")
            lines.close()
            connection.close()

    with serving(socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler)) as port:
        yield SimpleNamespace(option=f"ops@127.0.0.1:{port}", messages=messages)


def create(**given: str | None) -> dict:
    """Returns the environment's settings."""
    answers = {"domain": "shop.example.org", "backups": "none", "notify": "none", "dns": "none"}
    run.operate(Request("shop", "a,b,c", **answers | given))
    return yaml.safe_load(Path("shop/inventories/production/group_vars/all/environment.yml").read_text())


def refusal(error: type[Exception], **given: str | None) -> str:
    with pytest.raises(error) as raised:
        create(**given)
    assert not os.listdir()
    assert "s3cret" not in str(raised.value)
    return str(raised.value)


@pytest.mark.parametrize("option", ["backups", "notify", "dns"])
def test_each_option_is_needed_without_a_terminal(option):
    assert f"--{option} none" in refusal(SettingsError, **{option: None})


def test_dns_needs_a_domain():
    refusal(SettingsError, domain=None, dns="cloudflare")
    assert "dns_failover_provider" not in create(domain=None, dns=None)


def test_none_is_recorded():
    expected = {"opt_out": ["backup_bucket", "notifications"], "dns_failover_provider": ""}
    assert create().items() >= expected.items()


def test_terminal_is_asked_until_it_answers(monkeypatch, bucket, mail):
    monkeypatch.setattr(sys.stdin, "isatty", lambda: True)
    replies = ["", bucket.url, "ops@example.org", mail.option, "None"]
    monkeypatch.setattr("builtins.input", mock.Mock(side_effect=[*replies, EOFError]))
    settings = create(backups=None, notify=None, dns=None)
    assert (settings["backup_s3"]["bucket"], len(mail.messages)) == (bucket.name, 1)
    assert "opt_out" not in settings
    with pytest.raises(SettingsError):
        offsite.ask({"backups": None}, None)


@pytest.mark.real_programs
def test_answers_are_tested_and_pass_check(bucket, web, capsys):
    run.playbooks.check.return_value = mock.DEFAULT
    create(backups=bucket.url, notify=f"{web.url}/200/s3cret", dns="cloudflare")
    expected = {
        "backup_s3_secret": "bucket-s3cret",
        "monitor_secrets": {"team": f"{web.url}/200/s3cret"},
        "dns_failover_provider": "cloudflare",
        "dns_failover_secrets": {"CLOUDFLARE_DNS_API_TOKEN": TOKEN},
    }
    assert inventory.load().variables.items() >= expected.items()
    assert len(web.posts) == 1
    assert "Versions" not in bucket.client.list_object_versions(Bucket=bucket.name)
    assert not [file for file in Path("shop").rglob("*") if file.is_file() and "s3cret" in file.read_text()]
    assert "s3cret" not in capsys.readouterr().out


@pytest.mark.parametrize("denied", ["GET list-type", "PUT", "DELETE"])
def test_key_without_a_permission_is_refused(bucket, denied):
    bucket.denied.append(denied)
    assert "AccessDenied" in refusal(FailedError, backups=bucket.url)


def test_missing_bucket_is_refused(bucket):
    assert "NoSuchBucket" in refusal(FailedError, backups=f"{bucket.url}-typo")


def test_bucket_needs_versioning_unless_declined(bucket):
    refusal(RefusedError, backups=f"{bucket.url}-plain")
    assert "opt_out" in create(backups=f"{bucket.url}-plain?versioning=none")


def test_backups_of_another_cluster_are_refused(bucket):
    bucket.client.put_object(Bucket=bucket.name, Key="bulkhead/backup/production/backup.info")
    refusal(RefusedError, backups=bucket.url)
    assert create(backups=f"{bucket.url}/second")["backup_s3"]["path"] == "/second"


@pytest.mark.parametrize("denied", [[], ["DELETE versionId"]])
def test_key_that_destroys_versions_gets_a_warning(bucket, denied, capsys):
    bucket.denied += denied
    create(backups=bucket.url)
    assert ("Warning" in capsys.readouterr().out) == (not denied)


@pytest.mark.parametrize("status", [302, 403])
def test_refused_notification_creates_nothing(web, status):
    assert str(status) in refusal(FailedError, notify=f"{web.url}/{status}/s3cret")


def test_webhook_gets_the_login_of_its_url(web):
    create(notify=f"{web.url}/200".replace("//", "//me:p%40ss@"))
    ((body, login),) = web.posts
    assert (body["alerts"][0]["labels"]["alertname"], login) == ("TestNotification", "Basic bWU6cEBzcw==")


def test_slack_gets_a_text_and_pagerduty_a_resolved_event(web):
    probe.send({"kind": "slack"}, f"{web.url}/200", "hello")
    probe.send({"kind": "pagerduty", "url": f"{web.url}/202"}, "key", "hello")
    text, trigger, resolve = (body for body, _ in web.posts)
    assert (text, trigger["event_action"]) == ({"text": "hello"}, "trigger")
    assert resolve == trigger | {"event_action": "resolve"}


@pytest.mark.parametrize("password", [PASSWORD, f"{PASSWORD}é"])
def test_mail_needs_the_right_password(mail, password):
    os.environ["NOTIFY_SECRET"] = f"wrong {password}"
    assert "535" in refusal(FailedError, notify="ops@example.org", smtp=mail.option)
    os.environ["NOTIFY_SECRET"] = password
    create(notify="ops@example.org", smtp=mail.option)
    assert ["To: ops@example.org" in message for message in mail.messages] == [True]


@pytest.mark.usefixtures("web")
def test_dns_token_must_read_every_zone():
    assert "example.net" in refusal(FailedError, dns="cloudflare", domain="example.org,example.net")
    os.environ["CLOUDFLARE_DNS_API_TOKEN"] = "other-s3cret"
    assert "403" in refusal(FailedError, dns="cloudflare")
    refusal(SettingsError, dns="s3cret")
