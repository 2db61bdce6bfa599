"""TLS between hosts, and the dates of a certificate."""

from __future__ import annotations

import ssl

from bulkhead.node.files import PKI
from bulkhead.node.processes import capture


def client_context(
    ca_file: str = PKI + "ca.crt", identity: tuple[str, str] | None = (PKI + "node.crt", PKI + "node.key")
) -> ssl.SSLContext:
    """Trusts only that CA. `identity`: the client's certificate and key."""
    context = ssl.create_default_context(cafile=ca_file)
    # An operator's CA may lack extensions that Python's strict mode requires. HAProxy accepts it too.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    if identity:
        context.load_cert_chain(*identity)
    return context


def validity(certificate: str) -> tuple[int, int]:
    """The start and the expiry of a certificate in PEM format, as Unix timestamps."""
    command = ["openssl", "x509", "-noout", "-startdate", "-enddate"]
    lines = capture(command, input=certificate, check=True).stdout.splitlines()
    start, expiry = (ssl.cert_time_to_seconds(line.partition("=")[2]) for line in lines)
    return start, expiry
