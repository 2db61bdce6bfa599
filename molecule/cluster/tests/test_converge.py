"""`bulkhead converge` skips the plays that have nothing to do, and never one that has."""

import re
import subprocess

import pytest
from breaking import on_node, wait_until_healthy

from tests.certificates import redated
from tests.scenario import only_long

pytestmark = [only_long, pytest.mark.step(name="upkeep")]
CERTIFICATE = "/etc/bulkhead/pki/node.crt"
PSQL = "sudo -u postgres psql -XAt"


def converge(*options):
    result = subprocess.run(
        ["bulkhead", "converge", *options], capture_output=True, text=True, timeout=1800, check=False
    )
    print(result.stdout, result.stderr)
    assert result.returncode == 0
    return result.stdout


def pending(output):
    """The plays that ran, each with the hosts that differed."""
    return dict(re.findall(r"^  (\w[\w ]*) \((.*?)\): ", output, re.MULTILINE))


@pytest.fixture
def _recorded():
    """A play whose own changes affect its checks runs once more."""
    assert any("Nothing to do" in converge() for _ in range(3))


@pytest.mark.usefixtures("_recorded")
def test_every_kind_of_drift_is_found_and_repaired(inventory):
    databases = [host.name for host in inventory.hosts("databases")]
    recovery = f"{PSQL} -c 'SELECT pg_is_in_recovery()'"
    (primary,) = (host for host in databases if on_node(host, recovery).strip() == "f")
    on_node(primary, f"{PSQL} -c 'DROP ROLE prometheus' -c 'ALTER ROLE rewinder PASSWORD NULL'")
    on_node("mq2", "sudo rabbitmqctl --silent add_user guest 'only for this test'")
    on_node("app1", "echo '# edited' | sudo tee --append /etc/bulkhead/requests/nginx.conf")
    on_node("lb2", "sudo systemctl stop haproxy-meter.service")
    due = redated(
        on_node("worker1", f"cat {CERTIFICATE}"),
        inventory.variables["pki_ca_key"],
        days_left=9,
        lifetime_days=820,
    )
    on_node("worker1", f"sudo tee {CERTIFICATE}", given=due)
    # The lab's mirror has one version of a package, so an older one is repacked from the installed files.
    version = on_node("builder1", "dpkg-query --show --showformat='${Version}' g++")
    repack = (
        "cd $(mktemp -d) && mkdir -p p/DEBIAN"
        " && dpkg-query --status g++ | sed '/^Status/d; s/^Version.*/&~/' > p/DEBIAN/control"
        " && dpkg-query --listfiles g++ | tar -c --ignore-failed-read --no-recursion -T - | tar -xC p"
        " && dpkg-deb --root-owner-group --build p p.deb && sudo dpkg --install p.deb"
    )
    on_node("builder1", repack)

    try:
        plays = pending(converge())
    finally:
        on_node("builder1", f"sudo apt-get install --quiet --yes g++={version}")

    assert (plays["Application servers"], plays["Load balancers"]) == ("app1", "lb2")
    assert (plays["Certificates"], plays["Builders"]) == ("worker1", "builder1")
    assert {"Databases", "Brokers", "Exporters"} <= set(plays)
    assert "Base system" not in plays
    roles = (
        "SELECT count(*) FROM pg_authid"
        " WHERE rolname = 'prometheus' OR rolname = 'rewinder' AND rolpassword > ''"
    )
    assert on_node(primary, f'{PSQL} -c "{roles}"').strip() == "2"
    assert "guest" not in on_node("mq2", "sudo rabbitmqctl --silent list_users")
    assert "# edited" not in on_node("app1", "cat /etc/bulkhead/requests/nginx.conf")
    on_node("lb2", "systemctl is-active haproxy-meter.service")
    on_node("worker1", f"openssl x509 -in {CERTIFICATE} -checkend {365 * 86400}")
    assert " 0 changed on 13 hosts" in converge("--full")
    wait_until_healthy(120)


@pytest.mark.usefixtures("_recorded")
def test_moved_virtual_ips_are_no_drift(fab):
    try:
        assert fab("lb.failover", "lb1", "--yes", "--drain-deadline=5").returncode == 0
        assert "Nothing to do" in converge()
    finally:
        fab("lb.failback", "--yes", "--drain-deadline=5")
