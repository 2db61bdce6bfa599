"""File systems that fill up: the probe's records, the time until full, and the `bulkhead status` findings."""

import json
import subprocess
import time
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from cluster_fakes import facts, inventory, tiers

from bulkhead.cluster import disks
from bulkhead.config.inventory import Inventory
from bulkhead.node.disks import budget
from bulkhead.node.probes import node
from bulkhead.status.facts import parse_node
from bulkhead.status.report import DEGRADED, HEALTHY, OUTAGE, View
from bulkhead.status.view import view

GB = 10**9


def raw(used: int = 90, free: int = 10, files: int = 10, **changes: Any) -> dict[str, Any]:
    """The probe's report for these gigabytes, and inodes out of 100."""
    return {
        "path": "/var/lib/postgresql",
        "holds": ["the database", "its WAL"],
        "space": {"used": used * GB, "free": free * GB},
        "inodes": {"used": files, "free": 100 - files},
        "earlier": [],
        **changes,
    }


def see(disk: dict[str, Any], host: str = "db1", environment: Inventory | None = None) -> View:
    parsed = parse_node(host, {"parts": {"disks": [disk]}, "errors": {}})
    full = replace(facts().nodes[host], disks=parsed.disks)
    return view(environment or inventory(), facts(**{host: full}))


# --- time until full ---------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("earlier", "full_in_seconds"),
    [
        ([], None),
        ([[3600, 89 * GB, 10]], 36000),
        ([[3600, 95 * GB, 10]], None),  # something was removed: there is no rate
        ([[3600, 90 * GB, 10]], None),
        ([[86400, 89 * GB, 10], [600, 85 * GB, 10]], 1200),  # it has started to grow
        ([[86400, 90 * GB - 1, 10]], None),  # in thousands of years
        ([[3600, 90 * GB, 1]], 36000),  # the inodes
    ],
)
def test_time_until_full(earlier: list[list[int]], full_in_seconds: int | None) -> None:
    (disk,) = disks.parse([raw(earlier=earlier)])
    assert disk.full_in_seconds == full_in_seconds


# --- on the host ------------------------------------------------------------------------------------------


@pytest.fixture
def samples(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(node, "SAMPLES", tmp_path / "samples")
    return tmp_path / "samples"


def test_paths_on_one_file_system_are_one_row(tmp_path: Path, samples: Path) -> None:
    for name in ("a", "b"):
        (tmp_path / "data" / name).mkdir(parents=True)
    places = {f"{tmp_path}/data/*": "the database", str(tmp_path): "logs", "/nowhere/*": "nothing"}
    (disk,) = node.disks({"disks": places})
    assert disk["holds"] == ["the database", "logs"]
    assert Path(disk["path"]).is_mount()
    assert tmp_path.is_relative_to(disk["path"])
    assert disk["earlier"] == []
    assert disks.parse([disk])[0].free_bytes > 0


def test_samples_are_thinned_and_kept_for_a_day(samples: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    now = time.time()
    history = []
    for minutes, used in ((0, 1), (1, 2), (11, 3), (40, 4), (1460, 5)):
        monkeypatch.setattr(node.time, "time", lambda at=now + 60 * minutes: at)
        history.append([[round(ago / 60), space] for ago, space, _ in node.remembered("/var", used, 0)])
    assert history == [[], [], [[11, 1]], [[40, 1], [29, 3]], [[1420, 4]]]


def test_corrupt_samples_are_discarded(samples: Path) -> None:
    samples.mkdir()
    (samples / "%2Fvar.json").write_text("[[1, 2")
    assert node.remembered("/var", 1, 0) == []
    assert len(json.loads((samples / "%2Fvar.json").read_text())) == 1


# --- which file systems are checked ------------------------------------------------------------------------


def test_each_host_checks_the_paths_of_its_services() -> None:
    volumes = [
        {"id": "volume1", "filer": "db1", "device": "/dev/vdb", "export": "/srv/exports/volume1"},
        {"id": "volume2"},
    ]
    environment = tiers(volumes=volumes)
    places = {name: disks.places(environment, host) for name, host in environment.everyone.items()}
    assert places["app1"]["/srv/forge"] == places["worker1"]["/srv/forge"] == "releases"
    assert places["mq1"]["/var/lib/rabbitmq"] == "the broker"
    assert places["db1"]["/srv/exports/volume1"] == "volume volume1"
    assert all("/var/log" in paths for paths in places.values())
    # An externally served volume is checked only on its clients.
    clients = {
        name for name, host in environment.everyone.items() if disks.mounted_volumes(environment, host)
    }
    assert clients == {"app1", "app2", "worker1", "worker2"}


# --- on the screen -----------------------------------------------------------------------------------------


def test_filling_disk_is_reported_with_the_time_left() -> None:
    (finding,) = see(raw(earlier=[[3600, 89 * GB, 10]])).findings
    assert (finding.code, finding.subject) == ("disk_space_low", "db1")
    assert all(value in finding.what for value in ("/var/lib/postgresql", "90 %", "10 GB", "10 h", "its WAL"))
    assert "sudo du -xhd2 /var/lib/postgresql" in finding.hint


def test_no_forecast_without_a_rate() -> None:
    (finding,) = see(raw()).findings
    assert "at this rate" not in finding.what


@pytest.mark.parametrize(
    ("disk", "code"),
    [
        (raw(used=85, free=15), HEALTHY),
        (raw(used=86, free=14), DEGRADED),
        (raw(used=10, free=90, files=86), DEGRADED),
        (raw(used=100, free=0), OUTAGE),  # on the primary: nothing can be written
    ],
)
def test_usage_thresholds(disk: dict[str, Any], code: int) -> None:
    assert see(disk).exit_code == code


def test_low_inodes_have_their_own_finding() -> None:
    (finding,) = see(raw(used=10, free=90, files=99)).findings
    assert finding.code == "disk_inodes_low"
    assert "99 %" in finding.what
    assert "du --inodes" in finding.hint


def test_lab_hosts_have_a_higher_threshold() -> None:
    lab = inventory(lab_name="lab", lab_state="/x/.lab")
    assert see(raw(path="/"), environment=lab).exit_code == HEALTHY
    assert see(raw(path="/", used=99, free=1), environment=lab).exit_code == DEGRADED
    assert see(raw(), environment=lab).exit_code == DEGRADED


@pytest.mark.parametrize(("reserve", "is_reported"), [(0, False), (29 * GB, False), (31 * GB, True)])
def test_warning_precedes_the_reserve(reserve: int, is_reported: bool) -> None:
    space = {"space": {"used": 60 * GB, "free": 40 * GB}}
    findings = see(raw() | space | {"reserve": reserve, "users": {"logs": GB, "uploads": 50 * GB}}).findings
    assert [finding.code for finding in findings] == ["disk_space_low"] * is_reported
    assert all("It holds uploads (" in finding.what for finding in findings)


def test_reserve_applies_only_beside_protected_data(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(budget, "RESERVE", tmp_path / "reserve")
    monkeypatch.setattr(budget, "PROTECTED", [str(tmp_path)])
    assert budget.reserve_bytes(tmp_path) == 0
    budget.RESERVE.write_text("4096\n")
    assert (budget.reserve_bytes(tmp_path), budget.deploy_reserve_bytes(tmp_path)) == (4 * 2**30, 3 * 2**30)
    assert budget.reserve_bytes("/proc") == 0


def test_watch_interrupts_a_running_program() -> None:
    free = iter([2, 1, 0])
    with (
        pytest.raises(budget.ReserveError),
        budget.watched(lambda: budget.require_reserve("db1", next(free), 1)),
    ):
        subprocess.run(["sleep", "600"], check=True)
