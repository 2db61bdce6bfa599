"""An extra index is read with pip's settings for certificates and proxies."""

import http.server
import ssl
import subprocess
import threading

import pytest

from bulkhead.node.build_release import origins
from bulkhead.node.build_release.locks import ORIGIN, Lock
from bulkhead.node.errors import Refusal

LINE = f"Small_Shelf==1.0 --hash=sha256:{'a' * 64}"


class Index(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200 if self.path.endswith("/simple/small-shelf/") else 403)
        self.end_headers()
        self.wfile.write(self.server.page.encode())

    def log_message(self, *_args):
        pass


@pytest.fixture
def index():
    with http.server.HTTPServer(("127.0.0.1", 0), Index) as server:
        server.page = "small_shelf-1.0.tar.gz"
        yield server
        server.shutdown()


def is_private(server, url, *options, **environment):
    threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
    lock = Lock((f"--extra-index-url {url}", *options), (LINE,))
    return origins.with_origins(lock, {"NETRC": "/dev/null", **environment}) == [f"{LINE}{ORIGIN}{url}"]


@pytest.mark.parametrize(
    ("path", "page", "expected"),
    [
        ("simple", f"small_shelf-1.0.tar.gz#sha256={'a' * 64}", True),
        ("simple", f"small_shelf-1.0.tar.gz#sha256={'b' * 64}", False),
        ("simple", "small_shelf-1.0-py3-none-any.whl#md5=0cc175b9c0f1b6a831c399e269772661", True),
        ("simple", "small_shelf-1.0.1.tar.gz", False),
        ("empty", "small_shelf-1.0.tar.gz", False),
    ],
)
def test_package_is_private_if_the_index_has_its_files(index, path, page, expected):
    index.page = page
    assert is_private(index, f"http://127.0.0.1:{index.server_port}/{path}") == expected


@pytest.mark.parametrize("trust", ["certificate", "host", None])
def test_index_with_a_private_certificate(index, tmp_path, trust):
    key, certificate = tmp_path / "key", tmp_path / "certificate"
    request = "req -x509 -newkey ed25519 -noenc -subj /CN=index -addext subjectAltName=IP:127.0.0.1"
    subprocess.run(["openssl", *request.split(), "-keyout", key, "-out", certificate], check=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    index.socket = context.wrap_socket(index.socket, server_side=True)
    url = f"https://127.0.0.1:{index.server_port}/simple"
    if trust == "certificate":
        assert is_private(index, url, PIP_CERT=str(certificate))
    elif trust == "host":
        assert is_private(index, url, "--trusted-host 127.0.0.1")
    else:
        with pytest.raises(Refusal, match="PIP_CERT"):
            is_private(index, url)


def test_index_is_read_through_the_proxy(index):
    assert is_private(index, "http://127.0.0.1:1/simple", HTTP_PROXY=f"http://127.0.0.1:{index.server_port}")
