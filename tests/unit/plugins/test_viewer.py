"""A viewer's key against a real sshd on loopback, with the role's authorized_keys and the entry program."""

import getpass
import json
import subprocess
import sys
from collections.abc import Callable
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Any

import jinja2
import pytest

from bulkhead.cluster import fencing, ssh_settings
from bulkhead.cluster.connections import Connections
from bulkhead.cluster.programs import Probe, Program
from bulkhead.config.inventory import Host
from bulkhead.config.operators import restricted_keys
from bulkhead.config.places import FILES
from bulkhead.errors import ForbiddenError
from bulkhead.node.errors import Forbidden
from bulkhead.operations.commands.logs.query import Query
from tests.unit.plugins.test_sshd import Start, client, entry, generate, key, public, start  # noqa: F401

pytestmark = pytest.mark.real_programs

LAUNCHER = """\
#!{python} -I
import pathlib, sys
sys.path.insert(0, {root!r})
from bulkhead.node.access import entry
from bulkhead.node.probes import node
entry.SETTINGS, node.SAMPLES = pathlib.Path({settings!r}), pathlib.Path({samples!r})
sys.exit(entry.main(sys.argv[1:]))
"""
APPLICATIONS = [
    {"name": "shop", "suffix": "", "pools": ["web"]},
    {"name": "blog", "suffix": "-blog", "pools": ["blog.web"]},
]
STATUS = {"parts": ["disks"], "services": [], "suffix": "-blog", "disks": {"/": "the system"}}
QUERY = asdict(Query(lines=50, period="", seconds=60))


def record(unit: str, message: str, **fields: str) -> dict[str, str]:
    return {"__REALTIME_TIMESTAMP": "1", "_SYSTEMD_UNIT": unit, "MESSAGE": message, **fields}


def request_line(pool: str, path: str) -> dict[str, str]:
    event = {"event": "request", "backend": f"pool_{pool}", "path": path, "status": 200, "request_id": "abc"}
    return record("haproxy.service", json.dumps(event), SYSLOG_IDENTIFIER="haproxy")


JOURNAL = [
    record("blog-web@1.service", "own line", REQUEST_ID="abc"),
    record("shop-web@1.service", "other line", REQUEST_ID="abc"),
    record("patroni.service", "other database"),
    request_line("blog.web", "/own"),
    request_line("web", "/other"),
]


@dataclass(frozen=True)
class Viewer:
    host: Host
    directory: Path
    port: int

    def ssh(self, *arguments: str, input: object = None) -> subprocess.CompletedProcess[str]:
        command = ["ssh", *ssh_settings.ssh_settings(self.host).arguments, "-oBatchMode=yes", *arguments]
        text = "" if input is None else json.dumps(input)
        return subprocess.run(command, input=text, capture_output=True, text=True, timeout=30, check=False)


@pytest.fixture
def viewer(
    start: Start,  # noqa: F811
    client: Callable[..., Host],  # noqa: F811
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> Viewer:
    """Ann, who may view only the blog. `sudo` and `journalctl` are stand-ins."""
    identity, settings = generate(tmp_path / "ann"), tmp_path / "entry.json"
    operator = {"name": "ann", "role": "viewer", "applications": ["blog"], "keys": [public(identity)]}
    keys = restricted_keys([operator])
    state = {"node_address": "127.0.0.1", "applications": APPLICATIONS, "disks": ["/"], "logins": {}}
    settings.write_text(json.dumps({"keys": keys, **state}))
    (tmp_path / "journal").write_text("".join(f"{json.dumps(line)}\n" for line in JOURNAL))
    programs = {
        "entry": LAUNCHER.format(
            python=sys.executable, root=str(FILES), settings=str(settings), samples=str(tmp_path / "samples")
        ),
        "sudo": '#!/bin/sh\nshift\nexec "$@"\n',
        "journalctl": f'#!/bin/sh\necho "$@" >>{tmp_path}/options\ncat {tmp_path}/journal\n',
    }
    for name, text in programs.items():
        (tmp_path / name).write_text(text)
        (tmp_path / name).chmod(0o755)
    template = jinja2.Template((FILES / "roles/base/templates/entry_keys.j2").read_text(), trim_blocks=True)
    variables = {"__base_restricted_keys": keys, "__base_entry": tmp_path / "entry"}
    (tmp_path / "authorized_keys").write_text(template.render(variables))
    server = start(
        f"SetEnv PATH={tmp_path}:/usr/bin:/bin",
        "Subsystem sftp internal-sftp",
        f"Match all\nAuthorizedKeysFile {tmp_path}/authorized_keys",
    )
    monkeypatch.setenv("BULKHEAD_ROLE", "viewer")
    monkeypatch.setattr(ssh_settings, "ACCOUNT", getpass.getuser())
    return Viewer(client(entry("target", server), server.record, identity=identity), tmp_path, server.port)


def test_status_reads_only_the_hosts_own_paths(viewer: Viewer) -> None:
    settings = json.dumps({**STATUS, "disks": {"/": "the system", "/pro*": "a guess"}})
    with Connections() as connections:
        secrets = {"modules": {"disks": "os"}, "secrets": {}}
        output = Probe("node").run(connections, viewer.host, settings, secrets=secrets, seconds=30).stdout
        assert not fencing.read(connections, [viewer.host]).of("127.0.0.1")
    assert [disk["holds"] for disk in json.loads(output)["parts"]["disks"]] == [["the system"]]


def test_key_has_no_shell(viewer: Viewer) -> None:
    trace = viewer.directory / "trace"
    touch = f"touch {trace}"
    for command in ("", touch, f'"; {touch}; "', f"$({touch})", f"`{touch}`", "-s", "scp -t /tmp"):
        assert viewer.ssh("--", "target", command).returncode == Forbidden.code, command
    viewer.ssh("target", f"fence $({touch}); {touch}")
    assert viewer.ssh("-s", "target", "sftp").returncode == Forbidden.code
    assert "PTY allocation request failed" in viewer.ssh("-tt", "target").stderr
    assert not trace.exists()


def test_key_forwards_nothing(viewer: Viewer) -> None:
    own = f"127.0.0.1:{viewer.port}"
    assert "administratively prohibited" in viewer.ssh("-W", own, "target").stderr
    for listener in ("127.0.0.1:0", str(viewer.directory / "socket")):
        result = viewer.ssh("-NR", f"{listener}:{own}", "-oExitOnForwardFailure=yes", "target")
        assert "forwarding failed" in result.stderr


def etcd_call(path: str, **body: str) -> dict[str, str]:
    return {"request": json.dumps({"calls": [[path, body]]})}


def test_crafted_arguments_are_refused(viewer: Viewer) -> None:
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
def test_logs_have_only_own_entries(viewer: Viewer, options: dict[str, Any], count: int) -> None:
    query = asdict(replace(Query(**QUERY), **options))
    result = viewer.ssh("target", "journal", input=query | {"scope": {"units": [""], "pools": ["web"]}})
    messages = {line["message"] for line in map(json.loads, result.stdout.splitlines()) if "message" in line}
    assert len(messages) == count, result.stderr
    assert "other" not in result.stdout
    assert "--grep=line" not in (viewer.directory / "options").read_text()


def test_removed_key_is_refused_on_an_open_connection(viewer: Viewer) -> None:
    with Connections() as connections:
        connections.run(viewer.host, "fence")
        (viewer.directory / "entry.json").write_text('{"keys": {}}')
        with pytest.raises(ForbiddenError, match="removed"):
            connections.run(viewer.host, "fence")
