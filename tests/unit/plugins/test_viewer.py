"""A viewer's key against a real sshd on loopback, with the role's authorized_keys and the entry program."""

import json
from dataclasses import asdict, replace
from typing import Any

import pytest

from bulkhead.cluster import fencing
from bulkhead.cluster.connections import Connections
from bulkhead.cluster.programs import Probe, Program
from bulkhead.errors import ForbiddenError
from bulkhead.node.errors import Forbidden
from bulkhead.node.load_balancers.request_log import IDENTIFIER
from bulkhead.operations.commands.logs.query import Query
from tests.unit.plugins.restricted_keys import Operator, Restricted, restricted  # noqa: F401
from tests.unit.plugins.test_sshd import client, key, start  # noqa: F401

pytestmark = pytest.mark.real_programs

STATUS = {"parts": ["disks"], "services": [], "suffix": "-blog", "disks": {"/": "the system"}}
QUERY = asdict(Query(lines=50, period="", seconds=60))


def record(unit: str, message: str, **fields: str) -> dict[str, str]:
    return {"__REALTIME_TIMESTAMP": "1", "_SYSTEMD_UNIT": unit, "MESSAGE": message, **fields}


def request_line(pool: str, path: str) -> dict[str, str]:
    event = {"event": "request", "backend": f"pool_{pool}", "path": path, "status": 200, "request_id": "abc"}
    return record("haproxy.service", json.dumps(event), SYSLOG_IDENTIFIER=IDENTIFIER)


JOURNAL = [
    record("blog-web@1.service", "own line", REQUEST_ID="abc"),
    record("shop-web@1.service", "other line", REQUEST_ID="abc"),
    record("patroni.service", "other database"),
    request_line("blog.web", "/own"),
    request_line("web", "/other"),
]


@pytest.fixture
def viewer(restricted: Restricted) -> Operator:  # noqa: F811
    ann = restricted("viewer")
    (ann.directory / "journal").write_text("".join(f"{json.dumps(line)}\n" for line in JOURNAL))
    ann.stand_in("journalctl", f'echo "$@" >>{ann.directory}/options; cat {ann.directory}/journal')
    return ann


def test_status_reads_only_the_hosts_own_paths(viewer: Operator) -> None:
    settings = json.dumps({**STATUS, "disks": {"/": "the system", "/pro*": "a guess"}})
    with Connections() as connections:
        secrets = {"modules": {"disks": "os"}, "secrets": {}}
        output = Probe("node").run(connections, viewer.host, settings, secrets=secrets, seconds=30).stdout
        assert not fencing.read(connections, [viewer.host]).of("127.0.0.1")
    assert [disk["holds"] for disk in json.loads(output)["parts"]["disks"]] == [["the system"]]


def test_key_has_no_shell(viewer: Operator) -> None:
    trace = viewer.directory / "trace"
    touch = f"touch {trace}"
    for command in ("", touch, f'"; {touch}; "', f"$({touch})", f"`{touch}`", "-s", "scp -t /tmp"):
        assert viewer.ssh("--", "target", command).returncode == Forbidden.code, command
    viewer.ssh("target", f"fence $({touch}); {touch}")
    assert viewer.ssh("-s", "target", "sftp").returncode == Forbidden.code
    assert "PTY allocation request failed" in viewer.ssh("-tt", "target").stderr
    assert not trace.exists()


def test_key_forwards_nothing(viewer: Operator) -> None:
    own = f"127.0.0.1:{viewer.port}"
    assert "administratively prohibited" in viewer.ssh("-W", own, "target").stderr
    for listener in ("127.0.0.1:0", str(viewer.directory / "socket")):
        result = viewer.ssh("-NR", f"{listener}:{own}", "-oExitOnForwardFailure=yes", "target")
        assert "forwarding failed" in result.stderr


def etcd_call(path: str, **body: str) -> dict[str, str]:
    return {"request": json.dumps({"calls": [[path, body]]})}


def test_crafted_arguments_are_refused(viewer: Operator) -> None:
    changes: list[dict[str, Any]] = [
        {"suffix": ""},
        {"suffix": "/../../bin/sh"},
        {"additional": [{**STATUS, "suffix": ""}]},
        {"parts": ["main"]},
        {"services": ["--host=localhost"]},
        {"limit_seconds": 10**6},
    ]
    queries: list[dict[str, Any]] = [
        {"copy_of": "../journal/x"},
        {"request": "a _PID=1"},
        {"units": ["/etc/shadow"]},
        {"since": "0 --vacuum-time=1s"},
    ]
    attempts: list[tuple[str, object]] = [
        *((Probe("node").command(json.dumps(STATUS | change)), {}) for change in changes),
        *(("journal", QUERY | change) for change in queries),
        (Program("release").command("list"), {}),
        (Program("release-blog").command("drain"), {}),
        (Probe("runtime_api").command("show info; shutdown frontend public"), {}),
        (Probe("held_secrets").command(), {}),
        ("etcd", etcd_call("kv/deleterange", key="L2J1bGtoZWFkL2xvY2s=")),
        ("etcd", etcd_call("kv/range", key="Lw==", range_end="MA==")),
        ("monitor_api", {"port": 9090, "requests": [["GET", "/api/v1/query?query=up", None]]}),
    ]
    with Connections() as connections:
        for command, request in attempts:
            with pytest.raises(ForbiddenError):
                connections.run(viewer.host, command, input=json.dumps(request))


@pytest.mark.parametrize(
    ("options", "count"),
    [({}, 2), ({"request": "abc"}, 2), ({"units": ("*",)}, 2), ({"grep": "line"}, 1), ({"pool": "web"}, 1)],
    ids=str,
)
def test_logs_have_only_own_entries(viewer: Operator, options: dict[str, Any], count: int) -> None:
    query = asdict(replace(Query(**QUERY), **options))
    result = viewer.ssh("target", "journal", input=query | {"scope": {"units": [""], "pools": ["web"]}})
    messages = {line["message"] for line in map(json.loads, result.stdout.splitlines()) if "message" in line}
    assert len(messages) == count, result.stderr
    assert "other" not in result.stdout
    assert "--grep=line" not in (viewer.directory / "options").read_text()


def test_removed_key_is_refused_on_an_open_connection(viewer: Operator) -> None:
    with Connections() as connections:
        connections.run(viewer.host, "fence")
        (viewer.directory / "etc/bulkhead/entry.json").write_text('{"keys": {}}')
        with pytest.raises(ForbiddenError, match="removed"):
            connections.run(viewer.host, "fence")
