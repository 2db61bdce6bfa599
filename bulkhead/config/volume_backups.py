"""Which host backs up a volume, and where to. Pure functions."""

import base64
import hashlib
import hmac
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from bulkhead.config.filers import path_of

DIRECTORY = "volumes"  # beside the databases' backups


def hosts_of(volumes: Iterable[Mapping[str, Any]], clients: Sequence[str]) -> dict[str, str]:
    """The host that backs up each volume: its filer, which has the files on a local disk, or the first
    client."""
    hosts = {}
    for volume in volumes:
        host = volume.get("filer") or next(iter(clients), None)
        if host and volume["state"] != "retired":
            hosts[volume["id"]] = str(host)
    return hosts


def derived(key: str, volume: str, purpose: str) -> str:
    """A secret derived from the database backup key, so that operators keep only one."""
    return hmac.new(key.encode(), f"{purpose} of volume {volume}".encode(), hashlib.sha256).hexdigest()


def logins(volumes: Iterable[Mapping[str, Any]], key: str) -> str:
    """Who may use a host's backups, in the format of htpasswd. The passwords are long and random."""
    lines = []
    for volume in volumes:
        digest = hashlib.sha1(derived(key, volume["id"], "login").encode(), usedforsecurity=False).digest()
        lines.append(f"{volume['id']}:{{SHA}}{base64.b64encode(digest).decode()}\n")
    return "".join(lines)


def backed_up_on(
    volumes: Iterable[Mapping[str, Any]],
    host: str,
    clients: Sequence[str],
    key: str,
    stores: Sequence[Mapping[str, Any]],
    uploads: str = "",
) -> list[dict[str, Any]]:
    """The volumes that this host backs up, as bulkhead/node/volume_backup/settings.py reads them. `uploads`
    is the id of the volume that has them."""
    all_volumes = list(volumes)
    hosts = hosts_of(all_volumes, clients)
    return [
        {
            "id": volume["id"],
            "path": volume.get("export") or path_of(volume["id"]),
            **({"local": True} if volume.get("local") else {}),
            **({"key": volume["key"]} if "key" in volume else {}),
            **({"standby_for": volume["address"]} if volume.get("standby") == host else {}),
            **({"paired": True} if volume.get("peer") else {}),
            **({"hourly": True} if "key" in volume or volume["id"] == uploads else {}),
            "password": derived(key, volume["id"], "backups"),
            "stores": [_store(store, volume["id"], key) for store in stores],
        }
        for volume in all_volumes
        if volume["id"] in hosts and host in (hosts[volume["id"]], volume.get("standby"), volume.get("peer"))
    ]


def _store(store: Mapping[str, Any], volume: str, key: str) -> dict[str, Any]:
    is_host = store["location"].startswith("rest:")
    login = {"RESTIC_REST_USERNAME": volume, "RESTIC_REST_PASSWORD": derived(key, volume, "login")}
    return {
        "name": store["name"],
        "location": f"{store['location']}/{volume}/" if is_host else f"{store['location']}/{volume}",
        "environment": {**store.get("environment", {}), **(login if is_host else {})},
        "options": list(store.get("options", ())),
        **({"space_password": derived(key, "_disk", "login")} if is_host else {}),
    }


def stores(
    hosts: Iterable[Mapping[str, str]],
    port: int,
    bucket: Mapping[str, Any],
    keys: Sequence[str],
    environment: str,
) -> list[dict[str, Any]]:
    """The database backups' locations, as restic names them. `keys`: the bucket's two, or none."""
    if not bucket:
        return [
            {"name": host["name"], "location": f"rest:https://{host['address']}:{port}"} for host in hosts
        ]
    endpoint = bucket.get("endpoint") or f"s3.{bucket['region']}.amazonaws.com"
    path = (bucket.get("path") or "/bulkhead").strip("/")
    location = "/".join(part for part in (bucket["bucket"], path, DIRECTORY, environment) if part)
    access = {"AWS_ACCESS_KEY_ID": keys[0], "AWS_SECRET_ACCESS_KEY": keys[1]} if all(keys) else {}
    return [
        {
            "name": bucket["bucket"],
            "location": f"s3:https://{endpoint}:{bucket.get('port') or 443}/{location}",
            "environment": access,
            # S3-compatible services rarely support virtual-hosted bucket names.
            "options": [
                f"s3.region={bucket['region']}",
                *(["s3.bucket-lookup=path"] if bucket.get("endpoint") else []),
            ],
        }
    ]
