"""Cache failover through restarts, freezes and partitions, with real leases and fake hosts."""

import io
import itertools
from collections.abc import Callable
from typing import Any

import etcd_fake
import pytest

from bulkhead.node import lease
from bulkhead.node.caches import valkey_member
from bulkhead.node.caches.valkey import Info, RefusedError, SilentError, StoppedError, reply
from bulkhead.node.caches.valkey_member import EMPTY_SECONDS, LOOPBACK, STALE_SECONDS, Watch
from bulkhead.node.lease import TTL_SECONDS, Members

SETTINGS = {"port": 6379, "others": 2, "nobody_port": 6378}


class Clock:
    def __init__(self) -> None:
        self.now = 1000.0

    def monotonic(self) -> float:
        return self.now


class Host:
    """A host with Valkey and its watch."""

    starts = itertools.count(1)

    def __init__(self, world: World, address: str, others: int) -> None:
        self.world, self.address, self.others = world, address, others
        self.is_frozen = False
        self.start()
        self.start_watch()

    def start(self) -> None:
        self.runs, self.start_id = True, str(next(self.starts))
        self.follows: str | None = LOOPBACK
        self.data: set[str] = set()
        self.min_replicas = 0

    def start_watch(self) -> None:
        settings = {**SETTINGS, "address": self.address, "others": self.others}
        self.watch = Watch(settings, self, Etcd(self.world, self.address))  # type: ignore[arg-type]

    @property
    def is_primary(self) -> bool:
        return self.runs and self.follows is None

    @property
    def accepts_writes(self) -> bool:
        return self.is_primary and sum(host.copies(self) for host in self.world.hosts) >= self.min_replicas

    def copies(self, other: Host) -> bool:
        link = self.follows == other.address and other.is_primary and self.runs
        return link and not (self.is_frozen or other.is_frozen) and self.world.reaches(self, other)

    def call(self, *arguments: str) -> str:
        if not self.runs:
            raise StoppedError("Valkey is not running")
        if self.is_frozen:
            raise SilentError("Valkey does not respond")
        if arguments[0] == "REPLICAOF":
            self.follows = None if arguments[1] == "NO" else arguments[1]
        if arguments[:3] == ("CONFIG", "SET", "min-replicas-to-write"):
            self.min_replicas = int(arguments[3])
        if arguments[0] == "FLUSHALL":
            assert self.is_primary
            self.data = set()
        return "OK"

    def inspect(self) -> Info:
        self.call("INFO")
        hosts = self.world.hosts
        replicas = [f"ip={replica.address},state=online,lag=0" for replica in hosts if replica.copies(self)]
        return Info(
            {
                "run_id": self.start_id,
                "role": "master" if self.is_primary else "slave",
                "master_host": self.follows or "",
                "master_link_status": "up" if any(map(self.copies, hosts)) else "down",
                "master_last_io_seconds_ago": "0",
                **({"maxmemory_policy": "noeviction", "db1": ""} if self.world.has_jobs else {}),
                **({"min_slaves_good_slaves": str(len(replicas))} if self.min_replicas else {}),
                **{f"slave{number}": replica for number, replica in enumerate(replicas)},
            }
        )


class Etcd(Members):
    def __init__(self, world: World, caller: str) -> None:
        self.prefix, self._world, self._caller = "/cache/", world, caller

    def call(self, path: str, /, **body: Any) -> dict[str, Any]:
        if self._caller in self._world.without_etcd:
            raise ConnectionError("no route to host")
        return self._world.store.answer(path, body)


class World:
    def __init__(self, clock: Clock, size: int) -> None:
        self.clock, self.store = clock, etcd_fake.Store()
        self.without_etcd: set[str] = set()
        self.alone: set[Host] = set()  # partitioned from the other hosts
        self.split_brain_rounds = 0
        self.has_jobs = False
        self.hosts: list[Host] = []
        for number in range(size):
            self.hosts.append(Host(self, f"192.0.2.{number + 1}", size - 1))

    def reaches(self, one: Host, other: Host) -> bool:
        return not self.alone & {one, other}

    @property
    def primaries(self) -> list[Host]:
        return [host for host in self.hosts if host.is_primary and not host.is_frozen]

    def round(self) -> None:
        for host in self.hosts:
            if not host.is_frozen:
                host.watch.round()
        for host in self.hosts:
            for other in self.hosts:
                if host.copies(other):
                    host.data = set(other.data)
        self.split_brain_rounds += len(self.primaries) > 1
        self.clock.now += 1

    def until(self, condition: Callable[[], object], seconds: float = TTL_SECONDS + 3) -> float:
        started = self.clock.now
        while not condition():
            assert self.clock.now - started < seconds
            self.round()
        return self.clock.now - started

    def settle(self) -> Host:
        """The primary, whose data every other member has."""
        self.until(lambda: len(self.primaries) == 1 and self.is_replicating)
        (primary,) = self.primaries
        primary.data.add("written")
        self.round()
        assert all("written" in host.data for host in self.hosts)
        return primary

    @property
    def is_replicating(self) -> bool:
        return all(host.is_primary or any(map(host.copies, self.hosts)) for host in self.hosts)


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> Clock:
    fake_clock = Clock()
    for module in (valkey_member, lease, etcd_fake):
        monkeypatch.setattr(module, "time", fake_clock)
    return fake_clock


@pytest.mark.parametrize("size", [1, 2, 3, 5])
def test_one_primary_is_elected_and_stays(clock: Clock, size: int) -> None:
    world = World(clock, size)
    primary = world.settle()
    for _ in range(3 * TTL_SECONDS):
        world.round()
        assert world.primaries == [primary]


def test_a_single_member_does_not_wait_for_others(clock: Clock) -> None:
    world = World(clock, 1)
    world.round()
    assert world.primaries


@pytest.mark.parametrize("size", [2, 3])
def test_restarted_primary_yields_to_a_replica_with_data(clock: Clock, size: int) -> None:
    world = World(clock, size)
    old = world.settle()
    old.start()
    elapsed = world.until(lambda: world.primaries)
    assert elapsed < EMPTY_SECONDS
    assert world.settle() is not old
    assert "written" in old.data


def test_stopped_valkey_releases_the_lease_at_once(clock: Clock) -> None:
    world = World(clock, 2)
    old = world.settle()
    old.runs = False
    assert world.until(lambda: world.primaries) < EMPTY_SECONDS


def test_host_shutdown_releases_the_lease(clock: Clock) -> None:
    world = World(clock, 2)
    old = world.settle()
    old.runs = False
    old.watch.end()
    old.is_frozen = True  # the host is off
    assert world.until(lambda: world.primaries) < EMPTY_SECONDS


def test_watch_restart_keeps_the_primary(clock: Clock) -> None:
    world = World(clock, 3)
    primary = world.settle()
    primary.watch.end()
    primary.start_watch()
    for _ in range(2 * TTL_SECONDS):
        world.round()
        assert world.primaries == [primary]
    primary.runs = False
    assert world.until(lambda: world.primaries) < EMPTY_SECONDS


@pytest.mark.parametrize("size", [2, 3])
def test_frozen_primary_is_replaced_and_rejoins_as_replica(clock: Clock, size: int) -> None:
    world = World(clock, size)
    old = world.settle()
    old.is_frozen = True
    world.until(lambda: world.primaries)
    old.is_frozen = False
    world.round()
    assert old not in world.primaries
    assert world.split_brain_rounds == 0
    assert world.settle() is not old


@pytest.mark.parametrize("size", [1, 2, 3])
def test_primary_survives_etcd_outage_while_it_has_all_replicas(clock: Clock, size: int) -> None:
    world = World(clock, size)
    primary = world.settle()
    world.without_etcd |= {host.address for host in world.hosts}
    for _ in range(3 * TTL_SECONDS):
        world.round()
        assert world.primaries == [primary]
    world.without_etcd.clear()
    assert world.settle() is primary


def test_primary_that_alone_loses_etcd_stays_primary(clock: Clock) -> None:
    world = World(clock, 3)
    primary = world.settle()
    world.without_etcd.add(primary.address)
    for _ in range(3 * TTL_SECONDS):
        world.round()
        assert world.primaries == [primary]


@pytest.mark.parametrize("size", [2, 3, 5])
def test_partitioned_primary_steps_down_before_failover(clock: Clock, size: int) -> None:
    world = World(clock, size)
    old = world.settle()
    world.alone.add(old)
    world.without_etcd.add(old.address)
    world.until(lambda: world.primaries and old not in world.primaries)
    assert world.split_brain_rounds == 0
    world.alone.clear()
    world.without_etcd.clear()
    assert world.settle() is not old


@pytest.mark.parametrize("has_jobs", [True, False])
@pytest.mark.parametrize("size", [2, 3])
def test_partitioned_primary_accepts_no_more_jobs(clock: Clock, size: int, has_jobs: bool) -> None:
    world = World(clock, size)
    world.has_jobs = has_jobs
    primary = world.settle()
    world.alone.add(primary)
    world.without_etcd.add(primary.address)
    world.round()
    assert primary.accepts_writes != has_jobs


def test_jobs_are_accepted_without_either_etcd_or_the_replica(clock: Clock) -> None:
    world = World(clock, 2)
    world.has_jobs = True
    primary = world.settle()
    world.without_etcd.add(primary.address)
    world.round()
    assert primary.accepts_writes
    world.without_etcd.clear()
    next(host for host in world.hosts if host is not primary).runs = False
    world.round()
    assert primary.accepts_writes


def test_empty_member_is_promoted_as_a_last_resort(clock: Clock) -> None:
    world = World(clock, 2)
    old = world.settle()
    (other,) = (host for host in world.hosts if host is not old)
    other.runs = False
    old.start()
    assert world.until(lambda: world.primaries == [old]) > EMPTY_SECONDS


def run_without(world: World, absent: Host) -> Host:
    """Lets the cache run for long without a member, and delete a key. Returns the primary."""
    world.alone.add(absent)
    for _ in range(2 * STALE_SECONDS):
        world.round()
    (primary,) = world.primaries
    primary.data = {"newer"}
    world.round()
    return primary


def test_stale_replica_yields_to_a_current_one(clock: Clock) -> None:
    world = World(clock, 3)
    old = world.settle()
    stale, current = (host for host in world.hosts if host is not old)
    run_without(world, stale).is_frozen = True
    world.alone.clear()
    world.until(lambda: (world.primaries and stale.copies(world.primaries[0])) or stale.is_primary)
    assert world.primaries == [current]
    assert current.data == stale.data == {"newer"}


@pytest.mark.parametrize("was_primary", [False, True])
def test_a_stale_member_that_takes_over_starts_empty(clock: Clock, was_primary: bool) -> None:
    world = World(clock, 2)
    old = world.settle()
    stale = old if was_primary else next(host for host in world.hosts if host is not old)
    stale.is_frozen = was_primary
    primary = run_without(world, stale)
    primary.runs = False
    primary.watch.end()
    stale.is_frozen = False
    world.until(lambda: not stale.data)
    assert world.primaries == [stale]


def test_etcd_error_is_logged_once(clock: Clock, capsys: pytest.CaptureFixture[str]) -> None:
    world = World(clock, 1)
    world.settle()
    capsys.readouterr()
    for without in ({"192.0.2.1"}, set()):
        world.without_etcd = without
        for _ in range(3):
            world.round()
    assert capsys.readouterr().out == "etcd: no route to host\nValkey and etcd respond again.\n"


@pytest.mark.parametrize(
    ("sent", "value"),
    [
        (b"+OK\r\n", "OK"),
        (b":7\r\n", "7"),
        (b"$5\r\na\r\nbc\r\n", "a\r\nbc"),
        (b"$-1\r\n", None),
        (b"*2\r\n$1\r\na\r\n*1\r\n:1\r\n", ["a", ["1"]]),
    ],
)
def test_replies_are_parsed(sent: bytes, value: object) -> None:
    assert reply(io.BytesIO(sent)) == value


def test_error_replies_raise() -> None:
    with pytest.raises(RefusedError, match="NOPERM no permission"):
        reply(io.BytesIO(b"-NOPERM no permission\r\n"))
    with pytest.raises(ConnectionError):
        reply(io.BytesIO(b"+O"))
