"""The hosts' part of a handover, on this machine's kernel in a separate network namespace."""

import json
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import jinja2
import pytest
import yaml

from bulkhead.node.load_balancers import hand_over
from bulkhead.node.waiting import poll_until

ROOT = Path(__file__).resolve().parents[3]
RULES = ROOT / "roles/keepalived/templates/hand-over.nft.j2"
FIRST_MARK = yaml.safe_load((ROOT / "roles/keepalived/vars/main.yml").read_text())["__keepalived_first_mark"]
MEMBERS = {"node": "lb1", "address": "192.0.2.11", "peers": {"lb2": "192.0.2.12"}, "addresses": []}
PEERS = [{"address": "192.0.2.12", "interface": "eth0"}, {"address": "2001:db8::12", "interface": "eth0"}]
DRIVER = """\
import pathlib, sys
sys.path.insert(0, sys.argv[1])
from bulkhead.node.load_balancers import hand_over as module
room = pathlib.Path(sys.argv[2])
module.MEMBERS = room / "members"
module.RULES, module.PEERS, module.HOLD = room / "rules", room / "peers", room / "hold"
module.HAPROXY, module.NETWORKD = room / "haproxy", room / "networkd"
sys.exit(module.main(sys.argv[3:]))
"""


def rules() -> str:
    text = jinja2.Template(RULES.read_text(), undefined=jinja2.StrictUndefined).render(
        ansible_managed="rendered by a test",
        __keepalived_first_mark=FIRST_MARK,
        keepalived_cloud_addresses=[],
    )
    return str(text)


class Node:
    """A network namespace with one interface, as a load balancer has it."""

    def __init__(self, process: subprocess.Popen[bytes], directory: Path) -> None:
        self.process = process
        self.room = directory

    def run(self, *command: str, check: bool = True) -> subprocess.CompletedProcess[str]:
        inside = ("nsenter", f"--target={self.process.pid}", "--user", "--net", "--preserve-credentials")
        environment = {**os.environ, "PATH": f"{self.room}/bin:/usr/sbin:/sbin:{os.environ['PATH']}"}
        result = subprocess.run(
            [*inside, *command], capture_output=True, text=True, env=environment, timeout=30, check=False
        )
        assert not check or result.returncode == 0, f"{command}: {result.stderr}"
        return result

    def __call__(self, *arguments: str, check: bool = True) -> str:
        result = self.run(
            "python3", "-c", DRIVER, str(ROOT), str(self.room), *arguments, check=check
        )  # fmt: skip
        return result.stdout if check else result.stderr

    def hand_over_states(self) -> dict[str, Any]:
        state: dict[str, Any] = json.loads(self("tell"))
        return state


@pytest.fixture
def node(tmp_path: Path) -> Iterator[Node]:
    (tmp_path / "rules").write_text(rules())
    (tmp_path / "peers").write_text(json.dumps(PEERS))
    (tmp_path / "members").write_text(json.dumps(MEMBERS))
    for name in ("hold", "haproxy", "bin"):
        (tmp_path / name).mkdir()
    # A fake conntrack that records its arguments: this machine may not have the real one.
    (tmp_path / "bin/conntrack").write_text(f'#!/bin/sh\necho "$@" >> {tmp_path}/forgotten\n')
    (tmp_path / "bin/conntrack").chmod(0o755)
    # This machine's networkd has nothing to do with the node; molecule/keepalived has a real one.
    (tmp_path / "bin/networkctl").write_text("#!/bin/sh\nexit 1\n")
    (tmp_path / "bin/networkctl").chmod(0o755)
    process = subprocess.Popen(["unshare", "--map-root-user", "--net", "sleep", "60"])
    try:
        namespace = Node(process, tmp_path)
        # Wait until unshare executes the program: by then the namespace and its root mapping exist.
        name = Path(f"/proc/{process.pid}/comm")
        assert poll_until(lambda: name.read_text() == "sleep\n", seconds=10, poll_seconds=0.01), (
            "no network namespace: `unshare --map-root-user --net` does not work"
        )
        for arguments in (
            "link set lo up",
            "link add eth0 type veth peer name eth1",
            "link set eth1 up",
            "link set eth0 up",
            "address add 192.0.2.11/24 dev eth0",
            "address add 2001:db8::11/64 dev eth0 nodad",
        ):
            namespace.run("ip", *arguments.split())
        yield namespace
    finally:
        process.terminate()
        process.wait()


def test_installing_the_rules_is_idempotent(node: Node) -> None:
    assert any("ip_forward" in problem or "rules" in problem for problem in hand_over_missing(node)), (
        "no rules are installed yet"
    )
    node("lay")
    assert hand_over_missing(node) == []
    before = node.run("ip", "rule").stdout, node.run("nft", "list", "ruleset").stdout
    node("lay")
    assert (node.run("ip", "rule").stdout, node.run("nft", "list", "ruleset").stdout) == before


def hand_over_missing(node: Node) -> list[str]:
    missing: list[str] = node.hand_over_states()["missing"]
    return missing


def test_missing_routes_and_rules_are_reported(node: Node) -> None:
    node("lay")
    node.run("ip", "link", "set", "eth0", "down")
    assert any("no route to 192.0.2.12" in problem for problem in hand_over_missing(node))
    node.run("ip", "link", "set", "eth0", "up")
    node.run("ip", "address", "add", "2001:db8::11/64", "dev", "eth0", "nodad")
    node("lay")
    node.run("nft", "delete", "table", "inet", "bulkhead_hand_over")
    assert hand_over_missing(node) == ["the nftables rules are missing"]
    node("lay")
    node.run("ip", "rule", "add", "pref", "0", "lookup", "local")
    assert any("local table of IPv4" in problem for problem in hand_over_missing(node))


def test_rules_are_protected_from_networkd(node: Node) -> None:
    """networkd removes rules that are not marked as the kernel's."""
    node("lay")
    assert hand_over_missing(node) == []
    ip_rules = json.loads(node.run("ip", "-json", "-details", "rule", "show").stdout)
    assert {rule["protocol"] for rule in ip_rules} == {"kernel"}
    assert [rule["priority"] for rule in ip_rules] == [10, 100, 32766, 32767]
    routes = json.loads(node.run("ip", "-json", "-details", "route", "show", "table", "6200").stdout)
    assert [route["protocol"] for route in routes] == ["kernel"]


def test_a_strict_reverse_path_filter_is_loosened(node: Node) -> None:
    """It would drop packets that the other load balancer forwards for a client behind another interface."""
    node("lay")
    node.run("sysctl", "--write", "net.ipv4.conf.eth0.rp_filter=1")
    assert any("all/rp_filter" in problem for problem in hand_over_missing(node))
    node("lay")
    assert hand_over_missing(node) == []
    assert node.run("cat", "/proc/sys/net/ipv4/conf/all/rp_filter").stdout == "2\n"


@pytest.mark.parametrize(
    ("address", "peer"), [("192.0.2.101", "192.0.2.12"), ("2001:db8::101", "2001:db8::12")]
)
def test_forwarding_and_kept_address_expire(node: Node, address: str, peer: str) -> None:
    node("lay")
    node("carry", address, peer, "6")
    node("keep", address, "1")
    state = node.hand_over_states()
    assert state["carried"][address]["to"] == peer
    assert 0 < state["carried"][address]["seconds"] <= 6
    assert 1 <= state["kept"][address] <= 1 + hand_over.MARGIN_SECONDS
    state = poll_until(
        node.hand_over_states,
        lambda state: not (state["carried"] or state["kept"]),
        seconds=30,
        poll_seconds=0.2,
    )
    assert (state["carried"], state["kept"]) == ({}, {})
    assert state["missing"] == [], "the idle rules stay"


def test_repeated_carry_extends_the_limit_and_survives_a_reload(node: Node) -> None:
    node("lay")
    node("carry", "192.0.2.101", "192.0.2.12", "5")
    node("carry", "192.0.2.101", "192.0.2.12", "500")
    node("lay")
    assert node.hand_over_states()["carried"]["192.0.2.101"]["seconds"] > 400
    node("end", "192.0.2.101")
    node("end", "192.0.2.101")
    assert node.hand_over_states()["carried"] == {}


def test_conntrack_is_flushed_unless_the_address_is_kept(node: Node) -> None:
    node("lay")
    node("carry", "192.0.2.101", "192.0.2.12", "5")
    assert (node.room / "forgotten").read_text() == "--family=ipv4 --delete --orig-dst 192.0.2.101\n"
    node("keep", "192.0.2.102", "5")
    node("carry", "192.0.2.102", "192.0.2.12", "5")
    assert "192.0.2.102" not in (node.room / "forgotten").read_text()


def test_drop_leaves_an_owned_address(node: Node) -> None:
    node("lay")
    node.run("ip", "address", "add", "192.0.2.101/24", "dev", "eth0")
    node("keep", "192.0.2.101", "60")
    node("drop", "192.0.2.101")
    node("drop", "192.0.2.101")
    shown = node.run("ip", "-oneline", "address", "show", "to", "192.0.2.101").stdout
    assert "eth0" in shown
    assert " lo " not in shown


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["keep", "192.0.2.300", "5"], "'192.0.2.300' is not an IP address"),
        (["keep", "192.0.2.101", "0"], "'0' is not a number of seconds"),
        (["keep", "192.0.2.101", "5; reboot"], "is not a number of seconds"),
        (
            ["carry", "192.0.2.101", "192.0.2.99", "5"],
            "192.0.2.99 is not a peer of this host; its peers are 192.0.2.12",
        ),
        (["hold", "../../etc/passwd", "5"], "is not the name of a virtual IP"),
        (["unhold", ""], "is not the name of a virtual IP"),
    ],
)
def test_bad_input_is_one_line(node: Node, arguments: list[str], message: str) -> None:
    node("lay")
    stderr = node(*arguments, check=False)
    assert message in stderr
    assert len(stderr.splitlines()) == 1


@pytest.mark.parametrize("arguments", [[], ["destroy"], ["keep", "192.0.2.101"], ["lay", "now"]])
def test_unknown_command_prints_the_usage(
    arguments: list[str], capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(hand_over.signal, "signal", lambda *_: None)
    assert hand_over.main(arguments) == 2
    assert "hand-over lay" in capsys.readouterr().err


def test_role_and_program_use_the_same_marks() -> None:
    assert FIRST_MARK == hand_over.FIRST_ROUTES


def test_own_names_and_addresses_get_placeholders(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(hand_over, "MEMBERS", tmp_path / "members")
    (tmp_path / "members").write_text(json.dumps(MEMBERS))
    assert hand_over.own_identifiers() == {
        "lb1": "member0", "192.0.2.11": "address0", "lb2": "member1", "192.0.2.12": "address1",
    }  # fmt: skip


@pytest.mark.parametrize(("days", "left"), [(3, 2), (1, 0)])
def test_days_left_rounds_down(tmp_path: Path, days: int, left: int) -> None:
    command = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
    command += ["-subj", "/CN=lb1", "-days", str(days), "-keyout", str(tmp_path / "key")]
    subprocess.run([*command, "-out", str(tmp_path / "crt")], check=True, capture_output=True)
    assert hand_over.days_left(tmp_path / "crt") == left


def test_invalid_certificate_counts_as_expired(tmp_path: Path) -> None:
    (tmp_path / "a.pem").write_text("nothing")
    assert hand_over.days_left(tmp_path / "a.pem") == -1


def digests(directory: Path, own: dict[str, str], text: str) -> dict[str, str]:
    (directory / "haproxy.cfg").write_text(text)
    (directory / "haproxy.pem").write_text("a key")
    hand_over.HAPROXY = directory
    by_file: dict[str, str] = hand_over.digests(own)
    return by_file


def test_digests_ignore_host_names_and_addresses(tmp_path: Path) -> None:
    one = {"lb1": "member0", "192.0.2.1": "address0", "lb2": "member1", "192.0.2.12": "address1"}
    two = {"lb2": "member0", "192.0.2.12": "address0", "lb1": "member1", "192.0.2.1": "address1"}
    peers = "  server lb1 verifyhost lb1\n  server lb2 192.0.2.12:1024 verifyhost lb2\n"
    theirs = "  server lb1 192.0.2.1:1024 verifyhost lb1\n  server lb2 verifyhost lb2\n"
    first = digests(tmp_path, one, f"# made for lb1\nbind 192.0.2.1:443\n{peers}")
    assert first == digests(tmp_path, two, f"# made for lb2\nbind 192.0.2.12:443\n{theirs}")
    assert list(first) == [str(tmp_path / "haproxy.cfg")], "keys are not configuration"
    assert first != digests(tmp_path, two, f"bind 192.0.2.12:444\n{theirs}")
    # .1 is not found in .101, which is another address.
    assert digests(tmp_path, one, "bind 192.0.2.101:443") == digests(tmp_path, two, "bind 192.0.2.101:443")


@pytest.mark.parametrize(
    ("text", "seconds"),
    [
        ("global\n    hard-stop-after 660s\n", 660),
        ("# hard-stop-after 660s\n", 0),
        ("global\n    maxconn 5\n", 0),
        (None, 0),
    ],
)
def test_worker_lifetime_is_read_from_the_configuration(
    text: str | None, seconds: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(hand_over, "HAPROXY", tmp_path)
    if text is not None:
        (tmp_path / "haproxy.cfg").write_text(text)
    assert hand_over.worker_seconds() == seconds


def connections_while(node: Node, script: str) -> list[dict[str, dict[str, int]]]:
    """The output of `connections` at each call in the script, which has a server on a node address."""
    node.run("ip", "address", "add", "192.0.2.101/32", "dev", "lo")
    begin = (
        "import socket, subprocess, sys\n"
        "here = ('192.0.2.101', 8443)\n"
        "server = socket.create_server(here)\n"
        "ask = lambda: subprocess.run(sys.argv[1:], check=True)\n"
    )
    program = ("python3", "-c", DRIVER, str(ROOT), str(node.room), "connections")
    return [
        json.loads(line) for line in node.run("python3", "-c", begin + script, *program).stdout.splitlines()
    ]


def test_connections_are_counted_by_address_and_port(node: Node) -> None:
    script = (
        "clients = [socket.create_connection(here) for _ in range(3)]\n"
        "taken = [server.accept() for _ in clients]\n"
        "ask()\n"
    )
    (counts,) = connections_while(node, script)
    assert list(counts) == ["192.0.2.101"]
    assert counts["192.0.2.101"]["8443"] == 3


def test_response_still_being_sent_counts_as_a_connection(node: Node) -> None:
    """HAProxy has closed it, but the kernel has not. Treating it as ended would cut a download."""
    script = (
        "client = socket.create_connection(here)\n"
        "taken, _ = server.accept()\n"
        "taken.setblocking(False)\n"
        "taken.send(bytes(20_000_000))\n"
        "taken.close()\n"
        "ask()\n"
        "while client.recv(1_000_000): pass\n"
        "client.close()\n"
        "ask()\n"
    )
    during, after = connections_while(node, script)
    assert during["192.0.2.101"]["8443"] == 1
    assert after == {}


def test_conntrack_table_is_sized_for_haproxy(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    table, members = tmp_path / "nf_conntrack_max", tmp_path / "members"
    members.write_text(json.dumps({**MEMBERS, "conntrack_entries": 80_000}))
    monkeypatch.setattr(hand_over, "CONNTRACK", table)
    monkeypatch.setattr(hand_over, "MEMBERS", members)
    monkeypatch.setattr(hand_over, "families", set)
    table.write_text("65536\n")
    assert hand_over.unmet_sysctls()[table] == "80000"
    table.write_text("262144\n")
    assert table not in hand_over.unmet_sysctls(), "a larger table stays"
