"""Moves a virtual IP (VIP) between load balancers without dropping its connections: the host's part.

hand-over lay                        install the base rules; whatever an operation adds to them expires
hand-over tell                       print forwarded and kept addresses, and obstacles to a move, as JSON
hand-over connections                print only the connections, for callers that poll every second
hand-over keep ADDRESS SECONDS       old owner: keep its connections open after the address moves
hand-over carry ADDRESS PEER SECONDS new owner: forward packets of unknown connections to PEER
hand-over hold NAME SECONDS          make keepalived release the address NAME for at most that long
hand-over unhold NAME
hand-over end ADDRESS                new owner: stop forwarding packets to PEER
hand-over drop ADDRESS               old owner: close the remaining connections, remove the address

Everything that an operation adds expires, in the kernel (a timeout of an nftables element, the lifetime of an
address) or through a systemd timer. So a controller or host that dies midway leaves nothing behind.
"""

from __future__ import annotations

import hashlib
import ipaddress
import itertools
import json
import re
import shutil
import signal
import subprocess
import sys
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from bulkhead.node.errors import Refusal
from bulkhead.node.processes import capture

RULES = Path("/etc/keepalived/hand-over.nft")
PEERS = Path("/etc/keepalived/hand-over.json")
MEMBERS = Path("/etc/keepalived/address-guard.json")
HOLD = Path("/run/keepalived/hold")
HAPROXY = Path("/etc/haproxy")
TABLE = ("inet", "bulkhead_hand_over")
# Rule priorities. The local table moves behind ours, or it would take all packets to this host's addresses.
FIRST, LOCAL = 10, 100
FIRST_ROUTES = 6200  # number of the first peer's routing table, and its mark
# networkd removes rules and routes that it did not create, except the kernel's own.
OURS = ("protocol", "kernel")
# networkd's configuration. A drop-in here extends an interface's file, wherever that file is.
NETWORKD = Path("/etc/systemd/network")
KEEP = """\
# Written by hand-over: when networkd is restarted, virtual addresses stay.
[Network]
KeepConfiguration=yes
"""
REVERSE_PATHS = Path("/proc/sys/net/ipv4/conf")
CONNTRACK = Path("/proc/sys/net/netfilter/nf_conntrack_max")
# The kernel's own value counts, not the file that should have set it.
SETTINGS = {
    # Early demultiplexing would find the socket of a closed connection, which stays for 60 s. The kernel
    # silently drops a packet with a socket instead of forwarding it. The setting also applies to IPv6.
    4: {"conf/all/arp_ignore": "1", "conf/all/arp_announce": "2", "ip_forward": "1", "tcp_early_demux": "0"},
    6: {"conf/all/forwarding": "1"},
}
# A connection that HAProxy has closed may still have most of a response to send. `ss` prints the state column
# only if it is given several states.
OPEN = ("established", "fin-wait-1", "close-wait", "closing", "last-ack")
MARGIN_SECONDS = 5  # the kept address outlives the peer's forwarding rule
COMMAND_SECONDS = 10
SECONDS_LIMIT = 86_400
NAME = re.compile(r"[A-Za-z0-9_-]{1,64}")


def run(*command: str, given: str | None = None, check: bool = True) -> str:
    result = capture(command, input=given, timeout=COMMAND_SECONDS)
    if check and result.returncode:
        lines = result.stderr.strip().splitlines() or [f"code {result.returncode}"]
        raise Refusal(f"{' '.join(command)}: {lines[0]}")
    return result.stdout


def ip(family: int, *arguments: str, check: bool = True) -> str:
    return run("ip", f"-{family}", *arguments, check=check)


def nft(*arguments: str, check: bool = True) -> str:
    return run("nft", *arguments, check=check)


def peers() -> list[dict[str, Any]]:
    """The peers' host addresses and interfaces, in a stable order."""
    entries: list[dict[str, Any]] = json.loads(PEERS.read_text())
    return entries


def routes_of(address: str) -> int:
    """Number of the table whose default route is this peer, and the firewall mark that selects it."""
    known = [peer["address"] for peer in peers()]
    if address not in known:
        raise Refusal(f"{address} is not a peer of this host; its peers are {', '.join(known) or 'none'}")
    return FIRST_ROUTES + known.index(address)


def exact(address: str) -> str:
    parsed = ipaddress.ip_address(address)
    return f"{parsed}/{parsed.max_prefixlen}"


def version(address: str) -> int:
    return ipaddress.ip_address(address).version


def map_of(address: str) -> tuple[str, ...]:
    return (*TABLE, f"carried{version(address)}")


def families() -> list[int]:
    return sorted({version(peer["address"]) for peer in peers()})


# --- the base rules -----------------------------------------------------------------------------------------


def unmet_sysctls() -> dict[Path, str]:
    """The required value of each kernel setting that is wrong."""
    unmet = {
        path: value
        for family in {4, *families()}
        for name, value in SETTINGS[family].items()
        if (path := Path(f"/proc/sys/net/ipv{family}/{name}")).read_text().strip() != value
    }
    # Strict (1): a packet that the other load balancer forwards is dropped when its client is behind another
    # interface. The larger one of `all` and the interface's own counts.
    filters = {path.parent.name: path.read_text().strip() for path in REVERSE_PATHS.glob("*/rp_filter")}
    if "1" in filters.values() and filters["all"] != "2":
        unmet[REVERSE_PATHS / "all/rp_filter"] = "2"
    entries = json.loads(MEMBERS.read_text()).get("conntrack_entries", 0)
    if CONNTRACK.exists() and int(CONNTRACK.read_text()) < entries:
        unmet[CONNTRACK] = str(entries)
    return unmet


def install_rules() -> None:
    nft("--file", str(RULES))  # it loads conntrack, which has a setting
    for path, value in unmet_sysctls().items():
        try:
            path.write_text(value)
        except OSError as error:
            raise Refusal(f"{path} is not {value}, and cannot be set here: {error.strerror}") from None
    keep_addresses()
    for family in families():
        for peer in peers():
            if version(peer["address"]) == family:
                ip(
                    family, "route", "replace", "default", "via", peer["address"], "dev", peer["interface"],
                    "table", str(routes_of(peer["address"])), *OURS,
                )  # fmt: skip
        existing = rules(family)
        for rule in wanted_rules(family):
            if (*rule, "kernel") not in existing:
                ip(family, "rule", "add", *selector(rule), *OURS)
        # Delete the original local rule last, so that one always applies.
        for preference, mark, table, protocol in existing:
            rule = (preference, mark, table)
            if rule == (0, None, "local"):
                ip(family, "rule", "delete", *selector(rule), "protocol", protocol)


Rule = tuple[int, str | None, str]  # preference, mark, table


def rules(family: int) -> list[tuple[int, str | None, str, str]]:
    """Each rule of the kernel, and the protocol that it was created with."""
    return [
        (rule["priority"], rule.get("fwmark"), rule["table"], rule.get("protocol", "unspec"))
        for rule in json.loads(ip(family, "-json", "-details", "rule", "show"))
        if "table" in rule
    ]


def wanted_rules(family: int) -> list[Rule]:
    numbers = [routes_of(peer["address"]) for peer in peers() if version(peer["address"]) == family]
    return [(LOCAL, None, "local"), *((FIRST, f"{number:#x}", str(number)) for number in numbers)]


def selector(rule: Rule) -> list[str]:
    preference, mark, table = rule
    return ["pref", str(preference), *(["fwmark", mark] if mark else []), "lookup", table]


def network_files() -> dict[str, str]:
    """The interfaces of virtual IPs that networkd manages, and the name of each one's configuration."""
    files = {}
    for interface in sorted({vip["interface"] for vip in json.loads(MEMBERS.read_text())["addresses"]}):
        # It fails where networkd does not run.
        status = run("networkctl", "--json=short", "status", interface, check=False)
        if file := json.loads(status or "{}").get("NetworkFile"):
            files[interface] = Path(file).name
    return files


def keep_file(name: str) -> Path:
    return NETWORKD / f"{name}.d/bulkhead.conf"


def keep_addresses() -> None:
    """networkd removes addresses that it did not assign, when it is restarted or its configuration
    changes."""
    wanted = [keep_file(name) for name in network_files().values()]
    written = [file for file in wanted if not file.exists() or file.read_text() != KEEP]
    for file in written:
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(KEEP)
    if written:
        run("networkctl", "reload")


def missing() -> list[str]:
    """Describes each rule or setting of `install_rules` that is missing."""
    problems = [
        f"{path} is {path.read_text().strip()}, not {value}" for path, value in unmet_sysctls().items()
    ]
    if not nft("list", "table", *TABLE, check=False):
        problems.append("the nftables rules are missing")
    problems += [
        f"networkd would remove virtual IPs from {interface} ({keep_file(name)} is missing)"
        for interface, name in network_files().items()
        if not keep_file(name).exists()
    ]
    for family in families():
        existing = rules(family)
        first = any(rule[:3] == (0, None, "local") for rule in existing)
        if first or (LOCAL, None, "local", "kernel") not in existing:
            problems.append(f"the local table of IPv{family} is still first (ip -{family} rule)")
        for peer in peers():
            if version(peer["address"]) != family:
                continue
            number = routes_of(peer["address"])
            if (FIRST, f"{number:#x}", str(number), "kernel") not in existing:
                problems.append(f"no routing rule for {peer['address']} (ip -{family} rule)")
            if peer["address"] not in ip(family, "route", "show", "table", str(number), check=False):
                problems.append(f"no route to {peer['address']} (ip -{family} route show table {number})")
    return problems


# --- one address --------------------------------------------------------------------------------------------


def keep(address: str, seconds: int) -> None:
    lifetime = str(seconds + MARGIN_SECONDS)
    # Without a preferred lifetime the address is not used as the source of new connections.
    ip(
        version(address), "address", "replace", exact(address), "dev", "lo",
        "valid_lft", lifetime, "preferred_lft", "0",
    )  # fmt: skip


def carry(address: str, peer: str, seconds: int) -> None:
    install_rules()  # an interface that went down has taken its routes with it
    if address not in kept():
        # Delete stale entries from when this host last owned the address. They would match a client of the
        # old owner that reuses their ports. (conntrack exits with 1 if there are none.)
        run("conntrack", f"--family=ipv{version(address)}", "--delete", "--orig-dst", address, check=False)
    nft_map, element = " ".join(map_of(address)), f"{address} timeout {seconds}s : {routes_of(peer)}"
    # Adding an element again does not reset its timeout, so delete it first, in the same transaction.
    run(
        "nft", "--file", "-",
        given=f"add element {nft_map} {{ {element} }}\n"
        f"delete element {nft_map} {{ {address} }}\nadd element {nft_map} {{ {element} }}\n",
    )  # fmt: skip


def end(address: str) -> None:
    if address in carried():
        nft("delete", "element", *map_of(address), f"{{ {address} }}")


def drop(address: str) -> None:
    # Close connections before removing the address, so that clients get a reset. An owner keeps them.
    if address in kept() and not owns(address):
        run("ss", "--kill", "--tcp", "--numeric", "src", bracketed(address))
    if address in kept():
        ip(version(address), "address", "delete", exact(address), "dev", "lo")


def bracketed(address: str) -> str:
    return f"[{address}]" if ":" in address else address


def hold(name: str, seconds: int) -> None:
    """Makes keepalived release an address. Starts the timer first: a lasting hold would block failover."""
    timer = f"bulkhead-unhold-{name}"
    run("systemctl", "stop", f"{timer}.timer", check=False)
    run(
        "systemd-run", "--quiet", "--collect", f"--unit={timer}", f"--on-active={seconds}s",
        "--timer-property=AccuracySec=100ms", "rm", "-f", str(HOLD / name),
    )  # fmt: skip
    # keepalived reads a number from the file: an empty file has no effect.
    (HOLD / name).write_text("1\n")


def unhold(name: str) -> None:
    (HOLD / name).unlink(missing_ok=True)
    run("systemctl", "stop", f"bulkhead-unhold-{name}.timer", check=False)


# --- current state ------------------------------------------------------------------------------------------


def addresses() -> list[tuple[str, str, int | None]]:
    """(interface, address, remaining lifetime in seconds)"""
    return [
        (link["ifname"], entry["local"], entry.get("valid_life_time"))
        for link in json.loads(run("ip", "-json", "address", "show"))
        for entry in link.get("addr_info", [])
        if "local" in entry
    ]


def kept() -> dict[str, int]:
    """The expiring addresses on lo, with their remaining seconds."""
    forever = 2**32 - 1
    return {
        address: seconds
        for interface, address, seconds in addresses()
        if interface == "lo" and seconds is not None and seconds != forever
    }


def owns(address: str) -> bool:
    return any(interface != "lo" and assigned == address for interface, assigned, _ in addresses())


def carried() -> dict[str, dict[str, Any]]:
    """Addresses whose older connections go to a peer, and for how many seconds."""
    by_number = {routes_of(peer["address"]): peer["address"] for peer in peers()}
    forwarded = {}
    for family in families():
        text = nft("--json", "list", "map", *TABLE, f"carried{family}", check=False)
        for entry in json.loads(text or '{"nftables": []}')["nftables"]:
            for key, mark in entry.get("map", {}).get("elem", []):
                element = key["elem"]
                forwarded[element["val"]] = {
                    "to": by_number.get(mark, f"mark {mark}"),
                    "seconds": element.get("expires", 0),
                }
    return forwarded


def connections() -> dict[str, dict[str, int]]:
    """Counts connections that can still carry data, by local address and port."""
    counts: dict[str, dict[str, int]] = {}
    states = itertools.chain.from_iterable(("state", state) for state in OPEN)
    for line in run("ss", "--no-header", "--tcp", "--numeric", *states).splitlines():
        _state, _received, _to_send, local, *_ = line.split()
        address, _, port = local.rpartition(":")
        address = address.strip("[]").partition("%")[0].removeprefix("::ffff:")
        ports = counts.setdefault(address, {})
        ports[port] = ports.get(port, 0) + 1
    return counts


def own_identifiers() -> dict[str, str]:
    """Placeholders for host names and addresses, this host's first. Only these differ between load balancers
    with the same configuration."""
    members = json.loads(MEMBERS.read_text())
    placeholders = {}
    for index, (name, address) in enumerate(
        [(members["node"], members["address"]), *members["peers"].items()]
    ):
        placeholders[name], placeholders[address] = f"member{index}", f"address{index}"
    return placeholders


def digests(own: dict[str, str]) -> dict[str, str]:
    """A digest of each HAProxy configuration file, ignoring host names and addresses. Keys, marks and state
    files are left out."""
    by_file = {}
    for file in sorted(HAPROXY.rglob("*")):
        if not file.is_file() or file.suffix not in (".cfg", ".map", ".lst", ".http"):
            continue
        text = file.read_text(errors="replace")
        for value, placeholder in own.items():
            text = re.sub(rf"(?<![\w.:]){re.escape(value)}(?![\w.])", placeholder, text)
        lines = [line.strip() for line in text.splitlines() if not line.strip().startswith("#")]
        # Each host has a different position in the list of peers, so sort that list.
        runs = itertools.groupby(lines, lambda line: line.startswith("server member"))
        ordered = [line for members, run in runs for line in (sorted(run) if members else run)]
        by_file[str(file)] = hashlib.sha256("\n".join(ordered).encode()).hexdigest()
    return by_file


def worker_seconds() -> int:
    """How long an old worker may keep its connections after a reload."""
    try:
        text = (HAPROXY / "haproxy.cfg").read_text()
    except FileNotFoundError:
        return 0
    match = re.search(r"^\s*hard-stop-after\s+(\d+)s\b", text, re.MULTILINE)
    return int(match[1]) if match else 0


def certificates() -> dict[str, int]:
    """The days until each certificate expires, by file."""
    days = {}
    for file in [*sorted((HAPROXY / "certificates").glob("*.pem")), Path("/etc/bulkhead/pki/node.crt")]:
        if file.is_file():
            days[str(file)] = days_left(file)
    return days


def days_left(file: Path) -> int:
    """Whole days until expiry. Negative if the certificate has expired or the file is not one."""
    from bulkhead.node.tls import validity  # slow import

    try:
        _, expiry = validity(file.read_text(errors="replace"))
    except (OSError, subprocess.CalledProcessError):
        return -1
    return (datetime.fromtimestamp(expiry, UTC) - datetime.now(UTC)).days


def report() -> dict[str, Any]:
    """The facts about this host that an operation checks before a move."""
    disk = {path: shutil.disk_usage(path) for path in ("/", "/var/log", "/run")}
    return {
        "missing": missing(),
        "kept": kept(),
        "carried": carried(),
        "connections": connections(),
        "configuration": digests(own_identifiers()),
        "certificates": certificates(),
        "worker_seconds": worker_seconds(),
        "free": {path: usage.free / usage.total for path, usage in disk.items()},
    }


def print_state() -> None:
    print(json.dumps(report()))


def print_connections() -> None:
    print(json.dumps(connections()))


# --- the command line ---------------------------------------------------------------------------------------


def an_address(text: str) -> str:
    try:
        return str(ipaddress.ip_address(text))
    except ValueError:
        raise Refusal(f"{text!r} is not an IP address") from None


def some_seconds(text: str) -> int:
    if not text.isdigit() or not 1 <= int(text) <= SECONDS_LIMIT:
        raise Refusal(f"{text!r} is not a number of seconds from 1 to {SECONDS_LIMIT}")
    return int(text)


def a_name(text: str) -> str:
    if not NAME.fullmatch(text):
        raise Refusal(f"{text!r} is not the name of a virtual IP")
    return text


COMMANDS: dict[str, tuple[Any, tuple[Any, ...]]] = {
    "lay": (install_rules, ()),
    "tell": (print_state, ()),
    "connections": (print_connections, ()),
    "keep": (keep, (an_address, some_seconds)),
    "carry": (carry, (an_address, an_address, some_seconds)),
    "hold": (hold, (a_name, some_seconds)),
    "unhold": (unhold, (a_name,)),
    "end": (end, (an_address,)),
    "drop": (drop, (an_address,)),
}


def main(arguments: list[str]) -> int:
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    function, kinds = COMMANDS.get(arguments[0] if arguments else "", (None, ()))
    if function is None or len(arguments) != len(kinds) + 1:
        print(__doc__, file=sys.stderr)
        return 2
    try:
        function(*(kind(text) for kind, text in zip(kinds, arguments[1:], strict=True)))
    except (Refusal, OSError, subprocess.TimeoutExpired, ValueError) as error:
        print(f"hand-over {' '.join(arguments)}: {error}", file=sys.stderr)
        return 1
    return 0
