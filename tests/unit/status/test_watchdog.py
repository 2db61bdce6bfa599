"""`status` says whether Patroni has armed the primary's watchdog."""

import os
from dataclasses import replace
from pathlib import Path

import pytest
from cluster_fakes import facts

from bulkhead.node.databases import probe
from bulkhead.status.report import HEALTHY
from tests.unit.status.test_status import changed, see, shown


def test_watchdog_is_armed_while_patroni_has_it_open(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    device = tmp_path / "watchdog"
    monkeypatch.setattr(probe, "WATCHDOG", device)
    monkeypatch.setattr(probe, "output", lambda *_: f"{os.getpid()}\n")
    assert probe.is_watchdog_armed() is False
    with device.open("w"):
        assert probe.is_watchdog_armed() is True
    assert probe.is_watchdog_armed() is False


@pytest.mark.parametrize(("armed", "state"), [(True, "armed"), (False, "not armed")])
def test_watchdog_of_the_primary_is_shown(armed: bool, state: str) -> None:
    primary = facts().nodes["db1"].patroni
    assert primary is not None
    report = see(changed("db1", patroni=replace(primary, watchdog_armed=armed)))
    assert (report.exit_code, report.data()["database"]["watchdog_armed"]) == (HEALTHY, armed)
    assert f"db1: {state}" in shown(report)
