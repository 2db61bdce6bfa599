"""`db.load` closes the site, and `db.copy` needs a login. The load balancers are directories."""

import subprocess

import pytest
from cluster_fakes import inventory

from bulkhead.cluster.connections import Result, map_hosts
from bulkhead.errors import FailedError, HostError, RefusedError
from bulkhead.operations.tiers.load_balancers import access

pytestmark = pytest.mark.real_programs


class Balancers:
    map_hosts = staticmethod(map_hosts)

    def __init__(self, root):
        self.root, self.inventory = root, inventory()
        self.names = [host.name for host in self.inventory.hosts("load_balancers")]
        for name in self.names:
            (root / name / "maps").mkdir(parents=True)
            self.map(name).touch()

    def map(self, name):
        return self.root / name / "maps/maintenance.map"

    def closed(self):
        return [name for name in self.names if self.map(name).read_text()]

    def run(self, host, command, **_):
        if access.MAINTENANCE in command:
            self.map(host.name).write_text("on" if command.endswith(" on") else "")
        elif subprocess.call(["sh", "-c", command.replace("/etc/haproxy", str(self.root / host.name))]):
            raise HostError(host.name, "failed")
        return Result.__new__(Result)


@pytest.fixture
def balancers(tmp_path):
    return Balancers(tmp_path)


def test_site_opens_after_a_failure_unless_it_was_closed_before(balancers):
    first, *_ = balancers.names
    balancers.map(first).write_text("on")

    def load():
        with access.maintenance_mode(balancers.inventory, balancers, balancers):
            assert balancers.closed() == balancers.names
            raise FailedError("the dump is damaged")

    with pytest.raises(FailedError, match="damaged"):
        load()
    assert balancers.closed() == [first] != balancers.names


def test_every_load_balancer_must_ask_for_this_applications_login(balancers):
    for name in balancers.names:
        (file := balancers.root / name / "haproxy.cfg").write_text("acl logged_in req.fhdr(Authorization)")
    access.require_login(balancers.inventory, balancers, "staging")
    file.write_text("acl logged_in-blog req.fhdr(Authorization)")
    with pytest.raises(RefusedError, match=name):
        access.require_login(balancers.inventory, balancers, "staging")
