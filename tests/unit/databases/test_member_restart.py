"""How a converge restarts one member of the PostgreSQL cluster."""

import json
import os
import subprocess
import sys
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest

from bulkhead.cluster import patroni
from bulkhead.cluster.connections import Result
from bulkhead.config.inventory import Host, Inventory
from bulkhead.config.places import FILES
from bulkhead.errors import FailedError, RefusedError
from bulkhead.operations.tiers.databases import switchover
from bulkhead.operations.tiers.databases.members import RESTART_PATRONI
from bulkhead.operations.tiers.databases.restart import MemberRestart

NAMES = ("db1", "db2", "db3")
PRIMARY = {"role": "leader", "state": "running"}
STANDBY = {"role": "quorum_standby", "state": "streaming", "lag": 0}


class Cluster:
    """Its primary is db1. It records the commands of a restart."""

    def __init__(self, names=NAMES):
        self.names, self.log = names, []
        self.members = dict.fromkeys(names, STANDBY) | {"db1": PRIMARY}
        self.paused, self.refusal, self.after_restart = False, "", {}

    def listing(self):
        members = [{"name": name, **member} for name, member in self.members.items()]
        return {"members": members, "pause": self.paused}

    def run(self, host, command, **_options):
        if RESTART_PATRONI in command:
            self.log.append(f"restart {host.name}")
            self.members |= self.after_restart
            return Result("", "", 0)
        candidate = command.split()[-2]
        self.log.append(f"switch to {candidate}")
        if not self.refusal:
            self.members |= {host.name: STANDBY, candidate: PRIMARY}
        return Result(self.refusal, "", 0)

    def restart(self, host, *, has_ssh=False, primary_first=False):
        hosts = {name: Host(name, "", "", {}) for name in self.names}
        access = Inventory("", "test", (), {}, hosts, {"databases": self.names}, {}), None, self

        def state():
            return patroni.parse({"state": "running"}, self.listing())

        restart = MemberRestart(host, self.names, state, access, lambda: access if has_ssh else None, 0)
        restart.run(primary_first=primary_first)
        return self.log


def test_standby_restarts_without_a_switchover():
    assert Cluster().restart("db2") == ["restart db2"]


def test_primary_switches_to_the_standby_with_the_least_lag():
    cluster = Cluster()
    cluster.members["db2"] = STANDBY | {"lag": 100}
    assert cluster.restart("db1") == ["switch to db3", "restart db1"]


def test_requests_are_held_if_ssh_works(monkeypatch):
    def hand_over(planned, members):
        cluster.log.append("hold")
        switchover.switch(planned, members, 0)

    cluster = Cluster()
    monkeypatch.setattr(switchover, "hand_over", hand_over)
    assert cluster.restart("db1", has_ssh=True) == ["hold", "switch to db2", "restart db1"]


def test_primary_restarts_in_place_for_a_lowered_setting():
    assert Cluster().restart("db1", primary_first=True) == ["switch to db1"]


@pytest.mark.parametrize("state", ["running", "start failed"])
def test_only_member_restarts_even_if_it_is_down(state):
    cluster = Cluster(("db1",))
    cluster.members["db1"], cluster.after_restart = PRIMARY | {"state": state}, {"db1": PRIMARY}
    assert cluster.restart("db1") == ["restart db1"]


@pytest.mark.parametrize(
    "members",
    [
        {"db3": STANDBY | {"state": "stopped"}},
        {"db3": STANDBY | {"role": "replica"}},
        {"db1": PRIMARY | {"state": "stopped"}},
        {"db4": STANDBY},
    ],
)
def test_nothing_restarts_unless_exactly_the_known_standbys_are_eligible(members):
    cluster = Cluster()
    cluster.members |= members
    with pytest.raises(RefusedError, match=next(iter(members))):
        cluster.restart("db2")
    assert cluster.log == []


def test_nothing_restarts_while_patroni_is_paused():
    cluster = Cluster()
    cluster.paused = True
    with pytest.raises(RefusedError, match="paused"):
        cluster.restart("db2")
    assert cluster.log == []


def test_primary_keeps_running_after_a_failed_switchover():
    cluster = Cluster()
    cluster.refusal = "no good candidates"
    with pytest.raises(FailedError, match=cluster.refusal):
        cluster.restart("db1")
    assert cluster.log == ["switch to db2"]


def test_restart_fails_if_the_member_does_not_stream_again():
    cluster = Cluster()
    cluster.after_restart = {"db2": STANDBY | {"state": "running"}}
    with pytest.raises(FailedError, match="db2"):
        cluster.restart("db2")


@pytest.fixture
def only_member_url():
    class Patroni(BaseHTTPRequestHandler):
        def do_GET(self):
            body = Cluster(("db1",)).listing() if self.path == "/cluster" else {"state": "running"}
            self.send_response(200)
            self.send_header("Content-Type", "application/json")
            self.end_headers()
            self.wfile.write(json.dumps(body).encode())

    with HTTPServer(("127.0.0.1", 0), Patroni) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


@pytest.mark.real_programs
@pytest.mark.parametrize("code", [0, 1])
def test_playbook_restarts_over_its_own_connection_without_ssh(tmp_path, only_member_url, code):
    log = tmp_path / "log"
    for name, script in {"systemctl": f'echo "$*" >> {log}; exit {code}', "runuser": "echo f"}.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / name).chmod(0o755)
    task = {"tier": "databases", "members": ["db1"], "url": only_member_url, "seconds": 10}
    play = {
        "hosts": "all",
        "gather_facts": False,
        "become": False,
        "environment": {"PATH": f"{tmp_path}:{os.defpath}", "no_proxy": "127.0.0.1"},
        "tasks": [{"bulkhead_restart": task}],
    }
    # Bulkhead's connections refuse this port before they connect.
    host = {"ansible_connection": "local", "ansible_python_interpreter": sys.executable, "ansible_port": "+1"}
    (tmp_path / "play.yml").write_text(json.dumps([play]))
    (tmp_path / "hosts.yml").write_text(json.dumps({"databases": {"hosts": {"db1": host}}}))
    program = Path(sys.executable).with_name("ansible-playbook")
    command = [program, "--inventory", tmp_path / "hosts.yml", tmp_path / "play.yml"]
    result = subprocess.run(command, cwd=FILES, capture_output=True, text=True)
    assert bool(result.returncode) == bool(code), result.stdout + result.stderr
    assert log.read_text().splitlines() == ["daemon-reload", "restart patroni.service"][: 2 - code]
    assert "not held" in result.stderr
