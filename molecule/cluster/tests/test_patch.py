"""`bulkhead patch` under load: no request fails, and no acknowledged row or job is lost."""

import os
import signal
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path

import pytest
from breaking import (
    RESPONSE_SECONDS,
    free_lock,
    on_node,
    require_nothing_lost,
    users,
    wait_for_load,
    wait_until_healthy,
)

from bulkhead.config.places import project
from bulkhead.operations.skeleton.machine import STARTED
from tests.packages import PACKAGE, SERVICE, offer_upgrade
from tests.scenario import only_long, only_soak, shortened, wait_until

pytestmark = pytest.mark.step(name="interruptions")

PATCH_SECONDS = 3600
OPTIONS = ("--yes", f"--drain-deadline={RESPONSE_SECONDS}")


def offer(host, postinst="true"):
    offer_upgrade(lambda script: on_node(host, "sudo sh", given=script), postinst)


def boots(hosts):
    return {host: on_node(host, f'sudo sh -c "{STARTED}"') for host in hosts}


def is_upgraded(host):
    return PACKAGE not in on_node(host, "apt-get --simulate upgrade")


def patch(fab, *arguments):
    result = fab("patch", *arguments, *OPTIONS, timeout=PATCH_SECONDS)
    print(result.stdout)
    assert result.returncode == 0, result.stderr
    return result.stdout


@pytest.fixture(autouse=True)
def healthy():
    wait_until_healthy(120)
    yield
    wait_until_healthy(120)


@contextmanager
def loaded(inventory, token):
    with users(inventory, token) as load:
        wait_for_load(load)
        yield
    print(load.summary)
    require_nothing_lost(load)


@only_long
def test_outdated_service_restarts_without_a_reboot(fab):
    patch(fab, "builder1")  # Debian's own updates may need a reboot
    offer("builder1")
    process = f"systemctl show --property=MainPID {SERVICE}"
    before, old_process = boots(["builder1"]), on_node("builder1", process)
    patch(fab, "builder1")
    assert boots(["builder1"]) == before
    assert on_node("builder1", process) != old_process
    assert "Nothing to do on builder1" in patch(fab, "builder1")


@only_long
@pytest.mark.parametrize("host", shortened(("app1", "worker1", "mq1"), ("app1",), only_soak))
def test_patch_resumes_after_the_controller_is_killed(host, inventory, token, fab):
    offer(host, "touch /run/upgrading; sleep 10; echo finished")
    on_node(host, "sudo rm -f /run/upgrading")
    with loaded(inventory, token):
        command = [Path(sys.executable).parent / "fab", "patch", host, *OPTIONS]
        with subprocess.Popen(command, cwd=project(), start_new_session=True) as controller:
            try:
                wait_until(lambda: "upgrading" in on_node(host, "ls /run"), 300, "dpkg runs")
            finally:
                os.killpg(controller.pid, signal.SIGKILL)
        free_lock(inventory)
        assert f"bulkhead patch {host}" in fab("status").stdout
        patch(fab, host)
    assert is_upgraded(host)
    assert on_node(host, "sudo dpkg --audit") == ""


@only_long
def test_failed_upgrade_stops_at_the_first_host(inventory, token, fab):
    for host in ("app1", "app2"):
        offer(host, "test -e /run/fixed || { echo broken on purpose; exit 1; }")
        on_node(host, "sudo rm -f /run/fixed")
    with loaded(inventory, token):
        result = fab("patch", "app_servers", *OPTIONS)
        print(result.stdout, result.stderr)
        assert result.returncode == 4
        assert "broken on purpose" in result.stderr
        assert not is_upgraded("app2")
        for host in ("app1", "app2"):
            on_node(host, "sudo touch /run/fixed")
        patch(fab, "app_servers")
    assert is_upgraded("app2")


@only_long
def test_dead_host_blocks_its_tier_only(nodes, fab):
    for host in ("mq1", "worker1"):
        offer(host)
    nodes.kill("mq3")
    refused = fab("patch", *OPTIONS)
    assert refused.returncode == 3, refused.stdout + refused.stderr
    assert "mq3" in refused.stderr
    assert not is_upgraded("worker1")
    patch(fab, "workers")
    assert is_upgraded("worker1")
