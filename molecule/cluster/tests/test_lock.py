"""One operation at a time: a second operation, a killed controller and a suspended controller."""

import json
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
from breaking import wait_until_healthy

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.lock import LEASE_SECONDS, Actions, Lock, OvertakenError, locked, now_seconds
from bulkhead.config.inventory import Inventory
from bulkhead.config.places import project
from bulkhead.errors import Error, RefusedError
from tests.scenario import only_long, wait_until

pytestmark = pytest.mark.step(name="interruptions")


def reports(operation: str, status: str) -> bool:
    findings = json.loads(status)["findings"]
    return any(entry["code"] == "operation_interrupted" and operation in entry["what"] for entry in findings)


@only_long  # test_drill also waits for a killed controller's lease
def test_killed_operation_is_reported_and_its_lock_expires(inventory: Inventory, fab: Any) -> None:
    worker = inventory.hosts("workers")[0].name
    drain = f"drain {worker}"
    with subprocess.Popen(
        [Path(sys.executable).parent / "fab", *drain.split(), "--yes"],
        cwd=project(),
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        text=True,
    ) as controller:
        assert controller.stdout
        for line in controller.stdout:
            if line.lstrip().startswith("[1/2]"):
                break
        controller.kill()
    refused = fab("undrain", worker, "--yes")
    assert refused.returncode == 3, refused.stdout + refused.stderr
    assert f"has been running {drain} since" in refused.stderr
    wait_until(
        lambda: reports(drain, fab("status", "--json").stdout),
        LEASE_SECONDS + 60,
        "bulkhead status reports the interrupted operation",
    )
    result = fab("undrain", worker, "--yes")
    assert result.returncode == 0, result.stdout + result.stderr
    results = [(entry["name"], entry["result"]) for entry in json.loads(fab("ledger", "--json").stdout)]
    assert results[-2:] == [("drain", "interrupted"), ("undrain", "done")]
    wait_until_healthy(120)


class NoStore:
    """The controller has not contacted etcd since it was suspended."""

    def calls(self, *_calls: Any) -> list[dict[str, Any]]:
        raise Error("asleep")


def test_host_refuses_an_operation_with_a_stale_fencing_token(inventory: Inventory) -> None:
    app = inventory.hosts("app_servers")[0]
    with Connections() as connections:
        with locked(inventory, connections, "the sleeper") as actions:
            assert actions.lock
            token = actions.lock.token
            assert actions.run(app, "echo here", timeout_seconds=30).stdout == "here\n"
            with (
                pytest.raises(RefusedError, match="has been running the sleeper since"),
                locked(inventory, connections, "another"),
            ):
                pass
        with locked(inventory, connections, "a later one") as later:
            later.run(app, "true", timeout_seconds=30)
        # The controller assumes that it still holds the lock, but the host refuses it.
        sleeper = Actions(connections, Lock(NoStore(), "", token, now_seconds()))
        with pytest.raises(OvertakenError, match=app.name):
            sleeper.run(app, "touch /run/never", timeout_seconds=30)
        assert connections.run(app, "test -e /run/never", check=False).code == 1
