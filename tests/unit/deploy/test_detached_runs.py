"""Detached runs: the real main process and commands, on a simulated host."""

import json
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest
from cluster_fakes import inventory

from bulkhead.cluster.connections import Result, map_hosts
from bulkhead.errors import FailedError, SettingsError, UnreachableError
from bulkhead.node.errors import Refusal
from bulkhead.node.release import catch_up, remove, runs, services, settings, static, systemd
from bulkhead.node.release.listing import listing
from bulkhead.operations.commands import app_runs
from bulkhead.operations.tiers.application.runs import warnings
from tests.scenario import wait_until
from tests.unit.deploy.simulated_host import NEW, OLD, SimulatedHost, coloured

RUN = "0123abcd"
MAIN = """\
import json, sys
from tests import system_calls
from bulkhead.node.probes import detached_run
system_calls.add_missing()
detached_run.KILL_SECONDS = 0
detached_run.main(json.load(sys.stdin))
"""


class Systemd:
    """Starts and stops the main process as the transient unit would."""

    def __init__(self, directory, monkeypatch):
        self.host = SimulatedHost(directory, monkeypatch)
        self.node = self.host.node
        self.processes = {}
        self.log = directory / "log"
        self.others = systemd.systemctl
        for path in ("transient", f"releases/{OLD}/app", f"releases/{NEW}/app"):
            (directory / path).mkdir()
        monkeypatch.setattr(runs, "TRANSIENT", directory / "transient")
        monkeypatch.setattr(runs, "STATE", directory / "state")
        monkeypatch.setattr(runs, "capture", self.systemd_run)
        monkeypatch.setattr(systemd, "systemctl", self.systemctl)

    def systemd_run(self, command):
        self.command = command
        options = dict(text.removeprefix("--property=").split("=", 1) for text in command if "=" in text)
        state = runs.STATE / options["StateDirectory"]
        state.mkdir(parents=True, exist_ok=True)
        (runs.TRANSIENT / options["--unit"]).touch()
        before = set(state.glob("*.json"))
        with (
            Path(options["StandardInput"].removeprefix("file:")).open() as request,
            self.log.open("w") as log,
        ):
            self.processes[options["--unit"]] = subprocess.Popen(
                [sys.executable, "-c", MAIN],
                stdin=request,
                stdout=log,
                cwd=options["WorkingDirectory"],
                env={"STATE_DIRECTORY": str(state), "PYTHONPATH": str(runs.launch.ROOT)},
            )
        wait_until(lambda: set(state.glob("*.json")) - before, 20, "the run has a record")
        return SimpleNamespace(returncode=0)

    def systemctl(self, verb, *units, **options):
        if not self.processes.keys() & set(units):
            return self.others(verb, *units, **options)
        for unit in units:
            self.processes[unit].terminate()
        self.wait()
        return ""

    def start(self, script, *arguments, run=RUN, release=None):
        runs.start(self.node, run, ["sh", "-c", f"echo ready; {script}", "sh", *arguments], release)
        wait_until(lambda: "ready" in self.log.read_text(), 20, "the command runs")

    def wait(self):
        while self.processes:
            unit, process = self.processes.popitem()
            process.wait(20)
            (runs.TRANSIENT / unit).unlink()

    def outcomes(self):
        return [(record["state"], record["code"]) for record in runs.records(self.node)]


@pytest.fixture
def units(tmp_path, monkeypatch):
    units = Systemd(tmp_path, monkeypatch)
    yield units
    runs.stop(units.node)


def test_arguments_and_settings_reach_only_the_command(units, tmp_path):
    (tmp_path / "etc/environment.direct").write_text('ETCD_PASSWORD="lease"\n')
    units.start('echo "$1" "$COLOUR" "[$ETCD_PASSWORD]"; cat; exit 3', "$HOME %i ;")
    units.wait()
    *_, output, last = units.log.read_text().splitlines()
    assert output == "$HOME %i ; red []"
    assert last.startswith("<3>the command exited with 3")
    assert not [text for text in units.command if "HOME" in text or "COLOUR" in text]
    assert f"--unit={units.node.application}-run-{RUN}@{OLD}.service" in units.command
    assert not list((tmp_path / "run").glob("bulkhead-run-*"))
    assert units.outcomes() == [("finished", 3)]


@pytest.mark.parametrize(("trap", "code"), [("", -15), ("trap '' TERM; echo trapped;", -9)])
def test_stop_escalates_to_sigkill(units, trap, code):
    units.start(f"{trap} exec sleep 60")
    wait_until(lambda: not trap or "trapped" in units.log.read_text(), 20, "it ignores SIGTERM")
    assert units.outcomes() == [("running", None)]
    runs.stop(units.node, ["ffffffff"])
    assert listing(units.node)["runs"] == {RUN: OLD}
    runs.stop(units.node, [RUN])
    assert units.outcomes() == [("stopped", code)]


def test_run_without_a_unit_or_an_outcome_was_interrupted(units):
    units.start("exec sleep 60")
    file = runs.STATE / units.node.application / f"runs/{RUN}.json"
    before_power_loss = file.read_text()
    runs.stop(units.node)
    file.write_text(before_power_loss)
    file.with_stem("damaged").write_text("[]")
    assert units.outcomes() == [("interrupted", None)]


def test_only_the_last_records_are_kept(units, monkeypatch):
    monkeypatch.setattr(runs, "KEPT", 1)
    for digit in "123":
        units.start("true", run=digit * 8)
        units.wait()
    assert [record["id"][0] for record in runs.records(units.node)] == ["2", "3"]


def test_prune_keeps_the_release_of_a_run(units, monkeypatch):
    monkeypatch.setattr(remove, "in_use", lambda _: set())  # the command may overwrite its environment
    monkeypatch.setattr(static, "collect", lambda _: None)
    units.start("exec sleep 60", release=NEW)
    remove.prune(units.node, 1)
    assert units.node.installed() == [OLD, NEW]
    runs.stop(units.node)
    remove.prune(units.node, 1)
    assert units.node.installed() == [OLD]


def test_pause_stops_runs_and_refuses_new_ones(units, monkeypatch):
    monkeypatch.setattr(services.Service, "check_loaded", services.Service.check_ready)
    units.start("exec sleep 60")
    settings.stage(units.node, NEW, coloured("blue"))
    units.host.run(f"pause {NEW} shop.wsgi:application")
    assert units.outcomes() == [("stopped", -15)]
    with pytest.raises(Refusal):
        units.start("true", run="1" * 8)
    units.host.run(f"close {NEW}", f"reopen {NEW}", f"flip {NEW} --only workers")
    units.start("true", run="1" * 8)


def test_host_that_was_left_out_of_a_pause_stops_its_runs(units):
    units.start("exec sleep 60")
    catch_up.accept(
        units.node, "host3", {"serial": 5, "release": NEW, "missed": {"host3": {}}, "paused": True}
    )
    assert units.outcomes() == [("stopped", -15)]


@pytest.mark.parametrize("program", ["missing", "./missing"])
def test_missing_program_is_refused(units, program):
    with pytest.raises(Refusal, match=program):
        runs.start(units.node, RUN, [program], None)


class Hosts:
    """app1 is the simulated host, and app2 is dead."""

    def __init__(self, node):
        self.node = node
        self.map_hosts = map_hosts
        self.is_dead = True

    def run(self, host, command, **_):
        if host.name != "app1" and self.is_dead:
            raise UnreachableError(host.name, "no response")
        if "--stop" in command:
            runs.stop(self.node, command.split()[-1:])
        return Result(json.dumps(runs.records(self.node) if host.name == "app1" else []), "", 0)


def test_runs_are_listed_and_stopped_with_a_dead_host(units, capsys):
    cluster, hosts = inventory(), Hosts(units.node)
    units.start("exec sleep 60")
    assert app_runs.show(cluster, hosts, as_json=True) == FailedError.exit_code
    report = json.loads(capsys.readouterr().out)
    assert [(run["id"], run["host"], run["state"]) for run in report["runs"]] == [(RUN, "app1", "running")]
    assert report["unreachable"] == ["app2"]
    assert RUN in warnings(cluster, hosts, "continues")[0]
    with pytest.raises(FailedError, match="app2"):
        app_runs.stop(cluster, hosts, "ffffffff")
    app_runs.stop(cluster, hosts, RUN)
    assert units.outcomes() == [("stopped", -15)]
    assert not warnings(cluster, hosts, "continues")
    hosts.is_dead = False
    assert app_runs.show(cluster, hosts) == 0
    with pytest.raises(SettingsError):
        app_runs.stop(cluster, hosts, "ffffffff")
