"""A slot's disk: a file system in an image, which limits the preview's size and holds all of its data."""

from __future__ import annotations

import os
import shutil

from bulkhead.node.disks.budget import MEGABYTE, room_bytes
from bulkhead.node.errors import Refusal
from bulkhead.node.files import is_mounted
from bulkhead.node.preview.slots import STATE, Slot, settings
from bulkhead.node.processes import capture

DATABASE_USER = "bulkhead-preview-db"  # not the slot's, because the files keep rows that were scrubbed
FULL_BYTES = 32 * MEGABYTE


def require(*command: object) -> None:
    result = capture(list(map(str, command)))
    if result.returncode:
        raise Refusal(f"{command[0]} failed: {result.stderr.strip()}")


def mount(slot: Slot) -> None:
    """Creates the disk if the slot has none."""
    if is_mounted(slot.root):
        return
    if not slot.image.exists():
        _create_image(slot)
    slot.root.mkdir(parents=True, exist_ok=True)
    # With a record of the loop device, `umount` would try to detach it after the kernel has.
    require("mount", "--no-mtab", "--options=loop,nosuid,nodev,noatime,noinit_itable", slot.image, slot.root)
    shutil.chown(slot.root, "root", slot.user)
    slot.root.chmod(0o750)
    for directory in (slot.releases, slot.own / "etc", slot.own / "run"):
        directory.mkdir(parents=True, exist_ok=True)
    if not (slot.own / "tmp").exists():
        erase_data(slot)


def _create_image(slot: Slot) -> None:
    """Allocates all of it, so that a preview cannot grow into the reserve later."""
    megabytes, room = settings()["disk_megabytes"], room_bytes(STATE) // MEGABYTE
    if room < megabytes:
        raise Refusal(
            f"a preview needs {megabytes} MB of disk, and this host has {max(room, 0)} MB to spare; "
            "remove another preview, or lower previews.disk_megabytes"
        )
    partial = slot.image.with_suffix(".partial")
    partial.touch(0o600)
    require("fallocate", f"--length={megabytes}M", partial)
    # An inode for each block, because releases consist of small files.
    require("mkfs.ext4", "-q", "-F", "-i", 4096, "-E", "nodiscard,lazy_journal_init=1", partial)
    partial.rename(slot.image)


def erase_data(slot: Slot) -> None:
    """Empties everything that the preview's processes can write to."""
    owners = {"database": DATABASE_USER, **dict.fromkeys(("media", "writable", "tmp"), slot.user)}
    for name, owner in owners.items():
        directory = slot.own / name
        if directory.exists():
            shutil.rmtree(directory)
        directory.mkdir(mode=0o700)
        shutil.chown(directory, owner, owner)


def is_full(slot: Slot) -> bool:
    return shutil.disk_usage(slot.root).free < FULL_BYTES


def used_megabytes(slot: Slot) -> int:
    return shutil.disk_usage(slot.root).used // MEGABYTE if os.path.ismount(slot.root) else 0


def delete(slot: Slot) -> None:
    if is_mounted(slot.root):
        require("umount", "--lazy", slot.root)  # an operator's shell may be in it
    if slot.root.exists():
        slot.root.rmdir()
    for file in (slot.image, slot.image.with_suffix(".partial")):
        file.unlink(missing_ok=True)
