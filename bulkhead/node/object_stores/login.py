"""Logs in to the object store as the application, with a request that AWS's Signature Version 4 signs."""

from __future__ import annotations

import hashlib
import hmac
import json
import socket
import time
from typing import Any
from urllib.parse import urlsplit

from bulkhead.node.probes.logins import connect, refusal


def uploads_login(settings: dict[str, Any]) -> str | None:
    return refusal(_log_in, settings)


def _log_in(environment: dict[str, str]) -> str | None:
    if "UPLOADS_URL" not in environment:
        return None  # the application does not use the object store
    options = json.loads(environment["UPLOADS_S3_OPTIONS"])
    url = urlsplit(options["endpoint_url"])
    with connect(url.hostname, url.port, options["verify"]) as server:
        status = bucket_status(server, options["access_key"], options["secret_key"], options["bucket_name"])
    return {"403": "the key is refused", "404": "the bucket does not exist"}.get(status)


def bucket_status(server: socket.socket, id: str, secret: str, bucket: str = "uploads") -> str:
    """The HTTP status of a HEAD request for the bucket."""
    now, payload = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime()), hashlib.sha256().hexdigest()
    scope, names = f"{now[:8]}/garage/s3/aws4_request", "host;x-amz-content-sha256;x-amz-date"
    headers = ["host:garage", f"x-amz-content-sha256:{payload}", f"x-amz-date:{now}"]
    request = "\n".join(["HEAD", f"/{bucket}", "", *headers, "", names, payload])
    message = "\n".join(["AWS4-HMAC-SHA256", now, scope, hashlib.sha256(request.encode()).hexdigest()])
    signature = f"AWS4{secret}".encode()
    for part in (*scope.split("/"), message):
        signature = hmac.digest(signature, part.encode(), "sha256")
    fields = f"Credential={id}/{scope},SignedHeaders={names},Signature={signature.hex()}"
    lines = [f"HEAD /{bucket} HTTP/1.1", *headers, f"authorization:AWS4-HMAC-SHA256 {fields}", "", ""]
    server.sendall("\r\n".join(lines).encode())
    return server.recv(1000).decode(errors="replace").partition(" ")[2][:3]
