"""Changes that the role applies to a running cluster, with an active publisher and consumer."""

import itertools
import re
import ssl
import time

from cluster import MEMBERS, NODES, ask, converge, node, numbering, started, times, wait_until_healthy

from bulkhead.operations.tiers.brokers.service import PROGRAM
from tests.scenario import only_long, wait_until

HOME = "/var/lib/rabbitmq"
CHANGE = '{"rabbitmq_heartbeat_seconds": 25}'


def test_foreign_broker_and_readable_cookie_are_refused_before_any_change() -> None:
    wait_until_healthy()
    before = started()
    node("mq2").check_output(f"chmod 0440 {HOME}/.erlang.cookie")
    node("mq3").check_output(f"sed -i 's/^cluster: .*/cluster: bulkhead-staging/' {HOME}/formed")
    try:
        run = converge("--extra-vars", CHANGE)
    finally:
        node("mq2").check_output(f"chmod 0400 {HOME}/.erlang.cookie")
        node("mq3").check_output(f"sed -i 's/^cluster: .*/cluster: bulkhead-rabbitmq/' {HOME}/formed")
    assert run.returncode != 0
    output = " ".join(run.stdout.split())
    assert f"mq2: {HOME}/.erlang.cookie has mode 0440" in output
    assert "mq3 is a broker of the cluster bulkhead-staging" in output
    assert "changed=0" in output
    assert not re.search(r"changed=[1-9]", output)
    assert started() == before


def test_new_certificate_is_served_without_a_restart() -> None:
    wait_until_healthy()

    def shown(port: int) -> str:
        return ssl.get_server_certificate((MEMBERS["mq2"], port)).strip()

    before, old = started(), shown(5671)
    node("mq2").check_output("rm /etc/bulkhead/pki/node.crt")
    run = converge("--limit", "mq2")
    assert run.returncode == 0, run.stdout[-4000:]
    new = node("mq2").file("/etc/bulkhead/pki/node.crt").content_string
    assert old not in new
    for port in (5671, 15671, 15691):
        wait_until(lambda at=port: shown(at) in new, 30, f"port {port} shows the new certificate")
    assert started()["mq2"] == before["mq2"]


@only_long
def test_change_causes_a_rolling_restart_and_an_emptied_broker_rejoins() -> None:
    wait_until_healthy()
    node("mq3").check_output(f"systemctl stop rabbitmq-server && rm -r {HOME}/mnesia")
    # Not CHANGE, which would stay: test_releases.py expects a converge that changes nothing.
    for member in MEMBERS:
        node(member).check_output("echo '# edited' >> /etc/rabbitmq/rabbitmq.conf")
    before = started()
    with numbering("restarted") as numbers:
        run = converge()
        assert run.returncode == 0, run.stdout[-4000:]
        numbers.go_on()
    wait_until_healthy()
    after = started()
    assert all(after[member] != before[member] for member in MEMBERS)
    away = sorted(times(member, "InactiveEnter", "ActiveEnter") for member in MEMBERS)
    assert all(earlier[1] < later[0] for earlier, later in itertools.pairwise(away))
    for member in MEMBERS:
        cookie = node(member).file(f"{HOME}/.erlang.cookie")
        assert (cookie.mode, cookie.user) == (0o400, "rabbitmq")
    queue = ask("mq3", "queues/forge/forge.restarted")
    assert set(queue["members"]) == NODES  # the newcomer has its copy


def test_drain_transfers_a_queue_leader_before_stopping_it() -> None:
    with numbering("drained") as numbers:
        wait_until_healthy()
        leader = ask("mq1", "queues/forge/forge.drained")["leader"].removeprefix("rabbit@")
        journal = f"journalctl --unit rabbitmq-server --since @{time.time():.0f} --grep forge.drained"
        try:
            node(leader).check_output(PROGRAM.command("drain"))
            numbers.go_on()
            log = "".join(node(member).run(journal).stdout for member in MEMBERS)
        finally:
            node(leader).check_output("rabbitmq-upgrade revive")
    assert "candidate -> leader" in log
    assert "Leader monitor down" not in log


def test_no_broker_restarts_while_another_is_down() -> None:
    wait_until_healthy()
    before = started()
    node("mq2").check_output("systemctl stop rabbitmq-server")
    try:
        run = node("mq1").run(PROGRAM.command("restart", "--wait", 1))
    finally:
        node("mq2").check_output("systemctl start rabbitmq-server")
    assert run.rc == 3
    assert "rabbit@mq2 is not running" in run.stderr
    assert started()["mq1"] == before["mq1"]
    wait_until_healthy()
