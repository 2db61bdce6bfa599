"""Three hosts without virtual IPs survive a deploy and the loss of any one of them."""

import time
from concurrent.futures import ThreadPoolExecutor

from bulkhead.config import inventory
from bulkhead.errors import RefusedError
from tests.health_checked_site import health
from tests.lab_operator import bulkhead, container, findings, healthy_status, on, run, status
from tests.load import FAILING_SECONDS, Load, clients_at, visitors
from tests.ordinary import changes
from tests.scenario import only_long
from tests.sequence.site import PATIENT_SECONDS, Site

HOSTS = ("host1", "host2", "host3")


def health_of(host: str) -> int | None:
    return health(inventory.load().host(host).address)


def editions() -> list[int]:
    site = Site(inventory.load())
    return [site.request("GET", "/", address)["edition"] for address in site.addresses]


def test_deploy_of_a_new_field_and_rollback_fail_no_request(load: Load) -> None:
    before, original = editions(), changes.save()
    changes.add_field('models.CharField(default="draft", max_length=20)')
    edition = changes.commit()
    try:
        with load.counted("deploy of a field with a default, and rollback") as counts:
            bulkhead("deploy", "--yes", "--bake", "0")
            assert editions() == [edition] * 3
            assert healthy_status()["pending_cleanup"]
            bulkhead("rollback", "--yes")
    finally:
        changes.checkout(original)  # later tests expect the source of the live release
    assert editions() == before
    assert not counts.failed


@only_long
def test_several_operators_who_poll_the_status_disturb_nothing(load: Load) -> None:
    primary = healthy_status()["database"]["leader"]
    with load.counted("30 runs of status, three at a time") as counts, ThreadPoolExecutor(3) as operators:
        reports = list(operators.map(lambda _: status(), range(30)))
    assert [report["findings"] for report in reports if report["findings"]] == []
    assert {report["database"]["leader"] for report in reports} == {primary}
    assert not counts.failed


def test_primary_host_dies_and_returns(site: Site, load: Load) -> None:
    site.response_seconds = PATIENT_SECONDS
    primary = healthy_status()["database"]["leader"]
    clients = clients_at([host for host in HOSTS if host != primary])
    try:
        with load.counted(f"crash of {primary}, the primary") as counts:
            run("podman", "kill", container(primary))
            load.note_crash()
            killed = time.time()
            with visitors("at the live hosts", clients) as visits:
                pass
        codes = ("host_unreachable", "host_endpoint_failing", "dead_host_in_dns")
        assert {(code, primary) for code in codes} <= findings()
    finally:
        run("podman", "start", container(primary))
    assert healthy_status()["database"]["leader"] != primary
    assert visits.failed(after=FAILING_SECONDS) == []
    assert [str(request) for request in counts.failed if request.sent > killed + FAILING_SECONDS] == []


@only_long
def test_drain_fails_only_the_health_url() -> None:
    site = Site(inventory.load())
    bulkhead("lb.failover", "host2", "--yes", exit_code=RefusedError.exit_code)
    bulkhead("lb.drain", "host2", "--yes")
    try:
        assert [health_of(host) for host in HOSTS] == [200, 503, 200]
        assert site.request("GET", "/", site.addresses[1])
        bulkhead("lb.reload", "--yes")
        assert ("load_balancer_drained", "host2") in findings()
        assert health_of("host2") == 503
    finally:
        bulkhead("lb.undrain", "host2", "--yes")
    assert health_of("host2") == 200


@only_long
def test_load_balancer_restart_fails_no_request(load: Load) -> None:
    identity = "systemctl show --property=MainPID haproxy"
    before = {host: on(host, identity) for host in HOSTS}
    with load.counted("lb.restart") as counts:
        bulkhead("lb.restart", "--yes")
    healthy_status()
    assert not [host for host in HOSTS if on(host, identity) == before[host]]
    assert not counts.failed
