"""A certificate with its chain and its key."""

from __future__ import annotations

import hashlib
import re
import ssl
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from bulkhead.node.acme.settings import CA_FILE
from bulkhead.node.processes import capture
from bulkhead.node.tls import validity

# Only PEM blocks are kept: in HAProxy's runtime API, whatever follows an empty line is a command.
BLOCK = re.compile(r"(-----BEGIN ([A-Z ]+)-----\n[A-Za-z0-9+/=]+(?:\n[A-Za-z0-9+/=]+)*\n-----END \2-----)")


@dataclass(frozen=True, repr=False)
class Certificate:
    pem: str  # the certificate, its chain and its key
    fingerprint: str  # as HAProxy shows it
    not_before: float
    not_after: float

    @classmethod
    def parse(cls, text: str) -> Certificate | None:
        """None unless the text has a certificate and the matching key."""
        blocks = BLOCK.findall(text)
        chain = [block for block, kind in blocks if kind == "CERTIFICATE"]
        keys = [block for block, kind in blocks if kind.endswith("PRIVATE KEY")]
        pem = "".join(f"{block}\n" for block in (*chain, *keys[:1]))
        try:
            with _in_file(pem) as file:
                ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER).load_cert_chain(file, password="")
        except ssl.SSLError:
            return None
        not_before, not_after = validity(chain[0])
        digest = hashlib.sha1(ssl.PEM_cert_to_DER_cert(chain[0]), usedforsecurity=False)
        return cls(pem, digest.hexdigest().upper(), not_before, not_after)

    @classmethod
    def read(cls, file: Path) -> Certificate | None:
        try:
            return cls.parse(file.read_text(errors="replace"))
        except FileNotFoundError:
            return None

    @property
    def renew_at(self) -> float:
        """When a third of the lifetime is left."""
        return self.not_after - (self.not_after - self.not_before) / 3

    def verification_error(self, name: str) -> str:
        """Why a client with this host's CAs would reject the certificate for a name, or nothing."""
        options = ["-purpose", "sslserver", "-verify_hostname", name.replace("*", "any")]
        if CA_FILE.exists():
            options += ["-CAfile", str(CA_FILE)]  # in addition to the system's directory
        with _in_file(self.pem) as file:
            result = _openssl("verify", *options, "-untrusted", file, file)
        if result.returncode == 0:
            return ""
        reason = re.search(r"depth lookup: (.+)", result.stdout + result.stderr)
        return reason[1] if reason else "openssl cannot verify it"


def traditional_key(key: str) -> str:
    """The key as SEC 1, because Debian 13's own lego cannot read PKCS #8. Unchanged if it is invalid."""
    return _openssl("pkey", "-traditional", stdin=key).stdout or key


@contextmanager
def _in_file(text: str) -> Iterator[str]:
    """A temporary file that only this user can read."""
    with tempfile.NamedTemporaryFile("w") as file:
        file.write(text)
        file.flush()
        yield file.name


def _openssl(*arguments: str, stdin: str = "") -> subprocess.CompletedProcess[str]:
    return capture(["openssl", *arguments], input=stdin)
