"""scripts/scenarios and scripts/prove: retries, resuming and results. A stub replaces Molecule."""

from __future__ import annotations

import os
import re
import subprocess
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[3]

# Fails as many times as NAME.failures says, and logs its start and finish. NAME.interrupt simulates Ctrl-C.
MOLECULE = """#!/bin/bash
name=${1:-upgrade}
echo "start $name" >> runs
echo "$BULKHEAD_PROOF $ANSIBLE_STRATEGY" > "$name.settings"
if rm "$name.interrupt" 2>/dev/null; then trap 'exit 1' INT; kill -INT 0; fi
sleep 0.05   # so that parallel runs overlap
left=$(cat "$name.failures" 2>/dev/null || echo 0)
echo $((left - 1)) > "$name.failures"
echo "finish $name" >> runs
if [ "$left" -gt 0 ]; then echo "FAILED tests/test_$name.py::test_it"; exit 1; fi
echo "3 passed in 1 s"
"""


@pytest.fixture
def project(tmp_path: Path) -> Path:
    (tmp_path / "scripts").mkdir()
    scripts = {name: (ROOT / "scripts" / name).read_text() for name in ("scenarios", "prove")}
    for name, text in (scripts | dict.fromkeys(("molecule", "installed", "upgrade"), MOLECULE)).items():
        program = tmp_path / "scripts" / name
        program.write_text(text)
        program.chmod(0o755)
    return tmp_path


@pytest.fixture
def checkout(project: Path) -> Path:
    (project / ".gitignore").write_text("/*\n!/source*\n")
    subprocess.run(["git", "init", "--quiet"], cwd=project, check=True)
    commit(project, "first")
    return project


def commit(checkout: Path, text: str) -> None:
    (checkout / "source").write_text(text)
    git = ["git", "-c", "user.name=Test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false"]
    for arguments in (["add", "source"], ["commit", "--quiet", "--message", text]):
        subprocess.run([*git, *arguments], cwd=checkout, check=True)


def run(project: Path, script: str, *arguments: str) -> subprocess.CompletedProcess[str]:
    (project / "runs").write_text("")
    return subprocess.run(
        [project / "scripts" / script, *arguments],
        env={"PATH": os.environ["PATH"]},
        capture_output=True,
        text=True,
        check=False,
        start_new_session=True,  # the simulated Ctrl-C must not reach pytest
    )


def runs(project: Path) -> list[str]:
    return (project / "runs").read_text().splitlines()


def started(project: Path) -> list[str]:
    return sorted(line.split()[1] for line in runs(project) if line.startswith("start "))


def table(output: str) -> dict[str, str]:
    rows = output.partition("\nResults for ")[2]
    return dict(re.findall(r"^  (\w+) +(passed|flaky|failed|not run)", rows, re.MULTILINE))


def test_passing_scenarios_run_once(project: Path) -> None:
    result = run(project, "scenarios", "one", "two")
    assert result.returncode == 0
    assert result.stdout.endswith("2 passed, 0 failed\n")
    assert "flaky" not in result.stdout
    assert started(project) == ["one", "two"]


def test_failed_scenario_is_retried_alone_at_the_end(project: Path) -> None:
    for name in ("one", "two"):
        (project / f"{name}.failures").write_text("1")
    result = run(project, "scenarios", "one", "two", "three")
    assert result.returncode == 0
    assert result.stdout.endswith("3 passed, 0 failed\n")
    flaky = [line.split()[1] for line in result.stdout.splitlines() if line.startswith("flaky: ")]
    assert flaky == ["one", "two"]
    assert runs(project)[6:] == ["start one", "finish one", "start two", "finish two"]
    # The first run's log is kept, because it names the flaky test.
    assert "test_one.py::test_it" in (project / ".molecule/logs/one.first.log").read_text()


def test_scenario_that_fails_twice_fails_the_run(project: Path) -> None:
    (project / "one.failures").write_text("2")
    result = run(project, "scenarios", "one", "two")
    assert result.returncode == 1
    assert result.stdout.endswith("1 passed, 1 failed\n")
    assert "flaky" not in result.stdout
    assert "--- scenario one" in result.stdout
    assert started(project) == ["one", "one", "two"]


def test_prove_continues_after_failures_and_reruns_only_those(checkout: Path) -> None:
    for name, count in {"upgrade": 1, "one": 2, "two": 1}.items():
        (checkout / f"{name}.failures").write_text(str(count))
    steps = ("upgrade", "cluster", "one two")
    result = run(checkout, "prove", *steps)
    assert result.returncode == 1
    assert table(result.stdout) == {"upgrade": "failed", "cluster": "passed", "one": "failed", "two": "flaky"}
    assert result.stdout.endswith("2 passed (1 flaky), 2 failed, 0 not run\n")
    assert (checkout / "cluster.settings").read_text().split() == ["long", "linear"]
    assert (checkout / "one.settings").read_text().split() == ["long"]

    result = run(checkout, "prove", *steps)
    assert result.returncode == 0
    assert started(checkout) == ["one", "upgrade"]
    assert table(result.stdout) == {"upgrade": "flaky", "cluster": "passed", "one": "flaky", "two": "flaky"}


@pytest.mark.parametrize("step", ["two", "upgrade"])
def test_prove_resumes_at_the_interrupted_step(checkout: Path, step: str) -> None:
    (checkout / f"{step}.interrupt").touch()
    result = run(checkout, "prove", "one", step, "last")
    assert result.returncode == 130
    assert table(result.stdout) == {"one": "passed", step: "not run", "last": "not run"}

    result = run(checkout, "prove", "one", step, "last")
    assert result.returncode == 0
    assert started(checkout) == ["last", step]
    assert set(table(result.stdout).values()) == {"passed"}


def test_prove_starts_over_when_the_source_changes(checkout: Path) -> None:
    def is_rerun() -> bool:
        assert run(checkout, "prove", "upgrade").returncode == 0
        return bool(runs(checkout))

    assert is_rerun()
    commit(checkout, "second")
    assert is_rerun()
    for name, text in (("source", "edited"), ("source", "edited again"), ("source.untracked", "new")):
        (checkout / name).write_text(text)
        assert is_rerun()
    assert not is_rerun()
