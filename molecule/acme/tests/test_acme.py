"""Public certificates from pebble. The tests run in order; the VIPs and the removal come last."""

from __future__ import annotations

import http.client
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from acme_hosts import (
    ADDRESSES,
    PEBBLE,
    PROGRAM,
    SHOP,
    WWW,
    acme_findings,
    changes,
    connect,
    converge,
    is_from_cluster_ca,
    orders,
    point,
    run_timer,
    serials,
    served,
    start_rate_limiter,
    wait_for_boot,
)
from cryptography import x509
from rate_limiter import ALLOWANCE, RETRY_SECONDS

from bulkhead.config import inventory, secrets
from bulkhead.status import outside
from tests.lab_operator import container, create_machines, destroy, on, run, status
from tests.pebble import DNS_API_PORT, Pebble, shell
from tests.scenario import only_long, wait_until

LB1, LB2 = ADDRESSES.values()
WORKERS = "pgrep --exact haproxy"
DNS_TOKEN = "token-of-the-dns-provider"
DNS_SCRIPT = """\
#!/bin/sh
echo "using $DNS_TOKEN"
[ "$1" = present ] && action=set-txt || action=clear-txt
exec curl --silent --fail --data "{\\"host\\": \\"$2\\", \\"value\\": \\"$3\\"}" "$DNS_API/$action"
"""


def test_first_converge_obtains_the_names_whose_dns_is_ready() -> None:
    assert len(set(serials(SHOP))) == 2
    assert is_from_cluster_ca(WWW)
    assert is_from_cluster_ca(None)
    assert WWW not in PEBBLE.log()
    (finding,) = acme_findings()
    assert (finding["code"], finding["subject"]) == ("acme_certificate_missing", "lb1,lb2")
    assert "DNS points to 198.18.47.99" in finding["what"]
    assert LB1 in finding["hint"]


def test_checks_from_outside_verify_the_certificate() -> None:
    cluster = inventory.load()
    assert [outside.check_address(cluster, address).code for address in cluster.public] == [503, 503]


def test_timer_obtains_a_certificate_once_dns_is_ready() -> None:
    workers = on("lb1", WORKERS)
    point(WWW)
    run_timer()
    assert len(set(serials(WWW))) == 2
    assert on("lb1", WORKERS) == workers
    assert acme_findings() == []
    assert "bulkhead-acme.timer" in on("lb1", "systemctl list-timers")


def test_renewal_drops_no_connection() -> None:
    """The CA asks for the renewal of a revoked certificate."""
    before, root, stop = serials(SHOP), PEBBLE.root(), threading.Event()
    PEBBLE.revoke(container("lb1"), SHOP)

    def request(keep_alive: bool) -> int:
        connection, count = http.client.HTTPConnection(SHOP), 0
        while not stop.wait(0.01):
            if count == 0 or not keep_alive:
                connection.close()
                connection.sock = connect(LB1, SHOP, root)
            connection.request("GET", "/.well-known/acme-challenge/token")
            response = connection.getresponse()
            assert response.read().startswith(b"token.")
            assert not response.will_close
            count += 1
        connection.close()
        return count

    with ThreadPoolExecutor() as pool:
        clients = [pool.submit(request, keep_alive) for keep_alive in (True, False)]
        try:
            output = on("lb1", f"{PROGRAM} renew")
        finally:
            stop.set()
    assert all(client.result() > 0 for client in clients)
    assert f"{SHOP}: installed" in output
    assert f"{WWW}: unchanged" in output
    assert [old == new for old, new in zip(before, serials(SHOP), strict=True)] == [False, True]
    assert "is a replacement of" in PEBBLE.log()


def test_certificates_survive_reloads_restarts_reboots_and_converges() -> None:
    before = serials(SHOP)
    for command in ("reload", "restart"):
        on("lb1", f"systemctl {command} haproxy")
        assert serials(SHOP) == before
    run("podman", "restart", container("lb1"))
    wait_for_boot("lb1")
    assert serials(SHOP) == before
    for name in (SHOP, WWW):
        point(name)  # a container's /etc/hosts does not survive
    assert changes(converge("--check")) == 0
    converge(acme_email="ops@shop.example")
    assert serials(SHOP) == before
    assert acme_findings() == []


def test_ca_outage_keeps_the_current_certificate() -> None:
    before = serials(SHOP)
    on("lb1", f"ip route add unreachable {PEBBLE.address}")
    try:
        on("lb1", f"{PROGRAM} renew")
    finally:
        on("lb1", f"ip route delete unreachable {PEBBLE.address}")
    notices = acme_findings()
    assert {(notice["code"], notice["subject"]) for notice in notices} == {("acme_renewal_delayed", "lb1")}
    assert "no route to host" in notices[0]["what"]
    on("lb1", f"{PROGRAM} renew")
    assert serials(SHOP) == before
    assert acme_findings() == []


def test_failed_validations_stay_within_the_hourly_limit() -> None:
    """Only the CA's DNS is wrong, so the self-check passes."""
    name = "broken.shop.example"
    point(name)
    PEBBLE.point(name, [PEBBLE.address])
    assert "the CA reports unauthorized" in " ".join(converge(acme_names=[SHOP, name]).split())
    run_timer()
    assert PEBBLE.log().count("set INVALID by completed challenge") == 2
    for host in (*ADDRESSES, *ADDRESSES, *ADDRESSES):
        on(host, f"{PROGRAM} renew")
    assert PEBBLE.log().count("set INVALID by completed challenge") == 4
    (finding,) = acme_findings()
    assert finding["code"] == "acme_certificate_missing"
    assert "next attempt in" in finding["what"]
    assert is_from_cluster_ca(WWW)  # no longer in the list
    assert on("lb1", "ls /etc/bulkhead/acme/certificates") == f"{SHOP}.pem"


def next_attempt_in(host: str, name: str) -> float:
    (row,) = (row for row in status()["public_certificates"] if (row["host"], row["name"]) == (host, name))
    return float(row["next_attempt"]) - time.time()


@only_long
def test_rate_limited_host_borrows_a_certificate_and_waits_for_the_ca() -> None:
    name = "limited.shop.example"
    point(name)
    variables = {"acme_names": [name], "acme_directory_url": start_rate_limiter(orders=1)}
    converge(**variables)
    assert len(set(serials(name))) == 1
    (notice,) = acme_findings()
    assert notice["code"] == "acme_renewal_delayed"
    assert "rateLimited" in notice["what"]
    assert next_attempt_in(notice["subject"], name) == pytest.approx(RETRY_SECONDS, abs=600)
    run_timer()
    assert len(orders()) == 2
    assert changes(converge(**variables)) == 0

    shell(PEBBLE.container, f"echo 9 >{ALLOWANCE}")
    on(notice["subject"], f"{PROGRAM} renew")
    assert len(set(serials(name))) == 2
    assert acme_findings() == []
    (account,) = {on(host, f"{PROGRAM} account") for host in ADDRESSES}
    assert account.startswith(variables["acme_directory_url"].replace("/dir", "/my-account/"))

    # In the same test, because only the proxy sees the profile.
    name, root = "chain.shop.example", PEBBLE.root(chain=1)
    point(name)
    (common_name,) = x509.load_pem_x509_certificate(root.encode()).subject
    converge(
        acme_names=[name],
        acme_directory_url=variables["acme_directory_url"],
        acme_ca_certificate=PEBBLE.variables()["acme_ca_certificate"] + root,
        acme_preferred_chain=common_name.value,
        acme_profile="tlsserver",
        acme_lego_options=["--key-type", "ec384"],
    )
    first = served(LB1, name, root)
    assert first.public_key().key_size == 384
    PEBBLE.revoke(container("lb1"), name, variables["acme_directory_url"])
    on("lb1", f"{PROGRAM} renew")
    assert served(LB1, name, root) != first
    assert [order.get("profile") for order in orders()[-4:]] == [None, *["tlsserver"] * 3]


@only_long
def test_dead_load_balancer_in_dns_is_named_and_does_not_double_the_delay() -> None:
    name = "silent.shop.example"
    point(name, LB2, LB1)  # pebble uses the first
    run("podman", "stop", container("lb2"))
    try:
        converge("--limit", "lb1", acme_names=[SHOP, name])
        on(
            "lb1",
            'sed -i \'s/"failed_validations": [^]]*]/"failed_validations": []/\' '
            f"/var/lib/bulkhead-acme/*/{name}/history.json",
        )  # as an hour later
        on("lb1", f"{PROGRAM} renew")
        (finding,) = acme_findings()
        assert (finding["code"], finding["subject"]) == ("acme_certificate_missing", "lb1")
        assert f"DNS points to {LB2}, where" in finding["what"]
        assert "DNS records" in finding["hint"]
        assert 0 < next_attempt_in("lb1", name) <= 2 * 1200
        PEBBLE.point(name, [LB1])
        assert f"{name}: installed" in on("lb1", f"{PROGRAM} renew")
    finally:
        run("podman", "start", container("lb2"))
        wait_for_boot("lb2")
        for other in (SHOP, WWW):
            point(other)


@only_long
def test_converge_rejects_an_old_lego_only_if_it_cannot_work() -> None:
    name = "old.shop.example"
    point(name)
    install = "apt-get install -qq --allow-downgrades --no-install-recommends lego/{}"
    on("lb1", install.format("trixie"))
    try:
        assert "set acme_email" in " ".join(converge("--limit", "lb1", exit_code=2).split())
        output = converge("--limit", "lb1", acme_names=[name], acme_email="ops@shop.example")
        assert "lego 4.9.1" in output
        assert served(LB1, name, PEBBLE.root())
    finally:
        on("lb1", install.format("trixie-backports"))


def test_wildcard_by_dns_01_beside_an_operators_certificate() -> None:
    key = secrets.authority_key()
    own = {"name": "own", "certificate": secrets.authority_certificate(key, "own"), "key": key}
    output = converge(
        acme_names=[SHOP, "*.shop.example"],
        acme_dns_provider="exec",
        acme_dns_script=DNS_SCRIPT,
        acme_dns_credentials={
            "DNS_TOKEN": DNS_TOKEN,
            "DNS_API": f"http://{PEBBLE.address}:{DNS_API_PORT}",
            "LEGO_DISABLE_CNAME_SUPPORT": "true",  # the lab's resolver does not know the zone
        },
        # pebble's DNS server has no SOA records, by which lego finds the name servers.
        acme_lego_options=["--dns.propagation-wait=1s", "--dns.resolvers=127.0.0.1"],
        haproxy_certificates=[own],
    )
    assert serials("any.shop.example") == serials(WWW) != serials(SHOP)
    assert "Bulkhead own CA" in served(LB1, "other.example").subject.rfc4514_string()
    journal = on("lb1", "journalctl --output cat")
    assert "using [hidden]" in journal
    assert DNS_TOKEN not in journal + output


def test_untrusted_ca_replaces_no_certificate_until_it_is_trusted() -> None:
    """As Let's Encrypt's staging does. This CA also requires an external account."""
    before, other, hmac_key = serials(SHOP), Pebble(container("ca"), 14001), secrets.random_text(64)
    other.start(externalAccountBindingRequired=True, externalAccountMACKeys={"shop": hmac_key})
    account = {"acme_names": [SHOP], "acme_eab_key_id": "shop", "acme_eab_hmac_key": hmac_key}
    converge(acme_directory_url=other.directory_url, **account)
    assert serials(SHOP) == before
    (notice,) = acme_findings()
    assert notice["code"] == "acme_renewal_delayed"
    assert "does not trust" in notice["what"]
    converge(**other.variables(), **account)
    assert serials(SHOP, other) != before
    assert other.log().count("Issued certificate") == 2


def test_new_account_key_gets_new_certificates() -> None:
    converge()
    before = serials(SHOP)
    converge(acme_account_key=secrets.authority_key())
    assert set(serials(SHOP)).isdisjoint(before)


def test_rebuilt_load_balancer_borrows_certificates_until_it_has_its_own() -> None:
    converge()  # with the inventory's account key, lb1 returns to its earlier certificates
    destroy("lb2")
    create_machines()
    run("ansible-playbook", "playbooks/base.yml", "--limit", "lb2")
    point(SHOP)
    point(WWW, PEBBLE.address)
    converge()
    assert len(set(serials(SHOP))) == 2
    assert len(set(serials(WWW))) == 1
    assert {finding["code"] for finding in acme_findings()} == {"acme_renewal_delayed"}


def test_load_balancer_without_the_vip_obtains_a_certificate() -> None:
    name, vip = "vip.shop.example", "198.18.47.101"
    point(name, vip)
    converge(
        acme_names=[name],
        node_networks=[{"interface": "eth0", "network": "198.18.47.0/24"}],
        virtual_addresses=[
            {"name": "public", "address": vip, "kind": "public", "owner": "lb1"},
            {"name": "internal", "address": "198.18.47.102", "kind": "internal", "owner": "lb1"},
        ],
        keepalived_realtime_priority=0,
        keepalived_advertisement_seconds=0.5,
    )
    assert acme_findings() == []
    first, root = served(vip, name, PEBBLE.root()), PEBBLE.root()
    (owner,) = (host for host in ADDRESSES if vip in on(host, "ip address show eth0"))
    on(owner, "systemctl stop keepalived")
    (other,) = set(ADDRESSES) - {owner}
    wait_until(lambda: vip in on(other, "ip address show eth0"), 60, "the VIP has moved")
    assert served(vip, name, root) != first


def test_disabling_removes_everything() -> None:
    converge(acme_enabled=False)
    assert is_from_cluster_ca(SHOP)
    places = "/etc /var/lib /usr/local/lib/bulkhead /usr/bin"
    assert (
        on("lb1", f"find {places} -name versions -prune -o \\( -name '*acme*' -o -name '*lego' \\) -print")
        == ""
    )
    assert changes(converge(acme_enabled=False)) == 0
