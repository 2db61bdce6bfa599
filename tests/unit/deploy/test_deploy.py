"""`bulkhead deploy` and `bulkhead rollback` from their arguments to the ledger, with fake hosts.

This inventory has no load balancer: every host is switched in place. test_deploy_run.py has the other cases.
"""

import json
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import cluster_fakes
import pytest

from bulkhead.cluster.archive import interpreter
from bulkhead.cluster.connections import Result
from bulkhead.config import inventory as inventories
from bulkhead.config.inventory import Host, Inventory
from bulkhead.errors import Error, FailedError, RefusedError, RolledBackError, SettingsError
from bulkhead.operations.commands.deploy import prepare
from bulkhead.operations.commands.deploy import run as subject
from bulkhead.operations.commands.deploy.request import DeployRequest
from bulkhead.operations.releases.manifest import PROGRAM, Manifest, Release
from bulkhead.operations.tiers.app_servers import drain
from bulkhead.operations.tiers.application import facts
from bulkhead.operations.tiers.application.cluster import RealDeployCluster

ID = "0123456789ab"
OLD = "ba9876543210"
SHA256 = "a" * 64
POOL = {
    "kind": "http",
    "port": 8001,
    "routes": [{"path": "/"}],
    "workers": 1,
    "threads": 1,
    "timeout_seconds": 1,
    "server_timeout_seconds": 2,
    "queue_timeout_seconds": 1,
    "drain_deadline_seconds": 40,
    "memory_megabytes": 64,
    "min_healthy": 0,
}
APPLICATION: dict[str, Any] = {
    "name": "shop",
    "source": "shop",
    "requirements": "requirements.txt",
    "wsgi": "shop:application",
    "migrate": ["python", "manage.py", "migrate"],
    "health": {"live": "/livez", "ready": "/readyz"},
    "pools": {"web": POOL},
}
QUEUE = {
    "concurrency": 1,
    "prefetch": 1,
    "soft_time_limit_seconds": 10,
    "time_limit_seconds": 20,
    "memory_megabytes": 256,
    "drain_deadline_seconds": 600,
}


@pytest.fixture
def inventory(tmp_path: Path) -> Inventory:
    common = {
        "environment_name": "test",
        "virtual_addresses": [],
        "application": APPLICATION,
        "release_store": str(tmp_path),
    }
    hosts = {
        name: {"ansible_host": f"192.0.2.{number}", **common}
        for number, name in enumerate(["app1", "app2"], 1)
    }
    return inventories.from_data(
        {
            "_meta": {"hostvars": hosts},
            "all": {"children": ["app_servers"]},
            "app_servers": {"hosts": [*hosts]},
        },
        sources="here",
    )


@pytest.fixture(autouse=True)
def release(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Release:
    release = Release(Manifest(ID, "shop", "abi", "debian-13", SHA256, 7, 10, "builder1", "today"), tmp_path)
    monkeypatch.setattr(prepare, "find_or_build", lambda *_, **__: release)
    return release


class Nodes:
    """Fake hosts: responds to calls of their release program, and records changes of releases in order."""

    def __init__(self, **current: str | None) -> None:
        self.current = current
        self.received = {host: {release} if release else set() for host, release in current.items()}
        self.previous = dict.fromkeys(current)
        self.calls: list[str] = []
        self.fails: dict[str, str] = {}
        self.once: dict[str, str] = {}

    def run(self, host: Host, command: str, **_: Any) -> Result:
        arguments = command.removeprefix(" ".join(interpreter())).split()
        if arguments[:2] == ["cd", "/srv/shop/current"]:  # settings of the live release that would change
            return Result("[]", "", 0)
        if arguments[0] == "cd":  # the files of migrations
            return Result(f"= {OLD}\n./m/migrations/0001.py\n= {ID}\n./m/migrations/0002.py\n", "", 0)
        if arguments[0] == "node":  # the probe for certificates that are due
            return Result(json.dumps({"parts": {}, "errors": {}}), "", 0)
        assert arguments[0] == PROGRAM
        if arguments[1] not in ("list", "configure", "check"):
            self.calls.append(f"{host.name} {arguments[1]}")
        call = f"{host.name} {arguments[1]}"
        if (reason := self.fails.get(call) or self.once.pop(call, None)) is not None:
            return Result("", f"release: {reason}\n", 1)
        if arguments[1] == "list":
            return Result(json.dumps(self.listing(host.name)), "", 0)
        if arguments[1] == "check":
            return Result(json.dumps({"problems": []}), "", 0)
        if arguments[1] == "receive":
            self.received[host.name].add(ID)
            return Result(json.dumps({"missing": []}), "", 0)
        if arguments[1] == "migrate":
            return Result("Applied one.\n", "", 0)
        if arguments[1] == "switch":
            self.previous[host.name] = self.current[host.name]
            self.current[host.name] = arguments[2]
        return Result("", "", 0)

    def listing(self, host: str) -> dict[str, Any]:
        current = self.current[host]
        pool = (
            {"running": {current: "active/running"}, "enabled": [current]}
            if current
            else {"running": {}, "enabled": []}
        )
        return {
            "application": "shop",
            "current": current,
            "previous": self.previous[host],
            "pools": {"web": pool},
            **dict.fromkeys(("behind", "drained", "free_bytes")),
            "reserve_bytes": 0,
            "mark": {"serial": 0, "missed": []},
            "settings": {"running": {}},
            "description": {},
            "releases": {release: {"sha256": SHA256} for release in self.received[host]},
        }

    def outdated(self) -> list[Host]:
        return []

    def map_hosts(self, hosts: Any, function: Any, **_: Any) -> dict[str, Any]:
        results: dict[str, Any] = {}
        for host in hosts:
            try:
                results[host.name] = function(host)
            except Error as error:
                results[host.name] = error
        return results


def run(inventory: Inventory, nodes: Nodes, operation: str = "deploy", **options: Any) -> list[str]:
    output: list[str] = []
    request = DeployRequest(operation, **{"yes": True, **options})
    subject.operate(inventory, nodes, request, output.append)  # type: ignore[arg-type]  # a fake
    return output


def ledger(tmp_path: Path) -> list[dict[str, Any]]:
    return [json.loads(line) for line in (tmp_path / "operations.jsonl").read_text().splitlines()]


def test_deploy_uploads_migrates_once_and_switches_one_host_at_a_time(
    inventory: Inventory, tmp_path: Path
) -> None:
    nodes = Nodes(app1=OLD, app2=OLD)
    output = run(inventory, nodes)
    assert sorted(nodes.calls[:2]) == ["app1 receive", "app2 receive"]
    assert nodes.calls[2:] == ["app1 migrate", "app1 switch", "app2 switch", "app1 prune", "app2 prune"]
    assert any("[1/5]" in line for line in output)
    assert output[-1].startswith(f"Deployed {ID} to 2 hosts in ")
    first, *steps, last = ledger(tmp_path)
    assert first["before"] == {"app1": OLD, "app2": OLD}
    assert [entry["event"] for entry in steps] == [
        "staged", "migrating", "migrated",
        "batch", "swapping", "switching", "switched", "back",
        "batch", "swapping", "switching", "switched", "back",
    ]  # fmt: skip
    assert last["result"] == "done"
    (timeline,) = (tmp_path / "timelines").iterdir()
    assert timeline.read_text().startswith("<")


def test_first_release_skips_the_bake(inventory: Inventory) -> None:
    assert "  bake: none" in run(inventory, Nodes(app1=None, app2=None))
    assert "  bake: watch each batch for up to 30 s" in run(inventory, Nodes(app1=OLD, app2=None))
    output = run(inventory, Nodes(app1=None, app2=None), options={"bake": 7})
    assert "  bake: watch each batch for 7 s" in output


def test_deploying_the_live_release_changes_nothing(inventory: Inventory, tmp_path: Path) -> None:
    nodes = Nodes(app1=ID, app2=ID)
    output = run(inventory, nodes)
    assert nodes.calls == []
    assert "Nothing was changed" in output[-1]
    (entry,) = ledger(tmp_path)
    assert (entry["event"], entry["result"]) == ("ended", "done")


def test_upload_and_switch_are_skipped_where_already_done(
    inventory: Inventory,
) -> None:
    nodes = Nodes(app1=ID, app2=OLD)
    nodes.received["app2"].add(ID)
    run(inventory, nodes)
    assert nodes.calls == ["app2 migrate", "app2 switch", "app1 prune", "app2 prune"]


def test_second_rollback_needs_an_explicit_release(inventory: Inventory) -> None:
    nodes = Nodes(app1=OLD, app2=OLD)
    run(inventory, nodes)
    nodes.calls.clear()
    output = run(inventory, nodes, "rollback")
    assert nodes.current == {"app1": OLD, "app2": OLD}
    assert "app1 migrate" not in nodes.calls
    assert output[-1].startswith(f"Rolled back to {OLD} on 2 hosts in ")
    with pytest.raises(RefusedError, match="was already a rollback"):
        run(inventory, nodes, "rollback")
    run(inventory, nodes, "rollback", release=ID)
    assert nodes.current == {"app1": ID, "app2": ID}


def test_rollback_to_a_missing_release_is_refused(inventory: Inventory) -> None:
    with pytest.raises(RefusedError, match=f"Release {'c' * 12} is not on app1, app2"):
        run(inventory, Nodes(app1=OLD, app2=OLD), "rollback", release="c" * 12)


def test_held_deploy_resumes_where_it_stopped(inventory: Inventory) -> None:
    nodes = Nodes(app1=OLD, app2=OLD)
    nodes.fails["app2 switch"] = "no memory"
    with pytest.raises(FailedError, match="no memory"):
        run(inventory, nodes, options={"on_failure": "hold"})
    assert nodes.current == {"app1": ID, "app2": OLD}
    nodes.fails.clear()
    nodes.calls.clear()
    output = run(inventory, nodes, resume=True)
    assert nodes.current == {"app1": ID, "app2": ID}
    assert "app1 switch" not in nodes.calls
    assert "app2 migrate" not in nodes.calls  # it ran the first time
    assert any(line.startswith(f"The last deploy ({ID}") for line in output)
    with pytest.raises(RefusedError, match="no deploy to resume"):
        run(inventory, nodes, resume=True)


@pytest.mark.parametrize("command", ["resume", "rollback", "deploy"])
def test_deploy_interrupted_after_its_last_switch_is_verified_pruned_and_closed(
    inventory: Inventory, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, command: str
) -> None:
    nodes = Nodes(app1=OLD, app2=OLD)
    # A failed final check leaves the same state as a dead controller: all switched, but the deploy open.
    with monkeypatch.context() as patched:
        patched.setattr(subject.outside, "prove", fail("external check failed"))
        with pytest.raises(FailedError, match="external check failed"):
            run(inventory, nodes)
    release = ID
    if command == "rollback":
        nodes.current = {"app1": OLD, "app2": OLD}
        release = OLD
    nodes.calls.clear()
    verified: list[str] = []
    monkeypatch.setattr(
        subject.outside, "prove", lambda _inventory, _application, plan, *_: verified.append(plan.target.id)
    )
    output = run(
        inventory, nodes, "rollback" if command == "rollback" else "deploy", resume=command == "resume"
    )
    assert nodes.calls == ["app1 prune", "app2 prune"]
    assert verified == [release]
    assert any("all hosts are already switched" in line for line in output)
    first, last = ledger(tmp_path)[-2:]
    assert (first["event"], last["event"], last["result"]) == ("began", "ended", "done")
    # It is closed now.
    with pytest.raises(RefusedError, match="no deploy to resume"):
        run(inventory, nodes, resume=True)


def fail(message: str) -> Any:
    def raised(*_: Any) -> None:
        raise FailedError(message)

    return raised


def with_variables(inventory: Inventory, **variables: Any) -> Inventory:
    everyone = {
        name: replace(host, variables={**host.variables, **variables})
        for name, host in inventory.everyone.items()
    }
    return replace(inventory, everyone=everyone)


@pytest.mark.parametrize("name", ["gunicorn_start_deadline_seconds", "release_migrate_deadline_seconds"])
def test_invalid_deadline_is_reported_before_any_change(name: str, inventory: Inventory) -> None:
    nodes = Nodes(app1=OLD, app2=OLD)
    with pytest.raises(SettingsError, match=name):
        run(with_variables(inventory, **{name: "{{ patience }}"}), nodes)
    assert nodes.calls == []


def real_cluster(inventory: Inventory, connections: Any = None, no_actions: Any = None) -> RealDeployCluster:
    """The real class, with connections that are fake or unused."""
    return RealDeployCluster(inventory, connections, no_actions, inventory.checked_application())


def test_migration_timeout_comes_from_the_inventory(
    inventory: Inventory, monkeypatch: pytest.MonkeyPatch
) -> None:
    timeouts: dict[str, float] = {}

    def call(_actions: Any, _host: Host, arguments: str, seconds: float) -> str:
        timeouts[arguments.split()[0]] = seconds
        return ""

    monkeypatch.setattr("bulkhead.operations.tiers.application.cluster.call", call)
    slow = with_variables(inventory, release_migrate_deadline_seconds=7200)
    cluster = real_cluster(slow)
    cluster.migrate("app1", ID)
    assert timeouts["migrate"] > 7200


def test_statistics_are_cached_until_the_next_mark(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    reads: list[str] = []
    monkeypatch.setattr(drain, "SHARED_SECONDS", 1000)
    monkeypatch.setattr(drain, "ask_balancers", lambda *_: (reads.append("again"), ({}, {}))[1])
    connections = SimpleNamespace(map_hosts=lambda hosts, _act: dict.fromkeys(host.name for host in hosts))
    inventory = cluster_fakes.inventory(application=APPLICATION)
    cluster = real_cluster(inventory, connections)
    for _ in range(3):
        cluster.balancers()
    assert len(reads) == 1
    cluster.mark("drain", "app1", cluster.pools)
    cluster.balancers()
    assert len(reads) == 2


def test_resume_takes_no_release(inventory: Inventory) -> None:
    with pytest.raises(SettingsError, match="--resume continues"):
        run(inventory, Nodes(app1=OLD, app2=OLD), resume=True, release=ID)


def test_dry_run_needs_no_confirmation_and_changes_nothing(inventory: Inventory, tmp_path: Path) -> None:
    nodes = Nodes(app1=None, app2=OLD)
    output = run(inventory, nodes, yes=False, dry_run=True)
    assert nodes.calls == []
    assert any("current: no release on app1" in line for line in output)
    assert "    new: m/migrations/0002.py" in output
    assert not (tmp_path / "operations.jsonl").exists()


def test_json_output_has_one_object_per_line(inventory: Inventory) -> None:
    output = run(inventory, Nodes(app1=OLD, app2=OLD), as_json=True)
    assert len([json.loads(line) for line in output]) == len(output) > 5


def test_confirmation_without_a_terminal_suggests_yes(
    inventory: Inventory, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("sys.stdin.isatty", lambda: False)
    nodes = Nodes(app1=OLD, app2=OLD)
    with pytest.raises(RefusedError, match="--yes"):
        run(inventory, nodes, yes=False)
    assert nodes.calls == []


def test_a_failing_migration_switches_nothing(inventory: Inventory, tmp_path: Path) -> None:
    nodes = Nodes(app1=OLD, app2=OLD)
    nodes.fails["app1 migrate"] = "no such column"
    with pytest.raises(FailedError) as failure:
        run(inventory, nodes)
    assert "app1" in str(failure.value)
    assert "no such column" in str(failure.value)
    assert nodes.current == {"app1": OLD, "app2": OLD}
    assert ledger(tmp_path)[-1]["result"] == "FailedError"


def test_failed_switch_rolls_back_the_other_hosts(inventory: Inventory) -> None:
    nodes = Nodes(app1=OLD, app2=OLD)
    nodes.fails["app2 switch"] = "not ready within 60 s"
    with pytest.raises(FailedError, match="its rollback also failed"):
        run(inventory, nodes)
    nodes = Nodes(app1=OLD, app2=OLD)
    nodes.once["app2 switch"] = "not ready within 60 s"
    with pytest.raises(RolledBackError) as failure:
        run(inventory, nodes)
    assert "app2: `release switch` failed: not ready within 60 s" in str(failure.value)
    assert "Applied one." in str(failure.value)
    assert nodes.current == {"app1": OLD, "app2": OLD}


def test_failed_uploads_are_all_reported_and_nothing_is_switched(inventory: Inventory) -> None:
    nodes = Nodes(app1=OLD, app2=OLD)
    nodes.fails["app1 receive"] = nodes.fails["app2 receive"] = "no space left"
    with pytest.raises(FailedError) as failure:
        run(inventory, nodes)
    assert "app1" in str(failure.value)
    assert "app2" in str(failure.value)
    assert not [call for call in nodes.calls if "switch" in call or "migrate" in call]


def test_inventory_without_application_servers_is_refused(inventory: Inventory) -> None:
    with pytest.raises(RefusedError, match="app_servers"):
        run(replace(inventory, groups={"all": ("app1",)}), Nodes())


def with_worker(inventory: Inventory) -> Inventory:
    """app1 has the pools, app2 the queue and the scheduler."""
    application = {**APPLICATION, "celery": "shop:app", "beat": ["beat"], "queues": {"slow": QUEUE}}
    return replace(
        inventory,
        groups={**inventory.groups, "app_servers": ("app1",), "workers": ("app2",)},
        application=application,
    )


def test_workers_switch_before_servers_and_schedulers_last(
    inventory: Inventory,
) -> None:
    nodes = Nodes(app1=OLD, app2=OLD)
    run(with_worker(inventory), nodes)
    switches = [call for call in nodes.calls if "switch" in call]
    assert switches == ["app2 switch", "app1 switch", "app2 switch"]


@pytest.mark.parametrize(
    "pool",
    [
        {"running": {}, "enabled": [ID]},
        {"running": {ID: "activating/auto-restart"}, "enabled": [ID]},
        {"running": {ID: "active/running", OLD: "active/running"}, "enabled": [ID]},
        {"running": {ID: "active/running"}, "enabled": [OLD]},
    ],
    ids=["stopped", "restarting", "interrupted", "not at boot"],
)
def test_host_is_inconsistent_unless_it_runs_and_enables_one_release(
    inventory: Inventory, pool: dict[str, Any]
) -> None:
    application = inventory.checked_application()
    listing = Nodes(app1=ID).listing("app1")
    assert facts.node_of("app1", listing, application, True, False).consistent
    assert not facts.node_of("app1", listing | {"pools": {"web": pool}}, application, True, False).consistent


def test_worker_is_consistent_when_its_queues_and_scheduler_run(inventory: Inventory) -> None:
    application = with_worker(inventory).checked_application()
    runs = {"running": {ID: "active/running"}, "enabled": [ID]}
    base = Nodes(app2=ID).listing("app2") | {"pools": {}, "queues": {"slow": runs}}
    for beat, consistent in (({"beat": runs}, True), ({}, False), ({"beat": {**runs, "running": {}}}, False)):
        worker = facts.node_of("app2", base | {"beat": beat}, application, False, True)
        assert worker.consistent is consistent
        assert worker.has_beat
        assert not worker.has_pools


def test_drained_worker_is_consistent_when_nothing_runs(inventory: Inventory) -> None:
    application = with_worker(inventory).checked_application()

    def drained_worker(running: dict[str, str]) -> Any:
        service = {"running": running, "enabled": [ID]}
        listing = Nodes(app2=ID).listing("app2") | {
            "pools": {},
            "queues": {"slow": service},
            "beat": {"beat": service},
            "drained": {"by": "ann@desk", "at": "today"},
        }
        return facts.node_of("app2", listing, application, False, True)

    assert drained_worker({}).consistent
    assert drained_worker({}).workers_drained
    # Something still runs there: the switch stops it.
    assert not drained_worker({ID: "active/running"}).consistent


def test_broken_page_rolls_all_hosts_back(inventory: Inventory, monkeypatch: pytest.MonkeyPatch) -> None:
    nodes = Nodes(app1=OLD, app2=OLD)
    monkeypatch.setattr(subject.visit.Visit, "after", lambda *_: ["/login/ returns 500"])
    with pytest.raises(RolledBackError, match="/login/ returns 500"):
        run(inventory, nodes)
    assert nodes.current == {"app1": OLD, "app2": OLD}
