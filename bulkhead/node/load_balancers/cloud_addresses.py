"""Keeps the cloud routing each virtual IP (VIP) to its owner: cloud-addresses SETTINGS

In a cloud network, an address moves only through the cloud's API. This program runs on every load balancer,
and address-guard reports which addresses keepalived has here. For each, it polls the cloud's routing and
corrects it. So a lost call, or a late one from another load balancer, is repaired within seconds.

During a network partition both load balancers may own an address (split-brain). The one that loses it in the
cloud then backs off exponentially before it takes it back.

SETTINGS is a JSON file: {"cloud": {"provider", "region", "interface", "endpoint"},
"addresses": [{"name", "address", "elastic_ip", "private_address", "route_tables"}]}
"""

from __future__ import annotations

import json
import random
import signal
import socket
import sys
import threading
import time
from collections.abc import Callable, Mapping
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any

from bulkhead.node.files import replace
from bulkhead.node.load_balancers.cloud import Cloud, CloudAddress, CloudError
from bulkhead.node.load_balancers.cloud_script import Script
from bulkhead.node.owners import REPORTS, Owners

STATE = REPORTS.with_name("state.json")

OWNER_POLL_SECONDS = 5.0  # how often the owner polls the cloud
# A standby polls too: its connection and its credentials are then ready for a takeover.
STANDBY_SECONDS = 30.0
CONFIRM_SECONDS = 1.0  # after a call: the API may return the old state for a moment
# The guard reports several times a second. An old report is from before a freeze.
FRESH_SECONDS = 1.0
RETRY_SECONDS, LONGEST_RETRY_SECONDS = 0.5, 8.0
CONTEST_SECONDS, LONGEST_CONTEST_SECONDS = 15.0, 600.0

POLL, TAKE = "poll", "take"


@dataclass(frozen=True)
class AddressState:
    """The state of one address on one load balancer, for `bulkhead status`."""

    owner: bool  # keepalived has the address here
    here: bool | None  # the cloud sends its packets here; None: not known
    place: str  # where the cloud sends them
    problem: str = ""  # of the last call
    waits: bool = False  # another load balancer has taken it, and may own it too
    owners: int = 0  # load balancers that own it, as far as this one knows


@dataclass
class Keeper:
    """Decides for one address, without the clock and the cloud. Times are seconds since boot."""

    interface: str
    name: str
    jitter: Callable[[], float] = random.random
    owner: bool = False
    place: str | None = None
    confirmed: bool = False  # since the takeover, a poll showed that the cloud sends packets here
    poll_at: float = 0.0
    retry_at: float = 0.0
    failures: int = 0
    contest_until: float = 0.0
    contests: int = 0
    problem: str = ""

    def next(self, owners: Owners, now: float) -> str:
        """The next step: POLL, TAKE or nothing."""
        if now - owners.at > FRESH_SECONDS:
            return ""
        owner = self.name in owners.here
        if owner != self.owner:
            # Forget the last known routing: a late call from another host may still change it.
            self.owner, self.place, self.confirmed = owner, None, False
            self.retry_at = self.contest_until = 0.0
            self.failures = self.contests = 0
        if now < self.retry_at:
            return ""
        if owner and self.place != self.interface and not self.waits(owners, now):
            return TAKE
        return POLL if now >= self.poll_at else ""

    def waits(self, owners: Owners, now: float) -> bool:
        """Whether another load balancer may own the address too."""
        if self.name in owners.elsewhere:
            return True  # they reach each other, so keepalived resolves it at once
        return bool(owners.silent) and now < self.contest_until

    def looked(self, place: str, owners: Owners, now: float) -> None:
        self.succeeded()
        if self.owner and self.confirmed and place != self.interface and owners.silent:
            # A peer has taken the address, so it is alive but cannot reach this host.
            self.contests += 1
            self.contest_until = now + self.grown(CONTEST_SECONDS, self.contests, LONGEST_CONTEST_SECONDS)
        self.confirmed = self.owner and place == self.interface
        self.place = place
        self.poll_at = now + (OWNER_POLL_SECONDS if self.owner else STANDBY_SECONDS)

    def took(self, now: float) -> None:
        self.succeeded()
        self.place = self.interface
        self.poll_at = now + CONFIRM_SECONDS

    def succeeded(self) -> None:
        self.failures, self.problem = 0, ""

    def failed(self, problem: str, now: float) -> None:
        self.failures, self.problem = self.failures + 1, problem
        self.retry_at = now + self.grown(RETRY_SECONDS, self.failures, LONGEST_RETRY_SECONDS)

    def grown(self, seconds: float, times: int, longest: float) -> float:
        """Exponential backoff with jitter, so that two hosts do not act at the same moment."""
        return float(min(longest, seconds * 2 ** min(times - 1, 16)) * (1 + self.jitter()))

    def seen(self, owners: Owners, now: float) -> AddressState:
        here = None if self.place is None else self.place == self.interface
        waits = self.owner and self.waits(owners, now)
        count = self.owner + (self.name in owners.elsewhere)
        return AddressState(self.owner, here, self.place or "", self.problem, waits, count)


@dataclass
class Board:
    """The guard's last report, and the state of each address."""

    owners: Owners = field(default_factory=Owners)
    seen: dict[str, AddressState] = field(default_factory=dict)
    changed: threading.Condition = field(default_factory=threading.Condition)

    def report(self, owners: Owners) -> None:
        with self.changed:
            has_changed = owners.differ(self.owners)
            self.owners = owners
            if has_changed:
                self.changed.notify_all()

    def wait(self, seconds: float) -> Owners:
        """The owners, once they change or the wait times out."""
        with self.changed:
            self.changed.wait(seconds)
            return self.owners

    def note(self, name: str, seen: AddressState) -> None:
        with self.changed:
            if self.seen.get(name) == seen:
                return
            self.seen[name] = seen
            replace(STATE, json.dumps({name: asdict(entry) for name, entry in self.seen.items()}))


def now() -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def keep(address: CloudAddress, interface: str, cloud: Cloud, board: Board) -> None:
    """Keeps one address routed to its owner. Each has a thread, so a hung call delays no other address."""
    keeper, owners = Keeper(interface, address.name), board.owners
    while True:
        step = keeper.next(owners, now())
        try:
            if step == TAKE:
                started = now()
                print(f"{address.name} ({address.address}): moving to this host", flush=True)
                cloud.take(address)
                keeper.took(now())
                print(f"{address.name}: moved in {now() - started:.2f} s", flush=True)
            elif step == POLL:
                place = cloud.place(address)
                keeper.looked(place, board.owners, now())
        except CloudError as error:
            if str(error) != keeper.problem:
                print(f"{address.name}: {error}", file=sys.stderr, flush=True)
            keeper.failed(str(error), now())
        board.note(address.name, keeper.seen(board.owners, now()))
        owners = board.wait(0 if step else 0.2)


def connect(settings: Mapping[str, Any]) -> Cloud:
    """The cloud of `settings`: {"provider", "region", "interface", "endpoint"}."""
    if settings["provider"] == "aws":
        # Slow to import, and its library is only on hosts of that cloud.
        from bulkhead.node.load_balancers.cloud_aws import Aws

        return Aws(settings["region"], settings["interface"], settings.get("endpoint", ""))
    if settings["provider"] == "script":
        return Script(settings["interface"])
    raise CloudError(f"there is no module for the cloud {settings['provider']!r}")


def main(arguments: list[str]) -> int:
    if len(arguments) != 1:
        print(__doc__, file=sys.stderr)
        return 2
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    settings: Mapping[str, Any] = json.loads(Path(arguments[0]).read_text())
    REPORTS.unlink(missing_ok=True)
    reports = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
    reports.bind(str(REPORTS))
    try:
        cloud = connect(settings["cloud"])
    except CloudError as error:
        print(f"cloud-addresses: {error}", file=sys.stderr)
        return 1
    board = Board()
    for entry in map(CloudAddress.of, settings["addresses"]):
        threading.Thread(
            target=keep, args=(entry, settings["cloud"]["interface"], cloud, board), daemon=True
        ).start()
    while True:
        board.report(Owners.decode(reports.recv(65_535)))
