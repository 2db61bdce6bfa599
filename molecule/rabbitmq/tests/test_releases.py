"""Choosing a release of RabbitMQ. tests/upgrade covers the upgrade from 4.0."""

import json
import subprocess

from cluster import MEMBERS, converge, node, started, wait_until_healthy

from tests.scenario import only_long

pytestmark = only_long

PINNED = "4.2.5"
# The project's generic build, made from the installed release.
ARCHIVE = "/var/tmp/rabbitmq.tar.gz"
REPACK = f"""
set -e; cd /opt/rabbitmq
tar --create --transform 's,^{PINNED},rabbitmq_server-{PINNED},' {PINNED} | gzip -1 >{ARCHIVE}
sha256sum <{ARCHIVE}
"""


def choose(
    version: str, *arguments: str, url: str = "file:///etc/hostname", sha256: str = "0" * 64
) -> subprocess.CompletedProcess[str]:
    variables = {"rabbitmq_version": version, "rabbitmq_archive_url": url, "rabbitmq_archive_sha256": sha256}
    return converge("--extra-vars", json.dumps(variables), *arguments)


def test_empty_version_selects_the_pinned_release() -> None:
    wait_until_healthy()
    run = choose("")
    assert (run.returncode, run.stdout.count("changed=0")) == (0, len(MEMBERS)), run.stdout[-4000:]
    assert node("mq3").check_output("rabbitmqctl version") == PINNED


def test_a_wrong_checksum_and_a_dry_run_restart_no_broker() -> None:
    before = started()
    run = choose("4.2.99")
    assert run.returncode != 0
    assert "checksum" in run.stdout
    run = choose("4.3.0", "--check", "--diff")
    assert run.returncode == 0, run.stdout[-4000:]
    assert "+ExecStart=/opt/rabbitmq/4.3.0/" in run.stdout
    assert started() == before


def test_a_later_series_needs_an_answer_and_all_brokers() -> None:
    unanswered = choose("4.3.0")
    limited = choose("4.3.0", "--limit", "mq1", "--extra-vars", '{"converge_accepted": ["rabbitmq"]}')
    for run, hint in ((unanswered, "--accept rabbitmq"), (limited, "without --limit")):
        assert run.returncode != 0
        assert hint in " ".join(run.stdout.split())
        assert run.stdout.count("changed=") == run.stdout.count("changed=0")


def test_a_downgrade_is_refused() -> None:
    run = choose("4.1.8")
    assert run.returncode != 0
    assert "has data of RabbitMQ 4.2" in run.stdout
    assert run.stdout.count("changed=0") == len(MEMBERS)


def test_generic_build_is_installed_from_its_archive() -> None:
    """mq3 keeps running from the files that are moved away."""
    checksum = node("mq3").check_output(REPACK).split()[0]
    node("mq3").check_output(f"mv /opt/rabbitmq/{PINNED} /opt/rabbitmq/moved")
    run = choose(PINNED, url=f"file://{ARCHIVE}", sha256=checksum)
    assert run.returncode == 0, run.stdout[-4000:]
    assert node("mq3").check_output("rabbitmqctl version") == PINNED
