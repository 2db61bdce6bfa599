"""A preview's settings: the converge's template, with the preview's own name and secrets."""

from __future__ import annotations

import base64
import hmac
import shutil
from pathlib import Path

from bulkhead.node.application.service_environment import text_of
from bulkhead.node.files import replace
from bulkhead.node.preview import disk
from bulkhead.node.preview.slots import HOST_NAME, PASSWORD, SECRET, Preview, Slot, settings
from bulkhead.node.release.settings import DIRECT, ENVIRONMENT

SYSTEM_CAS = Path("/etc/ssl/certs/ca-certificates.crt")


def filled(value: str, preview: Preview) -> str:
    if not value.startswith(SECRET):
        return value.replace(HOST_NAME, preview.host_name).replace(PASSWORD, preview.password)
    # 32 bytes are a valid Fernet key, but Django recommends 50 characters.
    algorithm = "sha384" if value.endswith("SECRET_KEY") else "sha256"
    digest = hmac.digest(preview.password.encode(), value.encode(), algorithm)
    return base64.urlsafe_b64encode(digest).decode()


def write(slot: Slot, preview: Preview) -> None:
    template, etc = settings()["environments"][slot.number - 1], slot.own / "etc"
    values = {name: filled(value, preview) for name, value in template.items()}
    replace(etc / ENVIRONMENT, text_of(values), 0o640, slot.user)
    replace(etc / DIRECT, "", 0o600)


def issue_certificate(slot: Slot) -> None:
    """For its database and cache, so that settings that demand TLS work as in production."""
    etc = slot.own / "etc"
    key, certificate = etc / "server.key", etc / "server.crt"
    disk.require(
        *("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-noenc"),
        *("-subj", "/CN=preview", "-days", 3650, "-keyout", key, "-out", certificate),
        *("-addext", "subjectAltName=IP:127.0.0.1", "-addext", "keyUsage=digitalSignature,keyCertSign"),
    )
    shutil.chown(key, "root", slot.user)
    key.chmod(0o640)
    replace(etc / "ca.crt", SYSTEM_CAS.read_text() + certificate.read_text())
