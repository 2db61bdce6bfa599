"""Code shared by node programs: the etcd client, atomic file replacement, and systemd notifications."""

import datetime
import ipaddress
import json
import socket
import ssl
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from bulkhead.node import etcd_gateway, files, notify
from bulkhead.node.probes import etcd as probe

PASSWORDS = {"root": "secret", "operator": "word"}


class Member(BaseHTTPRequestHandler):
    """Responds as etcd 3.5 does."""

    protocol_version = "HTTP/1.1"
    authentication = True
    majority = True

    def do_GET(self) -> None:
        self.answer(200, {"health": "true" if self.majority else "false"})

    def do_POST(self) -> None:
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if self.path == "/v3/auth/authenticate":
            if not self.authentication:
                self.answer(400, {"error": "authentication is not enabled", "code": 9})
            elif PASSWORDS.get(body["name"]) != body["password"]:
                self.answer(400, {"message": "authentication failed, invalid user ID or password", "code": 3})
            else:
                self.answer(200, {"token": f"{body['name']}.1"})
        elif not self.majority:
            self.answer(503, {"error": "etcdserver: request timed out", "code": 14})
        elif self.path == "/v3/lease/grant":
            self.answer(200, {"ID": "7587"})
        else:
            self.answer(200, {"body": body, "as": self.headers.get("Authorization")})

    def answer(self, status: int, content: dict[str, Any]) -> None:
        text = json.dumps(content).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    def log_message(self, format: str, *args: Any) -> None:
        pass


@pytest.fixture(scope="module")
def certificate(tmp_path_factory: pytest.TempPathFactory) -> Path:
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "db1")])
    now = datetime.datetime.now(datetime.UTC)
    made = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .serial_number(1)
        .not_valid_before(now - datetime.timedelta(days=1))
        .not_valid_after(now + datetime.timedelta(days=1))
        .add_extension(
            x509.SubjectAlternativeName([x509.IPAddress(ipaddress.ip_address("127.0.0.1"))]), critical=False
        )
        .sign(key, hashes.SHA256())
    )
    file = tmp_path_factory.mktemp("pki") / "db1.pem"
    file.write_bytes(
        key.private_bytes(
            serialization.Encoding.PEM,
            serialization.PrivateFormat.PKCS8,
            serialization.NoEncryption(),
        )
        + made.public_bytes(serialization.Encoding.PEM)
    )
    return file


@pytest.fixture
def member(certificate: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[str]:
    monkeypatch.setattr(Member, "majority", True)
    monkeypatch.setattr(Member, "authentication", True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate)
    with ThreadingHTTPServer(("127.0.0.1", 0), Member) as server:
        server.daemon_threads = True
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"127.0.0.1:{server.server_port}"
        server.shutdown()


def test_calls_use_the_authenticated_user(member: str, certificate: Path) -> None:
    gateway = etcd_gateway.Gateway(member, str(certificate))
    assert gateway.call("kv/range", key="a") == {"body": {"key": "a"}, "as": None}
    assert etcd_gateway.sign_in_as_root(gateway, "secret")
    assert gateway.call("kv/range", key="a")["as"] == "root.1"


def test_wrong_root_password_differs_from_disabled_authentication(
    member: str, certificate: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    gateway = etcd_gateway.Gateway(member, str(certificate))
    assert not etcd_gateway.is_password(gateway, "operator", "other")
    assert etcd_gateway.is_password(gateway, "operator", "word")
    with pytest.raises(etcd_gateway.EtcdError, match="differs from etcd_root_password"):
        etcd_gateway.sign_in_as_root(gateway, "other")
    monkeypatch.setattr(Member, "authentication", False)
    assert not etcd_gateway.sign_in_as_root(gateway, "secret")


def test_first_healthy_member_is_used(member: str, certificate: Path, tmp_path: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as unused:
        closed = f"127.0.0.1:{unused.getsockname()[1]}"
    gateway = etcd_gateway.serving([closed, member], str(certificate))
    assert gateway.call("kv/range")["body"] == {}
    with pytest.raises(ConnectionError, match=f"no etcd member is available; {closed}: "):
        etcd_gateway.serving([closed], str(certificate))


def run_probe(member: str, password: str, *calls: Any) -> None:
    address = member.partition(":")[0]
    probe.main({"passwords": [password], "request": json.dumps({"node_address": address, "calls": calls})})


@pytest.fixture
def probed(member: str, certificate: Path, monkeypatch: pytest.MonkeyPatch) -> str:
    monkeypatch.setattr(probe, "PORT", int(member.partition(":")[2]))
    monkeypatch.setattr(probe, "AUTHORITY", str(certificate))
    return member


def test_lease_persists_between_calls(probed: str, capsys: pytest.CaptureFixture[str]) -> None:
    run_probe(probed, "word", ["lease/grant", {"TTL": 60}], ["kv/put", {"lease": "$LEASE"}])
    granted, put = json.loads(capsys.readouterr().out)
    assert granted["ID"] == put["body"]["lease"] == "7587"
    assert put["as"] == "operator.1"


def test_refusal_and_lost_quorum_have_distinct_codes(
    probed: str, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    with pytest.raises(SystemExit) as refused:
        run_probe(probed, "other")
    assert refused.value.code == probe.REFUSED
    assert "authentication failed" in capsys.readouterr().err
    monkeypatch.setattr(Member, "majority", False)
    with pytest.raises(SystemExit) as silent:
        run_probe(probed, "word", ["kv/range", {}])
    assert silent.value.code == probe.SILENT
    assert "request timed out" in capsys.readouterr().err


def test_file_is_replaced_atomically(tmp_path: Path) -> None:
    file = tmp_path / "state"
    files.replace(file, "old", 0o600)
    assert (file.read_text(), file.stat().st_mode & 0o777) == ("old", 0o600)
    with pytest.raises(UnicodeEncodeError):
        files.replace(file, "\ud800")
    assert [(path, path.read_text()) for path in tmp_path.iterdir()] == [(file, "old")]


def test_systemd_is_notified_on_its_socket(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("NOTIFY_SOCKET", raising=False)
    notify.notify(READY=1)
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.bind(str(tmp_path / "notify"))
        monkeypatch.setenv("NOTIFY_SOCKET", str(tmp_path / "notify"))
        notify.notify(READY=1, STATUS="consumes mail")
        assert systemd.recv(100) == b"READY=1\nSTATUS=consumes mail"
