"""The tutorial for one host, and then what containers cannot show. The tests share one machine."""

import json
import re
import socket
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from qemu import ADDRESS, BOOT_SECONDS, on_machine, running, ssh

from bulkhead.node.waiting import poll_until
from tests.lab_operator import container
from tests.pebble import Pebble
from tests.scenario import wait_until
from tests.tutorial import DOMAIN, Reader, commands

BULKHEAD = "bulkhead --environment production"
BOOT_ID = "cat /proc/sys/kernel/random/boot_id"
PATRONI_PORT = 8008
VIEW = """
from django.contrib.auth.models import User
from django.http import HttpResponse

urlpatterns.append(path("", lambda request: HttpResponse(f"{User.objects.count()} users")))
"""


@pytest.fixture(scope="module")
def reader(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Reader]:
    """Has a new Django project, whose only page reads the database."""
    home = tmp_path_factory.mktemp("home")
    django_admin = [Path(sys.executable).with_name("uvx"), "--quiet", "--from", "django~=5.2", "django-admin"]
    subprocess.run([*django_admin, "startproject", "shop"], cwd=home, check=True)
    (home / "shop/requirements.txt").write_text("django~=5.2\n")
    with (home / "shop/shop/urls.py").open("a") as urls:
        urls.write(VIEW)
    pebble = Pebble(container("ca"))
    pebble.start()
    pebble.point(DOMAIN, [ADDRESS])
    with running(DOMAIN):
        reader = Reader(home, pebble, [ADDRESS], command_seconds=3 * 3600)
        reader.environment["ANSIBLE_TIMEOUT"] = "300"  # for emulation
        yield reader


def wait_until_serving(reader: Reader) -> dict:
    """Returns the report of `status`, which must have no findings."""
    page = f"curl --max-time 30 https://{DOMAIN}/"
    wait_until(
        lambda: reader.run(page, capture=True).stdout == "0 users", BOOT_SECONDS, "the site", poll_seconds=3
    )
    report = poll_until(
        lambda: json.loads(reader.run(f"{BULKHEAD} status --json", capture=True).stdout),
        lambda report: not report["findings"],
        seconds=300,
        poll_seconds=5,
    )
    assert report["findings"] == []
    return report


def test_refusal_of_root_has_a_command_that_creates_a_user(reader: Reader) -> None:
    new = f"bulkhead new shop --hosts root@{ADDRESS} --backups none --notify none --yes"
    refusal = reader.run(new, capture=True).stderr
    (command,) = re.findall(r"^ +(ssh .*)", refusal, re.MULTILINE)
    reader.follow([command.replace("ssh ", "ssh -o StrictHostKeyChecking=accept-new ", 1)])
    assert on_machine("whoami") == "root"
    on_machine("loginctl enable-linger deploy")  # an emulated login would spend 10 s on the user's systemd


def test_tutorial_ends_with_a_trusted_site(reader: Reader) -> None:
    reader.follow(commands([f"deploy@{ADDRESS}"]))
    wait_until_serving(reader)


def test_socket_activated_sshd_has_the_new_settings() -> None:
    on_machine("systemctl is-active ssh.socket")
    assert "Permission denied" in ssh("true", "root").stderr


def test_pool_cannot_exceed_its_memory_limit_even_with_swap(reader: Reader) -> None:
    on_machine("fallocate --length 1G /swap && chmod 600 /swap && mkswap /swap && swapon /swap")
    unit = on_machine(
        "systemctl list-units --plain --no-legend --state=running 'shop-web@*.service'"
    ).split()[0]
    group = "/sys/fs/cgroup" + on_machine(f"systemctl show --property=ControlGroup --value {unit}")
    limit = int(on_machine(f"cat {group}/memory.max"))
    ssh(f"echo $$ >{group}/cgroup.procs; exec python3 -c 'b\"x\" * {limit}'")
    assert "CONSTRAINT_MEMCG" in on_machine("dmesg")
    on_machine("swapoff /swap && rm /swap")
    wait_until_serving(reader)


def accepts_connections(port: int) -> bool:
    with socket.socket() as client:
        client.settimeout(0.5)
        return client.connect_ex((ADDRESS, port)) == 0


def test_site_returns_with_a_new_kernel_and_the_firewall_is_never_open(reader: Reader) -> None:
    old_kernel = on_machine("uname -r")
    on_machine(
        "DEBIAN_FRONTEND=noninteractive apt-get install -qq --no-install-recommends linux-image-cloud-amd64"
    )
    with ThreadPoolExecutor() as pool:
        patch = pool.submit(reader.follow, [f"{BULKHEAD} patch"])
        while not patch.done():
            assert not accepts_connections(PATRONI_PORT)
        patch.result()
    assert on_machine("uname -r") != old_kernel
    wait_until_serving(reader)
    assert on_machine(f"ss --no-header --listening --tcp src {ADDRESS}:{PATRONI_PORT}")
    started = "systemctl show --property=ActiveEnterTimestampMonotonic --value"
    assert (
        0 < int(on_machine(f"{started} bulkhead-firewall")) < int(on_machine(f"{started} network-pre.target"))
    )
    assert on_machine("systemctl --failed --no-legend") == ""


def test_watchdog_resets_the_host_and_the_site_returns_by_itself(reader: Reader) -> None:
    assert wait_until_serving(reader)["database"]["watchdog_armed"]
    boot = on_machine(BOOT_ID)
    on_machine("systemctl kill --kill-whom=main --signal=STOP patroni")
    wait_until(lambda: ssh(BOOT_ID).stdout.strip() not in ("", boot), BOOT_SECONDS, "a reset", poll_seconds=3)
    wait_until_serving(reader)


def test_full_converge_after_the_reboots_changes_nothing(reader: Reader) -> None:
    result = reader.run(f"{BULKHEAD} converge --full", capture=True)
    assert re.search(r" 0 changed on 1 host", result.stdout), result.stdout + result.stderr
