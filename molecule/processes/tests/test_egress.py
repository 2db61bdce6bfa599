"""The application's user cannot reach a denied address, here one that the lab host itself has."""

import shlex

import pytest

ADDRESS = "198.18.24.254"
CONNECT = f"""
import os, pwd, socket, sys
with socket.create_server(("{ADDRESS}", int(sys.argv[2]))) as server:
    os.setuid(pwd.getpwnam(sys.argv[1]).pw_uid)
    client = socket.socket()
    client.settimeout(5)
    print(client.connect_ex(server.getsockname()) == 0)
"""


@pytest.fixture
def run(everything):
    def run(command):
        return everything.node(everything.workers[0], command).stdout.strip()

    run(f"ip address replace {ADDRESS}/32 dev lo")
    yield run
    run(f"ip address delete {ADDRESS}/32 dev lo")


def connect(user, port):
    return shlex.join(["python3", "-c", CONNECT, user, str(port)])


@pytest.mark.parametrize(
    ("user", "port", "connects"), [("example", 80, False), ("example", 53, True), ("root", 80, True)]
)
def test_only_dns_is_reachable_even_outside_of_the_sandbox(run, user, port, connects):
    assert run(connect(user, port)) == str(connects)


def test_rule_outlasts_the_nftables_service(run):
    for verb in ("start", "reload", "stop"):
        run(f"systemctl {verb} nftables.service")
        assert run(connect("example", 80)) == "False", verb
