"""`bulkhead deploy` and `bulkhead rollback` under load: no request is lost, a bad release is rolled back, and
a deploy that was interrupted anywhere can be completed. Each test prints the requests and the losses.

One deploy is killed and resumed at each step in turn. Others are killed at one step and rolled back.
The short form deploys only one bad release, with the workers drained.
"""

import re
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import made_releases
import pytest
from breaking import (
    aside,
    fail_back,
    free_lock,
    on_node,
    require_nothing_lost,
    start,
    status,
    users,
    wait_until_healthy,
)

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.lock import LEASE_SECONDS
from bulkhead.cluster.traffic import Traffic
from bulkhead.config.inventory import Inventory, store_of
from bulkhead.config.places import project
from bulkhead.operations.commands.drills.load import REQUEST_SECONDS, Load, Sample
from bulkhead.operations.skeleton.containers import Nodes
from bulkhead.operations.tiers.application.facts import gather
from tests.scenario import LONG, only_long, only_soak, shortened, wait_until

STEP_SECONDS = 300  # timeout for the output line that a test waits for
WELL_SECONDS = 120
NO_BAKE = ("--yes", "--bake", "0")
REFUSED, ROLLED_BACK, CANCELLED = 3, 7, 130


class Running:
    """An operation in a separate process, as on an operator's machine. Its output is read line by line."""

    def __init__(self, *arguments: str) -> None:
        self.lines: list[str] = []
        self.process = subprocess.Popen(
            [Path(sys.executable).parent / "fab", *arguments],
            cwd=project(),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )

    def __enter__(self) -> "Running":
        return self

    def __exit__(self, *_error: object) -> None:
        if self.process.poll() is None:
            self.process.kill()
        self.process.wait()

    @property
    def summary(self) -> str:
        return "".join(self.lines)

    def until(self, pattern: str) -> None:
        """Reads output until a line matches."""
        assert self.process.stdout
        for line in self.process.stdout:
            self.lines.append(line)
            if re.search(pattern, line):
                return
        pytest.fail(f"the operation ended without {pattern!r}:\n{self.summary}")

    def end(self) -> int:
        assert self.process.stdout
        self.lines += self.process.stdout
        return self.process.wait(STEP_SECONDS)


@dataclass
class Cluster:
    inventory: Inventory
    fab: Callable[..., subprocess.CompletedProcess[str]]
    first: str  # the release that all hosts ran before these tests
    second: str  # another good release

    @property
    def servers(self) -> list[str]:
        return [host.name for host in self.inventory.hosts("app_servers")]

    @property
    def nodes(self) -> set[str]:
        return {*self.servers, *(host.name for host in self.inventory.hosts("workers"))}

    def runs(self) -> dict[str, str]:
        """The current release of each host that responds."""
        with Connections() as connections:
            facts = gather(self.inventory, connections, self.inventory.checked_application())
        return {host: node.current for host, node in facts.nodes.items() if node.current}

    def release(self) -> str:
        """The release that every host runs."""
        releases = self.runs()
        assert set(releases) == self.nodes, f"not every node has a release: {releases}"
        assert len(set(releases.values())) == 1, f"the nodes have different releases: {releases}"
        return next(iter(releases.values()))

    def other(self) -> str:
        """The good release that is not running. Touches both, since a deploy prunes the oldest ones."""
        for release in (self.first, self.second):
            (store_of(self.inventory) / f"{release}.json").touch()
        return self.second if self.release() == self.first else self.first

    def done(self, *arguments: str) -> str:
        """Runs an operation that must succeed, and returns its output."""
        result = self.fab(*arguments)
        print(result.stdout)
        assert result.returncode == 0, (
            f"fab {' '.join(arguments)}: {result.returncode}\n{result.stdout}{result.stderr}"
        )
        return result.stdout

    def require_healthy(self, release: str) -> None:
        """All hosts on this release, none drained, no operation open, the lock free, nothing wrong."""
        assert self.release() == release
        wait_until_healthy(WELL_SECONDS)


@pytest.fixture(scope="module")
def cluster(request: pytest.FixtureRequest, inventory: Inventory, fab: Any) -> Iterator[Cluster]:
    """Ends with all hosts on one release, nothing drained, the lock free."""
    with Connections() as connections:
        second = made_releases.build(inventory, connections, "second")
    prepared = Cluster(inventory, fab, "", second)
    prepared.first = prepared.release()
    assert prepared.first != second, "the cluster already runs this test's release: deploy the forge first"
    yield prepared
    if request.session.testsfailed:
        # A failed test may leave any state, including a lock that must expire first.
        wait_until(
            lambda: "holds the environment's lock" not in fab("deploy", prepared.first, *NO_BAKE).stderr,
            LEASE_SECONDS + STEP_SECONDS,
            "the lock is free",
        )
        for host in prepared.servers:
            fab("undrain", host, "--yes")
    prepared.require_healthy(prepared.release())


@pytest.fixture(scope="module")
def requests_only(cluster: Cluster) -> Iterator[None]:
    """In the short form, drains the workers for the remaining tests, so that they switch releases at once."""
    workers = () if LONG else tuple(host.name for host in cluster.inventory.hosts("workers"))
    try:
        for host in workers:
            cluster.done("drain", host, "--last", "--yes")
        if workers:
            aside.update(workers, cluster.inventory.checked_application().queues, ["scheduler"])
        yield
    finally:
        aside.clear()
        for host in workers:
            cluster.fab("undrain", host, "--yes")


@pytest.fixture
def load(inventory: Inventory, token: str) -> Iterator[Load]:
    user_load = users(inventory, token)
    yield user_load
    print(f"\n{user_load.summary}")


# --- a controller that dies ---------------------------------------------------------------------------------

PLACES = {
    "migrating": r"\[\d+/\d+\].* migrate",
    "starting": r"{server}: starting",
    "on standby": r"{server}: standby",
    "the workers switch": r"{worker}: switching",
    "the workers are switched": r"{worker}: workers switched",
    "switching": r"{server}: switching",
    "switched": r"{server}: switched",
    "verifying": r"\[\d+/\d+\].*from outside",
    "stopping": r"\[\d+/\d+\].*stop the old release",
}


@pytest.mark.step(name="interruptions")
@only_long  # unit tests resume every step
def test_deploy_resumes_after_being_killed_at_each_step(cluster: Cluster, token: str) -> None:
    """Kills each resumed deploy again at the next step."""
    # Releases start and stop for minutes without a break. At the usual pace, two cores fall ever further
    # behind, until a start times out.
    load = users(cluster.inventory, token, pace=0.1)
    with Connections() as connections:
        after = made_releases.build(cluster.inventory, connections, "new")  # no host has it yet
    before, arguments = cluster.release(), ["deploy", after, *NO_BAKE]
    with load:
        # The release is sent before the ledger has an entry, so there is nothing to resume yet.
        with Running(*arguments) as controller:
            controller.until(f"Sending {after} to ")
            controller.process.send_signal(signal.SIGKILL)
        free_lock(cluster.inventory)
        assert cluster.release() == before
        for place in PLACES:
            killed_at(place, cluster, *arguments)
            free_lock(cluster.inventory)
            require_reported(after)
            arguments = ["deploy", "--resume", "--yes"]
        cluster.done(*arguments)
    cluster.require_healthy(after)
    print(f"killed at {len(PLACES) + 1} places: {load.requests} requests, lost {load.lost}")
    require_nothing_lost(load)
    cluster.second = after  # the next tests alternate between two releases that every host has


@pytest.mark.step(name="interruptions")
@only_long
@pytest.mark.usefixtures("requests_only")
@pytest.mark.parametrize(
    "place", shortened(PLACES, ("migrating", "the workers switch", "switched"), only_soak)
)
def test_killed_deploy_is_rolled_back(place: str, cluster: Cluster, load: Load) -> None:
    before, after = cluster.release(), cluster.other()
    with load:
        killed_at(place, cluster, "deploy", after, *NO_BAKE)
        free_lock(cluster.inventory)
        require_reported(after)
        cluster.done("rollback", "--yes")
    cluster.require_healthy(before)
    print(f"killed while {place}, then rolled back: {load.requests} requests, lost {load.lost}")
    require_nothing_lost(load)


def killed_at(place: str, cluster: Cluster, *arguments: str) -> None:
    """Runs an operation and kills its controller as soon as it reports this step."""
    worker, server = (
        "|".join(host.name for host in cluster.inventory.hosts(group)) for group in ("workers", "app_servers")
    )
    with Running(*arguments) as controller:
        controller.until(PLACES[place].replace("{worker}", f"({worker})").replace("{server}", f"({server})"))
        controller.process.send_signal(signal.SIGKILL)


def require_reported(release: str) -> None:
    """Checks that `bulkhead status` reports the interrupted deploy as soon as it can read the ledger."""

    def tells() -> bool:
        subjects = {finding.code: finding.subject for finding in status().findings}
        unknown = "ledger_unreachable" in subjects
        assert unknown or subjects.get("deploy_interrupted") == release, subjects
        return not unknown

    wait_until(tells, WELL_SECONDS, "bulkhead status reaches etcd")


def require_during_fault(loss: Sample, *broken: float) -> None:
    """Checks that a lost request was in flight during the fault, or started before the recovery finished.

    A long response may start before the fault and finish after it.
    """
    assert any(loss.finished > moment - 1 and loss.at < moment + REQUEST_SECONDS for moment in broken), (
        f"{loss}: no fault was active at that time"
    )


def drained_on(cluster: Cluster, server: str) -> dict[str, bool]:
    """Whether each load balancer reports the server as drained in every HTTP pool."""
    names = [host.name for host in cluster.inventory.hosts("load_balancers")]
    expected = {f"pool_{pool}/{server} drain" for pool in cluster.inventory.checked_application().http_pools}
    return {
        name: expected <= set(on_node(name, "sudo /usr/local/lib/bulkhead/haproxy-marks show").splitlines())
        for name in names
    }


# --- one server, two operators ------------------------------------------------------------------------------


@pytest.mark.step(name="deploys")
@only_long  # clusters with one server are small
@pytest.mark.usefixtures("requests_only")
def test_deploy_to_a_single_server_loses_no_request(cluster: Cluster, load: Load) -> None:
    """The others stay drained, as the operator left them."""
    single, *others = cluster.servers
    after = cluster.other()
    for host in others:
        cluster.done("drain", host, "--yes")
    try:
        with load:
            cluster.done("deploy", after, *NO_BAKE)
        for host in others:
            marks = drained_on(cluster, host)
            assert all(marks.values()), (
                f"an operator had drained {host}, but the deploy undrained it: {marks}"
            )
    finally:
        for host in others:
            cluster.done("undrain", host, "--yes")
    require_nothing_lost(load)
    assert (single, after) in load.releases, load.summary
    for host in others:
        assert host not in {server for server, _ in load.releases}, f"{host} was drained by an operator"
    cluster.require_healthy(after)


@pytest.mark.step(name="interruptions")
@only_long  # unit tests have the lock and Ctrl-C
@pytest.mark.usefixtures("requests_only")
def test_concurrent_deploy_is_refused_and_ctrl_c_cancels(cluster: Cluster, load: Load) -> None:
    before, after = cluster.release(), cluster.other()
    with load, Running("deploy", after, "--yes", "--bake", "300") as first:
        first.until(r"\[1/")
        second = cluster.fab("deploy", before, *NO_BAKE)
        assert second.returncode == REFUSED, second.stdout + second.stderr
        assert re.search(rf"\S+@\S+ has been running deploy {after} since \d{{4}}-", second.stderr), (
            second.stderr
        )
        for _ in range(2):
            first.process.send_signal(signal.SIGINT)
            time.sleep(0.5)  # the operator's second keystroke; there is no condition to wait for
        assert first.end() == CANCELLED, first.summary
        assert "bulkhead deploy --resume" in first.summary
        cluster.done("rollback", before, "--yes")
    require_nothing_lost(load)
    cluster.require_healthy(before)


# --- other hosts that fail or change meanwhile --------------------------------------------------------------


@contextmanager
def deploying(cluster: Cluster, release: str, pattern: str, *options: str) -> Iterator[Running]:
    """A deploy that has just printed `pattern`."""
    with Running("deploy", release, "--yes", *options) as running:
        running.until(pattern)
        yield running


@pytest.mark.step(name="deploys")
@only_long
@pytest.mark.usefixtures("requests_only")
def test_deploy_survives_load_balancer_reloads_restarts_and_a_crash(
    cluster: Cluster, load: Load, nodes: Nodes
) -> None:
    """Reloads all load balancers while the release starts. When the canary switches, restarts all but one
    and then kills that one. The start separates a reload's losses from a restart's.
    """
    after = cluster.other()
    victim, *others = [host.name for host in cluster.inventory.hosts("load_balancers")]
    with load, deploying(cluster, after, ": starting", "--bake", "0") as running:
        for balancer in (victim, *others):
            on_node(balancer, "sudo systemctl reload haproxy")
        running.until(rf"({'|'.join(cluster.servers)}): switching")
        restarted = time.time()
        for balancer in others:
            on_node(balancer, "sudo systemctl restart haproxy")
        killed = time.time()
        nodes.kill(victim)
        assert running.end() == 0, running.summary
    print(f"{load.requests} requests, lost {load.lost}, longest without an answer {load.longest_gap:.1f} s")
    for loss in load.losses:
        # A restart or crash of a load balancer cuts connections, regardless of the deploy. A reload cuts
        # none.
        require_during_fault(loss, restarted, killed)
    assert cluster.release() == after
    start(nodes, victim)
    fail_back(cluster.fab, WELL_SECONDS)
    cluster.require_healthy(after)


@pytest.mark.step(name="interruptions")
@only_long  # a bad release tests the same rollback
@pytest.mark.usefixtures("requests_only")
def test_deploy_rolls_back_when_an_app_server_dies_during_a_batch(
    cluster: Cluster, load: Load, nodes: Nodes
) -> None:
    before, after = cluster.release(), cluster.other()
    with load, deploying(cluster, after, "Watching ", "--bake", "20") as running:
        victim = next(host for host in cluster.servers if host not in running.lines[-1])
        killed = time.time()
        nodes.kill(victim)
        code = running.end()
    print(running.summary)
    assert code in (4, ROLLED_BACK), running.summary
    assert f"--skip {victim}" in running.summary
    for loss in load.losses:
        require_during_fault(loss, killed)
    others = cluster.nodes - {victim}
    running_releases = cluster.runs()
    assert {host: running_releases.get(host) for host in others} == dict.fromkeys(others, before)
    start(nodes, victim)
    if code != ROLLED_BACK:
        cluster.done("rollback", "--yes", "--skip", victim)
    # Its release is no sign that it has caught up: it also has the right one until its first poll of a peer.
    wait_until_healthy(WELL_SECONDS)
    cluster.require_healthy(before)


# --- bad releases -------------------------------------------------------------------------------------------

# Flaws detected before the release serves any user, and flaws that affect requests to the canary.
UNSEEN, SEEN = ("never ready",), ("answers 500", "leaks")


@contextmanager
def flaw_on_nodes(flaw: str, cluster: Cluster) -> Iterator[None]:
    try:
        for host in cluster.nodes:
            on_node(host, f"sudo tee {made_releases.FLAW_FILE}", given=flaw)
        yield
    finally:
        for host in cluster.nodes:
            on_node(host, f"sudo rm -f {made_releases.FLAW_FILE}")


@pytest.mark.step(name="deploys")
@pytest.mark.usefixtures("requests_only")
@pytest.mark.parametrize("flaw", shortened((*UNSEEN, *SEEN), ("answers 500",)))
def test_bad_release_is_rolled_back_automatically(flaw: str, cluster: Cluster, load: Load) -> None:
    before = cluster.release()
    with Connections() as connections, flaw_on_nodes(flaw, cluster):
        bad = made_releases.build(cluster.inventory, connections, "flawed")
        traffic = Traffic(cluster.inventory, connections)
        traffic.start()
        with load:
            result = cluster.fab("deploy", bad, "--yes", "--canary", "1")
            print(result.stdout, result.stderr)
        failures = [request for request in _all(traffic) if request.failed]
    assert result.returncode == ROLLED_BACK, result.stderr
    cluster.require_healthy(before)
    canaries = {server for server, release in load.releases if release == bad}
    print(
        f"{flaw}: {load.requests} requests, lost {load.lost}; the load balancers counted {len(failures)} "
        f"failures, of {sorted({request.server for request in failures})}; "
        f"the release answered from {sorted(canaries)}"
    )
    if flaw in UNSEEN:
        assert canaries == set(), load.summary
        require_nothing_lost(load)
        return
    assert len(canaries) == 1, load.summary
    assert {request.server for request in failures} <= canaries, (
        "a server that was not the canary failed as well"
    )
    answered = sum(count for (_, release), count in load.releases.items() if release == bad)
    assert load.lost <= answered + len(failures), load.summary
    for loss in load.losses:
        # A response that HAProxy sends for a dead server names no release.
        assert loss.release in (bad, ""), str(loss)
    assert "reached the new release" in result.stderr + result.stdout


def _all(traffic: Traffic) -> Iterator[Any]:
    while True:
        yield from traffic.read()
        if not traffic.truncated:
            break
    assert not traffic.silent, f"no log of {traffic.silent}"
