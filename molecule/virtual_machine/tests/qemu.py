"""A virtual machine of 4 GB on the lab's network."""

import hashlib
import os
import shlex
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import yaml

from bulkhead.config.places import FILES
from bulkhead.node.waiting import poll_until
from tests.lab_operator import STATE, container, run
from tests.pebble import shell
from tests.scenario import wait_until

ADDRESS, GATEWAY, MAC = "198.18.57.11", "198.18.57.1", "52:54:00:12:39:0b"
TAP = "bulkhead-vm"
BUILD_DISK = Path(__file__).parents[1] / "files/build-disk"
CONSOLE = STATE.parent / "logs/virtual_machine.console"
BOOT_SECONDS = 900  # with emulation
KERNEL_SECONDS = 60  # with KVM, until the kernel starts its first program


def base_disk() -> Path:
    disk = STATE.parent / f"disk-{hashlib.sha256(BUILD_DISK.read_bytes()).hexdigest()[:12]}.raw"
    if not disk.exists():
        run(str(BUILD_DISK), str(disk))
    return disk


def write_seed(directory: Path, domain: str) -> None:
    """What a provider tells cloud-init. The line in /etc/hosts stands in for DNS."""
    line = f"{ADDRESS} {domain}\n"
    resolvers = shell(container("ca"), "cat /etc/resolv.conf")
    user_data = {
        "users": [],
        "disable_root": False,
        "ssh_authorized_keys": [(STATE / "ssh_key.pub").read_text().strip()],
        "ssh_genkeytypes": ["ed25519"],
        "manage_etc_hosts": True,
        "write_files": [
            {"path": "/etc/resolv.conf", "content": resolvers},
            {"path": "/etc/cloud/templates/hosts.debian.tmpl", "content": line, "append": True},
        ],
    }
    subnet = {"type": "static", "address": f"{ADDRESS}/24", "gateway": GATEWAY}
    interface = {"type": "physical", "name": "ens3", "mac_address": MAC, "subnets": [subnet]}
    files = {
        "meta-data": {"instance-id": "lab", "local-hostname": "debian-4gb-dc1-11"},
        "user-data": user_data,
        "network-config": {"version": 1, "config": [interface]},
    }
    directory.mkdir(exist_ok=True)
    for name, data in files.items():
        (directory / name).write_text(f"#cloud-config\n{yaml.safe_dump(data)}")


@contextmanager
def tap() -> Iterator[None]:
    template = "{{range $name, $_ := .NetworkSettings.Networks}}{{$name}}{{end}}"
    network = run("podman", "inspect", "--format", template, container("ca")).strip()
    bridge = run("podman", "network", "inspect", "--format", "{{.NetworkInterface}}", network).strip()
    subprocess.run(["ip", "link", "delete", TAP], capture_output=True, check=False)  # of a killed run
    run("ip", "tuntap", "add", TAP, "mode", "tap")
    try:
        run("ip", "link", "set", TAP, "master", bridge, "up")
        yield
    finally:
        run("ip", "link", "delete", TAP)


@contextmanager
def qemu(accelerator: str) -> Iterator[subprocess.Popen[bytes]]:
    run("cp", "--sparse=always", str(base_disk()), str(STATE / "disk"))
    CONSOLE.parent.mkdir(exist_ok=True)
    CONSOLE.write_text("")
    options = {
        "accel": accelerator,
        "cpu": "host" if accelerator == "kvm" else "Nehalem",  # emulated vector instructions are slow
        "smp": "2" if accelerator == "kvm" else "1",  # emulated cores wait for each other
        "m": "4096",
        "display": "none",
        "serial": f"file:{CONSOLE}",
        "netdev": f"tap,id=lab,ifname={TAP},script=no,downscript=no",
    }
    command = ["qemu-system-x86_64", *(text for name in options for text in (f"-{name}", options[name]))]
    command += ["-device", f"virtio-net,netdev=lab,mac={MAC}", "-device", "virtio-rng"]
    command += ["-drive", f"if=virtio,format=raw,cache=unsafe,file={STATE}/disk"]
    command += ["-drive", f"if=virtio,readonly=on,driver=vvfat,label=cidata,dir={STATE}/seed"]
    with subprocess.Popen(command) as process:
        try:
            yield process
        finally:
            process.kill()


def has_working_kvm() -> bool:
    """Inside another virtual machine, /dev/kvm may exist and still not run an ordinary kernel."""
    if not os.access("/dev/kvm", os.R_OK | os.W_OK):
        return False
    with qemu("kvm"):
        return poll_until(
            lambda: b"Run /init" in CONSOLE.read_bytes(), seconds=KERNEL_SECONDS, poll_seconds=1
        )


@contextmanager
def running(domain: str) -> Iterator[None]:
    run(str(FILES / "scripts/host-packages"), "qemu")
    write_seed(STATE / "seed", domain)
    with tap():
        accelerator = "kvm" if has_working_kvm() else "tcg"
        print(f"\nQEMU uses {accelerator}. The console is in {CONSOLE}.")
        with qemu(accelerator) as process:

            def has_booted() -> bool:
                assert process.poll() is None, "QEMU has exited"
                return ssh("cloud-init status --wait", "root").stdout.endswith("status: done\n")

            wait_until(has_booted, BOOT_SECONDS, "cloud-init has finished", poll_seconds=3)
            yield


def ssh(command: str, user: str = "deploy") -> subprocess.CompletedProcess[str]:
    """Runs the command as root."""
    options = (
        "BatchMode=yes",
        "ConnectTimeout=30",
        "ServerAliveInterval=15",
        "StrictHostKeyChecking=accept-new",
    )
    login = ["ssh", "-F", "none", "-i", str(STATE / "ssh_key"), f"-oUserKnownHostsFile={STATE}/machine_key"]
    login += [*(f"-o{option}" for option in options), f"{user}@{ADDRESS}"]
    remote = command if user == "root" else f"sudo sh -ec {shlex.quote(command)}"
    return subprocess.run([*login, remote], capture_output=True, text=True, timeout=1800, check=False)


def on_machine(command: str) -> str:
    result = ssh(command)
    assert result.returncode == 0, f"{command}: {result.stdout}{result.stderr}"
    return result.stdout.strip()
