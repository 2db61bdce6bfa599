"""What the facades send to hosts, and how they read the exit codes of programs."""

from types import SimpleNamespace

import pytest
from cluster_fakes import inventory

from bulkhead.cluster.connections import Connections, Result
from bulkhead.cluster.lock import Actions
from bulkhead.cluster.programs import Probe, Program
from bulkhead.errors import CommandError, FailedError, RefusedError
from bulkhead.node.errors import REFUSED
from bulkhead.operations.commands.database_import.cluster import ImportCluster
from bulkhead.operations.tiers.databases.members import Members
from bulkhead.operations.tiers.load_balancers.balancers import LoadBalancers
from bulkhead.status import facts

LOCK = SimpleNamespace(require=lambda: None, token=SimpleNamespace(before="fence; {}".format))


class Recorder(Connections):
    def __init__(self, code=0, stdout="", stderr=""):
        super().__init__()
        self.result = Result(stdout, stderr, code)
        self.sent = []

    def run(self, host, command, **_):
        self.sent.append((host.name, command))
        return self.result


@pytest.fixture(autouse=True)
def db1_is_primary(monkeypatch):
    def inspect(_inventory, _connections, hosts, **_):
        return {
            host.name: SimpleNamespace(host=host.name, patroni=SimpleNamespace(writable=host.name == "db1"))
            for host in hosts
        }

    monkeypatch.setattr(facts, "probe_hosts", inspect)


def test_facade_covers_its_group():
    ssh = Recorder()
    assert list(Members(inventory(), ssh, Actions(ssh, None)).inspect()) == ["db1", "db2", "db3"]


def test_changes_are_fenced_and_reads_are_not():
    ssh = Recorder(stdout="public1 master\n")
    balancers = LoadBalancers(inventory(), ssh, Actions(ssh, LOCK))
    balancers.drop("lb1", "192.0.2.101")
    assert balancers.state("lb2", "public1") == "master"
    assert ssh.sent == [
        ("lb1", "fence; " + Program("hand-over").command("drop", "192.0.2.101")),
        ("lb2", Program("keepalived-state").command()),
    ]


def test_command_line_for_a_host_of_another_group():
    ssh = Recorder()
    balancers = LoadBalancers(inventory(), ssh, Actions(ssh, None))
    assert balancers.command("app1", "uptime") == "ssh bulkhead@192.0.2.13 uptime"


@pytest.mark.parametrize(
    ("code", "stderr", "error"),
    [
        (REFUSED, "no slot", RefusedError),
        (1, "no slot", FailedError),
        (1, "Traceback\nno slot", CommandError),
    ],
)
def test_failed_import_step(code, stderr, error):
    ssh = Recorder(code, stderr=stderr)
    with pytest.raises(error, match="no slot") as raised:
        ImportCluster(inventory(), ssh).change(Actions(ssh, LOCK), "start")
    assert raised.type is error
    assert ssh.sent == [
        ("db1", "fence; cd / && runuser -u postgres -- " + Probe("database_import").command())
    ]
