"""Bad logins, too many connections, a frozen sshd and a release switch must not affect other users."""

import socket

import pytest
from hosts import PORT, PUBLIC, Hosts, Person, wait_until

from bulkhead.operations.releases.manifest import Release

testinfra_hosts = ["local://"]

# Holds idle connections open, and prints how many received the SSH banner.
GREETED = (
    "import socket, sys\n"
    "held = []\n"
    "for _ in range(int(sys.argv[1])):\n"
    f"    link = socket.create_connection(('{PUBLIC}', {PORT}), 20)\n"
    "    try:\n"
    "        if link.recv(4) == b'SSH-':\n"
    "            held.append(link)\n"
    "    except OSError:\n"
    "        pass\n"
    "print(len(held), flush=True)\n"
    "sys.stdin.read()\n"
)


def state_of_server(hosts: Hosts) -> str:
    program = (
        "import socket; s = socket.socket(1); s.connect('/run/haproxy/admin.sock'); "
        "s.sendall(b'show stat\\n'); print(s.makefile().read())"
    )
    for line in hosts.on(hosts.client, f'python3 -c "{program}"').stdout.splitlines():
        fields = line.split(",")
        if fields[:2] == ["pool_ssh", "app1"]:
            return fields[17]
    raise AssertionError("pool_ssh/app1 is not in HAProxy's statistics")


def test_many_bad_logins_lock_nobody_out(hosts: Hosts, alice: Person) -> None:
    """All of them come from the load balancer's address, as the good one does."""
    strange = "/root/clients/strange"
    hosts.on(hosts.client, f"rm -f {strange}*; ssh-keygen -q -t ed25519 -N '' -f {strange}")
    bad = f"{hosts.ssh_words(strange)} -p {PORT} git@{PUBLIC}"
    refused = hosts.on(
        hosts.client,
        f"seq 60 | xargs -P 4 -I N sh -c '{bad} 2>&1 </dev/null || :' | grep -c 'Permission denied'",
    )
    assert int(refused.stdout) == 60
    # Unknown user names, which sshd penalizes most.
    nobody = hosts.on(
        hosts.client,
        f"seq 20 | xargs -P 4 -I N sh -c '{bad.replace('git@', 'nobodyN@')} 2>&1 </dev/null || :' "
        "| grep -c 'Permission denied'",
    )
    assert int(nobody.stdout) == 20
    assert "You are signed in as alice" in hosts.ssh(alice.key, "").stderr
    journal = hosts.on(hosts.server, "journalctl --unit=repository-sshd --no-pager --output=cat").stdout
    assert "Failed publickey" in journal or "Invalid user" in journal or "Connection closed" in journal
    assert "penalty" not in journal
    assert "drop connection" not in journal


def test_bad_logins_lock_everybody_out_without_the_penalty_exemption(hosts: Hosts, alice: Person) -> None:
    """A control for the test above: with an empty exemption list, everybody is locked out."""
    configuration = "/etc/bulkhead/repository-ssh/sshd_config"
    hosts.on(hosts.server, f"cp {configuration} /root/kept")
    try:
        hosts.on(
            hosts.server,
            f"sed -i '/^PerSourcePenaltyExemptList/d' {configuration} && systemctl reload repository-sshd",
        )
        bad = f"{hosts.ssh_words('/root/clients/strange')} -p {PORT} nobody@{PUBLIC}"
        hosts.on(hosts.client, f"seq 30 | xargs -P 4 -I N sh -c '{bad} 2>&1 </dev/null || :'")
        assert "You are signed in" not in hosts.ssh(alice.key, "").stderr
    finally:
        hosts.on(hosts.server, f"cp /root/kept {configuration} && systemctl restart repository-sshd")
    wait_until(lambda: state_of_server(hosts).startswith("UP"), "the server is up again")
    assert "You are signed in as alice" in hosts.ssh(alice.key, "").stderr


def test_connection_limit_applies_to_each_client_separately(hosts: Hosts, alice: Person) -> None:
    hosts.on(hosts.client, f"cat > /root/clients/greeted.py <<'END'\n{GREETED}END")
    flood = hosts.started(hosts.client, "python3 /root/clients/greeted.py 20")
    try:
        assert flood.stdout is not None
        greeted = int(flood.stdout.readline())
        # haproxy_ssh_client_connections is 8 in this scenario.
        assert greeted == 8
        assert "You are signed in" not in hosts.ssh(alice.key, "").stderr
        # This machine has another address.
        with socket.create_connection((PUBLIC, PORT), timeout=20) as other:
            assert other.recv(8).startswith(b"SSH-2.0-")
    finally:
        flood.communicate(timeout=60)
    wait_until(
        lambda: "You are signed in as alice" in hosts.ssh(alice.key, "").stderr, "the client can log in again"
    )


def test_frozen_sshd_is_marked_down(hosts: Hosts, alice: Person) -> None:
    assert state_of_server(hosts).startswith("UP")
    main = hosts.on(hosts.server, "systemctl show --property=MainPID --value repository-sshd").stdout.strip()
    hosts.on(hosts.server, f"kill -STOP {main}")
    try:
        wait_until(lambda: state_of_server(hosts).startswith("DOWN"), "the server is marked down", 30)
    finally:
        hosts.on(hosts.server, f"kill -CONT {main}")
    wait_until(lambda: state_of_server(hosts).startswith("UP"), "the server is up again")
    assert "You are signed in as alice" in hosts.ssh(alice.key, "").stderr


@pytest.fixture
def large(hosts: Hosts, alice: Person) -> str:
    """The URL of a 40 MB repository, which takes many seconds over the slow link."""
    address = hosts.address(alice, "git")
    hosts.on(hosts.client, "rm -rf /root/large /root/slow")
    hosts.git(alice, f"clone --quiet {address} /root/large")
    hosts.on(hosts.client, "head -c 40000000 /dev/urandom > /root/large/large")
    hosts.git(alice, "-C /root/large add .")
    hosts.git(alice, "-C /root/large commit --quiet -m large")
    hosts.git(alice, "-C /root/large push --quiet --force origin HEAD:refs/heads/large")
    return address


def test_a_release_switch_breaks_neither_an_open_clone_nor_an_open_push(
    hosts: Hosts, alice: Person, large: str, first: Release, second: Release
) -> None:
    hosts.on(hosts.client, "head -c 40000000 /dev/urandom > /root/large/more")
    hosts.git(alice, "-C /root/large add .")
    hosts.git(alice, "-C /root/large commit --quiet -m more")
    clone = hosts.slow(alice, f"clone --quiet --branch large {large} /root/slow")
    push = hosts.slow(alice, "-C /root/large push --quiet origin HEAD:refs/heads/more")
    wait_until(lambda: len(hosts.sessions()) == 2, "both sessions have started")
    hosts.program(f"switch {second.id}")
    # Also restart sshd during the transfer.
    hosts.on(hosts.server, "systemctl restart repository-sshd")
    assert len(hosts.sessions()) == 2
    assert clone.poll() is None
    assert push.poll() is None
    listing = hosts.on(hosts.server, "/usr/local/lib/bulkhead/release list").stdout
    assert f'"current": "{second.id}"' in listing
    # The new release serves new sessions.
    assert "You are signed in as alice" in hosts.ssh(alice.key, "").stderr
    for process, action in ((clone, "clone"), (push, "push")):
        output, _ = process.communicate(timeout=300)
        assert process.returncode == 0, f"{action}: {output}"
    hosts.on(hosts.client, "git -C /root/slow fsck --full && cmp /root/slow/large /root/large/large")
    # The push started under the first release, and was recorded by the second.
    assert hosts.sql("SELECT count(*) FROM repositories_push WHERE finished IS NULL") == ["0"]
    assert hosts.sql(
        "SELECT succeeded FROM repositories_push WHERE changes::text LIKE '%refs/heads/more%'"
    ) == ["t"]
    hosts.program(f"switch {first.id}")


def test_a_converge_breaks_no_open_clone(hosts: Hosts, alice: Person, large: str) -> None:
    from tests.scenario import converge

    clone = hosts.slow(alice, f"clone --quiet --branch large {large} /root/slow")
    wait_until(hosts.sessions, "the clone has started")
    result = converge(
        "repository_ssh", "--limit=app1", "--extra-vars", '{"repository_ssh_login_seconds": 30}'
    )
    assert result.returncode == 0, result.stdout[-4000:]
    output, _ = clone.communicate(timeout=300)
    assert clone.returncode == 0, output
    assert (
        "LoginGraceTime 30" in hosts.on(hosts.server, "cat /etc/bulkhead/repository-ssh/sshd_config").stdout
    )


def test_a_configuration_that_sshd_refuses_changes_nothing(hosts: Hosts, alice: Person) -> None:
    from tests.scenario import converge

    command = "find /etc/bulkhead/repository-ssh -type f | sort | xargs sha256sum"
    before = hosts.on(hosts.server, command).stdout
    result = converge(
        "repository_ssh", "--limit=app1", "--extra-vars", '{"repository_ssh_listen_address": "no address"}'
    )
    assert result.returncode != 0
    assert "sshd_config" in result.stdout
    assert hosts.on(hosts.server, command).stdout == before
    assert "You are signed in as alice" in hosts.ssh(alice.key, "").stderr
