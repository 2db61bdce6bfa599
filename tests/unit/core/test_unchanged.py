"""A converge skips a play only if its inputs and everything that it manages match the host's record."""

import itertools
import json
import re
import subprocess
import sys
from types import SimpleNamespace

import pytest

from bulkhead.cluster import recording
from bulkhead.cluster.connections import map_hosts
from bulkhead.cluster.recording import CHANGED, END_OF_PLAY, UNCOVERED, Check
from bulkhead.config.places import FILES
from bulkhead.errors import HostError
from bulkhead.operations.commands.converge.unchanged import Records, describe
from bulkhead.preflight import play_inputs
from bulkhead.preflight.plays import plays_of, read_yaml

PLAYS = {play.name: play for play in plays_of(FILES / "playbooks/site.yml", FILES)}
HOSTS = ("one", "two")


class Cluster:
    """Two hosts that run the real probe on this machine, each with its own file of records."""

    def __init__(self, directory, monkeypatch):
        self.directory, self.dead = directory, set()
        self.inventory = SimpleNamespace(everyone={name: SimpleNamespace(name=name) for name in HOSTS})
        self.map_hosts = map_hosts
        monkeypatch.setenv(recording.VARIABLE, str(directory))

    def run(self, host, _command, *, input, **_):
        if host.name in self.dead:
            raise HostError(host.name, "it is unreachable")
        program = f"""\
from bulkhead.node import launch
from bulkhead.node.probes import converged
converged.RECORDS = converged.Path("{self.directory / host.name}.json")
converged.UNAPPLIED = converged.Path("{self.directory / host.name}-unapplied")
launch.main()
"""
        command = [sys.executable, "-c", program, "converged"]
        return subprocess.run(command, input=input, capture_output=True, text=True, check=True)

    def records(self, digest="first", **variables):
        digests = dict.fromkeys(HOSTS, digest)
        inputs = {name: {"independent": name == "Base", "digests": digests} for name in ("Base", "Databases")}
        (self.directory / recording.INPUTS).write_text(json.dumps(inputs))
        return Records(self.inventory, self, self.directory, variables)

    def converge(self, *checks, play="Base", unreachable=(), failed=False, ended=HOSTS):
        """Records a run of all plays, in which `play` has these checks on the first host."""
        records = self.records()
        recording.add(play, "one", checks)
        for name, host in itertools.product(EVERYTHING, ended):
            recording.add(name, host, [END_OF_PLAY])
        if not failed:
            (self.directory / recording.FINISHED).write_text(json.dumps(unreachable))
        assert records.save(records.everything()) == {}

    def pending(self, *arguments, **variables):
        return {play: list(hosts) for play, hosts in self.records(*arguments, **variables).pending().items()}


@pytest.fixture
def cluster(tmp_path, monkeypatch):
    return Cluster(tmp_path, monkeypatch)


EVERYTHING = {"Base": ["one", "two"], "Databases": ["one", "two"]}


def test_plays_run_until_they_are_recorded_and_again_with_other_inputs(cluster):
    assert cluster.pending() == EVERYTHING
    cluster.converge(failed=True)
    assert cluster.pending() == EVERYTHING
    cluster.converge()
    assert cluster.pending() == {}
    assert cluster.pending("second") == cluster.pending(fencing_record={"serial": 1}) == EVERYTHING
    assert cluster.pending("") == EVERYTHING


@pytest.mark.parametrize(
    ("kind", "subject", "drift"),
    [
        ("file", "{}", "echo >> {}"),
        ("file", "{}", "chmod 666 {}"),
        ("file", "{}", "mv {0} {0}.real; ln -s {0}.real {0}"),
        ("path", "{}", "rm {}"),
        ("output of", "cat {}", "echo more > {}"),
        ("exit code of", "test -s {}", ": > {}"),
    ],
)
def test_drift_runs_the_play_on_that_host(cluster, tmp_path, kind, subject, drift):
    (file := tmp_path / "managed").write_text("content")
    cluster.converge(Check(kind, subject.format(file)))
    assert cluster.pending() == {}
    subprocess.run(["sh", "-c", drift.format(file)], check=True)
    assert describe(cluster.records().pending())[0].startswith(f"  Base (one): {kind} ")
    assert cluster.pending() == {"Base": ["one"]}


@pytest.mark.parametrize(
    "check",
    [
        Check(UNCOVERED, "a task"),
        Check(CHANGED, "a task"),
        Check("file", "/nonexistent"),
        Check("package", "no-such-package"),
        Check("package", "dpkg", "0.1"),
        Check("exit code of", "false", "0"),
    ],
)
def test_check_that_fails_from_the_start_is_no_baseline(cluster, check):
    cluster.converge(check, play="Databases")
    assert cluster.pending() == {"Databases": ["one", "two"]}


def test_unreachable_host_leaves_the_clustered_plays_unrecorded(cluster):
    cluster.dead.add("two")
    cluster.converge(unreachable=["two"])
    assert cluster.pending() == {"Base": ["two"], "Databases": ["one", "two"]}


def test_play_is_recorded_only_where_it_reached_its_end(cluster):
    cluster.converge()
    cluster.converge(ended=["one"])
    assert cluster.pending() == {"Base": ["two"], "Databases": ["one", "two"]}


def test_play_without_its_checkpoint_is_unfinished(cluster):
    records = cluster.records()
    recording.add("Base", "one", [END_OF_PLAY])
    recording.add("Base", "two", [Check("path", "/etc", "present")])
    assert records.unfinished(records.everything()) == ["Base (two)", "Databases (one and two)"]


def test_pending_play_loses_its_record_before_it_runs(cluster):
    cluster.converge()
    cluster.records().forget({"Base": {"two": "changed settings"}})
    assert cluster.pending() == {"Base": ["two"]}


def test_record_has_the_inputs_that_the_run_saw(cluster, tmp_path):
    records = cluster.records("first")
    cluster.records("edited")
    recording.add("Base", "one", [END_OF_PLAY])
    (tmp_path / recording.FINISHED).write_text("[]")
    records.save(records.everything())
    assert cluster.pending("first") == EVERYTHING
    assert cluster.pending("edited")["Base"] == ["two"]


def test_file_whose_handlers_have_not_run_makes_the_play_run(cluster, tmp_path):
    cluster.converge(Check("path", "/etc", "present"))
    (tmp_path / "one-unapplied").mkdir()
    (tmp_path / "one-unapplied/%2Fetc").touch()
    assert cluster.pending() == {"Base": ["one"]}


def test_every_play_ends_with_a_checkpoint():
    for play in PLAYS.values():
        if play.pattern != "localhost":
            last = play.definition["post_tasks"][-1]
            assert (last["bulkhead_checkpoint"], last["tags"]) == ({"end_of_play": True}, "always"), play.name


def test_content_of_a_named_file_is_an_input(tmp_path, monkeypatch):
    def inputs(content):
        (tmp_path / "rules.yml").write_text(content)
        play_inputs._file_digest.cache_clear()
        return list(play_inputs.named_files({"files": ["rules.yml", "~nobody-at-all", "\0", "x" * 5000, ""]}))

    monkeypatch.setenv("BULKHEAD_PROJECT", str(tmp_path))
    assert inputs("first") == inputs("first") != inputs("second")


def test_roles_look_up_only_their_own_files():
    """A lookup in a variable of the inventory is part of its value. One in a role would be no input."""
    own = re.compile(r"lookup\('ansible\.builtin\.(file|template)', ('[\w.-]+'\)|haproxy_template )")
    for file in (
        *FILES.glob("roles/*/*/*.yml"),
        *FILES.glob("roles/*/templates/*"),
        *FILES.glob("templates/*/*"),
    ):
        assert not re.search(r"\b(lookup|query|q)\(", own.sub("", file.read_text())), file


@pytest.mark.parametrize(("play", "hosts"), [("Base", ["one"]), ("Databases", ["one", "two"])])
def test_each_application_has_a_record_of_its_own(cluster, tmp_path, play, hosts):
    def records(own, *applications):
        entry = {"independent": play == "Base", "digests": dict.fromkeys(HOSTS, "same")}
        parts = {recording.part(play, name): entry | {"part_of": play} for name in applications}
        inputs = {play: entry | {"digests": dict.fromkeys(HOSTS, own)}, **parts}
        (tmp_path / recording.INPUTS).write_text(json.dumps(inputs))
        return Records(cluster.inventory, cluster, tmp_path, {})

    blog, wiki = recording.part(play, "blog"), recording.part(play, "wiki")
    (file := tmp_path / "blog.conf").touch()
    first = records("first", "blog")
    for host in HOSTS:
        recording.start_part(play, host, "blog")
        recording.add(play, host, [Check("path", str(file), "present")] if host == "one" else [])
        assert blog in str(first.unfinished(first.everything()))
        recording.end_part(play, host)
        recording.add(play, host, [END_OF_PLAY])
    assert first.unfinished(first.everything()) == []
    (tmp_path / recording.FINISHED).write_text("[]")
    assert first.save(first.everything()) == {}
    assert first.pending() == {}
    assert list(records("second", "blog", "wiki").pending()) == [play, wiki]

    file.unlink()
    pending = records("first", "blog").pending()
    assert {name: list(own) for name, own in pending.items()} == {play: hosts, blog: hosts}
    assert [line.split(" (")[0].strip() for line in describe(pending)] == [blog]


def test_additional_applications_do_not_reach_the_etcd_role():
    metrics = read_yaml(FILES / "inventories/shared/group_vars/all/metrics.yml")
    assert "operations" not in metrics["__metrics_of_application"]  # the condition of its only include
    assert "etcd_users" not in play_inputs.part_names_of(PLAYS["Exporters"])


def test_damaged_record_runs_every_play(cluster, tmp_path):
    cluster.converge()
    (tmp_path / "two.json").write_text('{"Base": ')
    assert cluster.pending() == {"Base": ["two"], "Databases": ["one", "two"]}


@pytest.mark.parametrize(
    ("play", "name"),
    [
        ("Load balancers", "haproxy_checks_per_second"),
        ("Load balancers", "acme_load_balancers"),  # in a condition of the playbook
        ("Exporters", "etcd_root_password"),  # in a role that a role includes
        ("Firewall", "firewall_open_ports"),  # read by a filter
    ],
)
def test_variable_is_an_input_of_its_play_only(play, name):
    assert name in play_inputs.names_of(PLAYS[play])
    assert name not in play_inputs.names_of(PLAYS["Builders"])


def test_list_of_skipped_plays_is_no_input():
    assert "converge_skipped" not in play_inputs.names_of(PLAYS["Old logins"])


def test_plays_have_unique_names():
    assert len(PLAYS) == len(plays_of(FILES / "playbooks/site.yml", FILES))


def test_roles_read_no_variables_that_the_inputs_miss():
    filters = "".join(file.read_text() for file in (FILES / "plugins/filter").glob("*.py"))
    with_context = set(re.findall(r"^@pass_context\ndef (\w+)", filters, re.MULTILINE))
    for play in PLAYS.values():
        assert play_inputs.names_of(play) & with_context <= set(play_inputs.READ_BY_FILTERS), play.name
    independent = (play for play in PLAYS.values() if play_inputs.INDEPENDENT in play.variables)
    for role in {use.partition(":")[0] for play in independent for use in play.roles}:
        for file in (*FILES.glob(f"roles/{role}/*/*.yml"), *FILES.glob(f"roles/{role}/templates/*.j2")):
            lines = [line for line in file.read_text().splitlines() if "hostvars" in line]
            assert all(re.search("node_address|node_servers", line) for line in lines), file
