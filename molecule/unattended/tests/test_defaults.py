"""What happens without a converge."""

import json

import pytest

from bulkhead.config import secrets
from tests.lab_operator import INVENTORY, STATE, bulkhead, healthy_status, on, run, use_editable_inventory

HOSTS = ("host1", "host2", "host3")
CERTIFICATE = "openssl x509 -noout -in /etc/bulkhead/pki/node.crt"


def test_deploy_renews_certificates_that_are_due(load):
    def certificates(option):
        return [on(host, f"{CERTIFICATE} {option}") for host in HOSTS]

    serials, names = certificates("-serial"), certificates("-subject -ext subjectAltName")
    bulkhead("deploy", "--yes")
    assert certificates("-serial") == serials
    (due := STATE / "inventory/group_vars/all/due.yml").write_text(
        "{pki_validity_days: 825, pki_renew_before_days: 822}"
    )
    try:
        with load.counted("a deploy renews the certificates") as counts:
            bulkhead("deploy", "--yes")
    finally:
        due.unlink()
    assert set(certificates("-serial")).isdisjoint(serials)
    assert certificates("-subject -ext subjectAltName") == names
    assert not counts.failed
    healthy_status()


def test_application_loads_a_ca_that_an_interrupted_converge_installed(load):
    def workers():
        return {
            on(host, "systemctl show --value --property=InvocationID 'journal-queue-*@*'") for host in HOSTS
        }

    other = secrets.authority_certificate(secrets.authority_key(), "other")
    (STATE / "inventory/group_vars/all/trusted.yml").write_text(
        json.dumps({"pki_trusted_certificates": [other]})
    )
    before = workers()
    with load.counted("the hosts trust another CA") as counts:
        run("ansible-playbook", "playbooks/certificates.yml")
        assert workers() == before
        bulkhead("converge")
    assert workers().isdisjoint(before)
    assert not counts.failed


def test_reordering_hosts_moves_no_backup(monkeypatch: pytest.MonkeyPatch):
    use_editable_inventory(monkeypatch)
    hosts = INVENTORY / "hosts.yml"
    text = hosts.read_text().replace("    backups: {hosts: {host1, host2}}\n", "")
    hosts.write_text(
        text.replace("databases: {hosts: {host1, host2, host3}}", "databases: {hosts: {host3, host2, host1}}")
    )
    assert "/etc/pgbackrest/repositories" not in bulkhead("converge", "databases", "--dry-run")
