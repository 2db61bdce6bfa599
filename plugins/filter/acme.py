"""Filters for role acme."""

import base64
import hashlib
import json
from collections.abc import Callable
from typing import Any

from ansible.errors import AnsibleFilterError
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import load_pem_private_key


def acme_thumbprint(account_key: str) -> str:
    """The JWK thumbprint (RFC 7638) of an account key, with which HTTP-01 responses end. It is public."""
    try:
        key = load_pem_private_key(str(account_key).encode(), password=None)
    except ValueError, TypeError:
        key = None
    if not isinstance(key, ec.EllipticCurvePrivateKey) or key.curve.name != "secp256r1":
        raise AnsibleFilterError(
            "acme_account_key is not a P-256 key in PEM format (`bulkhead secrets` generates a missing one)"
        )
    point = key.public_key().public_numbers()
    jwk = {
        "crv": "P-256",
        "kty": "EC",
        "x": _encode(point.x.to_bytes(32)),
        "y": _encode(point.y.to_bytes(32)),
    }
    return _encode(hashlib.sha256(json.dumps(jwk, separators=(",", ":")).encode()).digest())


def _encode(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


class FilterModule:
    def filters(self) -> dict[str, Callable[..., Any]]:
        return {"acme_thumbprint": acme_thumbprint}
