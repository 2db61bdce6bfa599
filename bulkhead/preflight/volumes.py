"""Rules between volumes, what uses them, filers and the kernels of lab hosts."""

import ipaddress
from collections.abc import Iterator
from pathlib import PurePosixPath

from bulkhead.config.problem import Problem, listed
from bulkhead.preflight.cluster import Cluster

OWN = "own"


def check(cluster: Cluster) -> list[Problem]:
    rules = (
        _outside_the_lab,
        _storage_command,
        _uploads,
        _local,
        _writable,
        _unique,
        _nested,
        _public,
        _without_nfs,
    )
    return [problem for rule in rules for problem in rule(cluster)]


def _storage_command(cluster: Cluster) -> Iterator[Problem]:
    """Volumes of repositories need application.storage, which reports where each repository is."""
    if cluster.application is None or cluster.application.storage is not None:
        return
    media = cluster.application.media
    if any(volume.id != (media and media.volume) for volume in cluster.volumes.values()):
        yield Problem(
            cluster.within("volumes"),
            "there are volumes, but application.storage is not set",
            "storage",
            "Set it, for example to [python, manage.py, storage].",
        )


def _uploads(cluster: Cluster) -> Iterator[Problem]:
    """Uploads have a mounted volume, and URLs that do not overlap those of static files."""
    application = cluster.application
    media = application and application.media
    if not application or not media:
        return
    mounted = [volume.id for volume in cluster.volumes.values() if volume.state != "retired"]
    # Without a volume, code that bypasses the bucket fails, instead of writing to a single host.
    has_bucket = cluster.variable("uploads_s3") or cluster.group("object_stores")
    needs_volume = not (has_bucket or media.optional) or media.internal_path
    if media.volume is not None and media.volume not in mounted and needs_volume:
        yield Problem(
            cluster.at("media", "volume"),
            f"the volume {media.volume} does not exist or is retired",
            media.volume,
            f"Use one of the environment's volumes ({listed(mounted)}), or add this one to `volumes`.",
        )
    static = application.static
    if static and media.url and (static.url.startswith(media.url) or media.url.startswith(static.url)):
        yield Problem(
            cluster.at("media", "url"),
            f"{media.url} and the URL of static files, {static.url}, overlap",
            media.url,
            "Change MEDIA_URL or STATIC_URL, and this field.",
        )


def _local(cluster: Cluster) -> Iterator[Problem]:
    """Several hosts would each have a part of a local volume's files."""
    hosts = sorted({*cluster.group("app_servers"), *cluster.group("workers")})
    for index, volume in cluster.volumes.items():
        if volume.local and volume.state != "retired" and len(hosts) > 1:
            yield Problem(
                cluster.within("volumes", index),
                f"the volume {volume.id} is on one host's disk, but {listed(hosts)} run the application",
                volume.id,
                "First move its files to the object store (docs/files.md), a bucket or a shared mount.",
            )


def _writable(cluster: Cluster) -> Iterator[Problem]:
    """A directory that becomes a link has neither the static files nor another such directory in it."""
    application = cluster.application
    if application is None:
        return
    static = [application.static.directory] if application.static else []
    for outer in application.links:
        for inner in [*(link for link in application.links if link != outer), *static]:
            if PurePosixPath(inner).is_relative_to(outer):
                yield Problem(
                    cluster.at("writable"),
                    f"{inner} is inside {outer}, which is a link in each release",
                    outer,
                    "Use separate directories for writable files, uploads and static files.",
                )


def _unique(cluster: Cluster) -> Iterator[Problem]:
    """Each volume has an existing filer, and its own id, device and export."""
    filers = cluster.group("filers")
    seen: dict[tuple[str, ...], str] = {}
    for index, volume in cluster.volumes.items():
        unique: dict[str, tuple[str, ...]] = {"id": (volume.id,)}
        if volume.filer is not None:
            unique |= {
                "device": (volume.filer, str(volume.device)),
                "export": (volume.filer, str(volume.export)),
            }
            if volume.filer not in filers:
                yield Problem(
                    cluster.within("volumes", index, "filer"),
                    f"the filer {volume.filer} of {volume.id} is not in the group "
                    f"{cluster.group_name('filers')}",
                    volume.filer,
                    f"Use a host of that group: {listed(filers)}.",
                )
        for field, values in unique.items():
            key = (field, *values)
            if key in seen:
                yield Problem(
                    cluster.within("volumes", index, field),
                    f"two volumes have the {field} {key[-1]}"
                    + (f" on {volume.filer}: {seen[key]} and {volume.id}" if field != "id" else ""),
                    key[-1],
                    f"Give each volume its own {field}.",
                )
            seen.setdefault(key, volume.id)


def _nested(cluster: Cluster) -> Iterator[Problem]:
    """A volume inside another one would disappear with it, and be exported through it."""
    served = {index: volume for index, volume in cluster.volumes.items() if volume.filer is not None}
    for index, inner in served.items():
        for outer in served.values():
            within = PurePosixPath(str(outer.export)) in PurePosixPath(str(inner.export)).parents
            if inner.filer == outer.filer and within:
                yield Problem(
                    cluster.within("volumes", index, "export"),
                    f"the export {inner.export} of {inner.id} is inside {outer.export} of {outer.id} "
                    f"on {inner.filer}",
                    str(inner.export),
                    "Give each volume its own directory, outside the others.",
                )


def _public(cluster: Cluster) -> Iterator[Problem]:
    """NFS has no encryption here, and a filer trusts the addresses and user IDs of its clients."""
    filers = [
        host
        for volume in cluster.volumes.values()
        for host in (volume.filer, volume.peer)
        if host and (volume.state != "retired" or volume.peer)
    ]
    hosts = dict.fromkeys([*filers, *cluster.group("app_servers"), *cluster.group("workers")])
    addresses = {host: cluster.hosts[host].get("node_address") for host in hosts if host in cluster.hosts}
    public = [f"{host} ({address})" for host, address in addresses.items() if _is_public(address)]
    if filers and public and len(hosts) > 1 and cluster.variable("nfs_allow_public_addresses") is not True:
        traffic = "NFS and DRBD are" if any(volume.peer for volume in cluster.volumes.values()) else "NFS is"
        yield Problem(
            cluster.within("volumes"),
            f"{traffic} not encrypted, and would use the public address of {listed(public)}",
            public[0],
            "Set node_address to addresses of a private network, or keep the files in a bucket. If only your "
            "hosts are on this network, set `nfs_allow_public_addresses: true`.",
        )


def _is_public(address: object) -> bool:
    try:
        return ipaddress.ip_address(str(address)).is_global
    except ValueError:
        return False  # preflight/addresses.py reports it


def _outside_the_lab(cluster: Cluster) -> Iterator[Problem]:
    if cluster.variable("lab_name") is not None:
        return
    for host, variables in cluster.hosts.items():
        if variables.get("lab_kernel") == OWN:
            yield Problem(
                cluster.where(f"hosts.{host}.lab_kernel", OWN),
                f"lab_kernel is own on {host}, but this environment is not a lab",
                OWN,
                "Remove it: it is for lab hosts only.",
            )


def _without_nfs(cluster: Cluster) -> Iterator[Problem]:
    """A container shares its machine's kernel, which neither exports nor mounts NFS for it."""
    served = [volume for volume in cluster.volumes.values() if volume.filer is not None]
    if cluster.variable("lab_name") is None or not served:
        return
    hosts = [*cluster.hosts_with("nfs_server"), *cluster.hosts_with("nfs_client")]
    lacking = [host for host in dict.fromkeys(hosts) if cluster.hosts[host].get("lab_kernel") != OWN]
    if lacking:
        yield Problem(
            f"lab_kernel on {listed(lacking)}",
            f"{listed(lacking)} cannot export or mount volumes: containers share the machine's kernel",
            "shared",
            "Set `lab_kernel: own` for filers, application servers and workers.",
        )
