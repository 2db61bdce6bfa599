"""Whether uploads are in the cluster's object store, and how its clients reach it. Pure functions.

`bulkhead status` loads this module, so it must not import pydantic.
"""

import hashlib
import json
from collections.abc import Mapping, Sequence
from typing import Any

from bulkhead.config.footprint import Footprint

GROUP = "object_stores"
COPIES = 3
ARCHITECTURE = "x86_64"  # of the pinned build (role garage)
PORT = 3900  # on the load balancers
SIGNED_URL = "/_bulkhead/uploads/"  # also in templates/haproxy/public.cfg.j2
MIRROR = "/var/lib/bulkhead-uploads"


def stored_volume(media: Any, volumes: Any, bucket: Any, hosts: Sequence[str], suffix: str = "") -> str:
    """The id of the volume that the object store replaces, or "". An existing volume or bucket wins."""
    if bucket or not hosts or not isinstance(media, Mapping):
        return ""
    described = [volume for volume in volumes or () if isinstance(volume, Mapping)]
    existing = {volume.get("id") for volume in described if volume.get("state") != "retired"}
    id = media.get("volume") and Footprint.of_suffix(suffix).uploads_volume(str(media["volume"]))
    return "" if not id or id in existing else id


def needs_directory(media: Mapping[str, Any]) -> bool:
    """Whether the description, as written, has a field that only a file system can serve."""
    return any(map(media.get, ("needs_directory", "path", "directory", "internal_url", "internal_path")))


def access_key(password: str, suffix: str = "") -> dict[str, str]:
    """Garage accepts only hexadecimal keys. A new password gives a new id, so both work during a rotation."""
    id, secret = (hashlib.sha256(f"{part} {password}".encode()).hexdigest() for part in ("id", "secret"))
    bucket = {"bucket": Footprint.of_suffix(suffix).bucket} if suffix else {}
    return {"id": f"GK{id[:24]}", "secret": secret, **bucket}


def application_settings(key: Mapping[str, str], address: str, ca_file: str, url: str) -> dict[str, str]:
    """The variables that bulkhead_storage.py reads. `url`: where the files are published, if they are."""
    options = {
        "bucket_name": key.get("bucket", "uploads"),
        "region_name": "garage",
        "endpoint_url": f"https://{address}:{PORT}",
        "addressing_style": "path",
        "verify": ca_file,
        "access_key": key["id"],
        "secret_key": key["secret"],
        "signature_version": "s3v4",
        "querystring_auth": not url,
        "file_overwrite": False,
        "max_memory_size": 5_000_000,  # by default, opening a file loads all of it into memory
    }
    signed_url = SIGNED_URL.replace("uploads", str(options["bucket_name"]))
    return {"UPLOADS_S3_OPTIONS": json.dumps(options), "UPLOADS_URL": url or signed_url}


def mirror_volume(id: str, hosts: Sequence[str], key: Mapping[str, str]) -> dict[str, Any]:
    """The bucket's mirror, as a volume to back up. It is on the last host: the first have the backups."""
    return {
        "id": id,
        "state": "active",
        "filer": hosts[-1],
        **({"standby": hosts[-2]} if len(hosts) > 1 else {}),  # while the last is down
        "export": MIRROR + key.get("bucket", "").removeprefix("uploads"),
        "local": True,
        "key": dict(key),
    }
