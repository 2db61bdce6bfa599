"""Pending updates, outdated services and reasons to reboot, read from a fake root directory."""

import os
import time
from pathlib import Path

import pytest

from bulkhead.node import updates
from bulkhead.node.updates import Update

# In the format of apt 3.0. A point release has superseded curl's security fix; sed has had its fix.
PLAN = """\
Calculating upgrade...
Inst sed [4.9-2] (4.9-3 Debian:13.8/stable [amd64])
Conf sed (4.9-3 Debian:13.8/stable [amd64])
Inst curl [8.14-1] (8.14-3 Debian:13.8/stable [amd64]) []
Inst linux-image-6.12.9 (6.12.9-1 Debian-Security:13/stable-security [amd64])
"""
POLICY = """\
sed:
  Version table:
     4.9-3 500
        500 http://mirror.example.org/debian trixie/main amd64 Packages
 *** 4.9-2 500
        500 http://mirror.example.org/debian-security trixie-security/main amd64 Packages
curl:
  Version table:
     8.14-3 500
        500 http://mirror.example.org/debian trixie/main amd64 Packages
     8.14-2 500
        500 http://mirror.example.org/debian-security trixie-security/main amd64 Packages
 *** 8.14-1 100
        100 /var/lib/dpkg/status
linux-image-6.12.9:
  Version table:
     6.12.9-1 500
        500 mirror+file:/etc/apt/mirrors/debian-security.list trixie-security/main amd64 Packages
"""
PENDING = [
    Update("sed", "4.9-2", "4.9-3", security=False),
    Update("curl", "8.14-1", "8.14-3", security=True),
    Update("linux-image-6.12.9", None, "6.12.9-1", security=True),
]
RUNNING = "6.12.9+deb13-cloud-amd64"
OLD_LIBRARY = "r-xp 00028000 fe:01 17      /usr/lib/x86_64-linux-gnu/libssl.so.3 (deleted)"


def install(root: Path, program: str, script: str) -> None:
    (root / "bin" / program).write_text(f"#!/bin/sh\n{script}\n")
    (root / "bin" / program).chmod(0o755)


def start(root: Path, pid: int, cgroup: str, mapping: str) -> None:
    process = root / "PROC" / str(pid)
    process.mkdir()
    (process / "cgroup").write_text(f"0::{cgroup}\n")
    (process / "maps").write_text(f"7f00-7f10 {mapping}\n")


@pytest.fixture(autouse=True)
def root(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    for name in ("PROC", "BOOT", "LISTS", "REBOOT_REQUIRED", "CONTAINER", "CACHE"):
        monkeypatch.setattr(updates, name, tmp_path / name)
    for name in ("PROC", "BOOT", "LISTS", "bin"):
        (tmp_path / name).mkdir()
    monkeypatch.setattr(updates, "APT_STATE", (tmp_path / "LISTS",))
    monkeypatch.setenv("PATH", f"{tmp_path / 'bin'}:{os.defpath}")
    kernel = os.uname_result(("Linux", "db1", RUNNING, "#1 SMP Debian 6.12.9-1 (2026-01-01)", "x86_64"))
    monkeypatch.setattr(os, "uname", lambda: kernel)
    install(tmp_path, "apt-get", f"echo >> {tmp_path}/calls; printf '{PLAN}'")
    install(tmp_path, "apt-cache", f"printf '{POLICY}'")
    install(tmp_path, "dpkg-query", "printf 6.12.9-1")
    return tmp_path


def test_update_is_security_if_the_security_archive_has_a_newer_version() -> None:
    assert updates.pending() == PENDING


@pytest.mark.parametrize(
    ("script", "error"), [("echo 'E: Unmet dependencies' >&2; exit 100", "Unmet"), ("exit 137", "137")]
)
def test_failed_apt_is_an_error_and_not_an_empty_list(root: Path, script: str, error: str) -> None:
    install(root, "apt-get", script)
    with pytest.raises(RuntimeError, match=error):
        updates.pending()


def test_cache_runs_apt_once_per_state(root: Path) -> None:
    assert updates.cached_pending(60) == updates.cached_pending(60) == PENDING
    assert (root / "calls").read_text() == "\n"
    os.utime(root / "LISTS", (1, 1))
    install(root, "apt-get", "true")
    assert updates.cached_pending(60) == []


def test_slow_apt_finishes_in_the_background(root: Path) -> None:
    os.mkfifo(root / "gate")
    install(root, "apt-get", f"cat {root}/gate")
    assert updates.cached_pending(0) is None
    (root / "gate").write_text(PLAN)
    deadline = time.monotonic() + 60
    while not (root / "CACHE").exists() and time.monotonic() < deadline:
        time.sleep(0.01)  # polling interval
    assert updates.cached_pending(0) == PENDING


def test_age_of_lists_is_that_of_the_security_archive(root: Path) -> None:
    (root / "LISTS/mirror.example.org_debian_dists_trixie_InRelease").touch()
    assert updates.lists_age_seconds() is None
    security = root / "LISTS/security.debian.org_debian-security_dists_trixie-security_InRelease"
    security.touch()
    os.utime(security, (0, time.time() - 5000))
    assert updates.lists_age_seconds() == pytest.approx(5000, abs=60)


def test_mark_file_names_its_packages(root: Path) -> None:
    assert updates.reboot_reasons() == []
    (root / "REBOOT_REQUIRED").touch()
    assert len(updates.reboot_reasons()) == 1
    (root / "REBOOT_REQUIRED.pkgs").write_text("dbus\ndbus\n")
    assert updates.reboot_reasons() == ["requested by dbus"]


@pytest.mark.parametrize(
    ("installed", "reboot"),
    [
        ([], False),
        ([RUNNING, "6.12.8+deb13-cloud-amd64"], False),
        ([RUNNING, "6.12.10+deb13-rt-amd64"], False),
        ([RUNNING, "6.12.10+deb13-cloud-amd64"], True),
        ([RUNNING, "6.12.9+deb13+1-cloud-amd64"], True),
        (["6.12.10+deb13-cloud-amd64"], True),
    ],
)
def test_newer_kernel_of_the_running_flavour(root: Path, installed: list[str], reboot: bool) -> None:
    for release in installed:
        (root / f"BOOT/vmlinuz-{release}").touch()
    assert updates.reboot_reasons() == ([f"kernel {installed[-1]} is installed"] if reboot else [])
    (root / "CONTAINER").touch()
    assert updates.reboot_reasons() == []


def test_new_revision_of_the_running_kernel(root: Path) -> None:
    (root / f"BOOT/vmlinuz-{RUNNING}").touch()
    install(root, "dpkg-query", "printf 6.12.9-2")
    assert updates.reboot_reasons() == ["kernel 6.12.9-2 is installed"]


def test_services_with_replaced_code_need_a_restart(root: Path) -> None:
    start(root, 10, "/system.slice/haproxy.service", OLD_LIBRARY)
    start(root, 11, "/libpod-1/system.slice/system-web.slice/web@1.service/worker", OLD_LIBRARY)
    start(root, 12, "/user.slice/user-0.slice/user@0.service", OLD_LIBRARY)
    start(root, 13, "/system.slice/current.service", OLD_LIBRARY.removesuffix(" (deleted)"))
    start(root, 14, "/system.slice/jit.service", "r-xs 0 00:01 5 /memfd:vmem (deleted)")
    start(root, 15, "/system.slice/locale.service", "r--p 0 fe:01 5 /usr/lib/locale/archive (deleted)")
    assert updates.outdated_units() == ["haproxy.service", "web@1.service"]
    assert updates.reboot_reasons() == []


@pytest.mark.parametrize(("pid", "cgroup"), [(1, "/init.scope"), (9, "/system.slice/dbus.service")])
def test_systemd_and_dbus_with_replaced_code_need_a_reboot(root: Path, pid: int, cgroup: str) -> None:
    start(root, pid, cgroup, OLD_LIBRARY)
    assert len(updates.reboot_reasons()) == 1
    assert updates.outdated_units() == []


@pytest.mark.parametrize("unit", ["networking", "ifup@ens18", "hc-net-ifup@enp7s0", "dhcpcd"])
def test_network_unit_with_replaced_code_needs_a_reboot(root: Path, unit: str) -> None:
    start(root, 9, f"/system.slice/{unit}.service", OLD_LIBRARY)
    assert updates.reboot_reasons() == [f"{unit} runs replaced code"]
    assert updates.outdated_units() == []
