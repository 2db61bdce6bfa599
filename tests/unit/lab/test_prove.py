"""scripts/prove: which steps run, and what counts as passed. A stub replaces scripts/step."""

import csv
import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[3]
STEPS = """\
prove = {1 = [["one", "two"]], 2 = ["three", "last"]}
soak = {1 = ["one"]}
affects = {'docs/|bench/results/' = [], 'source-(\\w+)' = ['\\1']}
"""
# Fails once if NAME.fails exists. NAME.interrupt simulates Ctrl-C.
STEP = """#!/bin/bash
cd "$(dirname "$0")/.."
echo "$1 $BULKHEAD_PROOF" >> runs
cat report > "${PYTEST_ADDOPTS##*=}"
if rm "$1.edits" 2>/dev/null; then echo edited >> source; fi
if rm "$1.interrupt" 2>/dev/null; then kill -INT 0; fi
if rm "$1.fails" 2>/dev/null; then echo "FAILED tests/test_$1.py::test_it"; seq 100; exit 1; fi
"""


class Checkout:
    def __init__(self, path):
        self.path = path
        for directory in ("scripts", "bench/results", "docs"):
            (path / directory).mkdir(parents=True)
        shutil.copy(ROOT / "scripts/prove", path / "scripts")
        (path / "scripts/steps.toml").write_text(STEPS)
        (path / "scripts/step").write_text(STEP)
        (path / "scripts/step").chmod(0o755)
        (path / ".gitignore").write_text("/*\n!/source*\n!/bench\n!/docs\n")
        (path / "report").write_text("<a><testcase/><testcase/><testcase><skipped/></testcase></a>")
        self.git("init")
        self.commit("first")

    def git(self, *arguments):
        settings = ["-c", "user.name=Test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false"]
        return subprocess.check_output(["git", *settings, *arguments], cwd=self.path, text=True).strip()

    def commit(self, text):
        (self.path / "source").write_text(text)
        self.git("add", "source")
        self.git("commit", "--message", text)
        return self.git("rev-parse", "--short=8", "HEAD")

    def prove(self, *arguments, having=(), exit_code=0, **variables):
        """Returns the steps that ran."""
        for name in having:
            (self.path / name).touch()
        (self.path / "runs").write_text("")
        result = subprocess.run(
            [self.path / "scripts/prove", *arguments],
            env={"PATH": os.environ["PATH"], **variables},
            capture_output=True,
            text=True,
            check=False,
            start_new_session=True,  # the simulated Ctrl-C must not reach pytest
        )
        self.output = result.stdout + result.stderr
        assert result.returncode == exit_code, self.output
        rows = re.findall(r"(?m)^  (\w+) +(passed|stale|flaky|failed|not run)[ \d.]*?(\w{8})?$", self.output)
        self.results = {step: result for step, result, _ in rows}
        self.commits = {step: commit for step, _, commit in rows}
        self.levels = dict(line.split(" ") for line in (self.path / "runs").read_text().splitlines())
        assert len(self.levels) == (self.path / "runs").read_text().count("\n"), "a step ran twice"
        return set(self.levels)


@pytest.fixture
def checkout(tmp_path):
    return Checkout(tmp_path)


def test_after_a_fix_only_the_failed_step_runs_again(checkout):
    broken = checkout.commit("broken")
    assert checkout.prove(having=["two.fails"], exit_code=1) == {"one", "two", "three", "last"}
    assert "FAILED tests/test_two.py::test_it" in checkout.output
    assert checkout.output.endswith("3 passed, 1 failed\n")
    fixed = checkout.commit("fixed")
    assert checkout.prove() == {"two"}
    assert checkout.commits == {"one": broken, "two": fixed, "three": broken, "last": broken}


def test_pass_after_a_failure_with_the_same_source_fails_the_run(checkout):
    checkout.prove(having=["two.fails"], exit_code=1)
    for edition in "12":
        (checkout.path / "docs/page.md").write_text(edition)
        checkout.git("add", "bench", "docs")
        checkout.git("commit", "--message", "Only results and docs")
        assert checkout.prove(exit_code=1) == {"two"}
        assert checkout.results["two"] == "flaky"


@pytest.mark.parametrize("file", ["source", "source.untracked"])
def test_uncommitted_fix_counts(checkout, file):
    checkout.prove("two", having=["two.fails"], exit_code=1)
    (checkout.path / file).write_text("fixed")
    checkout.prove("two")
    assert checkout.results == {"two": "passed"}


@pytest.mark.parametrize(
    ("file", "stale"),
    [("docs/page.md", set()), ("source-two", {"two"}), ("source.new", {"one", "two", "three", "last"})],
)
def test_change_makes_the_steps_stale_that_it_affects(checkout, file, stale):
    checkout.prove()
    (checkout.path / file).touch()
    assert checkout.prove("--stale") == set()
    assert {step for step, result in checkout.results.items() if result != "passed"} == stale


def test_skipped_tests_are_not_counted(checkout):
    checkout.prove("one")
    (row,) = csv.DictReader((checkout.path / "bench/results/prove.csv").read_text().splitlines())
    assert row["tests"] == "2"


@pytest.mark.parametrize(
    "cases", ["", "<testcase><skipped/></testcase>", "<testcase/><testcase><error/></testcase>"]
)
def test_exit_code_alone_is_no_pass(checkout, cases):
    (checkout.path / "report").write_text(f"<a>{cases}</a>")
    checkout.prove("one", exit_code=1)
    assert checkout.results == {"one": "failed"}


@pytest.mark.parametrize("variable", ["PYTEST_ADDOPTS", "BULKHEAD_SEQUENCE_LENGTH", "BULKHEAD_PROOF_QUEUES"])
def test_subset_is_not_recorded(checkout, variable):
    assert checkout.prove("one", **{variable: "1"}) == {"one"}
    checkout.prove("--stale", "one")
    assert checkout.results == {"one": "not run"}


def test_step_is_not_recorded_if_the_source_changes_meanwhile(checkout):
    checkout.prove("one", having=["one.edits"], exit_code=1)
    assert checkout.results == {"one": "not run"}


def test_edited_result_is_refused(checkout):
    checkout.prove("one", having=["one.fails"], exit_code=1)
    file = checkout.path / "bench/results/prove.csv"
    file.write_text(file.read_text().replace("failed", "passed"))
    assert checkout.prove(exit_code=1) == set()
    assert "one,passed" in checkout.output


def test_parts_run_separately_and_a_complete_run_starts_over(checkout):
    assert checkout.prove("--part", "1") == {"one", "two"}
    assert checkout.prove() == {"three", "last"}
    assert checkout.prove() == {"one", "two", "three", "last"}
    assert checkout.prove("one", "last") == {"one", "last"}


def test_interrupted_run_resumes_and_trusts_no_pass_of_the_run_before(checkout):
    checkout.prove()
    checkout.prove(having=["three.interrupt"], exit_code=130)
    assert checkout.results == {"one": "passed", "two": "passed", "three": "not run", "last": "not run"}
    assert checkout.prove() == {"three", "last"}


def test_each_level_has_its_own_results(checkout):
    checkout.prove("--short", "two")
    assert checkout.levels == {"two": ""}
    checkout.prove("--soak")
    assert checkout.levels == {"one": "soak"}
    checkout.prove("--part", "1")
    assert checkout.levels == {"one": "long", "two": "long"}


@pytest.mark.parametrize("arguments", [["one", "seven"], ["--part", "seven"]])
def test_unknown_name_runs_nothing(checkout, arguments):
    assert checkout.prove(*arguments, exit_code=2) == set()
    assert "seven" in checkout.output


def test_committed_results_are_the_runners():
    subprocess.run([ROOT / "scripts/prove", "--stale", "unit"], check=True)


def test_every_test_of_a_scenario_is_in_a_step():
    def listed(*names):
        return set(subprocess.check_output([ROOT / "scripts/prove", "--list", *names], text=True).split())

    expected = {"unit", "schema", "upgrade"}
    for scenario in (file.parent for file in ROOT.glob("molecule/*/molecule.yml")):
        source = "".join(file.read_text() for file in scenario.glob("tests/*.py"))
        marks = re.findall(r'mark.step\((?:name="(\w+)")?', source)
        expected |= {f"{scenario.name}-{mark}" for mark in ["build", *marks]} if marks else {scenario.name}
    assert listed() == expected - {"virtual_machine"}
    assert listed("hosts") == {step for step in expected if step.startswith("hosts-")}
