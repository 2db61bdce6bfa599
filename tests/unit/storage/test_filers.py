"""The volume settings that filers and clients receive."""

import importlib.util
import subprocess
from pathlib import Path

import pytest

from bulkhead.config.filers import (
    file_system_id,
    mounted_otherwise,
    mounts_of,
    path_of,
    threads_for,
    unit_of,
    volumes_on,
)

VOLUMES = [
    {
        "id": "volume1",
        "filer": "nfs1",
        "device": "/dev/vdb",
        "export": "/srv/exports/volume1",
        "state": "active",
    },
    {
        "id": "volume2",
        "filer": "nfs2",
        "device": "/dev/vdb",
        "export": "/srv/exports/volume2",
        "state": "retired",
    },
    {"id": "volume3", "state": "active"},  # no filer: its provider also mounts it
]
OPTIONS = ["hard", "lookupcache=pos"]
MOUNTS = mounts_of(VOLUMES, {"nfs1": "192.0.2.71", "nfs2": "192.0.2.72"})


def live(**changed: str) -> dict[str, str]:
    return {
        "target": "/srv/volumes/volume1",
        "source": "192.0.2.71:/srv/exports/volume1",
        "options": "rw,hard,lookupcache=pos,sec=sys",
        **changed,
    }


@pytest.mark.parametrize(
    ("path", "unit"),
    [
        ("/srv/volumes/volume1", "srv-volumes-volume1"),
        ("/srv/my-volume", "srv-my\\x2dvolume"),
        ("/", "-"),
        ("/.hidden/é x", "\\x2ehidden-\\xc3\\xa9\\x20x"),
    ],
)
def test_unit_name_matches_systemd_escape(path: str, unit: str) -> None:
    assert unit_of(path) == unit
    assert subprocess.check_output(["systemd-escape", "--path", path], text=True).strip() == unit


def test_a_filer_has_its_own_volumes_only() -> None:
    (volume,) = volumes_on(VOLUMES, "nfs1", "lab")
    assert volume["unit"] == "srv-exports-volume1.mount"
    assert volume["uuid"] == file_system_id("lab", "volume1")


def test_a_file_system_belongs_to_one_volume_of_one_environment() -> None:
    assert len({file_system_id(name, volume) for name in ("lab", "production") for volume in ("a", "b")}) == 4


def test_client_gets_all_volumes_with_their_states() -> None:
    assert [(mount["source"], mount["path"], mount["state"]) for mount in MOUNTS] == [
        ("192.0.2.71:/srv/exports/volume1", path_of("volume1"), "active"),
        ("192.0.2.72:/srv/exports/volume2", path_of("volume2"), "retired"),
    ]


def test_thread_count_grows_with_memory_up_to_a_limit() -> None:
    assert [threads_for(megabytes) for megabytes in (64, 320, 1024, 65536)] == [8, 32, 102, 256]


def test_matching_mount_has_no_differences() -> None:
    assert mounted_otherwise([live()], MOUNTS, OPTIONS) == []
    assert mounted_otherwise([], MOUNTS, OPTIONS) == []


@pytest.mark.parametrize(
    ("changed", "message"),
    [
        (
            {"source": "192.0.2.79:/srv/exports/volume1"},
            "volume1 is mounted from 192.0.2.79:/srv/exports/volume1, "
            "not from 192.0.2.71:/srv/exports/volume1",
        ),
        ({"options": "rw,soft"}, "volume1 is mounted without hard, lookupcache=pos"),
    ],
)
def test_mount_differences_are_reported(changed: dict[str, str], message: str) -> None:
    assert mounted_otherwise([live(**changed)], MOUNTS, OPTIONS) == [message]


def test_clients_mount_from_a_filers_address_inside_the_cluster() -> None:
    plugin = Path(__file__).resolve().parents[3] / "plugins/filter/volumes.py"
    spec = importlib.util.spec_from_file_location("volumes_filters", plugin)
    assert spec
    assert spec.loader
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    hostvars = {
        "nfs1": {"ansible_host": "203.0.113.71", "node_address": "192.0.2.71"},
        "nfs2": {"ansible_host": "192.0.2.72"},
    }
    assert module.volume_mounts(VOLUMES, hostvars) == MOUNTS
