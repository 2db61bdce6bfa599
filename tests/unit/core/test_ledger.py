"""The ledger in etcd, its records of an operation, and how `bulkhead status` shows them."""

import json
import threading
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from cluster_fakes import TIERS, all_servers, facts, gone, statistics, tiers
from finding_checks import codes, finding
from rich.console import Console

from bulkhead.cluster import history, ledger
from bulkhead.cluster.etcd import SilentError
from bulkhead.errors import CancelledError, FailedError, RefusedError
from bulkhead.node.etcd_gateway import decode, encode
from bulkhead.status.facts import parse_node
from bulkhead.status.host_facts import HostFacts, Operations
from bulkhead.status.report import View
from bulkhead.status.view import view

BEGAN = {"operation": "drain", "by": "ann@laptop", "at": "2026-11-23T04:00:00Z", "event": "began"}
ENDED = {**BEGAN, "event": "ended", "seconds": 4.0}


class Store:
    """A key-value store that can be unavailable for a while."""

    def __init__(self) -> None:
        self.pairs: dict[str, str] = {}
        self.silent_for = 0
        self.asked = 0

    def calls(self, *calls: tuple[str, Any]) -> list[dict[str, Any]]:
        self.asked += 1
        if self.silent_for:
            self.silent_for -= 1
            raise SilentError("etcd does not answer")
        return [self._answer(path, body) for path, body in calls]

    def _answer(self, path: str, body: Any) -> dict[str, Any]:
        key = decode(body["key"])
        if path == "kv/put":
            self.pairs[key] = body["value"]
            return {}
        end = decode(body["range_end"])
        if path == "kv/deleterange":
            self.pairs = {name: value for name, value in self.pairs.items() if not key <= name < end}
            return {}
        found = [(name, value) for name, value in sorted(self.pairs.items()) if key <= name < end]
        return {"kvs": [{"key": encode(name), "value": value} for name, value in found]}


def test_entries_keep_their_order_across_an_etcd_outage(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(ledger, "RETRY_SECONDS", 0)
    store = Store()
    store.silent_for = 3
    inventory = tiers(release_store=str(tmp_path))

    def operate() -> None:
        with ledger.record(inventory, "drain", host="worker1") as record:
            record("drained", host="worker1")
            raise CancelledError("Stopped (Ctrl-C).")

    with ledger.shared(store, 77), pytest.raises(CancelledError):
        operate()
    (entries,) = ledger.read(store).values()
    assert [entry["event"] for entry in entries] == ["began", "drained", "ended"]
    assert entries == [json.loads(line) for line in (tmp_path / "operations.jsonl").read_text().splitlines()]
    # Later entries do not belong to it.
    ledger.write(inventory, "lb.failback", "without lock")
    assert len(ledger.read(store)) == 1


def test_first_entry_is_written_before_any_change(tmp_path: Path) -> None:
    store = Store()
    inventory = tiers(release_store=str(tmp_path))
    with ledger.shared(store, 77), ledger.record(inventory, "drain"):
        assert [entry["event"] for entry in ledger.read(store)[77]] == ["began"]


def test_drain_is_recorded_before_it_starts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ledger, "RETRY_SECONDS", 0.01)
    store = Store()
    inventory = tiers(release_store=str(tmp_path))
    with ledger.shared(store, 77), ledger.record(inventory, "deploy") as record:
        store.silent_for = 5
        record("draining", host="app1", pools=["web"])
        assert [entry["event"] for entry in ledger.read(store)[77]] == ["began", "draining"]


def test_pending_entries_are_batched(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    store = Store()
    inventory = tiers(release_store=str(tmp_path))
    with ledger.shared(store, 77), ledger.record(inventory, "deploy") as record:
        held = threading.Lock()
        ask = store.calls

        def slowly(*calls: tuple[str, Any]) -> list[dict[str, Any]]:
            with held:
                return ask(*calls)

        monkeypatch.setattr(store, "calls", slowly)
        with held:
            for number in range(50):
                record("switched", host=f"app{number}")
        before = store.asked
    assert len(ledger.read(store)[77]) == 52
    assert store.asked - before <= 5, "one for the first, one for the rest, one for the end, two to prune"


def test_failed_write_to_etcd_is_reported(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(ledger, "END_SECONDS", 0)
    store = Store()
    store.silent_for = 1000
    with ledger.shared(store, 77):
        ledger.write(tiers(release_store=str(tmp_path)), "deploy", "began")
    store.silent_for = 0  # lets the writer end
    assert "did not store the complete ledger" in capsys.readouterr().out


def test_unwritable_file_only_blocks_new_operations(tmp_path: Path) -> None:
    store = Store()
    inventory = tiers(release_store=str(tmp_path / "store"))
    file = tmp_path / "store" / ledger.FILE
    with ledger.shared(store, 77), ledger.record(inventory, "deploy") as record:
        file.unlink()
        file.symlink_to("/dev/full")
        record("draining", host="app1")
    assert [entry["event"] for entry in ledger.read(store)[77]] == ["began", "draining", "ended"]
    with (
        ledger.shared(store, 78),
        pytest.raises(RefusedError, match="No space left on device"),
        ledger.record(inventory, "deploy"),
    ):
        raise AssertionError
    assert 78 not in ledger.read(store)


def test_oldest_operations_are_pruned(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ledger, "KEPT", 2)
    store = Store()
    for revision in (9, 10, 100):
        with ledger.shared(store, revision):
            ledger.write(tiers(release_store=str(tmp_path)), "deploy", "began")
            ledger.write(tiers(release_store=str(tmp_path)), "deploy", "ended")
    assert {revision: len(entries) for revision, entries in ledger.read(store).items()} == {10: 2, 100: 2}


@pytest.mark.parametrize(
    ("entries", "running", "result", "last"),
    [
        ([BEGAN, {**ENDED, "result": "done"}], False, "done", ""),
        ([{**ENDED, "result": "done", "seconds": 0}], False, "done", ""),
        ([BEGAN], True, "running", ""),
        ([BEGAN, {**BEGAN, "event": "drained", "host": "worker1"}], False, "interrupted", "drained worker1"),
        ([BEGAN, {**ENDED, "result": "CancelledError"}], False, "stopped (Ctrl-C)", ""),
        ([BEGAN, {**ENDED, "result": "HostError", "said": "db1: no\n  look"}], False, "failed", ""),
    ],
)
def test_operation_result(entries: list[dict[str, Any]], running: bool, result: str, last: str) -> None:
    summary = history.operation(entries, running=running)
    assert (summary.result, summary.last) == (result, last)
    assert "\n" not in summary.said


@pytest.mark.parametrize(
    ("result", "expected"),
    [
        ("FailedError", "app2: the connection was lost; rolled back: app1 and worker1"),
        ("RolledBackError", "app2: the connection was lost"),
    ],
)
def test_deploy_failure_reason_is_on_the_second_line(result: str, expected: str) -> None:
    deploy = {**BEGAN, "operation": "deploy", "release": "abc"}
    back = [{**deploy, "event": "rolled back", "host": host} for host in ("app1", "worker1")]
    message = "abc failed:\n  app2: the connection was lost.\n  Not all went back: app2."
    end = {**deploy, "event": "ended", "result": result, "said": message, "seconds": 9.0}
    assert history.operation([deploy, *back, end], running=False).said == expected


@pytest.mark.parametrize(
    ("entry", "about", "again"),
    [
        ({"host": "worker1"}, "worker1", "bulkhead drain worker1"),
        ({"host": "app1", "pool": None, "pools": ["web", "api"]}, "app1", "bulkhead drain app1"),
        ({"host": "app1", "pool": "web", "pools": ["web"]}, "app1", "bulkhead drain app1 --pool web"),
        ({"release": "abc"}, "abc", "bulkhead drain --release abc"),
        ({"hosts": ["a", "b", "c", "d", "e"]}, "a, b, c and 2 more", "bulkhead drain"),
    ],
)
def test_operation_subject(entry: dict[str, Any], about: str, again: str) -> None:
    assert history.about(entry) == about
    assert history.again([{**BEGAN, **entry}]) == again


def test_interrupted_deploy_shows_its_progress() -> None:
    start = {**BEGAN, "operation": "deploy", "release": "abc", "step": 0, "steps": 7}
    entries = [start, {**start, "event": "drained", "host": "app1", "release": None, "step": 3}]
    assert history.operation(entries, running=False).reached == "step 3 of 7"
    assert (left := history.last_rollout([entries]))
    assert left.again() == "bulkhead rollback   # or continue it: bulkhead deploy --resume"


def test_first_deploy_offers_no_rollback() -> None:
    first = {**BEGAN, "operation": "deploy", "release": "abc", "before": {"app1": None}}
    assert (left := history.last_rollout([[first, {**first, "event": "rolling back"}]]))
    assert left.again() == "bulkhead deploy"


# --- on bulkhead status -------------------------------------------------------------------------------------


def lock_answer(operation: str, revision: int = 9) -> dict[str, Any]:
    holder = {"id": "1", "operation": operation, "by": "ann@laptop", "since": "04:00"}
    return {"kvs": [{"value": encode(json.dumps(holder)), "create_revision": str(revision)}]}


def status_of(lock: dict[str, Any], entries: list[dict[str, Any]], revision: int | None) -> Operations:
    part = {"lock": lock, "operations": [[revision, entries]] if entries else []}
    operations = parse_node("db2", {"parts": {"operations": part}, "errors": {}}).operations
    assert operations is not None
    return operations


def seen(operations: Operations) -> View:
    # The first member is down, so another one responds.
    db1, db2 = HostFacts(host="db1", unreachable="no answer"), HostFacts(host="db2", operations=operations)
    return view(tiers(), facts(db1=db1, db2=db2))


def interrupted(shown: View) -> list[str]:
    return [problem.hint for problem in shown.findings if problem.code.endswith("_interrupted")]


def test_status_names_the_lock_holder() -> None:
    shown = seen(status_of(lock_answer("deploy"), [BEGAN], 9))
    assert shown.operation == "ann@laptop has been running deploy since 04:00"
    assert interrupted(shown) == []


@pytest.mark.parametrize("lock", [{}, lock_answer("another")])
def test_status_reports_an_interrupted_operation(lock: dict[str, Any]) -> None:
    shown = seen(status_of(lock, [{**BEGAN, "host": "worker1"}], 8))
    (hint,) = interrupted(shown)
    assert hint == "bulkhead drain worker1"


@pytest.mark.parametrize(
    ("result", "open_"),
    [
        ("CancelledError", True),
        ("HeldError", True),
        ("LostError", True),
        ("OvertakenError", True),
        ("RolledBackError", False),
        ("done", False),
    ],
)
def test_status_reports_a_held_deploy(result: str, open_: bool) -> None:
    start = {**BEGAN, "operation": "deploy", "release": "abc", "step": 3, "steps": 7}
    shown = seen(status_of({}, [start, {**ENDED, "result": result}], 8))
    assert interrupted(shown) == ["bulkhead rollback   # or continue it: bulkhead deploy --resume"] * open_
    # A drain that was stopped has its own finding: the host is drained.
    assert interrupted(seen(status_of({}, [BEGAN, {**ENDED, "result": result}], 8))) == []


DEPLOY = {**BEGAN, "operation": "deploy", "release": "abc", "step": 3, "steps": 7}
SWITCHING = {**DEPLOY, "event": "switching", "hosts": ["app2"]}
DRAINING = {**DEPLOY, "event": "draining", "host": "app2", "pools": ["web", "api"]}  # up to 0.5.0
BACK = {**DEPLOY, "event": "rolling back"}
FAILED = {**DEPLOY, "event": "ended", "result": "FailedError", "seconds": 9.0}


def after(
    operations: list[list[dict[str, Any]]], lock: dict[str, Any] | None = None, **nodes: HostFacts
) -> View:
    part = {"lock": lock or {}, "operations": list(enumerate(operations, start=8))}
    node = parse_node("db2", {"parts": {"operations": part}, "errors": {}})
    db2 = replace(facts(TIERS).nodes["db2"], operations=node.operations)
    return view(tiers(), facts(TIERS, db2=db2, **nodes))


@pytest.mark.parametrize(
    ("entries", "again"),
    [
        ([DEPLOY, SWITCHING], "bulkhead rollback{0}   # or continue it: bulkhead deploy --resume{0}"),
        ([DEPLOY, SWITCHING, BACK, FAILED], "bulkhead rollback{}"),
        ([DEPLOY, DRAINING, BACK, FAILED], "bulkhead rollback{}"),
        ([{**DEPLOY, "keeps_release": True}, SWITCHING], "bulkhead settings.apply{}"),
    ],
)
def test_hint_for_an_unfinished_deploy_skips_dead_hosts(entries: list[dict[str, Any]], again: str) -> None:
    report = after([entries])
    assert codes(report) == [("deploy_interrupted", "abc")]
    values = ("ann@laptop", "2026-11-23 04:00 UTC", "step 3 of 7")
    assert finding(report, "deploy_interrupted", "abc", *values).hint == again.format("")
    report = after([entries], app2=gone("app2"))
    assert finding(report, "deploy_interrupted", "abc").hint == again.format(" --skip app2")


def test_unfinished_deploy_is_reported_after_later_operations() -> None:
    undrain = {**BEGAN, "operation": "undrain", "host": "app2", "pools": ["web", "api"]}
    finish = {**undrain, "event": "ended", "result": "done", "seconds": 1.0}
    report = after([[DEPLOY, SWITCHING, BACK, FAILED], [undrain, finish]])
    assert codes(report) == [("deploy_interrupted", "abc")]


def test_running_deploy_is_no_finding() -> None:
    assert after([[DEPLOY, SWITCHING]], lock_answer("deploy", revision=8)).findings == ()


def test_an_operators_drain_is_one_finding_for_all_pools() -> None:
    drained = statistics(
        [
            replace(server, drained=server.name == "app2" and server.backend.startswith("pool_"))
            for server in all_servers(TIERS)
        ]
    )
    well = facts(TIERS).nodes
    report = after([], **{name: replace(well[name], haproxy=drained) for name in TIERS["load_balancers"]})
    assert codes(report) == [("server_drained", "app2")]
    assert finding(report, "server_drained", "app2", "web and api").hint == "bulkhead undrain app2"


def test_empty_ledger() -> None:
    shown = seen(status_of({}, [], None))
    assert (shown.operation, interrupted(shown)) == (None, [])


def test_ledger_table(capsys: pytest.CaptureFixture[str]) -> None:
    operations = [
        history.operation([BEGAN, {**ENDED, "result": "done"}], running=False),
        history.operation([{**BEGAN, "host": "worker1"}], running=False),
        history.operation([BEGAN, {**ENDED, "result": "HostError", "said": "db1: no"}], running=False),
    ]
    console = Console(width=120)
    console.print(history.shown(tiers(), operations))
    console.print(history.shown(tiers(), []))
    text = capsys.readouterr().out
    assert "2026-11-23 04:00:00" in text
    assert "0:04" in text
    assert "interrupted last step: none" in " ".join(text.split())
    assert "failed db1: no" in " ".join(text.split())
    assert "no operations yet" in text


def test_failure_is_recorded_with_its_message(tmp_path: Path) -> None:
    def operate() -> None:
        with ledger.record(tiers(release_store=str(tmp_path)), "deploy"):
            raise FailedError("It broke.", hint="Fix it.")

    with pytest.raises(FailedError):
        operate()
    last = json.loads((tmp_path / "operations.jsonl").read_text().splitlines()[-1])
    assert (last["result"], last["said"].splitlines()[0]) == ("FailedError", "It broke.")
