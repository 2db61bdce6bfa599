"""A database host on loopback: the probes and commands of loads and restores run against real servers."""

import contextlib
import json
import shutil
import subprocess
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from bulkhead.cluster import relay
from bulkhead.cluster.connections import Result
from bulkhead.config.inventory import Host
from bulkhead.config.places import FILES
from bulkhead.errors import CommandError
from bulkhead.operations.commands.restore import copy, fill_hosts
from tests import loopback

HOST = Host("db1", "", "", {})
# As the role postgres sets it up after a rotation of the password.
APPLICATION = """
    CREATE ROLE shop; CREATE ROLE shop_2 LOGIN IN ROLE shop; ALTER ROLE shop_2 SET role = shop;
    CREATE DATABASE shop OWNER shop;"""
# Debian 12 has PostgreSQL 15, which lacks one setting and one column.
PROBE = """
import importlib, json, sys
from bulkhead.node.probes import database_copy as probe
probe.LIVE_SOCKET = sys.argv[2]
if int(sys.argv[3]) < 17:
    probe.OPTIONS = probe.OPTIONS.replace("-c event_triggers=off", "")
    probe.COLLATION = probe.COLLATION.replace("datlocale", "daticulocale")
importlib.import_module(f"bulkhead.node.probes.{sys.argv[1]}").main(json.load(sys.stdin))"""


class DatabaseHost:
    """`live` and `copy` are the socket directories of its two servers."""

    def __init__(self, root: Path, options: dict[str, Any]) -> None:
        self.live, self.copy = options["cwd"], options["cwd"] / "copy"
        self.free_bytes = 2**40
        self._version = (self.live / "data/PG_VERSION").read_text().strip()
        shutil.copytree(FILES / "bulkhead/node", root / "bulkhead/node")  # the checkout may be private
        path = f"{root}:{root}/usr/lib/python3/dist-packages"
        self._options = options | {"env": options["env"] | {"PYTHONPATH": path, "PGHOST": str(self.live)}}

    def run(self, *command: object, stdin: bytes = b"") -> bytes:
        process = subprocess.run(list(map(str, command)), input=stdin, capture_output=True, **self._options)
        assert process.returncode == 0, process.stderr.decode(errors="replace")
        return process.stdout

    def sql(self, script: str, database: str = "shop", role: str = "shop_2", *, on_copy: bool = False) -> str:
        login = ("-h", self.copy if on_copy else self.live, "-U", role, database)
        return (
            self.run("psql", "-qAt", "--set=ON_ERROR_STOP=1", *login, stdin=script.encode()).decode().strip()
        )

    def recreate(self, database: str, owner: str, *, on_copy: bool = False) -> None:
        script = f"DROP DATABASE IF EXISTS {database}; CREATE DATABASE {database} OWNER {owner}"
        self.sql(script, "postgres", "postgres", on_copy=on_copy)

    def probe(self, name: str, request: dict[str, Any]) -> Result:
        if request["step"] == "_space":
            return Result(json.dumps([self.free_bytes, 0]), "", 0)
        command = ["/usr/bin/python3", "-c", PROBE, name, self.live, self._version]
        process = subprocess.run(
            command, input=json.dumps(request), capture_output=True, text=True, **self._options
        )
        return Result(process.stdout, process.stderr, process.returncode)

    def follow(self, command: str, receive: Any, stream: Any) -> None:
        """Runs a host's command without its changes of user."""
        sandbox = (
            "sudo -n -- systemd-run --pipe --wait --quiet --collect -p DynamicUser=yes -p PrivateTmp=yes"
        )
        for remote, local in {
            f"{sandbox} -p PrivateNetwork=yes ": "",
            "mkdir /var/tmp/dump && cd /var/tmp/dump": f"cd $(mktemp -d -p {self.live})",
            "sudo -n -- ": "",
            "runuser -u postgres -- ": "",
            "/run/postgresql": str(self.live),
        }.items():
            command = command.replace(remote, local)
        stdin = stream.encode() if isinstance(stream, str) else stream.read()
        process = subprocess.run(["sh", "-c", command], input=stdin, capture_output=True, **self._options)
        receive(process.stdout)
        if process.returncode:
            raise CommandError(HOST.name, command, process.returncode, process.stderr.decode())

    def environments(self, monkeypatch: pytest.MonkeyPatch) -> tuple[Any, Any]:
        """The source and the target of the application `shop`, both on this host."""
        monkeypatch.setattr(copy, "SOCKET", str(self.copy))
        monkeypatch.setattr(relay.End, "run", lambda end, *streams: self.follow(end.command, *streams))
        monkeypatch.setattr(
            fill_hosts.Probe, "run", lambda probe, *_, secrets, **__: self.probe(probe.name, secrets)
        )
        monkeypatch.setattr(fill_hosts, "Databases", lambda *_: SimpleNamespace(leader=lambda: HOST.name))
        inventory: Any = SimpleNamespace(
            application={"name": "shop"},
            environment_name="production",
            has_several=False,
            command_line=None,
            everyone={HOST.name: HOST},
            host=lambda _: HOST,
            hosts=lambda group: [HOST] if group == "databases" else [],
        )
        hosts: Any = SimpleNamespace(
            lock=None,
            map_hosts=lambda hosts, action: {host.name: action(host) for host in hosts},
            run=lambda _, command, input="", **__: self._result(command, input),
        )
        source = fill_hosts.SourceEnvironment("production", inventory, hosts, hosts)
        return source, fill_hosts.TargetEnvironment(inventory, hosts, hosts)

    def _result(self, command: str, stdin: str) -> Result:
        output = bytearray()
        self.follow(command, output.extend, stdin)
        return Result(output.decode(), "", 0)


@contextlib.contextmanager
def running() -> Iterator[DatabaseHost]:
    with loopback.postgres("python3-psycopg2") as (root, options):
        host = DatabaseHost(root, options)
        host.run("initdb", "--no-sync", "--auth=trust", "--username=postgres", host.copy)
        control = partial(host.run, "pg_ctl", "--pgdata", host.copy, "--log", host.copy / "log")
        control("--options", f"-F -h '' -k {host.copy}", "start")
        try:
            for on_copy in (False, True):
                host.sql(APPLICATION, "postgres", "postgres", on_copy=on_copy)
            yield host
        finally:
            control("--mode=immediate", "stop")
