"""Ansible module: creates a volume's file system, only on an empty device.

A device with this volume's file system is left unchanged. Any other content is reported and refused. That
includes data in an unknown format, because somebody may need it.
"""

from __future__ import annotations

import os
import stat
import struct
from typing import Any

from ansible.module_utils.basic import AnsibleModule

OPTIONS: dict[str, Any] = {
    "id": {"type": "str", "required": True},
    "device": {"type": "path", "required": True},
    "uuid": {"type": "str", "required": True},
    "owner": {"type": "int", "required": True},  # user and group of the root directory, by number
    "replicated": {"type": "bool", "default": False},  # the disk below DRBD: only checked
}

MEBIBYTE = 1 << 20
# Where file systems, databases and partition tables keep their headers and backup headers.
FIRST_BYTES = 16 * MEBIBYTE
LAST_BYTES = MEBIBYTE
NOTHING_FOUND = 2  # blkid(8)
BLOCK = 4096
MAX_INODES = 2**32 - 1
# In the last block of DRBD's metadata, after a clean and an unclean stop.
DRBD_MAGICS, DRBD_MAGIC_OFFSET = (b"\x83\x74\x02\x6b", b"\x83\x74\x02\x6c"), 60


class Refused(Exception):
    """Nothing was written. The message is one line."""


def signature(module: AnsibleModule, device: str) -> dict[str, str]:
    """The fields that blkid reports for the device. Empty if it finds no signature."""
    code, out, err = module.run_command(["blkid", "--probe", "--output", "export", device])
    if code == NOTHING_FOUND:
        return {}
    if code != 0:
        raise Refused(f"{device} has more than one kind of content ({(err or out).strip()})")
    return dict(line.split("=", 1) for line in out.splitlines() if "=" in line)


def first_byte_written(device: str) -> int | None:
    """The offset of the first non-zero byte near the start or end of the device, or None."""
    with open(device, "rb", buffering=0) as file:
        size = file.seek(0, os.SEEK_END)
        for start, end in ((0, min(FIRST_BYTES, size)), (max(0, size - LAST_BYTES), size)):
            file.seek(start)
            offset = start
            while offset < end:
                chunk = file.read(min(MEBIBYTE, end - offset))
                if not chunk:
                    break
                if chunk.strip(b"\0"):
                    return offset + len(chunk) - len(chunk.lstrip(b"\0"))
                offset += len(chunk)
    return None


def make_command(device: str, size: int, *options: str) -> list[str]:
    """mkfs.ext4 with an inode for each block, since a push to a repository is a few files of one block each.

    With the defaults such files use up the inodes when a quarter of the disk is used. A file system cannot
    get more of them later.
    """
    bytes_per_inode = BLOCK
    while size // bytes_per_inode > MAX_INODES:
        bytes_per_inode *= 2
    return ["mkfs.ext4", "-q", "-b", str(BLOCK), "-i", str(bytes_per_inode), *options, device]


def refuse_if_used(device: str) -> None:
    """Refuses a device that the kernel holds: a mounted file system, swap or a member of an array."""
    try:
        os.close(os.open(device, os.O_RDONLY | os.O_EXCL))
    except OSError as error:
        raise Refused(f"{device} is in use ({error.strerror}): check `lsblk {device}`") from None


def _is_replica(device: str, fields: dict[str, str]) -> bool:
    """blkid finds DRBD's metadata only at the end. On an enlarged disk, it still follows the file system."""
    if fields.get("TYPE") != "ext4":
        return fields.get("TYPE") == "drbd"
    with open(device, "rb", buffering=0) as file:
        superblock = os.pread(file.fileno(), 1024, 1024)
        low, shift, high = (struct.unpack_from("<I", superblock, offset)[0] for offset in (4, 24, 336))
        end = (high << 32 | low) * (1024 << shift) // BLOCK * BLOCK
        # Its bitmap has a bit for each block, and mkfs can leave a few MB unused.
        offsets = range(end, end + end // (8 * BLOCK) + FIRST_BYTES, BLOCK)
        return any(
            os.pread(file.fileno(), 4, offset + DRBD_MAGIC_OFFSET) in DRBD_MAGICS for offset in offsets
        )


def has_file_system(module: AnsibleModule, device: str, uuid: str) -> bool:
    """Whether the volume's file system already exists. Raises Refused if the device has other content."""
    fields = signature(module, device)
    if _is_replica(device, fields):
        raise Refused(f"{device} belongs to a pair of filers. Set the volume's `peer` and `address`")
    if fields.get("TYPE") == "ext4" and fields.get("UUID") == uuid:
        return True
    if fields:
        names = [name for name in ("TYPE", "PTTYPE", "LABEL", "UUID") if name in fields]
        description = ", ".join(f"{name.lower()} {fields[name]}" for name in names) or "it has a signature"
        raise Refused(
            f"{device} is not empty: {description}. "
            "A disk's name can change at boot, so first check that it is the right one in /dev/disk/by-id. "
            f"If it is this volume's data, run `tune2fs -U {uuid} {device}`. "
            f"To erase it, run `wipefs --all {device}`"
        )
    refuse_if_used(device)
    offset = first_byte_written(device)
    if offset is not None:
        raise Refused(
            f"{device} is not empty: there is data at byte {offset}, of a kind that blkid does not know. "
            f"To erase it, run `blkdiscard --zeroout {device}`"
        )
    return False


def _has_replica(module: AnsibleModule, device: str, uuid: str) -> bool:
    """Whether the device belongs to DRBD. Raises Refused if it has other content."""
    if _is_replica(device, signature(module, device)):
        return True
    if has_file_system(module, device, uuid):
        raise Refused(
            f"{device} has the volume of a single filer, which cannot become a pair. Remove `peer` and "
            "`address`, add a new volume for the pair, and run `bulkhead volumes.evacuate`"
        )
    return False


def prepare(module: AnsibleModule) -> bool:
    """Returns whether the device was empty. Creates the file system then, unless DRBD will use it."""
    parameters = module.params
    device = parameters["device"]
    try:
        is_disk = stat.S_ISBLK(os.stat(device).st_mode)
    except OSError as error:
        raise Refused(f"there is no device {device} ({error.strerror}): check `lsblk`") from None
    if not is_disk:
        raise Refused(f"{device} is not a block device")
    if parameters["replicated"]:
        return not _has_replica(module, device, parameters["uuid"])
    if has_file_system(module, device, parameters["uuid"]):
        return False
    if not module.check_mode:
        owner = f"{parameters['owner']}:{parameters['owner']}"
        with open(device, "rb") as file:
            size = file.seek(0, os.SEEK_END)
        named = ["-U", parameters["uuid"], "-L", parameters["id"][:16]]
        owned = ["-E", f"root_owner={owner},root_perms=0750"]
        module.run_command(make_command(device, size, *named, *owned), check_rc=True)
    return True


def main() -> None:
    module = AnsibleModule(argument_spec=OPTIONS, supports_check_mode=True)
    try:
        changed = prepare(module)
    except Refused as refused:
        module.fail_json(msg=f"volume {module.params['id']}: {refused}. Nothing was written.")
    module.exit_json(changed=changed)


if __name__ == "__main__":
    main()
