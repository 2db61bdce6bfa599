"""From Debian's RabbitMQ to a later release. That cannot be undone, so this file runs last."""

import itertools
import json
from typing import Any

from cluster import (
    MEMBERS,
    attempt,
    bulkhead,
    converge,
    node,
    numbering,
    started,
    times,
    wait_until_healthy,
)

from tests.scenario import only_long, wait_until

pytestmark = only_long

VERSION = "4.2.5"
PINNED = {"rabbitmq_version": "4.2"}
# The project's generic build, made from the installed release.
ARCHIVE = "/var/tmp/rabbitmq.tar.gz"
REPACK = f"""
set -e; cd /opt/rabbitmq
tar --create --transform 's,^{VERSION},rabbitmq_server-{VERSION},' {VERSION} | gzip -1 >{ARCHIVE}
sha256sum <{ARCHIVE}
"""


def cluster_status(member: str) -> dict[str, Any]:
    return dict(json.loads(node(member).check_output("/usr/local/lib/bulkhead/rabbitmq-member status")))


def test_a_wrong_checksum_and_a_dry_run_restart_no_broker() -> None:
    wait_until_healthy()
    before = started()
    wrong = {"rabbitmq_archive_url": "file:///etc/hostname", "rabbitmq_archive_sha256": "0" * 64}
    run = converge("--extra-vars", json.dumps({"rabbitmq_version": VERSION, **wrong}))
    assert run.returncode != 0
    assert "checksum" in run.stdout
    run = converge("--check", "--diff", "--extra-vars", json.dumps(PINNED))
    assert run.returncode == 0, run.stdout[-4000:]
    assert f"+ExecStart=/opt/rabbitmq/{VERSION}/" in run.stdout
    assert started() == before


def test_brokers_upgrade_one_at_a_time_and_lose_no_message() -> None:
    wait_until_healthy()
    with numbering("upgraded") as numbers:
        run = converge("--extra-vars", json.dumps(PINNED))
        assert run.returncode == 0, run.stdout[-4000:]
        numbers.go_on()
    wait_until_healthy()
    away = sorted(times(member, "InactiveEnter", "ActiveEnter") for member in MEMBERS)
    assert all(earlier[1] < later[0] for earlier, later in itertools.pairwise(away))
    status = cluster_status("mq1")
    assert (list(status["versions"].values()), status["pending_flags"]) == ([VERSION] * 3, [])
    assert "rabbitmq_4.2.0\tenabled" in node("mq2").check_output("rabbitmqctl --silent list_feature_flags")
    assert node("mq3").check_output("rabbitmqctl version") == VERSION


def test_a_second_converge_changes_nothing() -> None:
    run = converge("--extra-vars", json.dumps(PINNED))
    assert (run.returncode, run.stdout.count("changed=0")) == (0, len(MEMBERS)), run.stdout[-4000:]


def test_generic_build_is_installed_from_its_archive() -> None:
    """mq3 keeps running from the files that are moved away."""
    checksum = node("mq3").check_output(REPACK).split()[0]
    node("mq3").check_output(f"mv /opt/rabbitmq/{VERSION} /opt/rabbitmq/moved")
    archive = {"rabbitmq_archive_url": f"file://{ARCHIVE}", "rabbitmq_archive_sha256": checksum}
    run = converge("--extra-vars", json.dumps({"rabbitmq_version": VERSION, **archive}))
    assert run.returncode == 0, run.stdout[-4000:]
    assert node("mq3").check_output("rabbitmqctl version") == VERSION


def test_commands_work_after_the_upgrade() -> None:
    assert attempt(refuse="forge.upgraded") == "in"

    def reasons() -> list[str]:
        listing = bulkhead("dead-letters", "--json", "--queue", "forge.upgraded")
        return [letter["reason"] for letter in json.loads(listing.stdout)["letters"]]

    wait_until(lambda: "delivery_limit" in reasons(), 60, "the dead letter is listed")
    assert bulkhead("dead-letters.retry", "--all", "--yes").returncode == 0
    brokers = json.loads(bulkhead("queues", "--json").stdout)["brokers"]
    assert [(row["state"], row["needed_by"]) for row in brokers] == [("running", [])] * 3
    assert bulkhead("brokers.restart", "--dry-run").returncode == 0


def test_a_return_to_debians_package_is_refused() -> None:
    run = converge()
    assert run.returncode != 0
    assert "has data of RabbitMQ 4.2" in run.stdout
    assert run.stdout.count("changed=0") == len(MEMBERS)
