"""Logs in to the object store as the application."""

from __future__ import annotations

import json
from typing import Any

from bulkhead.node.probes.logins import TIMEOUT_SECONDS, refusal
from bulkhead.node.processes import capture

_UNTRUSTED = 60  # curl's exit code


def uploads_login(settings: dict[str, Any]) -> str | None:
    return refusal(_log_in, settings)


def _log_in(environment: dict[str, str]) -> str | None:
    if "UPLOADS_URL" not in environment:
        return None  # the application does not use the object store
    options = json.loads(environment["UPLOADS_S3_OPTIONS"])
    url = f"{options['endpoint_url']}/{options['bucket_name']}"
    return bucket_refusal(url, options["access_key"], options["secret_key"], "--cacert", options["verify"])


def bucket_refusal(
    url: str, key: str, secret: str, *options: str, seconds: float = TIMEOUT_SECONDS
) -> str | None:
    """Why the key cannot use the bucket at the URL. Raises OSError if the store does not serve."""
    command = [
        *("curl", "--disable", "--silent", "--show-error", "--noproxy", "*", "--max-time", str(seconds)),
        *("--aws-sigv4", "aws:amz:garage:s3", "--config", "-", *options),
        *("--head", "--output", "/dev/null", "--write-out", "%{http_code}", "--globoff", url),
    ]
    result = capture(command, input=f"user = {json.dumps(f'{key}:{secret}')}\n")
    if result.returncode == _UNTRUSTED:
        return f"certificate: {result.stderr.splitlines()[0].rpartition(': ')[2]}"
    if result.stdout not in ("200", "403", "404"):
        raise ConnectionError(result.stderr.strip() or f"status {result.stdout}")
    return {"403": "the key is refused", "404": "the bucket does not exist"}.get(result.stdout)
