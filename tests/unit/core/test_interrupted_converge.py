"""Whatever came before it, a converge that exits with 0 leaves nothing for `converge --full` to do."""

import os
import random

import pytest

from tests.scenario import SOAK, only_long
from tests.stand_ins.hosts import INTERRUPTIONS, SERVICES, StandIns

pytestmark = pytest.mark.real_programs
SEEDS = os.environ.get("BULKHEAD_CONVERGE_SEEDS", "1 2 3" if SOAK else "1").split()


@pytest.fixture
def hosts(tmp_path):
    """Converged, with a record of every play."""
    hosts = StandIns(tmp_path)
    hosts.converge()
    hosts.converge()
    return hosts


def assert_converged(hosts):
    assert hosts.differences() == []
    assert " 0 changed on 3 hosts" in hosts.converge("--full")


def grant_privilege(hosts, host="host2"):
    hosts.file(host, "privileges").write_text("LOGIN CREATEDB\n")


def test_converge_finishes_the_work_of_one_that_lost_its_only_builder(hosts):
    """Ansible abandons the later plays, and the builder has written a file without reloading it."""
    hosts.settings |= {"builder": "second", "application": "second"}
    hosts.interrupt("host dies", "host3", "builder-reload")
    output = hosts.converge()
    assert hosts.differences() == []
    assert "Base" not in output


@only_long
@pytest.mark.parametrize("how", ["SSH drops", "task fails"])
def test_converge_fails_although_its_last_play_is_skipped(hosts, how):
    hosts.settings["base"] = "second"
    hosts.interrupt(how, "host2", "base-write")


@only_long
def test_converge_installs_the_programs_and_repairs_them(hosts):
    module = hosts.directory / "host2/local/bulkhead/installed/bulkhead/node/files.py"
    text = module.read_text()
    module.write_text("")
    hosts.converge()
    assert module.read_text() == text
    assert " 0 changed" in hosts.converge()


@only_long
def test_project_file_and_drift_that_returns_are_applied(hosts):
    grant_privilege(hosts)
    hosts.converge()
    grant_privilege(hosts)
    hosts.settings["monitor"] = "second"
    hosts.converge()
    assert hosts.differences() == []


def change_input(hosts, service, _host, value):
    hosts.settings[service] = value


def edit_by_hand(hosts, service, host, value):
    for suffix in ("conf", "loaded"):
        hosts.file(host, f"{service}.{suffix}").write_text(f"edited to {value}")


def remove_by_hand(hosts, service, host, _value):
    for suffix in ("conf", "loaded"):
        hosts.file(host, f"{service}.{suffix}").unlink(missing_ok=True)


@only_long
@pytest.mark.parametrize("seed", SEEDS)
def test_converge_after_random_interruptions_equals_a_full_one(hosts, seed):
    chance = random.Random(seed)  # noqa: S311 - repeatable
    for number, how in enumerate(chance.sample(INTERRUPTIONS, len(INTERRUPTIONS))):
        assert "Nothing to do" in hosts.converge()
        before = dict(hosts.settings)
        for service in chance.sample(sorted(SERVICES), chance.randint(1, 4)):
            change = chance.choice([change_input, change_input, edit_by_hand, remove_by_hand])
            host = chance.choice(SERVICES[service])
            change(hosts, service, host, f"value {number}")
            print(number, change.__name__, service, host)
        is_granted, is_reverted = chance.random() < 0.4, chance.random() < 0.3
        moment = f"{service}-{chance.choice(['write', 'reload'])}"
        print(number, how, host, moment, f"{is_granted=} {is_reverted=}")
        if is_granted:
            grant_privilege(hosts, host)
        hosts.interrupt(how, host, moment)
        if is_reverted:
            hosts.settings = before
        hosts.converge()
        if is_granted:
            grant_privilege(hosts, host)
            hosts.converge()
        assert_converged(hosts)
