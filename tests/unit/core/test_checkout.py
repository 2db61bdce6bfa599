"""Two checkouts of a project, with real Git, and hosts that are directories."""

import shutil
import subprocess
from types import SimpleNamespace

import pytest

from bulkhead.config.inventory import from_data
from bulkhead.errors import RefusedError, UnreachableError
from bulkhead.operations.releases.checkout import Checkout
from tests.sources import GIT, repository, write

KEYS = "inventories/production/group_vars/all/operators.yml"
OTHER = "inventories/production/group_vars/all/other.yml"
VARIABLES = {"environment_name": "production", "application": {"name": "shop", "overlay": "overlay"}}
HOSTS = ("host1", "host2")


class Hosts:
    def __init__(self, directory):
        self.directory, self.dead = directory, set()

    def run(self, host, command, input=None, **_options):
        if host.name in self.dead:
            raise UnreachableError(host.name, "dead")
        command = command.replace("/var/lib/bulkhead", str(self.directory / host.name))
        return SimpleNamespace(stdout=subprocess.check_output(["sh", "-c", command], input=input, text=True))

    def map_hosts(self, hosts, function):
        def attempt(host):
            try:
                return function(host)
            except UnreachableError as error:
                return error

        return {host.name: attempt(host) for host in hosts}


@pytest.fixture
def hosts(tmp_path):
    return Hosts(tmp_path)


@pytest.fixture
def converge(hosts, monkeypatch):
    def converge(project, *, overwrite=False):
        monkeypatch.setenv("BULKHEAD_PROJECT", str(project))
        hostvars = {name: {"ansible_host": f"192.0.2.{name[-1]}", **VARIABLES} for name in HOSTS}
        data = {"_meta": {"hostvars": hostvars}, "all": {"hosts": HOSTS}, "app_servers": {"hosts": HOSTS}}
        checkout = Checkout(from_data(data, sources="inventories/production"), hosts)
        if not overwrite:
            checkout.require_current("converge --overwrite")
        checkout.record("converge", print)

    return converge


@pytest.fixture
def ana(tmp_path, converge):
    project = write(tmp_path / "ana", {KEYS: "ana\n", "overlay/settings.py": "", ".gitignore": ".releases"})
    repository(project)
    converge(project)
    return project


@pytest.fixture
def ben(ana):
    subprocess.run([*GIT, "clone", "--quiet", "ana", "ben"], cwd=ana.parent, check=True)
    return ana.with_name("ben")


def pull(project):
    subprocess.run([*GIT, "pull", "--quiet", "--no-rebase", "--no-edit"], cwd=project, check=True)


@pytest.mark.parametrize("path", [KEYS, OTHER, "overlay/settings.py"])
def test_stale_checkout_is_refused_until_it_has_pulled(ana, ben, converge, path):
    converge(write(ana, {path: "new\n"}))
    with pytest.raises(RefusedError, match=path):
        converge(ben)
    repository(ana)
    pull(ben)
    converge(write(ben, {path: "newer\n"}))
    with pytest.raises(RefusedError, match=path):
        converge(ana)


def test_removed_key_does_not_return_although_the_history_has_the_same_file(ana, ben, converge):
    repository(write(ana, {KEYS: "ana\neve\n"}))
    converge(ana)
    pull(ben)
    repository(write(ana, {KEYS: "ana\n"}))
    converge(ana)
    with pytest.raises(RefusedError):
        converge(ben)
    pull(ben)
    converge(write(ben, {KEYS: "ana\neve\n"}))  # on purpose


def test_deleted_file_does_not_return(ana, ben, converge):
    (ana / KEYS).unlink()
    converge(write(ana, {OTHER: ""}))
    with pytest.raises(RefusedError, match="deleted"):
        converge(write(ben, {OTHER: ""}))


def test_own_changes_need_no_commit(ana, converge):
    for text in ("one", "two", "ana\n"):
        converge(write(ana, {KEYS: text}))


def test_older_copy_without_git_is_refused(ana, converge):
    shutil.rmtree(ana / ".git")
    older = shutil.copytree(ana, ana.with_name("older"))
    converge(write(ana, {KEYS: ""}))
    with pytest.raises(RefusedError):
        converge(older)


def test_line_endings_are_no_change(ana, ben, converge):
    converge(write(ben, {KEYS: "ana\r\n"}))
    converge(ana)


def test_overwrite_makes_the_checkout_current(ana, ben, converge):
    converge(write(ana, {KEYS: "lost\n"}))
    converge(ben, overwrite=True)
    converge(ben)


def test_host_that_missed_a_change_does_not_hide_it(ana, ben, converge, hosts):
    hosts.dead = {"host1"}
    converge(write(ana, {KEYS: ""}))
    hosts.dead = set()
    with pytest.raises(RefusedError):
        converge(ben)
    converge(ana)
    hosts.dead = {"host2"}
    with pytest.raises(RefusedError):
        converge(ben)
