"""The setup and cleanup that all operations share."""

import json
from pathlib import Path
from typing import Any

import pytest
from cluster_fakes import inventory as plain_inventory

from bulkhead.config.inventory import Inventory, store_of
from bulkhead.errors import RefusedError
from bulkhead.operations.skeleton.operation import Operation


@pytest.fixture
def here(tmp_path: Path) -> Inventory:
    return plain_inventory(release_store=str(tmp_path))


def ledger_of(here: Inventory) -> list[dict[str, Any]]:
    file = store_of(here) / "operations.jsonl"
    return [json.loads(line) for line in file.read_text().splitlines()] if file.exists() else []


def test_dry_run_stops_before_the_prompt(here: Inventory, capsys: pytest.CaptureFixture[str]) -> None:
    assert not Operation(here, "drain", dry_run=True).confirm("Drain it?")
    assert capsys.readouterr().out == "Dry run: nothing was changed.\n"


def test_confirmation_needs_yes_or_a_terminal(here: Inventory) -> None:
    assert Operation(here, "drain", yes=True).confirm("Drain it?", answer="worker1")
    with pytest.raises(RefusedError, match="--yes"):
        Operation(here, "drain").confirm("Drain it?")


def test_no_op_closes_an_open_entry_except_in_a_dry_run(
    here: Inventory, capsys: pytest.CaptureFixture[str]
) -> None:
    Operation(here, "drain", dry_run=True).has_nothing_to_do("It is drained.", host="worker1")
    assert ledger_of(here) == []
    Operation(here, "drain").has_nothing_to_do("It is drained.", host="worker1")
    (entry,) = ledger_of(here)
    assert (entry["operation"], entry["event"], entry["host"]) == ("drain", "ended", "worker1")
    assert capsys.readouterr().out == "It is drained.\n" * 2


def test_ledger_uses_the_operation_name(here: Inventory) -> None:
    with Operation(here, "volumes.confirm a").record(copies=2) as record:
        record("removed", count=2)
    assert [(entry["operation"], entry["event"]) for entry in ledger_of(here)] == [
        ("volumes.confirm a", event) for event in ("began", "removed", "ended")
    ]


def test_running_without_the_lock_needs_a_reason(here: Inventory) -> None:
    operation = Operation(here, "lb.failover")
    with operation.locked(None, without="etcd is down", may_go_without=True) as actions:  # type: ignore[arg-type]  # unused
        assert actions.lock is None
    (entry,) = ledger_of(here)
    assert (entry["event"], entry["reason"]) == ("without lock", "etcd is down")
