"""Ansible module: creates a volume's file system, only on an empty device.

A device with this volume's file system is left alone. Any other content is reported and refused. That
includes data in an unknown format, because somebody may need it.
"""

from __future__ import annotations

import os
import stat
from typing import Any

from ansible.module_utils.basic import AnsibleModule

OPTIONS: dict[str, Any] = {
    "id": {"type": "str", "required": True},
    "device": {"type": "path", "required": True},
    "uuid": {"type": "str", "required": True},
    "owner": {"type": "int", "required": True},  # user and group of the root directory, by number
}

MEBIBYTE = 1 << 20
# Where file systems, databases and partition tables keep their headers and backup headers.
FIRST_BYTES = 16 * MEBIBYTE
LAST_BYTES = MEBIBYTE
NOTHING_FOUND = 2  # blkid(8)
BLOCK = 4096
MOST_INODES = 2**32 - 1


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
        for begin, end in ((0, min(FIRST_BYTES, size)), (max(0, size - LAST_BYTES), size)):
            file.seek(begin)
            place = begin
            while place < end:
                part = file.read(min(MEBIBYTE, end - place))
                if not part:
                    break
                if part.strip(b"\0"):
                    return place + len(part) - len(part.lstrip(b"\0"))
                place += len(part)
    return None


def make_command(device: str, size: int, *options: str) -> list[str]:
    """mkfs.ext4 with an inode for each block, since a push to a repository is a few files of one block each.

    With the defaults such files use up the inodes when a quarter of the disk is used. A file system cannot
    get more of them later.
    """
    bytes_per_inode = BLOCK
    while size // bytes_per_inode > MOST_INODES:
        bytes_per_inode *= 2
    return ["mkfs.ext4", "-q", "-b", str(BLOCK), "-i", str(bytes_per_inode), *options, device]


def refuse_if_used(device: str) -> None:
    """Refuses a device that the kernel holds: a mounted file system, swap or a member of an array."""
    try:
        os.close(os.open(device, os.O_RDONLY | os.O_EXCL))
    except OSError as error:
        raise Refused(f"{device} is in use ({error.strerror}): look at lsblk {device}") from None


def is_made(module: AnsibleModule, device: str, uuid: str) -> bool:
    """Whether the volume's file system is there already; raises Refused when anything else is."""
    found = signature(module, device)
    if found.get("TYPE") == "ext4" and found.get("UUID") == uuid:
        return True
    if found:
        names = [name for name in ("TYPE", "PTTYPE", "LABEL", "UUID") if name in found]
        said = ", ".join(f"{name.lower()} {found[name]}" for name in names) or "it has a signature"
        raise Refused(
            f"{device} is not empty: {said}. If it is this volume's data, type: tune2fs -U {uuid} {device}. "
            f"To erase it, type: wipefs --all {device}"
        )
    refuse_if_used(device)
    place = first_byte_written(device)
    if place is not None:
        raise Refused(
            f"{device} is not empty: there is data at byte {place}, of a kind that blkid does not know. "
            f"To erase it, type: blkdiscard --zeroout {device}"
        )
    return False


def prepare(module: AnsibleModule) -> bool:
    """Creates the file system if it is missing. Returns whether it was missing."""
    wanted = module.params
    device = wanted["device"]
    try:
        is_disk = stat.S_ISBLK(os.stat(device).st_mode)
    except OSError as error:
        raise Refused(f"there is no device {device} ({error.strerror}): look at lsblk") from None
    if not is_disk:
        raise Refused(f"{device} is no block device")
    if is_made(module, device, wanted["uuid"]):
        return False
    if not module.check_mode:
        owner = f"{wanted['owner']}:{wanted['owner']}"
        with open(device, "rb") as file:
            size = file.seek(0, os.SEEK_END)
        named = ["-U", wanted["uuid"], "-L", wanted["id"][:16]]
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
