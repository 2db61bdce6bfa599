"""The environment's lock: how it is acquired, renewed and lost, and which commands a host accepts."""

import json
import subprocess
import threading
from pathlib import Path
from typing import Any

import pytest
from cluster_fakes import inventory as plain_inventory
from cluster_fakes import tiers

from bulkhead import FORMAT
from bulkhead.cluster import lock
from bulkhead.cluster.connections import Result
from bulkhead.cluster.etcd import SilentError
from bulkhead.cluster.lock import Actions, Holder, Lock, Token, locked, take
from bulkhead.errors import CommandError, LostError, NewerError, OvertakenError, RefusedError, SettingsError
from bulkhead.node.etcd_gateway import decode


class Store:
    """A fake etcd gateway with the lock and the epoch."""

    def __init__(self) -> None:
        self.revision = 10
        self.lease = 0
        self.held: dict[str, Any] | None = None
        self.epoch: str | None = None
        self.revoked: list[str] = []
        self.renewed = 0
        self.silent = False

    def calls(self, *calls: tuple[str, Any]) -> list[dict[str, Any]]:
        if self.silent:
            raise SilentError("etcd does not answer:\n  db1: it is down")
        answers: list[dict[str, Any]] = []
        for path, body in calls:
            if path == "lease/grant":
                self.lease += 1
                answers.append({"ID": str(self.lease)})
            elif path == "lease/revoke":
                self.revoked.append(body["ID"])
                if self.held and self.held["lease"] == body["ID"]:
                    self.held = None
                answers.append({})
            elif path == "lease/keepalive":
                self.renewed += 1
                alive = self.held is not None and self.held["lease"] == body["ID"]
                answers.append({"result": {"TTL": "60"} if alive else {}})
            else:
                assert path == "kv/txn"
                answers.append(self.transaction(body))
        return answers

    def transaction(self, body: dict[str, Any]) -> dict[str, Any]:
        put = body["success"][0]["requestPut"]
        if put["key"] == lock.encode(lock.EPOCH):
            if self.epoch is None:
                self.epoch = put["value"]
                return {"succeeded": True}
            return {"responses": [{"response_range": {"kvs": [{"value": self.epoch}]}}]}
        if self.held is None:
            self.revision += 1
            self.held = {
                "value": put["value"],
                "lease": str(self.lease),
                "create_revision": str(self.revision),
            }
            return {"succeeded": True, "header": self.header()}
        return {"header": self.header(), "responses": [{"response_range": {"kvs": [self.held]}}]}

    def header(self) -> dict[str, str]:
        return {"cluster_id": "77", "revision": str(self.revision)}


def test_second_operation_is_refused_and_names_the_holder(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("bulkhead.cluster.ledger.who", lambda: "ann@laptop")
    store = Store()
    held = take(store, "deploy")
    with pytest.raises(RefusedError, match=r"ann@laptop has been running deploy since .* UTC") as refused:
        take(store, "drain worker1")
    assert "within 60 s" in refused.value.hint
    assert store.revoked == ["2"]  # a refused operation leaves no lease behind
    held.release()
    assert take(store, "drain worker1").token.revision > held.token.revision


def test_lost_response_is_not_mistaken_for_another_holder(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("secrets.token_hex", lambda _size: "same")
    monkeypatch.setattr("bulkhead.cluster.lock.time.strftime", lambda *_: "now")
    store = Store()
    first = take(store, "deploy")
    again = take(store, "deploy")  # as if the first response had been lost
    assert again.token == first.token
    again.release()
    assert store.held is None


def test_rebuilt_etcd_with_the_same_cluster_id_is_a_new_epoch() -> None:
    store = Store()
    first = take(store, "deploy")
    first.release()
    assert take(store, "deploy").token.cluster == first.token.cluster
    assert take(Store(), "deploy").token.cluster != first.token.cluster


def clocked(monkeypatch: pytest.MonkeyPatch) -> list[float]:
    clock = [1000.0]
    monkeypatch.setattr(lock, "now_seconds", lambda: clock[0])
    return clock


def test_lock_is_held_while_renewed(monkeypatch: pytest.MonkeyPatch) -> None:
    clock = clocked(monkeypatch)
    store = Store()
    held = take(store, "deploy")

    def pause(_seconds: float) -> bool:
        clock[0] += 40
        return store.renewed == 3

    held.keep(threading.Event(), pause)
    assert clock[0] == 1160
    held.require()


@pytest.mark.parametrize("cause", ["asleep", "silent", "ended"])
def test_lock_expires_without_renewal(monkeypatch: pytest.MonkeyPatch, cause: str) -> None:
    clock = clocked(monkeypatch)
    store = Store()
    held = take(store, "deploy")
    store.silent = cause == "silent"
    if cause == "ended":
        store.held = None
    turns = iter([False, True])
    if cause != "asleep":
        held.keep(threading.Event(), lambda _seconds: next(turns))
    if cause != "ended":
        held.require()
        clock[0] += lock.LEASE_SECONDS - lock.MARGIN_SECONDS + 1
    reasons = {"asleep": "suspended", "silent": "could not be renewed", "ended": "expired before"}
    with pytest.raises(LostError, match=reasons[cause]):
        held.require()


def test_expected_outage_of_etcd_keeps_the_lock_until_it_is_reported_expired(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    clock = clocked(monkeypatch)
    store = Store()
    held = take(store, "patch")
    held.expect_outage()
    clock[0] += 5 * lock.LEASE_SECONDS
    held.require()
    store.held = None
    held.keep(threading.Event(), lambda _seconds: False)
    with pytest.raises(LostError):
        held.require()


class Connections:
    """Runs commands in a shell of this machine, with a directory in the host's place."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory

    def run(self, _host: Any, command: str, *, check: bool = True, **_options: Any) -> Result:
        here = command.replace("/var/lib/bulkhead", str(self.directory))
        result = subprocess.run(["sh", "-c", here], capture_output=True, text=True, check=False)
        assert not check or result.returncode == 0
        return Result(result.stdout, result.stderr, result.returncode)


def actions(directory: Path, revision: int, cluster: str = "77") -> Actions:
    held = Lock(Store(), "1", Token(cluster, revision), lock.now_seconds())
    return Actions(Connections(directory), held)  # type: ignore[arg-type]  # a fake


def run(by: Actions, command: str = "echo done") -> str:
    return by.run(plain_inventory().host("app1"), command, timeout_seconds=5).stdout


def test_host_rejects_a_stale_fencing_token(tmp_path: Path) -> None:
    directory = tmp_path / "state"
    assert run(actions(directory, 9)) == "done\n"
    assert run(actions(directory, 12)) == "done\n"
    assert run(actions(directory, 12)) == "done\n"
    with pytest.raises(OvertakenError, match="app1: a newer operation has changed this host"):
        run(actions(directory, 9), f"touch {tmp_path}/never")
    assert not (tmp_path / "never").exists()
    assert (directory / "fence").read_text() == "77 12\n"


def test_a_host_refuses_a_bulkhead_older_than_its_data(tmp_path: Path) -> None:
    assert run(actions(tmp_path, 9)) == "done\n"
    (tmp_path / "format").write_text(f"{FORMAT + 1}\n")
    with pytest.raises(NewerError, match=f"has format {FORMAT + 1}, and this Bulkhead knows") as error:
        run(actions(tmp_path, 10), f"touch {tmp_path}/never")
    assert error.value.exit_code == 3
    assert not (tmp_path / "never").exists()


def test_rebuilt_etcd_resets_the_fencing_token(tmp_path: Path) -> None:
    run(actions(tmp_path, 500))
    assert run(actions(tmp_path, 3, cluster="78")) == "done\n"


def test_failed_command_reports_its_own_error(tmp_path: Path) -> None:
    with pytest.raises(CommandError, match=r"`echo no >&2; false` exited with code 1") as error:
        run(actions(tmp_path, 9), "echo no >&2; false")
    assert "fence" not in str(error.value)


def test_command_may_exit_with_the_fence_code(tmp_path: Path) -> None:
    with pytest.raises(CommandError, match="code 77"):
        run(actions(tmp_path, 9), "exit 77")


def test_no_command_runs_after_the_lock_is_lost(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    clock = clocked(monkeypatch)
    late = actions(tmp_path, 9)
    clock[0] += 3600
    with pytest.raises(LostError):
        run(late, f"touch {tmp_path}/never")
    assert not (tmp_path / "never").exists()


# --- operations under the lock ------------------------------------------------------------------------------


@pytest.fixture
def store(monkeypatch: pytest.MonkeyPatch) -> Store:
    store = Store()
    monkeypatch.setattr(lock, "Etcd", lambda *_: store)
    return store


def test_lock_is_released_when_the_operation_fails(store: Store) -> None:
    def fail() -> None:
        with locked(tiers(), None, "deploy"):  # type: ignore[arg-type]  # unused
            assert store.held is not None
            assert Holder(**json.loads(decode(store.held["value"]))).operation == "deploy"
            raise ZeroDivisionError

    with pytest.raises(ZeroDivisionError):
        fail()
    assert store.held is None


def test_dry_run_takes_no_lock(store: Store) -> None:
    with locked(tiers(), None, "deploy", dry_run=True):  # type: ignore[arg-type]  # unused
        assert store.held is None


def test_only_emergency_operations_offer_to_run_without_etcd(store: Store) -> None:
    store.silent = True
    with pytest.raises(RefusedError) as error, locked(tiers(), None, "deploy"):  # type: ignore[arg-type]
        pass
    assert "--without-lock" not in str(error.value)
    with (
        pytest.raises(RefusedError, match=r"bulkhead drain worker1 --without-lock 'REASON'"),
        locked(tiers(), None, "drain worker1", may_go_without=True),  # type: ignore[arg-type]
    ):
        pass


def test_running_without_the_lock_records_a_reason(store: Store, tmp_path: Path) -> None:
    store.silent = True
    inventory = tiers(release_store=str(tmp_path))
    with (
        pytest.raises(SettingsError, match="needs a reason"),
        locked(inventory, None, "lb.failback", without=" "),  # type: ignore[arg-type]  # unused
    ):
        pass
    with locked(inventory, None, "lb.failback", without="etcd burns"):  # type: ignore[arg-type]  # unused
        pass
    (line,) = (tmp_path / "operations.jsonl").read_text().splitlines()
    assert json.loads(line)["reason"] == "etcd burns"


def test_failed_release_is_reported(store: Store, capsys: pytest.CaptureFixture[str]) -> None:
    with locked(tiers(), None, "deploy"):  # type: ignore[arg-type]  # unused
        store.silent = True
    assert "expires within 60 s" in capsys.readouterr().out
