"""From the files of cgroup v1 and v2 to `bulkhead status`."""

import shutil
import time
from dataclasses import replace

import pytest
from cluster_fakes import facts, inventory

from bulkhead.node.application import memory_use
from bulkhead.status.facts import parse_node
from bulkhead.status.report import HEALTHY
from bulkhead.status.view import view
from tests.unit.status.test_status import shown

MB = 2**20
INSIDE = "system-applications.slice/system-applications-shop.slice"


@pytest.fixture(params=["v1", "v2"])
def start(request, tmp_path, monkeypatch):
    """Starts an instance that uses 100 MB and 600 MB of page cache, and has had a spike of 300 MB."""
    for name in ("UNITS", "PINS", "_SETTINGS", "_CGROUPS", "_PROC"):
        monkeypatch.setattr(memory_use, name, tmp_path)
    (tmp_path / "release.json").write_text('{"application": "shop"}')
    (tmp_path / "shop-web@.service").write_text("# Managed by the role gunicorn.\nMemoryMax=768M\n")
    (tmp_path / "7").mkdir()
    (tmp_path / "7/status").write_text(f"VmHWM:\t {350 * 1024} kB\nVmRSS:\t {50 * 1024} kB\n")

    def start(parent, kills):
        if request.param == "v1":
            root, names = tmp_path / "memory", ("stat", "oom_control", "max_usage_in_bytes")
            stat = f"total_cache {610 * MB}\ntotal_rss {90 * MB}\ntotal_shmem {10 * MB}\n"
        else:
            root, names = tmp_path, ("stat", "events", "peak")
            stat = f"anon {90 * MB}\nfile {610 * MB}\nshmem {10 * MB}\n"
        cgroup = root / "system.slice" / parent / "shop-web@1.service"
        cgroup.mkdir(parents=True)
        (cgroup / "cgroup.procs").write_text("7\n8\n")  # 8 has exited
        for name, text in zip(names, (stat, f"oom_kill {kills}\n", f"{768 * MB}\n"), strict=True):
            (cgroup / f"memory.{name}").write_text(text)
        return cgroup

    return start


def status(history):
    rows = parse_node("app1", {"parts": {"memory_use": memory_use._sample(history)}, "errors": {}}).memory
    return view(inventory(), facts(app1=replace(facts().nodes["app1"], memory=rows)))


def codes(report):
    return [notice.code for notice in report.notices if notice.code.startswith("memory")]


def test_use_and_peak_exclude_the_page_cache(start):
    start(INSIDE, kills=2)
    report = status({})
    web = report.data()["memory"][-1]
    assert [web[f"{size}_megabytes"] for size in ("used", "peak", "limit")] == [100, 400, 768]
    assert "shop-web app1 100 400 768 2" in " ".join(shown(report).split())
    assert (report.exit_code, codes(report)) == (HEALTHY, ["memory_oom_kills"])


def test_history_outlasts_the_unit_and_expires(start, monkeypatch):
    cgroup, history, now = start(INSIDE, kills=2), {}, time.time()
    assert [status(history).memory[-1].kills for _ in range(2)] == [2, 2]
    shutil.rmtree(cgroup)
    monkeypatch.setattr(time, "time", lambda: now + 6 * 86400)
    report = status(history)
    web = report.memory[-1]
    assert (web.used_megabytes, web.peak_megabytes, web.kills, codes(report)) == (0, 400, 2, [])
    monkeypatch.setattr(time, "time", lambda: now + 9 * 86400)
    assert {(row.peak_megabytes, row.kills) for row in status(history).memory} == {(0, 0)}


def test_instance_in_its_default_slice_is_a_notice(start):
    start(r"system-shop\x2dweb.slice", kills=0)
    assert codes(status({})) == ["memory_ceiling_pending"]


def test_estimated_peak_does_not_exceed_the_limit(start):
    cgroup = start(INSIDE, kills=0)
    name = "memory.max" if (cgroup / "memory.peak").exists() else "memory.limit_in_bytes"
    (cgroup / name).write_text(f"{350 * MB}\n")
    assert status({}).memory[-1].peak_megabytes == 350
