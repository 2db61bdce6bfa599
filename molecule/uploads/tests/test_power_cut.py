"""Cuts the power of a disk under Garage, with the program and the settings that the role has installed.

The lab's hosts share the machine's page cache, so this runs one member on a file system of its own.
"""

import fcntl
import os
import re
import struct
import subprocess
from contextlib import contextmanager

import boto3

from bulkhead.config.uploads import access_key
from tests.lab_operator import container, on, run
from tests.scenario import wait_until

EXT4_IOC_SHUTDOWN, DISCARD_UNWRITTEN = 0x8004587D, 2
KEY = access_key("power cut")


@contextmanager
def until_power_cut(home, before_start):
    disk, garage = home / "disk", [str(home / "garage"), "--config", str(home / "garage.toml")]
    run("mount", "--mkdir", "--options", "loop", str(home / "image"), str(disk))
    run("mkdir", "--parents", f"{disk}/data", f"{disk}/meta")
    for command in before_start:
        run(*command.replace("/var/lib/garage", str(disk)).split())
    server = subprocess.Popen([*garage, "server"], stderr=subprocess.DEVNULL)
    descriptor = os.open(disk, os.O_RDONLY)
    try:
        wait_until(
            lambda: not subprocess.run([*garage, "status"], capture_output=True).returncode, 60, "it starts"
        )
        yield garage
    finally:
        fcntl.ioctl(descriptor, EXT4_IOC_SHUTDOWN, struct.pack("I", DISCARD_UNWRITTEN))
        os.close(descriptor)
        server.kill()
        server.wait()
        run("umount", str(disk))


def test_acknowledged_files_survive_power_cuts(tmp_path):
    for file in (on("host1", "echo /opt/garage-*/garage"), "/etc/garage/secret"):
        run("podman", "cp", f"{container('host1')}:{file}", str(tmp_path))
    settings = on("host1", "cat /etc/garage.toml").replace("factor = 3", "factor = 1")
    settings = settings.replace("/var/lib/garage", f"{tmp_path}/disk").replace("198.18.59.11", "127.0.0.1")
    (tmp_path / "garage.toml").write_text(re.sub("/(etc|run)/garage", str(tmp_path), settings))
    before_start = re.findall("ExecStartPre=-(.*)", on("host1", "systemctl cat garage"))
    run("mkfs.ext4", "-q", "-b", "4096", str(tmp_path / "image"), "200M")
    with until_power_cut(tmp_path, before_start) as garage:
        id = run(*garage, "node", "id", "--quiet")[:16]
        for command in (
            f"layout assign --zone one --capacity 1G {id}",
            "layout apply --version 1",
            "bucket create uploads",
            f"key import --yes {KEY['id']} {KEY['secret']}",
            f"bucket allow --read --write uploads --key {KEY['id']}",
        ):
            run(*garage, *command.split())
    session = boto3.Session(KEY["id"], KEY["secret"], region_name="garage")
    s3, files = session.client("s3", endpoint_url="http://127.0.0.1:3903"), {}
    for _ in range(6):
        with until_power_cut(tmp_path, before_start):
            assert {name: s3.get_object(Bucket="uploads", Key=name)["Body"].read() for name in files} == files
            for size in (200_000, 100, 200_000, 100):  # small ones are stored in the metadata
                files[name := str(len(files))] = os.urandom(size)
                s3.put_object(Bucket="uploads", Key=name, Body=files[name])
