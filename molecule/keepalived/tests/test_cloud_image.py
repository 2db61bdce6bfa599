"""networkd restarts and packages are upgraded on an active load balancer: no VIP may move."""

from __future__ import annotations

import time

import pytest
from test_configuration import transitions
from test_failover import all_on, gather, on, repaired, until
from test_planned import Clients, Pair, clean

__all__ = ["clean", "repaired"]  # the fixtures of the other files are used here too

PEER = "198.18.13.12"


@pytest.mark.parametrize(
    "command",
    [
        "systemctl restart systemd-networkd",
        "touch /run/systemd/network/10-netplan-eth0.network && networkctl reload",
        "networkctl reconfigure eth0 eth1",
        "systemctl restart systemd-sysctl",
        "DEBIAN_FRONTEND=noninteractive apt-get install --yes --reinstall systemd",
    ],
)
def test_vips_stay_and_no_connection_breaks(command: str) -> None:
    gather("vrrp1")
    before = transitions()[0]
    clients = Clients(("public1", "internal"))
    clients.begin()
    try:
        on("vrrp1", command)
        time.sleep(1)  # keepalived would react within this time
    finally:
        clients.end()
    print(f"\n{command}: {len(clients.waits)} requests, {len(clients.streams)} streams")
    assert clients.failed == []
    assert clients.streams
    assert all_on("vrrp1")
    assert transitions()[0] == before, "keepalived changed its state"
    assert Pair().hand_over_states()["vrrp1"].missing == ()
    on("vrrp1", "bash -c 'exec 3<>/dev/tcp/127.0.0.1/8405'")


def test_conntrack_forgets_closed_outgoing_connections() -> None:
    """HAProxy opens one for nearly every client. Kept for 120 s each, they would fill the table."""
    listed = f"conntrack --dump --orig-dst {PEER} --protonum tcp --dport 80 2>/dev/null"
    command = f"exec 3<>/dev/tcp/{PEER}/80; {listed}; printf 'GET / HTTP/1.0\\r\\n\\r\\n' >&3; cat <&3"
    assert "ESTABLISHED" in on("vrrp1", f'bash -c "{command}"')
    until(lambda: not on("vrrp1", listed), "the closed connection is forgotten")


def test_loopback_is_not_tracked_by_conntrack() -> None:
    """keepalived checks HAProxy over loopback several times a second."""
    assert on("vrrp1", "conntrack --dump --orig-dst 127.0.0.1 2>/dev/null") == ""
