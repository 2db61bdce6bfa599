"""Every host: names, logins, the journal. Changes nothing, so it runs on live hosts too."""

import testinfra.host

from bulkhead.cluster.connections import PARALLEL_HOSTS

testinfra_hosts = ["ansible://all"]


def test_every_host_resolves_every_other_without_dns(host: testinfra.host.Host) -> None:
    names = host.ansible.get_variables()["groups"]["all"]
    resolved = host.run(f"getent --service=files hosts {' '.join(names)}").stdout.split()
    assert set(names) - set(resolved) == set(), "these are not in /etc/hosts"


def test_sshd_accepts_only_keys_and_refuses_root(host: testinfra.host.Host) -> None:
    effective = host.run("sshd -T").stdout
    assert "passwordauthentication no" in effective
    assert "kbdinteractiveauthentication no" in effective
    assert "permitrootlogin no" in effective


def test_one_address_cannot_fill_the_login_queue_of_sshd(host: testinfra.host.Host) -> None:
    settings = dict(line.split(maxsplit=1) for line in host.check_output("sshd -T").splitlines())
    assert PARALLEL_HOSTS < int(settings["persourcemaxstartups"]) < int(settings["maxstartups"].split(":")[0])


def test_the_journal_is_kept_and_bounded(host: testinfra.host.Host) -> None:
    assert host.file("/var/log/journal").is_directory
    limits = host.run("systemd-analyze cat-config systemd/journald.conf").stdout
    assert "SystemMaxUse=" in limits


def test_no_unit_has_failed(host: testinfra.host.Host) -> None:
    failed = host.run("systemctl list-units --failed --plain --no-legend")
    assert failed.stdout == ""
