"""Configuration changes: which are refused, and how they reach one host at a time."""

from __future__ import annotations

import json
import socket
import struct
import subprocess
import time
from pathlib import Path

import pytest
from test_failover import Probe, all_on, gather, hold, is_healthy, on, owners, repaired, until

from tests.scenario import only_long, stays

__all__ = ["repaired"]  # the fixture of the other file is used here too

project = Path(__file__).parents[3]


def converge(given: Path, *arguments: str, **variables: object) -> str:
    given.write_text(json.dumps(variables))
    play = project / "molecule/keepalived/converge.yml"
    result = subprocess.run(
        ["ansible-playbook", play, f"--extra-vars=@{given}", *arguments],
        cwd=project,
        capture_output=True,
        text=True,
        timeout=600,
    )
    return result.stdout + result.stderr


@pytest.fixture
def given(tmp_path: Path) -> Path:
    return tmp_path / "given.json"


def fingerprint() -> list[str]:
    return [
        on(
            node,
            "cat /etc/keepalived/keepalived.conf; systemctl show -p MainPID,ExecReload keepalived",
        )
        for node in ("vrrp1", "vrrp2")
    ]


@pytest.mark.parametrize(
    ("variables", "message"),
    [
        ({"keepalived_check_path": '/alive" unknown_word {'}, "failed to validate"),
        ({"keepalived_advertisement_seconds": 2}, "must be from 0.05 to 1, not 2"),
        (
            {
                "virtual_addresses": [
                    {"name": "far", "address": "203.0.113.1", "kind": "public", "owner": "vrrp1"}
                ]
            },
            "203.0.113.1 is outside the host's networks",
        ),
    ],
)
def test_invalid_configuration_is_refused_and_the_live_one_stays(
    given: Path, variables: dict[str, object], message: str
) -> None:
    before = fingerprint(), owners()
    output = converge(given, **variables)
    assert message in " ".join(output.split()), output
    assert (fingerprint(), owners()) == before


def test_an_interface_without_an_address_of_its_own_is_refused(given: Path) -> None:
    """With its last virtual IP, it would lose its routes."""
    gather("vrrp2")  # or its own address would return as a secondary of the VIP, and be deleted with that
    before, own = fingerprint(), "198.18.113.11/24"
    on("vrrp1", f"ip address delete {own} dev eth1")
    try:
        output = converge(given, "--limit=vrrp1", keepalived_check_timeout_seconds=0.45)
    finally:
        on("vrrp1", f"ip address add {own} dev eth1")
    assert "vrrp1: eth1 has only virtual IPs" in " ".join(output.split()), output
    assert fingerprint() == before


def transitions() -> list[str]:
    count = "journalctl --unit=keepalived --output=cat | grep --count -E 'Entering|Reload complete'"
    return [on(node, count) for node in ("vrrp1", "vrrp2")]


def test_reload_moves_no_vip(given: Path) -> None:
    gather("vrrp1")
    before = [int(count) for count in transitions()]
    output = converge(given, keepalived_check_timeout_seconds=0.4)
    assert "failed=0" in output, output
    assert all_on("vrrp1")
    # Each host logs one more line, for the reload of its configuration.
    assert [int(count) for count in transitions()] == [count + 1 for count in before]
    assert "changed=0" in converge(given, keepalived_check_timeout_seconds=0.4)


def test_hosts_restart_one_at_a_time(given: Path) -> None:
    gather("vrrp1")
    for node in ("vrrp1", "vrrp2"):
        on(node, "echo '# edited' >> /etc/systemd/system/keepalived.service.d/bulkhead.conf")
    with Probe() as probe:
        output = converge(given)
        assert "failed=0" in output, output
        until(is_healthy, "both are ready")
    probe.verdict("restart of both")
    restarted = [
        on(node, "systemctl show -p ActiveEnterTimestampMonotonic --value keepalived")
        for node in ("vrrp1", "vrrp2")
    ]
    assert abs(int(restarted[0]) - int(restarted[1])) > 1_000_000, (
        "the restarts must be at least a second apart"
    )


def holders(address: str) -> list[str]:
    return [
        node for node in ("vrrp1", "vrrp2") if " eth" in on(node, f"ip -oneline address show to {address}")
    ]


@only_long
def test_new_vip_disturbs_no_other_while_only_one_host_is_converged(given: Path) -> None:
    """The last byte of two addresses is the same, and the first of them is replaced."""
    public, internal = "198.18.13.101", "198.18.113.101"

    def wanted(address: str) -> list[dict[str, str]]:
        owner = {"kind": "public", "owner": "vrrp1"}
        return [
            {"name": "public1", "address": address, **owner},
            {"name": "far", "address": internal, **owner},
        ]

    try:
        assert "failed=0" in (output := converge(given, virtual_addresses=wanted(public))), output
        on("vrrp2", f"echo 1 > {hold}/far")
        until(lambda: holders(internal) == ["vrrp1"], f"{internal} on vrrp1")
        on("vrrp2", f"rm {hold}/far")
        output = converge(given, "--limit=vrrp1", virtual_addresses=wanted("198.18.13.111"))
        assert "failed=0" in output, output
        stays(lambda: holders(internal) == ["vrrp1"], 5, f"{internal} stays on vrrp1, and on no other")
    finally:
        assert "failed=0" in (output := converge(given)), output


def ignores_foreign_adverts() -> bool:
    gather("vrrp1")
    target, router_id, strongest = socket.inet_aton("198.18.13.11"), 101, 255
    with socket.socket(socket.AF_INET, socket.SOCK_RAW, 112) as stranger:
        stranger.setsockopt(socket.IPPROTO_IP, socket.IP_TTL, 255)
        stranger.connect(("198.18.13.11", 0))
        source = socket.inet_aton(stranger.getsockname()[0])
        body = struct.pack(
            "!BBBBHH4s", 0x31, router_id, strongest, 1, 10, 0, socket.inet_aton("198.18.13.101")
        )
        pseudo = source + target + struct.pack("!BBH", 0, 112, len(body))
        total = sum(struct.unpack(f"!{(len(pseudo) + len(body)) // 2}H", pseudo + body))
        while total >> 16:
            total = (total & 0xFFFF) + (total >> 16)
        advert = body[:6] + struct.pack("!H", ~total & 0xFFFF) + body[8:]
        for _ in range(20):
            stranger.send(advert)
            time.sleep(0.05)
            if owners()["public1"] != ["vrrp1"]:
                return False
    return True


def test_advertisements_from_a_non_peer_are_ignored() -> None:
    """An owner that accepted the packets would yield on every try. A brief stall makes it yield only once."""
    assert any(ignores_foreign_adverts() for _ in range(3))
