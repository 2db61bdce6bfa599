"""Limits split-brain on virtual IPs (VIPs): address-guard SETTINGS

The kernel of a frozen load balancer keeps responding on its addresses, because its keepalived cannot remove
them. So this program gives each address that keepalived has added a lifetime of one second, and renews it. If
the host is frozen or its keepalived hangs, the kernel removes the address.

Load balancers also send each other the addresses that they own, directly and through witnesses. One that
hears from neither a peer nor a majority of the witnesses releases all its addresses. If a network partition
separates only the two, the witnesses relay what each owns, and the one that has held an address longer keeps
it. Three or more load balancers can be each other's witnesses. Then those in a minority release their
addresses.

In a cloud, it also reports the owners to cloud-addresses, which updates the cloud's routing.

SETTINGS is a JSON file: {"node", "address", "port", "peers": {name: address}, "witnesses": {name: address},
"addresses": [{"name", "address", "interface"}], "cloud": [names of the addresses that a cloud moves]}
"""

from __future__ import annotations

import contextlib
import errno
import ipaddress
import json
import signal
import socket
import struct
import sys
import time
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from bulkhead.node.load_balancers.arp import EVERYONE, hardware_address, request
from bulkhead.node.owners import REPORTS, Owners

RUNTIME = Path("/run/keepalived")
YIELD = RUNTIME / "yield"
# keepalived's HAProxy check touches this file at each run, which shows that keepalived is alive.
MARK = RUNTIME / "awake/mark"

TICK_SECONDS = 0.05
LIFETIME_SECONDS = 1  # the kernel's minimum; it removes the address up to 0.3 s later
FOR_EVER = 2**32 - 1
# After a crash of this program: longer than systemd takes to restart it on a busy host, but finite.
RESTART_SECONDS = 10
AWAKE_SECONDS = 0.9  # a mark may be late by one check that hangs
LATE_SECONDS = 0.6  # a longer gap between ticks means a freeze or CPU starvation
# Silence after which a peer is suspect. keepalived takes over at least 0.3 s after the peer's last message.
SUSPECT_SECONDS = 0.2
# A relayed claim this recent shows that the peer is alive. Must be less than SUSPECT_SECONDS.
FRESH_SECONDS = 0.15
ANNOUNCE_SECONDS = 1.0  # after winning a conflict: neighbours may have cached the other owner
LOST_SECONDS = 1.0
REPORT_SECONDS = 0.25  # between reports to cloud-addresses when nothing changes
LONGEST_MESSAGE = 65_535  # UDP's maximum, because a truncated message cannot be parsed


@dataclass
class Claim:
    """Addresses that a load balancer owns, and for how many seconds."""

    at: float
    owns: dict[str, float]


@dataclass
class Guard:
    """Decides which addresses to keep, without I/O. Times are seconds since boot, sleep included."""

    node: str
    peers: list[str]
    witnesses: list[str]
    names: list[str]
    now: float
    direct: dict[str, float] = field(default_factory=dict)
    relayed: dict[str, Claim] = field(default_factory=dict)
    newest: dict[str, Claim] = field(default_factory=dict)  # of each peer, heard directly or relayed
    last_contact: dict[str, float] = field(default_factory=dict)
    since: dict[str, float] = field(default_factory=dict)
    ticked: float = 0.0
    mark: float = 0.0
    marks_needed: int = 0
    contested: dict[str, float] = field(default_factory=dict)
    firsthand: dict[str, Claim] = field(default_factory=dict)  # of each peer, heard directly

    def __post_init__(self) -> None:
        # At the start every peer and witness counts as heard.
        self.direct = dict.fromkeys(self.peers, self.now)
        self.last_contact = dict.fromkeys(self.witnesses, self.now)
        self.ticked = self.now

    @property
    def peers_are_witnesses(self) -> bool:
        return bool(self.peers) and set(self.witnesses) == set(self.peers)

    def record_peer(self, name: str, now: float, owns: dict[str, float] | None = None) -> None:
        if name in self.direct:
            self.direct[name] = now
            self.newest[name] = self.firsthand[name] = Claim(now, owns or {})

    def record_witness(self, name: str, claims: dict[str, Claim], now: float) -> None:
        if name not in self.last_contact:
            return
        self.last_contact[name] = now
        for peer, claim in claims.items():
            if peer in self.direct and claim.at >= self.relayed.get(peer, claim).at:
                self.relayed[peer] = claim
            if peer in self.direct and claim.at >= self.newest.get(peer, claim).at:
                self.newest[peer] = claim

    def tick(self, now: float, mark: float, present: set[str]) -> tuple[set[str], set[str]]:
        """(addresses to renew, addresses to release). `mark` is keepalived's last heartbeat."""
        if now - self.ticked > LATE_SECONDS:
            # State from before the freeze is stale. Wait for two checks, so that keepalived notices first.
            self.marks_needed = 2
            self.direct = dict.fromkeys(self.peers, now)
            self.last_contact = dict.fromkeys(self.witnesses, now)
            self.relayed, self.newest, self.firsthand, self.since = {}, {}, {}, {}
        self.ticked = now
        if mark != self.mark:
            self.mark = mark
            self.marks_needed = max(0, self.marks_needed - 1)
        awake = now - mark < AWAKE_SECONDS and not self.marks_needed
        self.since = {name: self.since.get(name, now) for name in present} if awake else {}
        return (set(present) if awake else set()), self.given_up(now)

    def given_up(self, now: float) -> set[str]:
        if not self.witnesses:
            return set()
        silent = {peer for peer, at in self.direct.items() if now - at > SUSPECT_SECONDS}
        lost = all(now - at > LOST_SECONDS for at in self.direct.values())
        reachable = [name for name, at in self.last_contact.items() if now - at <= LOST_SECONDS]
        if self.peers_are_witnesses:
            is_isolated = 2 * (len(reachable) + 1) < len(self.peers) + 1
        else:
            is_isolated = lost and 2 * len(reachable) <= len(self.witnesses)
        if is_isolated:
            return set(self.names)
        return {
            name
            for peer in silent
            if (claim := self.relayed.get(peer)) is not None and now - claim.at <= FRESH_SECONDS
            for name, seconds in claim.owns.items()
            if name in self.names and self.yields(name, peer, seconds + now - claim.at, now)
        }

    def announced(self, now: float) -> set[str]:
        """Addresses to announce again, because a peer also owned them a moment ago."""
        return {name for name, until in self.contested.items() if now < until and name in self.since}

    def yields(self, name: str, peer: str, theirs: float, now: float) -> bool:
        """Whether this load balancer yields the address to a live peer that also has it."""
        if name not in self.since:
            return True
        mine = now - self.since[name]
        # If both took it at the same time, the host names break the tie.
        lost = peer < self.node if abs(mine - theirs) < SUSPECT_SECONDS else theirs > mine
        if not lost:
            self.contested[name] = now + ANNOUNCE_SECONDS
        return lost

    def claim(self, now: float) -> dict[str, float]:
        return {name: round(now - start, 3) for name, start in self.since.items()}

    def testimony(self, now: float) -> dict[str, dict[str, Any]]:
        """The claims that this host relays as a witness, in the format of address-witness."""
        claims = self.firsthand if self.peers_are_witnesses else {}
        return {peer: {"age": round(now - claim.at, 3), "owns": claim.owns} for peer, claim in claims.items()}

    def owners(self) -> Owners:
        """The owners as of the last tick. cloud-addresses ignores a stale report from before a freeze."""
        silence = {
            peer: self.ticked - self.newest[peer].at if peer in self.newest else LOST_SECONDS + 1
            for peer in self.peers
        }
        return Owners(
            at=self.ticked,
            here=frozenset(self.since),
            # keepalived takes over a dead peer's addresses shortly after SUSPECT_SECONDS.
            elsewhere=frozenset(
                name
                for peer in self.peers
                if silence[peer] <= SUSPECT_SECONDS
                for name in self.newest[peer].owns
            ),
            silent=frozenset(peer for peer in self.peers if silence[peer] > LOST_SECONDS),
        )


# --- the kernel ---------------------------------------------------------------------------------------------

NEW_ADDRESS, GONE_ADDRESS, GET_ADDRESS, DONE, ERROR = 20, 21, 22, 3, 2
REQUEST, ACKNOWLEDGE, REPLACE, DUMP = 1, 4, 0x100, 0x300
ADDRESS, LOCAL, CACHE, FLAGS = 1, 2, 6, 8
NO_PREFIX_ROUTE = 0x200
CHANGES = 0x10 | 0x100  # of addresses, of both families


class Kernel:
    """Manages addresses through netlink, to avoid spawning thirty processes a second."""

    def __init__(self) -> None:
        self.socket = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, socket.NETLINK_ROUTE)
        self.socket.bind((0, 0))
        self.socket.settimeout(TICK_SECONDS * 5)
        self.changes = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, socket.NETLINK_ROUTE)
        self.changes.bind((0, CHANGES))
        self.changes.setblocking(False)
        self.lost: set[tuple[int, str]] = set()
        self.missed = False
        self.looked: dict[tuple[int, str], int] = {}

    def present(self) -> dict[tuple[int, str], int]:
        """The creation time of each address, by (interface index, address)."""
        self.gone()
        self.lost, self.missed = set(), False  # the listing already reflects earlier removals
        self.looked = self.all()
        return self.looked

    def all(self) -> dict[tuple[int, str], int]:
        self.send(GET_ADDRESS, REQUEST | DUMP, struct.pack("=BBBBi", 0, 0, 0, 0, 0))
        addresses: dict[tuple[int, str], int] = {}
        while True:
            data = self.socket.recv(65536)
            while data:
                length, kind = struct.unpack_from("=IH", data)
                if kind == DONE:
                    return addresses
                if kind == NEW_ADDRESS:
                    key, created = self.address(data[16:length])
                    addresses[key] = created
                data = data[(length + 3) & ~3 :]

    @staticmethod
    def address(body: bytes) -> tuple[tuple[int, str], int]:
        index = struct.unpack_from("=i", body, 4)[0]
        values, rest = {}, body[8:]
        while len(rest) >= 4:
            length, kind = struct.unpack_from("=HH", rest)
            values[kind] = rest[4:length]
            rest = rest[(length + 3) & ~3 :]
        created = struct.unpack_from("=I", values[CACHE], 8)[0] if CACHE in values else 0
        return (
            index,
            str(ipaddress.ip_address(values[LOCAL] if LOCAL in values else values[ADDRESS])),
        ), created

    def gone(self) -> set[tuple[int, str]]:
        """Addresses that were removed since the last call of present()."""
        while True:
            try:
                data = self.changes.recv(65536)
            except BlockingIOError:
                return self.lost
            except OSError:  # more changes than the socket holds
                self.missed = True
                continue
            while data:
                length, kind = struct.unpack_from("=IH", data)
                if kind == GONE_ADDRESS:
                    self.lost.add(self.address(data[16:length])[0])
                data = data[(length + 3) & ~3 :]

    def renew(self, address: str, index: int, seconds: int = LIFETIME_SECONDS) -> None:
        """Renew an address that present() last returned. The kernel would add a missing one, so if keepalived
        has removed it since, it is removed again: otherwise the split-brain would be permanent. If the kernel
        could not report every change, an address that is newer than that call counts as removed."""
        self.change(NEW_ADDRESS, REQUEST | ACKNOWLEDGE | REPLACE, address, index, seconds)
        key = (index, str(ipaddress.ip_interface(address).ip))
        if key in self.gone() or (self.missed and self.all().get(key) != self.looked.get(key)):
            self.change(GONE_ADDRESS, REQUEST | ACKNOWLEDGE, address, index, seconds)

    def change(self, message_type: int, flags: int, address: str, index: int, seconds: int) -> None:
        target = ipaddress.ip_interface(address)
        body = struct.pack("=BBBBi", family_of(str(target.ip)), target.network.prefixlen, 0, 0, index)
        body += attribute(LOCAL, target.ip.packed) + attribute(ADDRESS, target.ip.packed)
        body += attribute(CACHE, struct.pack("=IIII", seconds, seconds, 0, 0))
        if target.version == 6:
            # Otherwise the route to the whole network would expire with the address.
            body += attribute(FLAGS, struct.pack("=I", NO_PREFIX_ROUTE))
        self.send(message_type, flags, body)
        response = self.socket.recv(65536)
        kind, code = struct.unpack_from("=H", response, 4)[0], struct.unpack_from("=i", response, 16)[0]
        if kind == ERROR and code and (message_type, -code) != (GONE_ADDRESS, errno.EADDRNOTAVAIL):
            raise OSError(-code, f"{'renewing' if message_type == NEW_ADDRESS else 'removing'} {address}")

    def send(self, kind: int, flags: int, body: bytes) -> None:
        self.socket.send(struct.pack("=IHHII", 16 + len(body), kind, flags, 0, 0) + body)


def announce(address: str, interface: str, index: int) -> None:
    """Sends a gratuitous ARP or a neighbour advertisement, as keepalived does after a takeover."""
    target = ipaddress.ip_interface(address).ip
    mac = hardware_address(interface)
    if target.version == 4:
        with socket.socket(socket.AF_PACKET, socket.SOCK_RAW) as raw_socket:
            raw_socket.bind((interface, 0))
            raw_socket.send(request(mac, target.packed, target.packed, EVERYONE))
        return
    override = 0x20000000
    message = struct.pack("!BBHI", 136, 0, 0, override) + target.packed + bytes((2, 1)) + mac
    with socket.socket(socket.AF_INET6, socket.SOCK_RAW, socket.IPPROTO_ICMPV6) as raw_socket:
        raw_socket.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_HOPS, 255)
        raw_socket.bind((str(target), 0))
        raw_socket.sendto(message, ("ff02::1", 0, 0, index))


def attribute(kind: int, value: bytes) -> bytes:
    return struct.pack("=HH", 4 + len(value), kind) + value + bytes(-len(value) % 4)


# --- the loop -----------------------------------------------------------------------------------------------


def now() -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME)


class Marks:
    """The time of keepalived's last heartbeat, on the same clock as now().

    The file's time is converted only when it changes. Each conversion gives a slightly different result,
    which would look like a new mark.
    """

    def __init__(self) -> None:
        self.stamp, self.at = 0, 0.0

    def last(self) -> float:
        with contextlib.suppress(FileNotFoundError):
            stamp = MARK.stat().st_mtime_ns
            if stamp != self.stamp:
                # After the clock was set back, this time must not be in the future.
                self.stamp, self.at = stamp, now() - max(0.0, time.time() - stamp / 1e9)
        return self.at


class Network:
    def __init__(self, settings: dict[str, Any]) -> None:
        self.node, self.port = settings["node"], settings["port"]
        self.peers, self.witnesses = settings["peers"], settings["witnesses"]
        self.names = {address: name for name, address in {**self.peers, **self.witnesses}.items()}
        # Peers and witnesses identify this host by its source address.
        self.socket = socket.socket(family_of(settings["address"]), socket.SOCK_DGRAM)
        self.socket.bind((settings["address"], self.port))

    def announce(self, owns: dict[str, float], claims: dict[str, Any] | None = None) -> None:
        message = json.dumps({"node": self.node, "owns": owns, "claims": claims or {}}).encode()
        for address in self.names:
            with contextlib.suppress(OSError):  # an unreachable host is noticed by its silence
                self.socket.sendto(message, (address, self.port))

    def listen(self, guard: Guard, seconds: float) -> None:
        deadline = now() + seconds
        while (remaining := deadline - now()) > 0:
            self.socket.settimeout(remaining)
            try:
                data, sender = self.socket.recvfrom(LONGEST_MESSAGE)
            except (TimeoutError, OSError):
                continue
            # Any user of a peer can send from its address, but its guard or witness occupies this port.
            if sender[1] != self.port:
                continue
            with contextlib.suppress(ValueError, KeyError, TypeError, AttributeError):  # not one of ours
                self.take(guard, self.names.get(sender[0], ""), json.loads(data))

    def take(self, guard: Guard, name: str, message: dict[str, Any]) -> None:
        at = now()
        if name in self.peers:
            guard.record_peer(name, at, {str(k): float(v) for k, v in message["owns"].items()})
        if name in self.witnesses:
            claims = {
                str(peer): Claim(
                    at - float(claim["age"]), {str(k): float(v) for k, v in claim["owns"].items()}
                )
                for peer, claim in message.get("claims", {}).items()
            }
            guard.record_witness(name, claims, at)


class Reports:
    """Reports the owners to cloud-addresses: immediately when they change, and a few times a second."""

    def __init__(self) -> None:
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.socket.setblocking(False)
        self.last = Owners()

    def send(self, owners: Owners) -> None:
        if owners.differ(self.last) or owners.at - self.last.at >= REPORT_SECONDS:
            with contextlib.suppress(OSError):  # it is not running, or is lagging
                self.socket.sendto(owners.encode(), str(REPORTS))
                self.last = owners


def family_of(address: str) -> socket.AddressFamily:
    return socket.AF_INET if ipaddress.ip_address(address).version == 4 else socket.AF_INET6


def give_up(wanted: set[str], before: set[str]) -> None:
    for name in wanted - before:
        (YIELD / name).write_text("1\n")
        print(f"{name} released: a peer owns it, or no other host is reachable", flush=True)
    for name in before - wanted:
        (YIELD / name).unlink(missing_ok=True)
        print(f"{name} is allowed on this host again", flush=True)


def main(arguments: list[str]) -> int:
    if len(arguments) != 1:
        print(__doc__, file=sys.stderr)
        return 2
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    settings = json.loads(Path(arguments[0]).read_text())
    addresses = {vip["name"]: vip for vip in settings["addresses"]}
    guard = Guard(
        settings["node"], list(settings["peers"]), list(settings["witnesses"]), list(addresses), now()
    )
    kernel, network, marks = Kernel(), Network(settings), Marks()
    reports = Reports() if settings.get("cloud") else None
    given_up = {file.name for file in YIELD.iterdir()}
    # A crash at each start must not remove them while systemd keeps restarting this program.
    renewed, seconds = interfaces(addresses, kernel), RESTART_SECONDS
    try:
        while True:
            indexes = interfaces(addresses, kernel)
            names, to_release = guard.tick(now(), marks.last(), set(indexes))
            renewed = {name: indexes[name] for name in names}
            for name, index in renewed.items():
                kernel.renew(addresses[name]["address"], index)
            for name in guard.announced(now()) & set(indexes):
                announce(addresses[name]["address"], addresses[name]["interface"], indexes[name])
            give_up(to_release, given_up)
            given_up = to_release
            if reports:
                reports.send(guard.owners())
            network.announce(guard.claim(now()), guard.testimony(now()))
            network.listen(guard, TICK_SECONDS)
    except SystemExit:
        # A restart follows a deliberate stop, and on a busy host it takes longer than an address's lifetime.
        seconds = FOR_EVER
        raise
    finally:
        # Renew nothing right after a freeze, not even on exit.
        if now() - guard.ticked <= LATE_SECONDS:
            # At shutdown keepalived has just removed addresses, so renew only those that remain.
            kernel = Kernel()  # a new socket has no half-read response
            for name, index in interfaces({name: addresses[name] for name in renewed}, kernel).items():
                kernel.renew(addresses[name]["address"], index, seconds)


def interfaces(addresses: dict[str, dict[str, str]], kernel: Kernel) -> dict[str, int]:
    """The interface index of each virtual IP on this host, by name."""
    indexes = {name: index for index, name in socket.if_nameindex()}
    present = kernel.present()
    return {
        name: indexes[vip["interface"]]
        for name, vip in addresses.items()
        if vip["interface"] in indexes
        and (indexes[vip["interface"]], str(ipaddress.ip_interface(vip["address"]).ip)) in present
    }
