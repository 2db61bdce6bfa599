"""The addresses keep serving when any one host is lost."""

import json
import time
import urllib.error
import urllib.request
from dataclasses import dataclass, field
from http.client import HTTPException
from threading import Event
from typing import Any

import pytest
from breaking import on_node, require_nothing_lost

from bulkhead.operations.commands.drills.load import Load, everything
from tests.scenario import only_long, only_soak, wait_until

pytestmark = pytest.mark.step(name="failover")

# The recovery time promised to users of the cluster.
ANSWERS_WITHIN_SECONDS = 10
WRITES_WITHIN_SECONDS = 35


def answered(outside: Any, address: str, path: str) -> str:
    """Describes a request's result: "200 of app1"."""
    try:
        response = outside.get(path, address=address)
    except (OSError, HTTPException) as error:
        return f"{type(error).__name__}: {error}"
    return f"{response.status} of {response.headers.get('x-served-by', 'the load balancer')}"


def answers(outside: Any, address: str, path: str) -> bool:
    return answered(outside, address, path).startswith("200 ")


HOSTS = ("lb1", "lb2", "app1", "app2", "builder1", "replica", "leader")


# The drills kill a load balancer, test_bulk_load.py the primary, and the scenario `dead_host` the others.
@only_soak
@pytest.mark.parametrize("host", HOSTS)
def test_site_responds_after_the_loss_of_any_one_host(
    host: str, nodes: Any, outside: Any, public_addresses: Any, fab: Any, fab_healthy: Any
) -> None:
    database = json.loads(fab_healthy("status", "--json").stdout)["database"]
    replicas = [member["name"] for member in database["members"] if member["name"] != database["leader"]]
    name = {"leader": database["leader"], "replica": replicas[0]}.get(host, host)
    nodes.kill(name)
    for address in public_addresses:
        seconds = wait_until(
            lambda address=address: answers(outside, address.address, "/api/repositories"),
            ANSWERS_WITHIN_SECONDS,
            f"{address.name} responds without {name}",
        )
        print(f"{name} lost: {address.name} answered {seconds:.1f} s later")
    # One request may reach the healthy server by chance. From now on, none may reach the dead one.
    for address in public_addresses:
        outcomes = [answered(outside, address.address, "/api/repositories") for _ in range(50)]
        lost = {number: outcome for number, outcome in enumerate(outcomes) if not outcome.startswith("200 ")}
        assert lost == {}, f"{address.name} without {name}: {len(lost)} of 50 requests failed"
    status = fab("status")
    assert status.returncode in (5, 6)
    assert name in status.stdout, "status must name the lost host"


@only_long  # test_bulk_load.py closes all connections too
def test_lost_database_connections_fail_no_read(
    inventory: Any, public_addresses: Any, fab_healthy: Any
) -> None:
    """Terminates all database connections five times, as a primary or load balancer failover does."""
    leader = json.loads(fab_healthy("status", "--json").stdout)["database"]["leader"]
    end_all = (
        "SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity"
        " WHERE application_name LIKE 'forge app%' \\watch i=2 c=5\n"
    )
    with Load(inventory, everything([vip.address for vip in public_addresses])) as load:
        terminated = on_node(leader, "sudo -u postgres psql --no-align --tuples-only", given=end_all).split()
    print(f"connections ended: {', '.join(terminated)}; {load.summary}")
    assert sum(map(int, terminated)) > 20
    require_nothing_lost(load)


@dataclass
class Writer:
    """Creates numbered repositories through a public address, one at a time, until it is stopped."""

    url: str
    token: str
    context: Any
    acknowledged: list[str] = field(default_factory=list)
    written_at: list[float] = field(default_factory=list)
    stop: Event = field(default_factory=Event)

    def write(self, name: str) -> bool:
        request = urllib.request.Request(
            f"{self.url}/api/repositories",
            data=json.dumps({"name": name, "kind": "git"}).encode(),
            headers={"Authorization": f"Bearer {self.token}", "Content-Type": "application/json"},
        )
        try:
            with urllib.request.urlopen(request, timeout=10, context=self.context) as response:
                return bool(response.status == 201)
        except (urllib.error.URLError, OSError):
            return False

    def run(self) -> None:
        number = 0
        while not self.stop.is_set():
            number += 1
            name = f"row-{int(time.time())}-{number}"
            if self.write(name):
                self.acknowledged.append(name)
                self.written_at.append(time.monotonic())
            self.stop.wait(0.1)


def repositories(outside: Any, address: str) -> set[str]:
    """The names of all repositories."""
    present: set[str] = set()
    page: str | None = "/api/repositories"
    while page:
        listed = json.loads(outside.get(page, address=address).body)
        present |= {row["name"] for row in listed["repositories"]}
        page = listed["next"]
    return present
