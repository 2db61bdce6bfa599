"""A device with any content is never treated as empty. Tested on files, with the real blkid."""

import importlib.util
import re
import subprocess
from pathlib import Path
from typing import Any

import pytest

ROOT = Path(__file__).resolve().parents[3]
UUID = "0b0e7d5c-2a4b-4d0e-9a51-6d1f6d0f0001"
MEBIBYTE = 1 << 20
SIZE = 64 * MEBIBYTE


class Module:
    """The parts of Ansible's module class that the functions use."""

    @staticmethod
    def run_command(command: list[str]) -> tuple[int, str, str]:
        result = subprocess.run(command, capture_output=True, text=True, check=False)
        return result.returncode, result.stdout, result.stderr


@pytest.fixture(scope="module")
def nfs_volume() -> Any:
    spec = importlib.util.spec_from_file_location(
        "nfs_volume", ROOT / "roles/nfs_server/library/nfs_volume.py"
    )
    assert spec
    assert spec.loader
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


@pytest.fixture
def disk(tmp_path: Path) -> Path:
    path = tmp_path / "disk"
    with path.open("wb") as file:
        file.truncate(SIZE)
    return path


def write(disk: Path, offset: int) -> None:
    with disk.open("r+b") as file:
        file.seek(offset)
        file.write(b"data")


def test_empty_device_has_no_file_system(nfs_volume: Any, disk: Path) -> None:
    assert nfs_volume.has_file_system(Module, str(disk), UUID) is False


def test_its_own_file_system_is_known_by_its_uuid(nfs_volume: Any, disk: Path) -> None:
    subprocess.run(["/sbin/mkfs.ext4", "-q", "-U", UUID, disk], check=True)
    assert nfs_volume.has_file_system(Module, str(disk), UUID) is True


@pytest.mark.parametrize(
    ("command", "message"),
    [
        (["/sbin/mkfs.ext4", "-q", "-L", "theirs"], "type ext4, label theirs"),
        (["/sbin/mkfs.ext2", "-q", "-U", UUID], "type ext2"),
        (["/sbin/mkswap"], "type swap"),
    ],
    ids=["another file system", "its own name on another kind", "swap"],
)
def test_foreign_signature_is_refused_by_type(
    nfs_volume: Any, disk: Path, command: list[str], message: str
) -> None:
    subprocess.run([*command, disk], check=True, capture_output=True)
    before = disk.read_bytes()
    with pytest.raises(nfs_volume.Refused, match="is not empty") as refused:
        nfs_volume.has_file_system(Module, str(disk), UUID)
    assert message in str(refused.value)
    assert disk.read_bytes() == before


@pytest.mark.parametrize("offset", [0, 3 * MEBIBYTE + 5, 16 * MEBIBYTE - 4, SIZE - MEBIBYTE, SIZE - 4])
def test_unknown_data_is_refused_with_its_offset(nfs_volume: Any, disk: Path, offset: int) -> None:
    write(disk, offset)
    with pytest.raises(nfs_volume.Refused, match=f"there is data at byte {offset},"):
        nfs_volume.has_file_system(Module, str(disk), UUID)


def test_small_device_is_scanned(nfs_volume: Any, tmp_path: Path) -> None:
    small = tmp_path / "small"
    small.write_bytes(bytes(4096))
    assert nfs_volume.first_byte_written(str(small)) is None
    write(small, 4090)
    assert nfs_volume.first_byte_written(str(small)) == 4090


@pytest.mark.parametrize(
    ("device", "message"), [("/dev/none", "there is no device"), ("/dev/null", "is not a block device")]
)
def test_missing_or_non_block_device_is_refused(nfs_volume: Any, device: str, message: str) -> None:
    class WithParameters(Module):
        params: dict[str, Any]

    module = WithParameters()
    module.params = {"device": device, "uuid": UUID, "id": "volume1", "owner": 640}
    with pytest.raises(nfs_volume.Refused, match=message):
        nfs_volume.prepare(module)


@pytest.mark.parametrize("gigabytes", [1, 100])
def test_small_files_run_out_of_disk_before_inodes(nfs_volume: Any, tmp_path: Path, gigabytes: int) -> None:
    disk = tmp_path / "disk"
    with disk.open("wb") as file:
        file.truncate(gigabytes * 10**9)
    command = nfs_volume.make_command(str(disk), gigabytes * 10**9)
    subprocess.run(command, check=True, env={"PATH": "/usr/sbin:/sbin"})
    shown = subprocess.run(["/sbin/dumpe2fs", "-h", disk], check=True, capture_output=True, text=True).stdout
    values = dict(line.split(":", 1) for line in shown.splitlines() if ":" in line)
    assert int(values["Free inodes"]) >= int(values["Free blocks"])


@pytest.mark.parametrize("terabytes", [15, 16, 17, 500])
def test_a_large_disk_gets_as_many_inodes_as_ext4_can_have(
    nfs_volume: Any, tmp_path: Path, terabytes: int
) -> None:
    """`-n`: mkfs says what it would do."""
    disk = tmp_path / "disk"
    disk.touch()
    command = nfs_volume.make_command(str(disk), terabytes * 2**40, "-n", "-F")
    command = [argument for argument in command if argument != "-q"]
    result = subprocess.run(
        [*command, f"{terabytes}T"],
        capture_output=True,
        text=True,
        check=False,
        env={"PATH": "/usr/sbin:/sbin"},
    )
    assert result.returncode == 0, result.stderr
    inodes = re.search(r"and (\d+) inodes", result.stdout)
    assert inodes
    assert int(inodes[1]) > 2**31 - 2**20


def test_volume_of_a_single_filer_is_not_overwritten_by_a_pair(nfs_volume: Any, disk: Path) -> None:
    assert nfs_volume._has_replica(Module, str(disk), UUID) is False
    subprocess.run(["/sbin/mkfs.ext4", "-q", "-U", UUID, disk], check=True)
    with pytest.raises(nfs_volume.Refused, match=r"volumes\.evacuate"):
        nfs_volume._has_replica(Module, str(disk), UUID)


def test_replica_is_recognized_on_an_enlarged_disk(nfs_volume: Any, disk: Path) -> None:
    subprocess.run(
        ["/sbin/mkfs.ext4", "-q", "-b", "4096", "-U", UUID, disk, f"{SIZE // 1024 - 40}k"], check=True
    )
    with disk.open("r+b", buffering=0) as file:
        file.seek(SIZE - 4096 + nfs_volume.DRBD_MAGIC_OFFSET)
        file.write(nfs_volume.DRBD_MAGICS[1])
        assert nfs_volume.signature(Module, str(disk))["TYPE"] == "drbd"
        file.truncate(2 * SIZE)
    assert nfs_volume.signature(Module, str(disk))["TYPE"] == "ext4"
    assert nfs_volume._has_replica(Module, str(disk), UUID) is True
    with pytest.raises(nfs_volume.Refused, match="belongs to a pair"):
        nfs_volume.has_file_system(Module, str(disk), UUID)
