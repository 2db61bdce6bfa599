"""An interrupted rotation revokes no login that is still in use, and the next converge completes it."""

from concurrent.futures import ThreadPoolExecutor

from bulkhead.errors import FailedError
from tests.lab_operator import (
    COMMAND_SECONDS,
    LOG,
    STATE,
    bulkhead,
    container,
    healthy_status,
    on,
    run,
)
from tests.load import Load
from tests.scenario import only_long, wait_until

pytestmark = only_long
HOSTS = ("host1", "host2", "host3")
BUILDER = "host1"
VARIABLES = STATE / "inventory/group_vars/all"


def configured_logins() -> set[str]:
    return {on(host, ". /etc/journal/environment; echo $DATABASE_USER") for host in HOSTS}


def valid_logins() -> set[str]:
    query = "SELECT rolname FROM pg_roles WHERE rolcanlogin AND rolname ~ '^journal'"
    primary = healthy_status()["database"]["leader"]
    return set(on(primary, f'cd / && runuser -u postgres -- psql -XAt -c "{query}"').split())


def test_converge_completes_a_rotation_that_lost_the_builder(request) -> None:
    bulkhead("converge")
    old = configured_logins()
    bulkhead("secrets", "--rotate")
    (VARIABLES / "builder.yml").write_text("builder_extra_packages: [hello]\n")
    start = LOG.stat().st_size
    with ThreadPoolExecutor() as pool:
        converge = pool.submit(bulkhead, "converge", exit_code=FailedError.exit_code)
        wait_until(
            lambda: converge.done() or b"  Builders\n" in LOG.read_bytes()[start:],
            COMMAND_SECONDS,
            "the builder's play starts",
        )
        run("podman", "kill", container(BUILDER))
    run("podman", "start", container(BUILDER))
    converge.result()
    assert old < valid_logins()

    load: Load = request.getfixturevalue("load")  # not before, because the crash fails requests
    with load.counted("the converge that completes a rotation") as counts:
        bulkhead("converge")
    assert not counts.failed
    assert configured_logins() == valid_logins() != old
    assert " 0 changed on 3 hosts" in bulkhead("converge", "--full")
