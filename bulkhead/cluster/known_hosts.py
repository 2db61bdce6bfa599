"""Reads known_hosts files as sshd(8) describes them, under SSH_KNOWN_HOSTS FILE FORMAT."""

import base64
import binascii
import functools
import re
import time
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    PublicFormat,
    SSHCertificate,
    SSHCertificateType,
    load_ssh_public_identity,
)
from paramiko import HostKeys


@dataclass(frozen=True)
class Record:
    marker: str  # "", "@revoked" or "@cert-authority"
    names: str
    key_type: str
    key: bytes
    file: Path

    def is_of(self, name: str) -> bool:
        if self.names.startswith("|1|"):
            return bool(HostKeys.hash_host(name, self.names) == self.names)
        patterns = self.names.lower().split(",")
        if any(matches(pattern[1:], name) for pattern in patterns if pattern.startswith("!")):
            return False
        return any(matches(pattern, name) for pattern in patterns)


def matches(pattern: str, name: str) -> bool:
    """Whether the name matches one of OpenSSH's patterns, with `*` and `?`."""
    if "*" not in pattern and "?" not in pattern:  # compiling each name of a large file takes seconds
        return pattern == name
    expression = re.escape(pattern).replace(r"\*", ".*").replace(r"\?", ".")
    return re.fullmatch(expression, name) is not None


def records_of(names: Iterable[str], files: Iterable[Path]) -> list[Record]:
    """The records of a host, under the first of its names that has a key, and all records with markers."""
    all_records = [
        record for file in files if file.is_file() for record in _read(file, file.stat().st_mtime_ns)
    ]
    matching: list[Record] = []
    for name in names:
        has_key = any(not record.marker for record in matching)
        matching += [
            record for record in all_records if (record.marker or not has_key) and record.is_of(name)
        ]
    return matching


def why_not_certified(certificate: bytes, name: str, records: Iterable[Record]) -> str | None:
    """Why a certificate does not prove the host's identity, or None if it does."""
    marked = {(record.marker, record.key) for record in records}
    length = int.from_bytes(certificate[:4], "big")
    text = certificate[4 : 4 + length] + b" " + base64.b64encode(certificate)
    try:
        parsed = load_ssh_public_identity(text)
        if not isinstance(parsed, SSHCertificate):
            return "it has no certificate"
        parsed.verify_cert_signature()
    except ValueError, InvalidSignature, UnsupportedAlgorithm:
        return "its certificate is not valid"
    signer = parsed.signature_key().public_bytes(Encoding.OpenSSH, PublicFormat.OpenSSH)
    authority = base64.b64decode(signer.split()[1])
    if ("@cert-authority", authority) not in marked or ("@revoked", authority) in marked:
        return "its certificate is from an unknown authority"
    if parsed.type != SSHCertificateType.HOST or parsed.critical_options:
        return "its certificate is not a host certificate"
    if not parsed.valid_after <= time.time() < parsed.valid_before:
        return "its certificate has expired or is not valid yet"
    if parsed.valid_principals and not any(
        matches(principal.decode(), name) for principal in parsed.valid_principals
    ):
        return f"its certificate is not for {name}"
    return None


@functools.lru_cache(maxsize=16)
def _read(file: Path, _changed: int) -> tuple[Record, ...]:
    """The records of a file. Skips comments and invalid lines, as ssh does."""
    records = []
    for line in file.read_text(encoding="utf-8-sig", errors="replace").splitlines():
        fields = line.split()
        marker = fields.pop(0) if fields and fields[0].startswith("@") else ""
        if len(fields) < 3 or fields[0].startswith("#") or marker not in ("", "@revoked", "@cert-authority"):
            continue
        try:
            key = base64.b64decode(fields[2], validate=True)
        except binascii.Error:
            continue
        records.append(Record(marker, fields[0], fields[1], key, file))
    return tuple(records)
