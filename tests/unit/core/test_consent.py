"""The questions that a converge asks before it changes something that works today."""

import io
from types import SimpleNamespace

import pytest

from bulkhead.cluster.connections import map_hosts
from bulkhead.config.inventory import Inventory
from bulkhead.errors import RefusedError, SettingsError
from bulkhead.operations.commands.converge import consent, disks, ports
from bulkhead.operations.commands.converge.question import Question
from bulkhead.operations.skeleton.operation import Operation
from tests.unit.cluster_fakes import inventory

PORTS, RABBITMQ = Question("ports", "closes", "open it"), Question("rabbitmq", "upgrades", "", True)
# lb1 is 192.0.2.11.
SOCKETS = """\
udp UNCONN 0 0 0.0.0.0:5355 0.0.0.0:* cgroup:/system.slice/systemd-resolved.service
udp UNCONN 0 0 127.0.0.53%lo:53 0.0.0.0:* cgroup:/system.slice/unbound.service
udp UNCONN 0 0 [fe80::1]%eth0:546 [::]:* cgroup:/system.slice/systemd-networkd.service
udp UNCONN 0 0 0.0.0.0:51820 0.0.0.0:*
tcp LISTEN 0 128 [::]:2222 [::]:* cgroup:/system.slice/ssh.socket
tcp ESTAB 0 0 192.0.2.11:2222 203.0.113.9:50000 cgroup:/system.slice/ssh.service
tcp LISTEN 0 128 0.0.0.0:443 0.0.0.0:* cgroup:/system.slice/haproxy.service
tcp ESTAB 0 0 192.0.2.11:443 203.0.113.9:50001 cgroup:/system.slice/haproxy.service
tcp LISTEN 0 128 192.0.2.11:8001 0.0.0.0:* cgroup:/forge.slice/forge-web.socket
tcp LISTEN 0 128 *:9090 *:* cgroup:/system.slice/prometheus.service
tcp ESTAB 0 0 [::ffff:192.0.2.11]:9090 [::ffff:192.0.2.12]:50002 cgroup:/system.slice/prometheus.service
tcp ESTAB 0 0 [::ffff:192.0.2.11]:9090 [::ffff:203.0.113.7]:50003 cgroup:/system.slice/prometheus.service
tcp LISTEN 0 128 *:3000 *:* cgroup:/system.slice/grafana-server.service
tcp ESTAB 0 0 192.0.2.11:40000 203.0.113.8:443 cgroup:/system.slice/grafana-server.service
"""


def hosts_that_print(outputs):
    return SimpleNamespace(
        map_hosts=map_hosts, run=lambda host, *_, **__: SimpleNamespace(stdout=outputs.get(host.name, ""))
    )


def ask(questions, accepted=(), **options):
    return consent.ask(Operation(inventory(), "converge", **options), questions, accepted)


@pytest.mark.parametrize(
    ("opened", "closed"),
    [
        ([], ["3000/tcp", "9090/tcp", "51820/udp"]),
        ([3000, 51820], ["9090/tcp", "51820/udp"]),
        ([{"port": "3000-9999"}, {"port": 51820, "protocol": "udp"}], []),
        ([{"port": 3000, "group": "databases"}, "{{ port }}"], ["3000/tcp", "9090/tcp", "51820/udp"]),
    ],
)
def test_own_services_and_outside_clients_are_named(opened, closed):
    environment = inventory(firewall_open_ports=opened)
    descriptions = ports.closed_ports(environment, environment.host("lb1"), SOCKETS)
    assert [description.split()[0] for description in descriptions] == closed


def test_question_names_the_host_the_unit_and_the_client():
    (question,) = ports.questions(inventory(), hosts_that_print({"lb1": SOCKETS}))
    assert all(name in question.message for name in ("lb1", "grafana-server.service", "203.0.113.7"))
    assert "192.0.2.12" not in question.message


@pytest.mark.parametrize("enabled", [True, False])
def test_explicit_firewall_setting_is_an_answer(enabled):
    assert not list(ports.questions(inventory(firewall_enabled=enabled), hosts_that_print({"lb1": SOCKETS})))


def test_only_disks_below_their_reserve_are_named(monkeypatch):
    reserve = {disks.VARIABLE: 4000}
    monkeypatch.setattr(Inventory, "evaluated", lambda _self, hosts, _: dict.fromkeys(hosts, reserve))
    hosts = hosts_that_print({"db1": "Avail\n9000\n3999\n", "db2": "Avail\n4000\n"})
    (question,) = disks.questions(inventory(), hosts)
    assert ("db1" in question.message, "db2" in question.message) == (True, False)


def test_yes_answers_only_the_irreversible_step(monkeypatch):
    monkeypatch.setattr("sys.stdin", io.StringIO())
    assert ask([RABBITMQ], yes=True) == {"rabbitmq"}
    assert ask([PORTS, RABBITMQ], {"ports"}, yes=True) == {"ports", "rabbitmq"}
    with pytest.raises(RefusedError) as refusal:
        ask([PORTS, RABBITMQ], {"disks"}, yes=True)
    assert refusal.value.hint.endswith("--accept ports,disks")


def test_terminal_is_asked_despite_yes(monkeypatch):
    monkeypatch.setattr("sys.stdin", SimpleNamespace(isatty=lambda: True))
    replies = iter(["no", "yes"])
    monkeypatch.setattr("builtins.input", lambda _: next(replies))
    with pytest.raises(RefusedError):
        ask([PORTS], yes=True)
    assert ask([PORTS], yes=True) == {"ports"}


def test_dry_run_accepts_nothing():
    assert ask([PORTS], dry_run=True) == set()


def test_unknown_topic_is_refused():
    assert consent.topics("ports, disks") == {"ports", "disks"}
    with pytest.raises(SettingsError, match="'port'"):
        consent.topics("port")
