"""Functions of bulkhead/config/filers.py as filters for roles and group_vars."""

import json
from collections.abc import Iterable, Mapping
from typing import Any

from bulkhead.config import uploads
from bulkhead.config.backups import UploadsBucket
from bulkhead.config.filers import (
    mounted_otherwise,
    mounts_of,
    obstacle_to_moving,
    paired_units,
    pairs_of,
    path_of,
    threads_for,
    volumes_on,
)
from bulkhead.config.schema import plain
from bulkhead.config.shape import node_servers
from bulkhead.config.volume_backups import backed_up_on, logins, stores


def volume_mounts(volumes: Any, hostvars: Mapping[str, Mapping[str, Any]]) -> list[dict[str, Any]]:
    """`volumes | volume_mounts(hostvars)`."""
    described = plain(volumes)
    served = [volume["filer"] for volume in described if volume.get("filer")]
    filers = node_servers(dict.fromkeys(served), hostvars)
    return mounts_of(described, {filer["name"]: str(filer["address"]) for filer in filers})


def local_volume_paths(volumes: Any) -> list[str]:
    """`volumes | local_volume_paths`."""
    return [path_of(volume["id"]) for volume in plain(volumes) if volume.get("local")]


def storage_options(bucket: Any, keys: Any) -> str:
    """`uploads_s3 | storage_options([key, secret])`, as JSON."""
    return json.dumps(UploadsBucket.model_validate(plain(bucket)).storage_options(plain(keys)))


def filer_volumes(volumes: Any, filer: str, environment: str) -> list[dict[str, Any]]:
    """`volumes | filer_volumes(inventory_hostname, environment_name)`."""
    return volumes_on(plain(volumes), str(filer), str(environment))


def filer_pair(volumes: Any, filer: str, hostvars: Mapping[str, Mapping[str, Any]]) -> dict[str, Any]:
    """`volumes | filer_pair(inventory_hostname, hostvars)`. Empty for a single filer."""
    pair = pairs_of(plain(volumes)).get(str(filer))
    if pair is None or not all(host in hostvars for host in pair.hosts):  # preflight reports the latter
        return {}
    own, peer = node_servers([filer, pair.peer_of(filer)], hostvars)
    return {
        "address": pair.address,
        "node_address": str(own["address"]),
        "peer": str(peer["name"]),
        "peer_address": str(peer["address"]),
        "is_first": filer == pair.hosts[0],
    }


def pair_obstacle(links: Any, pair: Mapping[str, str]) -> str:
    """`(ip's output) | pair_obstacle(nfs_server_pair)`."""
    return obstacle_to_moving(plain(links), pair["node_address"], (pair["address"], pair["peer_address"]))


def live_mount_differences(mounted: Any, mounts: Any, options: Iterable[str]) -> list[str]:
    """`(findmnt's output).filesystems | live_mount_differences(mounts, options)`."""
    return mounted_otherwise(plain(mounted), plain(mounts), plain(options))


def volume_units(volumes: Any, template: str, ending: str = "") -> list[dict[str, Any]]:
    """The volumes' units as entries of bulkhead_files. The template gets `volume`."""
    return [
        {
            "path": f"/etc/systemd/system/{volume['unit']}{ending}",
            "template": str(template),
            "mode": "0644",
            "vars": {"volume": volume},
        }
        for volume in plain(volumes)
    ]


def volume_backups(
    volumes: Any, host: Any, clients: Any, key: Any, places: Any, uploads: Any
) -> list[dict[str, Any]]:
    """`volumes | volume_backups(inventory_hostname, clients, key, hosts | volume_stores(...), uploads)`."""
    return backed_up_on(plain(volumes), str(host), plain(clients), str(key), plain(places), str(uploads))


def volume_stores(hosts: Any, port: int, bucket: Any, keys: Any, environment: str) -> list[dict[str, Any]]:
    """`hosts | volume_stores(port, bucket, [key, secret], environment_name)`."""
    return stores(plain(hosts), port, plain(bucket), plain(keys), str(environment))


def volume_logins(volumes: Any, key: Any) -> str:
    """`volumes | volume_logins(key)`."""
    return logins(plain(volumes), str(key))


class FilterModule:
    def filters(self) -> dict[str, Any]:
        return {
            "stored_volume": uploads.stored_volume,
            "mirror_volume": uploads.mirror_volume,
            "object_store_key": uploads.access_key,
            "object_store_settings": uploads.application_settings,
            "filer_pair": filer_pair,
            "filer_volumes": filer_volumes,
            "pair_obstacle": pair_obstacle,
            "paired_units": paired_units,
            "local_volume_paths": local_volume_paths,
            "storage_options": storage_options,
            "volume_backups": volume_backups,
            "volume_logins": volume_logins,
            "volume_mounts": volume_mounts,
            "volume_stores": volume_stores,
            "volume_units": volume_units,
            "live_mount_differences": live_mount_differences,
            "nfs_threads": threads_for,
        }
