"""No job is lost or written twice, whichever part fails. Needs disposable hosts."""

import re
import time
import uuid
from typing import Any

import pytest
from workers import PATIENCE_SECONDS, Cluster, wait_until

from bulkhead.config.inventory import Host
from bulkhead.operations.releases.manifest import Release
from tests.scenario import only_long, shortened

testinfra_hosts = ["local://"]


@pytest.fixture
def prefix() -> str:
    """Names that no earlier run has used."""
    return f"test {uuid.uuid4().hex[:8]}"


def slowest(said: str) -> float:
    match = re.search(r"slowest ([0-9.]+) s", said)
    assert match, said
    return float(match[1])


def test_worker_is_ready_once_it_consumes_its_queue(cluster: Cluster, working: Release) -> None:
    list_queues = "rabbitmqctl --quiet list_queues --vhost forge name type consumers"

    def consumed() -> bool:
        listed = cluster.node(cluster.broker, list_queues).stdout.splitlines()
        return {"default\tquorum\t2", "hasty\tquorum\t2"} <= set(listed)

    # The broker's list is a few seconds old, so it may still show the state of the previous test.
    wait_until(consumed, "the broker lists the workers of both hosts")
    for queue in ("default", "hasty"):
        for host in cluster.workers:
            status = cluster.status_text(host, f"queue-{queue}", working)
            assert status == f"consumes {queue} from 198.18.18.31"
    for host in cluster.workers:
        listing = cluster.listing(host)
        for service in (*listing["queues"].values(), listing["beat"]["beat"]):
            assert service == {"running": {working.id: "active/running"}, "enabled": [working.id]}


@pytest.mark.usefixtures("working")
def test_tasks_of_a_killed_worker_are_redelivered(cluster: Cluster, prefix: str) -> None:
    cluster.make_jobs(prefix, "--number 12 --seconds 4")
    wait_until(lambda: cluster.jobs(prefix, "started IS NOT NULL") >= 4, "tasks run on both nodes")
    cluster.podman("kill", cluster.workers[1])
    try:
        cluster.wait_done(prefix, 12)
    finally:
        cluster.start_node(cluster.workers[1])
    counts = cluster.told(prefix)
    assert (counts["jobs"], counts["done"]) == (12, 12)
    assert counts["deliveries"] > 12, "nothing was killed in mid-task"
    wait_until(lambda: both_consume(cluster), "the killed node consumes again")


def both_consume(cluster: Cluster) -> bool:
    listed = cluster.node(
        cluster.broker, "rabbitmqctl --quiet list_queues --vhost forge name consumers", check=False
    ).stdout
    return "default\t2" in listed and "hasty\t2" in listed


@only_long
def test_warm_shutdown_requeues_unfinished_tasks_at_the_deadline(
    cluster: Cluster, working: Release, prefix: str
) -> None:
    first, other = cluster.workers
    unit = f"forge-queue-hasty@{working.id}"
    cluster.node(other, f"systemctl stop {unit}")
    # A worker that has reconnected must stop like any other.
    cluster.node(cluster.broker, "rabbitmqctl close_all_connections --vhost forge test")
    short, long = f"{prefix} short", f"{prefix} long"
    # Create the short job last: it must still be running at the stop, and creating a job takes seconds.
    cluster.make_jobs(long, "--queue hasty --seconds 30")
    cluster.make_jobs(short, "--queue hasty --seconds 4")
    wait_until(lambda: cluster.jobs(prefix, "started IS NOT NULL") == 2, "both tasks run")
    cluster.node(first, f"systemctl stop {unit}")
    assert (cluster.jobs(short, "succeeded"), cluster.jobs(long, "succeeded")) == (1, 0)
    ready = "rabbitmqctl --quiet list_queues --vhost forge name messages_ready"
    # Since 5.7, Celery acknowledges the short task during the shutdown, so only the long one is requeued.
    wait_until(lambda: "hasty\t1\n" in cluster.node(cluster.broker, ready).stdout, "the message is back")
    cluster.node(other, f"systemctl start {unit}")
    cluster.wait_done(prefix, 2)
    cluster.node(first, f"systemctl start {unit}")
    counts = cluster.told(prefix)
    assert (counts["jobs"], counts["done"]) == (2, 2)
    assert (cluster.told(short)["deliveries"], cluster.told(long)["deliveries"]) == (1, 2)


@pytest.mark.usefixtures("working")
@pytest.mark.parametrize("action", shortened(["stop", "pause"], ["pause"]))
def test_broker_outage_blocks_requests_briefly_and_loses_no_job(
    cluster: Cluster, prefix: str, action: str
) -> None:
    cluster.make_jobs(f"before {prefix}", "--number 5")
    with cluster.without(action, cluster.broker):
        output = cluster.make_jobs(prefix, "--number 20")
        print(f"broker {action}: {output.splitlines()[-1]}")
        assert cluster.jobs(prefix, "sent IS NULL") == 20
        # A request waits for the broker once, 3 s at most, and the next ones not at all.
        assert slowest(output) < PATIENCE_SECONDS / 10
    cluster.wait_done(prefix, 20)
    counts = cluster.told(prefix)
    assert (counts["jobs"], counts["done"]) == (20, 20)
    wait_until(lambda: both_consume(cluster), "both nodes consume again")


@only_long
def test_memory_alarm_blocks_requests_only_briefly(cluster: Cluster, prefix: str) -> None:
    cluster.node(cluster.broker, "rabbitmqctl set_vm_memory_high_watermark absolute 1MB")
    try:
        output = cluster.make_jobs(prefix, "--number 20")
        print(f"broker blocked: {output.splitlines()[-1]}")
        assert slowest(output) < PATIENCE_SECONDS / 10
    finally:
        cluster.node(cluster.broker, "rabbitmqctl set_vm_memory_high_watermark 0.6")
    cluster.wait_done(prefix, 20)
    assert cluster.told(prefix)["jobs"] == 20


@only_long
@pytest.mark.usefixtures("working")
def test_disk_alarm_causes_no_connection_leak_or_flood_of_duplicates(cluster: Cluster, prefix: str) -> None:
    with cluster.disk_alarm():
        cluster.make_jobs(prefix, "--number 60 --pause 1")  # a minute of retries
        states = cluster.node(cluster.broker, "rabbitmqctl --silent list_connections state").stdout.split()
    print(f"blocked connections: {states.count('blocked')}")
    assert 1 <= states.count("blocked") <= 1 + len(cluster.workers)  # the command, and each outbox
    cluster.wait_done(prefix, 60)
    assert cluster.told(prefix)["deliveries"] <= 61  # the first job may have been sent as the alarm started


@pytest.mark.usefixtures("working")
def test_an_unsendable_job_fails_with_its_cause_and_delays_no_other(cluster: Cluster, prefix: str) -> None:
    limit = "rabbitmqctl eval 'persistent_term:put(max_message_size, {}).'"
    columns = "id, key, task, queue, arguments, made, deliveries, words"
    rows = [("removed queue", "removed", 0), ("too large", "default", 200_000), ("ordinary", "default", 0)]
    values = ", ".join(
        f"(gen_random_uuid(), '{prefix} {name}', 'forge.lab_work', '{queue}', "
        + (f"jsonb_build_object('text', repeat('x', {size}))" if size else "'{}'")
        + f", now() - interval '{10 - place} min', 0, '')"
        for place, (name, queue, size) in enumerate(rows)
    )
    cluster.node(cluster.broker, limit.format(100_000))
    try:
        cluster.sql(f"INSERT INTO jobs_job ({columns}) VALUES {values}")
        cluster.wait_done(prefix, 1)
        wait_until(lambda: cluster.jobs(prefix, "NOT succeeded") == 2, "the others have failed")
    finally:
        cluster.node(cluster.broker, limit.format(16 * 2**20))
    assert cluster.jobs(prefix, "words LIKE '%QueueNotFound%'") == 1
    assert cluster.jobs(prefix, "words LIKE '%message size%'") == 1


@only_long
def test_release_switch_under_load_loses_no_task(
    cluster: Cluster, working: Release, second: Release, prefix: str
) -> None:
    stream = cluster.making_jobs(prefix, "--number 300 --seconds 0.3 --pause 0.1")
    for release in (second, working):
        for host in cluster.workers:
            print(cluster.program(host, f"switch {release.id}").stdout)
            listing = cluster.listing(host)
            for service in (*listing["queues"].values(), listing["beat"]["beat"]):
                assert service == {"running": {release.id: "active/running"}, "enabled": [release.id]}
    print(stream.result())
    cluster.wait_done(prefix, 300)
    counts = cluster.told(prefix)
    assert (counts["jobs"], counts["done"]) == (300, 300)
    for release in (working, second):
        assert cluster.jobs(prefix, f"words LIKE '%{release.id}'") > 0


def test_only_the_worker_with_the_open_gate_takes_tasks(
    cluster: Cluster, working: Release, second: Release, prefix: str
) -> None:
    def everywhere(words: str) -> None:
        for host in cluster.workers:
            cluster.program(host, "lease renew")
            cluster.program(host, words)

    def require_consumer(step: str, release: Release) -> None:
        cluster.make_jobs(f"{prefix} {step}", "--number 8")
        cluster.wait_done(f"{prefix} {step}", 8)
        assert cluster.jobs(f"{prefix} {step}", f"words LIKE '%{release.id}'") == 8

    pids = [cluster.main_pid(host, "queue-default", working) for host in cluster.workers]
    everywhere(f"start {second.id} --fallback {working.id}")
    try:
        require_consumer("started", working)
        cluster.make_jobs(f"{prefix} running", "--number 1 --seconds 10")
        wait_until(lambda: cluster.jobs(f"{prefix} running", "deliveries = 1"), "the long job has started")
        everywhere(f"flip {second.id} --only workers")
        assert cluster.status_text(cluster.workers[0], "queue-default", working).startswith("standby")
        require_consumer("flipped", second)
        cluster.wait_done(f"{prefix} running", 1)
    finally:
        everywhere(f"revert {working.id}")
    require_consumer("reverted", working)
    assert cluster.told(prefix) == {"jobs": 25, "deliveries": 25, "done": 25}
    assert [cluster.main_pid(host, "queue-default", working) for host in cluster.workers] == pids


def listed(cluster: Cluster, host: Host) -> dict[str, Any]:
    """A host's listing without the free disk space, which changes by itself."""
    return {name: value for name, value in cluster.listing(host).items() if "free_bytes" not in name}


@only_long  # the scenario `gunicorn` covers a release whose server cannot start
def test_a_release_whose_worker_cannot_start_is_refused(cluster: Cluster, working: Release) -> None:
    host = cluster.workers[0]
    broken = cluster.release("second")
    listing = listed(cluster, host)
    cluster.node(host, f"mv /srv/forge/releases/{broken.id}/app/forge/celery.py /run/celery.py")
    try:
        refused = cluster.program(host, f"switch {broken.id}", check=False)
    finally:
        cluster.node(host, f"mv /run/celery.py /srv/forge/releases/{broken.id}/app/forge/celery.py")
    assert refused.code == 1
    assert "is refused" in refused.stderr
    assert "No module named 'forge.celery'" in refused.stderr
    assert listed(cluster, host) == listing
    assert cluster.status_text(host, "queue-default", working).startswith("consumes default")


def test_exposure_score_is_below_four_and_nothing_runs_as_root(cluster: Cluster, working: Release) -> None:
    host = cluster.workers[0]
    for service in ("queue-default", "queue-hasty", "beat"):
        unit = f"forge-{service}@{working.id}.service"
        rating = cluster.node(host, f"systemd-analyze security --no-pager --threshold=39 {unit}", check=False)
        assert rating.code == 0, rating.stdout.splitlines()[-1]
        main = cluster.main_pid(host, service, working)
        assert cluster.node(host, f"stat --format=%U /proc/{main}").stdout.strip() == "forge"


def test_secrets_are_on_no_command_line(cluster: Cluster, working: Release) -> None:
    host = cluster.workers[0]
    lines = cluster.node(host, "cat /proc/*/cmdline 2>/dev/null | tr '\\0' ' '", check=False).stdout
    shown = cluster.node(host, f"systemctl show 'forge-queue-default@{working.id}'").stdout
    files = "/etc/forge/environment /etc/forge/environment.direct"  # the second has etcd's password
    secrets = cluster.node(host, f"sed -n 's/^[A-Z_]*_\\(PASSWORD\\|KEY\\)=\"\\(.*\\)\"/\\2/p' {files}")
    passwords = set(secrets.stdout.split())
    assert len(passwords) == 4
    for secret in passwords:
        assert secret not in lines
        assert secret not in shown


@only_long
def test_new_repository_appears_in_the_activity_feed(cluster: Cluster, working: Release) -> None:
    """Follows the forge's own tasks from their creation to the rows that the page shows."""
    name = f"r{time.time():.0f}"
    script = (
        "import django; django.setup(); "
        "from forge.accounts.models import Account; from forge.repositories.forms import RepositoryForm; "
        "owner, _ = Account.objects.get_or_create(username='tester'); "
        f"form = RepositoryForm({{'name': '{name}', 'kind': 'git'}}, owner=owner); "
        "assert form.is_valid(), form.errors; print(form.save_unless_taken())"
    )
    cluster.program(cluster.workers[0], f'run python -c "{script}"')
    query = f"SELECT count(*) FROM repositories_activity WHERE words = 'made tester/{name}'"
    wait_until(lambda: cluster.number(query) == 1, "the activity feed has it")
