"""The promises of docs/deploy.md, at about 4 requests a second.

Each test starts from a healthy cluster and leaves one, so any of them can run alone.
"""

import os
import re
import signal
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from bulkhead.config import inventory
from bulkhead.config.places import project
from bulkhead.errors import FailedError, RefusedError, RolledBackError
from bulkhead.node.release.rollout import LEASE_SECONDS
from tests.lab_operator import RECOVERY_SECONDS, STATE, bulkhead, container, healthy_status, on, run, status
from tests.load import Load
from tests.scenario import wait_until
from tests.sequence.site import Site

HOSTS = ("host1", "host2", "host3")
SOURCE = STATE / "journal"
# A file, and what replaces what in it.
FLAWS = {
    "pages_give_404": ("journal/urls.py", "urlpatterns = [", "urlpatterns = [path('x', views.index)] or ["),
    "tasks_raise": ("entries/tasks.py", "Row.objects.create(number=-number)", "raise RuntimeError(number)"),
}


@pytest.fixture
def site() -> Site:
    return Site(inventory.load())


@pytest.fixture(autouse=True)
def load(site: Site) -> Iterator[Load]:
    healthy_status()
    with Load(site, pause_seconds=0.7).running() as running:
        running.wait_until_steady()
        yield running


def change_one_line() -> int:
    edition = int(time.time())
    (SOURCE / "edition").write_text(f"{edition}\n")
    return edition


def served(site: Site, path: str = "/", field: str = "edition") -> set[object]:
    return {site.request("GET", path, address)[field] for address in site.addresses * 3}


def processes(host: str) -> set[str]:
    """The application's running units, each with an ID that changes when it restarts."""
    states = "--state=active,activating,deactivating"
    units = f"systemctl list-units --plain --no-legend {states} 'journal-*@*.service'"
    show = "systemctl show --value --property=InvocationID $unit"
    return set(on(host, f"{units} | while read unit rest; do echo $unit $({show}); done").splitlines())


def releases(*hosts: str) -> set[str]:
    """Those that run, or are current."""
    running = {re.split("[@.]", unit)[1] for host in hosts for unit in processes(host)}
    return running | {on(host, "basename $(readlink /srv/journal/current)") for host in hosts}


@contextmanager
def deploy_at_canary() -> Iterator[tuple[subprocess.Popen[str], str]]:
    """Yields a deploy that has started its watch, and its canary. Kills it if it outlasts the block."""
    with subprocess.Popen(
        ["bulkhead", "deploy", "--yes", "--bake", "20"],
        cwd=project(),
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        start_new_session=True,
    ) as deploy:
        try:
            for line in deploy.stdout:
                print(line, end="")
                if canary := re.search(r"Watching (host\d)", line):
                    break
            else:
                pytest.fail("the deploy exited before its watch")
            yield deploy, canary[1]
        finally:
            if deploy.poll() is None:
                os.killpg(deploy.pid, signal.SIGKILL)


def follow(advice: str) -> None:
    """Runs the first deploy or rollback that the text names."""
    command = re.search(r"bulkhead ((?:deploy|rollback)(?: --resume)?(?: --skip [\w,]+)?)", advice)
    assert command, advice
    bulkhead(*command[1].split(), "--yes")


def hints() -> dict[str, str]:
    return {finding["code"]: finding["hint"] for finding in status()["findings"]}


def test_deploy_setting_and_rollback_fail_no_request(site: Site, load: Load) -> None:
    before, editions, edition = releases(*HOSTS), served(site), change_one_line()
    with load.counted("deploy, settings.set and rollback") as counts:
        print(bulkhead("deploy", "--yes"))
        assert served(site) == {edition}
        assert len(releases(*HOSTS)) == 1
        print(bulkhead("settings.set", f"BANNER=edition {edition}", "--yes"))
        assert served(site, "/banner", "banner") == {f"edition {edition}"}
        print(bulkhead("rollback", "--yes"))
    assert not counts.failed
    assert served(site) == editions
    assert releases(*HOSTS) == before
    healthy_status()


def test_stale_checkout_cannot_undo_a_setting(site: Site) -> None:
    description, own_changes = STATE / "inventory/group_vars/all/application.yml", STATE / "releases/applied"
    older = {file: file.read_text() for file in (description, own_changes)}
    bulkhead("settings.set", "BANNER=from another checkout", "--yes", "--bake", "0")
    for file, text in older.items():
        file.write_text(text)
    change_one_line()
    for command in ("deploy", "converge", "settings.apply"):
        assert description.name in bulkhead(command, "--yes", exit_code=RefusedError.exit_code)
    assert served(site, "/banner", "banner") == {"from another checkout"}
    bulkhead("deploy", "--yes", "--bake", "0", "--overwrite")
    assert served(site, "/banner", "banner") != {"from another checkout"}


@pytest.mark.parametrize("flaw", FLAWS)
def test_bad_release_is_rolled_back_without_a_restart(site: Site, flaw: str) -> None:
    name, good, bad = FLAWS[flaw]
    file, editions, before = SOURCE / name, served(site), [processes(host) for host in HOSTS]
    source = file.read_text()
    assert good in source
    change_one_line()
    file.write_text(source.replace(good, bad))
    try:
        output = bulkhead("deploy", "--yes", exit_code=RolledBackError.exit_code)
    finally:
        file.write_text(source)
    print(output)
    assert ("Celery tasks" if flaw == "tasks_raise" else "404") in output.partition(" failed:\n")[2]
    assert [processes(host) for host in HOSTS] == before
    assert served(site) == editions
    with Load(site).running() as later, later.counted("after the rollback") as counts:
        later.wait_until_steady()
    assert not counts.failed


def test_killed_controller_leaves_one_release(load: Load) -> None:
    before = releases(*HOSTS)
    change_one_line()
    with load.counted("a controller is killed at the canary") as counts:
        with deploy_at_canary():
            pass
        assert len(releases(*HOSTS)) == 2
        expiry = LEASE_SECONDS + RECOVERY_SECONDS
        wait_until(lambda: releases(*HOSTS) == before, expiry, "the leases have expired", poll_seconds=10)
        wait_until(lambda: "deploy_interrupted" in hints(), RECOVERY_SECONDS, "a finding", poll_seconds=5)
        follow(hints()["deploy_interrupted"])
    assert not counts.failed
    assert releases(*HOSTS) == before
    healthy_status()


def test_advice_works_while_the_canary_stays_dead(site: Site) -> None:
    before, edition = releases(*HOSTS), change_one_line()
    with deploy_at_canary() as (deploy, canary):
        run("podman", "kill", container(canary))
        try:
            output = deploy.stdout.read()
            print(output)
            assert deploy.wait() in (FailedError.exit_code, RolledBackError.exit_code)
            survivors = sorted(set(HOSTS) - {canary})
            assert releases(*survivors) == before
            address = inventory.load().host(survivors[0]).address
            wait_until(
                lambda: site.request("POST", "/rows/0", address), RECOVERY_SECONDS, "a write", poll_seconds=1
            )
            follow(output.rpartition("then run: ")[2])
            assert site.request("GET", "/", address)["edition"] == edition
            assert "deploy_interrupted" not in hints()
        finally:
            run("podman", "start", container(canary))
    healthy_status()
    assert releases(canary) == releases(*survivors) != before
