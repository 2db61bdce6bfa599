"""Derives the settings of filers and their clients from the description of volumes. Pure functions."""

import ipaddress
import uuid
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any

# Clients mount every volume here, by id.
DIRECTORY = "/srv/volumes"

# Each thread handles one request and may buffer 1 MB of it. Ten times that leaves the page cache the rest.
MEGABYTES_PER_THREAD = 10
LEAST_THREADS = 8
MOST_THREADS = 256

PAIR_UNITS = ("filer-watch.service", "filer-drbd.service")


@dataclass(frozen=True)
class Pair:
    """Two filers that replicate a volume."""

    volume: str
    hosts: tuple[str, str]  # the first starts as the primary
    address: str
    is_retired: bool = False

    def peer_of(self, host: str) -> str:
        return self.hosts[host == self.hosts[0]]


def pairs_of(volumes: Iterable[Any] | None) -> dict[str, Pair]:
    """The pair of each filer that is in one."""
    pairs = (
        Pair(
            volume["id"],
            (volume["filer"], volume["peer"]),
            volume["address"],
            volume.get("state") == "retired",
        )
        for volume in volumes or ()
        if isinstance(volume, Mapping) and all(map(volume.get, ("id", "filer", "peer", "address")))
    )
    return {host: pair for pair in pairs for host in pair.hosts}


def paired_units(units: Iterable[str]) -> list[str]:
    """The units that must run on a filer of a pair. Its NFS server runs only while it is the primary."""
    return [*(unit for unit in units if unit != "nfs-server.service"), *PAIR_UNITS]


def obstacle_to_moving(links: Iterable[Mapping[str, Any]], own: str, others: Iterable[str]) -> str:
    """Why a host with the address `own` does not reach the others by ARP; empty if it does. `links` is from
    `ip -json address`."""
    for link in links:
        for entry in link.get("addr_info", ()):
            if entry.get("local") != own:
                continue
            if "NOARP" in link["flags"] or "BROADCAST" not in link["flags"]:
                return f"{link['ifname']} does not use ARP"
            network = ipaddress.ip_network(f"{own}/{entry['prefixlen']}", strict=False)
            outside = [address for address in others if ipaddress.ip_address(address) not in network]
            return f"{outside[0]} is outside {network}, the network of {link['ifname']}" if outside else ""
    return f"no interface has its node_address, {own}"


def path_of(volume_id: str) -> str:
    """The volume's mount point on a client."""
    return f"{DIRECTORY}/{volume_id}"


def file_system_id(environment: str, volume_id: str) -> str:
    """The UUID of the volume's file system. It stays the same on any disk and filer, because it is part of
    the file handles that clients hold."""
    return str(uuid.uuid5(uuid.NAMESPACE_OID, f"bulkhead volume {environment} {volume_id}"))


def unit_of(path: str) -> str:
    """The name of a path's mount unit, without the suffix: `systemd-escape --path`."""
    parts = [part for part in path.split("/") if part]
    if not parts:
        return "-"
    text = "-".join(_escaped(part) for part in parts)
    return f"\\x2e{text[1:]}" if text.startswith(".") else text


def _escaped(part: str) -> str:
    plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789:_."
    return "".join(
        letter if letter in plain else "".join(f"\\x{byte:02x}" for byte in letter.encode())
        for letter in part
    )


def threads_for(memory_megabytes: int) -> int:
    """Threads of a filer's NFS server, from its memory."""
    return min(MOST_THREADS, max(LEAST_THREADS, int(memory_megabytes) // MEGABYTES_PER_THREAD))


def volumes_on(volumes: Iterable[Mapping[str, Any]], filer: str, environment: str) -> list[dict[str, Any]]:
    """A filer's volumes, each with the UUID and the unit of its file system."""
    return [
        {
            **{name: volume[name] for name in ("id", "export", "state")},
            "device": (filer == volume.get("peer") and volume.get("peer_device")) or volume["device"],
            "uuid": file_system_id(environment, volume["id"]),
            "unit": unit_of(volume["export"]) + ".mount",
        }
        for volume in volumes
        if filer in (volume.get("filer"), volume.get("peer"))
    ]


def mounts_of(volumes: Iterable[Mapping[str, Any]], addresses: Mapping[str, str]) -> list[dict[str, Any]]:
    """A client's mounts, with `addresses` of the filers. Includes retired volumes, so that they are
    unmounted, but not volumes without a filer, which the operator mounts."""
    return [
        {
            "id": volume["id"],
            "source": f"{volume.get('address') or addresses[volume['filer']]}:{volume['export']}",
            "path": path_of(volume["id"]),
            "unit": unit_of(path_of(volume["id"])),
            "state": volume["state"],
        }
        for volume in volumes
        if volume.get("filer")
    ]


def mounted_otherwise(
    mounted: Iterable[Mapping[str, Any]], mounts: Iterable[Mapping[str, Any]], options: Iterable[str]
) -> list[str]:
    """Differences between live mounts and the description, as sentences. `mounted` is from findmnt; every
    mount must have `options`."""
    live = {mount["target"]: mount for mount in mounted}
    required = set(options)
    differences = []
    for mount in mounts:
        actual = live.get(mount["path"])
        if actual is None:
            continue
        if actual["source"] != mount["source"]:
            differences.append(
                f"{mount['id']} is mounted from {actual['source']}, not from {mount['source']}"
            )
        lacking = sorted(required - set(actual["options"].split(",")))
        if lacking:
            differences.append(f"{mount['id']} is mounted without {', '.join(lacking)}")
    return differences
