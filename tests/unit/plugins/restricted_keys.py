"""A restricted key for a real sshd on loopback, with the role's authorized_keys and the entry program."""

import getpass
import json
import subprocess
import sys
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

import jinja2
import pytest

from bulkhead.cluster import ssh_settings
from bulkhead.config.inventory import Host
from bulkhead.config.operators import restricted_keys
from bulkhead.config.places import FILES
from tests.unit.plugins.test_sshd import Start, entry, generate, public

# Starts the entry program, and the programs that this one starts. The host's files are in a directory.
LAUNCHER = """\
#!{python} -I
import builtins, io, os, pathlib, sys
sys.path.insert(0, {root!r})
top, real_open = {top!r}, io.open
def moved(file, *arguments, **options):
    is_moved = str(file).startswith(("/etc/bulkhead/", "/run/lock/"))
    return real_open(top + str(file) if is_moved else file, *arguments, **options)
builtins.open = io.open = moved
from bulkhead.node import launch
if sys.argv[1].startswith("/"):
    sys.exit(launch.main())
from bulkhead.node.access import deploys, entry, tickets
from bulkhead.node.probes import etcd, node
deploys.LAUNCHERS, launch.command = top, lambda launcher: [__file__, launcher]
node.SAMPLES, tickets.FENCE = pathlib.Path(top, "samples"), tickets.FENCE.replace("/var/lib/bulkhead", top)
etcd.PORT, etcd.AUTHORITY = {etcd_port}, top + "/ca.crt"
sys.exit(entry.main(sys.argv[1:]))
"""
APPLICATIONS = [
    {"name": "shop", "suffix": "", "pools": ["web"]},
    {"name": "blog", "suffix": "-blog", "pools": ["blog.web"]},
]


@dataclass(frozen=True)
class Operator:
    """Ann, who has only the blog."""

    host: Host
    directory: Path
    port: int

    def ssh(self, *arguments: str, input: object = None) -> subprocess.CompletedProcess[str]:
        command = ["ssh", *ssh_settings.ssh_settings(self.host).arguments, "-oBatchMode=yes", *arguments]
        text = "" if input is None else json.dumps(input)
        return subprocess.run(command, input=text, capture_output=True, text=True, timeout=30, check=False)

    def stand_in(self, program: str, script: str) -> None:
        (self.directory / program).write_text(f"#!/bin/sh\n{script}\n")
        (self.directory / program).chmod(0o755)


Restricted = Callable[..., Operator]


@pytest.fixture
def restricted(
    start: Start, client: Callable[..., Host], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> Restricted:
    def create(role: str, etcd_port: int = 0, **settings: object) -> Operator:
        identity, launcher = generate(tmp_path / "ann"), tmp_path / "entry"
        keys = restricted_keys(
            [{"name": "ann", "role": role, "applications": ["blog"], "keys": [public(identity)]}]
        )
        state = {"node_address": "127.0.0.1", "applications": APPLICATIONS, "disks": ["/"], "logins": {}}
        for directory in ("etc/bulkhead", "run/lock"):
            (tmp_path / directory).mkdir(parents=True)
        (tmp_path / "etc/bulkhead/entry.json").write_text(json.dumps({"keys": keys, **state, **settings}))
        places = {"python": sys.executable, "root": str(FILES), "top": str(tmp_path)}
        launcher.write_text(LAUNCHER.format(**places, etcd_port=etcd_port))
        launcher.chmod(0o755)
        template = jinja2.Template(
            (FILES / "roles/base/templates/entry_keys.j2").read_text(), trim_blocks=True
        )
        variables = {"__base_restricted_keys": keys, "__base_entry": launcher}
        (tmp_path / "authorized_keys").write_text(template.render(variables))
        server = start(
            f"SetEnv PATH={tmp_path}:/usr/bin:/bin",
            "Subsystem sftp internal-sftp",
            f"Match all\nAuthorizedKeysFile {tmp_path}/authorized_keys",
        )
        monkeypatch.setenv("BULKHEAD_ROLE", role)
        monkeypatch.setattr(ssh_settings, "ACCOUNT", getpass.getuser())
        host = client(entry("target", server), server.record, identity=identity)
        operator = Operator(host, tmp_path, server.port)
        operator.stand_in("sudo", 'shift; exec "$@"')
        return operator

    return create
