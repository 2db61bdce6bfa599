"""`bulkhead drain` and `bulkhead undrain` of an application server: refusals and resulting state."""

import json
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from cluster_fakes import inventory as plain_inventory
from rollout_fakes import APPLICATION, POOLS, Played, nodes

from bulkhead.config import inventory as inventories
from bulkhead.config.inventory import Inventory
from bulkhead.errors import FailedError, RefusedError, SettingsError
from bulkhead.operations.commands.drain import run, server
from bulkhead.operations.commands.drain.request import DrainRequest, command_line
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.tiers.app_servers import drain as app_servers_drain

SHOP = inventories.from_data(
    {
        "_meta": {
            "hostvars": {
                name: {
                    "ansible_host": "192.0.2.1",
                    "environment_name": "test",
                    "virtual_addresses": [],
                    "application": APPLICATION,
                }
                for name in ("app1", "lb1")
            }
        },
        "all": {"children": ["app_servers", "load_balancers"]},
        "app_servers": {"hosts": ["app1"]},
        "load_balancers": {"hosts": ["lb1"]},
    },
    sources="here",
)


@pytest.fixture
def inventory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Inventory:
    monkeypatch.setattr(app_servers_drain, "POLL_SECONDS", 0)
    return plain_inventory(release_store=str(tmp_path))


def operation(inventory: Inventory, kind: str, request: DrainRequest) -> Operation:
    name = command_line(kind, request).removeprefix("bulkhead ")
    return Operation(inventory, name, request.yes, request.dry_run, kind=kind)


def drain(inventory: Inventory, cluster: Played, host: str, **options: Any) -> None:
    request = DrainRequest(host, **{"yes": True, **options})
    server.drain(operation(inventory, "drain", request), cluster, request, POOLS)


def undrain(inventory: Inventory, cluster: Played, host: str, **options: Any) -> None:
    request = DrainRequest(host, **{"yes": True, **options})
    server.undrain(operation(inventory, "undrain", request), cluster, request, POOLS)


def events(tmp_path: Path) -> list[str]:
    return [json.loads(line)["event"] for line in (tmp_path / "operations.jsonl").read_text().splitlines()]


def test_drain_waits_for_sessions_and_undrain_restores_the_server(
    inventory: Inventory, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    cluster = Played(nodes(["app1", "app2"]))
    cluster.left = {"app1": [2, 2, 1, 1]}
    drain(inventory, cluster, "app1")
    assert cluster.drained == {"app1"}
    assert cluster.left["app1"] == []
    assert "To undo: bulkhead undrain app1" in capsys.readouterr().out
    undrain(inventory, cluster, "app1")
    assert cluster.drained == set()
    assert events(tmp_path) == ["began", "drained", "ended", "began", "undrained", "ended"]


def test_undrain_dry_run_shows_only_the_plan(
    inventory: Inventory, capsys: pytest.CaptureFixture[str]
) -> None:
    cluster = Played(nodes(["app1", "app2"]))
    drain(inventory, cluster, "app1")
    capsys.readouterr()
    undrain(inventory, cluster, "app1", dry_run=True)
    names = " and ".join(pool.name for pool in POOLS)
    expected = f"This sends requests for {names} to app1 again.\nDry run: nothing was changed.\n"
    assert capsys.readouterr().out == expected
    assert cluster.drained == {"app1"}


def test_load_balancer_that_missed_the_drain_is_reported(inventory: Inventory, tmp_path: Path) -> None:
    cluster = Played(nodes(["app1", "app2"]))
    cluster.silent = ["lb2"]
    with pytest.raises(FailedError, match=r"lb2 did not respond, and may still send requests to app1"):
        drain(inventory, cluster, "app1")
    assert events(tmp_path) == ["began", "drained", "ended"]


def test_draining_the_last_server_needs_the_last_option(inventory: Inventory) -> None:
    cluster = Played(nodes(["app1", "app2"]))
    cluster.drained.add("app2")
    with pytest.raises(RefusedError, match="bulkhead drain app1 --last") as refused:
        drain(inventory, cluster, "app1")
    assert "web needs 1" in refused.value.message
    assert cluster.drained == {"app2"}
    drain(inventory, cluster, "app1", last=True)
    assert cluster.drained == {"app1", "app2"}


def test_repeated_drain_waits_even_if_too_few_servers_remain(inventory: Inventory) -> None:
    cluster = Played(nodes(["app1", "app2"]))
    cluster.drained = {"app1", "app2"}
    cluster.left = {"app1": [2, 1]}
    drain(inventory, cluster, "app1")
    assert cluster.left["app1"] == []


def test_emptying_a_pool_is_confirmed_with_the_host_name(
    inventory: Inventory, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster = Played(nodes(["app1"]))
    monkeypatch.setattr("sys.stdin.isatty", lambda: True, raising=False)
    monkeypatch.setattr("builtins.input", lambda _question: "yes")
    with pytest.raises(RefusedError, match="Not confirmed"):
        drain(inventory, cluster, "app1", last=True, yes=False)


def test_nothing_to_do_and_dry_runs_change_nothing(inventory: Inventory) -> None:
    cluster = Played(nodes(["app1", "app2"]))
    undrain(inventory, cluster, "app1")
    drain(inventory, cluster, "app1", dry_run=True)
    cluster.drained.add("app1")
    drain(inventory, cluster, "app1")
    undrain(inventory, cluster, "app1", dry_run=True)
    assert [call for call in cluster.asked if not call.startswith("sessions")] == []


@pytest.mark.parametrize(
    ("drained", "act", "expected"),
    [
        (
            {"app1"},
            drain,
            "app1 is already drained from web. Nothing to do. To undo: bulkhead undrain app1",
        ),
        (set(), undrain, "app1 is not drained from web, so its pools need no change."),
    ],
)
def test_redundant_command_prints_one_line_and_is_recorded(
    inventory: Inventory, tmp_path: Path, capsys: pytest.CaptureFixture[str], drained: set[str], act: Any,
    expected: str,
) -> None:  # fmt: skip
    cluster = Played(nodes(["app1", "app2"]))
    cluster.drained = drained
    act(inventory, cluster, "app1")
    assert capsys.readouterr().out == f"{expected}\n"
    (entry,) = [json.loads(line) for line in (tmp_path / "operations.jsonl").read_text().splitlines()]
    assert (entry["event"], entry["result"], entry["pools"]) == ("ended", "done", ["web"])


@pytest.mark.parametrize("act", [drain, undrain])
def test_server_unknown_to_the_load_balancers_is_refused(inventory: Inventory, act: Any) -> None:
    cluster = Played(nodes(["app1", "app2"]))
    with pytest.raises(RefusedError, match=r"lb1 and lb2 have no server app7\.") as refused:
        act(inventory, cluster, "app7")
    assert refused.value.exit_code == 3
    assert not cluster.asked


@pytest.mark.parametrize("act", [run.drain, run.undrain])
@pytest.mark.parametrize(
    ("host", "pool", "expected"),
    [
        ("app9", None, "app9 is not an application server or worker host in this inventory."),
        ("lb1", None, "lb1 is not an application server or worker host in this inventory."),
        ("lb1", "web", "lb1 is not an application server, so it is in no pool."),
        ("app1", "wbe", "The application has no pool 'wbe'."),
    ],
)
def test_unknown_host_or_pool_is_refused(act: Any, host: str, pool: str | None, expected: str) -> None:
    with pytest.raises(SettingsError) as refused:
        act(SHOP, object(), DrainRequest(host, pool))
    assert refused.value.message == expected
    assert refused.value.exit_code == 2
    assert "app1" in refused.value.hint or "web" in refused.value.hint


def test_load_balancer_that_missed_the_undrain_is_reported(
    inventory: Inventory, capsys: pytest.CaptureFixture[str]
) -> None:
    cluster = Played(nodes(["app1", "app2"]))
    cluster.drained = {"app1"}
    cluster.silent = ["lb2"]
    undrain(inventory, cluster, "app1")
    output = capsys.readouterr().out
    assert "lb2 did not respond, and may still have app1 drained" in output
    assert output.endswith("bulkhead undrain app1\n")


def test_unknown_pool_is_named() -> None:
    assert run.chosen(POOLS, "web") == list(POOLS)
    with pytest.raises(SettingsError, match="no pool 'ssh'"):
        run.chosen(POOLS, "ssh")


BUSY = (
    "0 0 [::ffff:192.0.2.1]:8001 [::ffff:192.0.2.9]:4000\n\t bbr rto:204 lastsnd:4 lastrcv:9000 lastack:4\n"
)
IDLE = "0 0 192.0.2.1:8001 192.0.2.9:4001\n\t cubic lastsnd:9000 lastrcv:9004 lastack:9000\n"
JUST_NOW = "0 0 192.0.2.1:8001 192.0.2.9:4002\n\t cubic lastrcv:9000\n"


@pytest.mark.parametrize(
    ("output", "count"),
    [("", 0), (IDLE, 0), (BUSY, 1), (JUST_NOW, 1), (IDLE + BUSY + JUST_NOW, 2), ("0 0 a b\n", 1)],
)
def test_idle_keep_alive_connections_are_not_sessions(output: str, count: int) -> None:
    assert app_servers_drain.active_sockets(output) == count


def test_statistics_are_cached_until_the_next_mark(monkeypatch: pytest.MonkeyPatch) -> None:
    reads: list[str] = []
    monkeypatch.setattr(app_servers_drain, "SHARED_SECONDS", 1000)
    monkeypatch.setattr(app_servers_drain, "read_balancers", lambda *_: (reads.append("again"), ({}, {}))[1])
    connections: Any = SimpleNamespace(map_hosts=lambda hosts, _: dict.fromkeys(host.name for host in hosts))
    cluster = app_servers_drain.Pools(SHOP, connections, connections)
    for _ in range(3):
        cluster.balancers()
    assert len(reads) == 1
    cluster.mark("drain", "app1", cluster.pools)
    cluster.balancers()
    assert len(reads) == 2
