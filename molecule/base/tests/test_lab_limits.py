"""Lab hosts run out of memory and disk space as real ones do."""

import pytest

from tests.lab_operator import on


def succeeds(command: str) -> bool:
    return on("base2", f"{command} >/dev/null 2>&1; echo $?") == "0"


@pytest.mark.parametrize(("megabytes", "survives"), [(50, True), (300, False)])
def test_service_is_killed_at_its_memory_limit(megabytes, survives):
    service = "systemd-run --wait --collect -p MemoryMax=100M -p MemorySwapMax=0"
    assert succeeds(f"{service} python3 -c 'b\"x\" * {megabytes} * 2**20'") == survives


def test_releases_and_data_share_the_small_disk():
    try:
        assert succeeds("fallocate --length 500M /srv/filler")
        assert not succeeds("fallocate --length 500M /var/lib/filler")
    finally:
        on("base2", "rm -f /srv/filler /var/lib/filler")
