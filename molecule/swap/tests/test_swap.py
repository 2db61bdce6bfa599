"""The applications' memory ceiling holds on a host with swap."""

import pytest

from tests.lab_operator import on

SLICE = "system-applications.slice"


@pytest.fixture(scope="module", autouse=True)
def swap():
    on("worker1", "test -e /sys/fs/cgroup/cgroup.controllers && mkswap /dev/ubdb && swapon /dev/ubdb")
    yield
    on("worker1", "swapoff /dev/ubdb")


def survives(place: str, size: int) -> bool:
    leak = f"systemd-run --wait --collect {place} python3 -c 'b\"x\" * {size}'"
    return on("worker1", f"{leak} >/dev/null 2>&1; echo $?") == "0"


@pytest.fixture(scope="module")
def ceiling() -> int:
    return int(on("worker1", f"systemctl show --value --property=MemoryMax {SLICE}"))


def test_a_plain_limit_only_moves_a_leak_to_swap(ceiling):
    assert survives(f"--property=MemoryMax={ceiling}", ceiling * 5 // 4)


@pytest.mark.parametrize(("percent", "is_within"), [(50, True), (125, False)])
def test_application_is_killed_at_the_ceiling(ceiling, percent, is_within):
    assert survives("--slice=system-applications-example.slice", ceiling * percent // 100) == is_within
