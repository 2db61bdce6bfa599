"""Backup and restore of a large database, and the backup's effect on clients."""

import os

import large
from backups import findings, wait_until_healthy

from tests.scenario import only_soak, wait_until

GIGABYTES = float(os.environ.get("BULKHEAD_PROOF_GIGABYTES", "20"))


@only_soak  # the scenario `restore` restores a copy
def test_a_large_database_is_backed_up_and_restored(capsys) -> None:
    with capsys.disabled():
        print(f"{GIGABYTES:g} GB: {large.measure(GIGABYTES)}")
    wait_until_healthy()
    wait_until(lambda: findings() == {}, 60, "status finds nothing")
