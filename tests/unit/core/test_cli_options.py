"""No option is accepted and ignored, by `bulkhead` or by `fab`."""

import os
import shlex
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import fabric.main
import pytest

from bulkhead.cli import namespace, options
from bulkhead.cli.help import EXAMPLES
from bulkhead.cli.program import Bulkhead
from bulkhead.config.places import FILES
from bulkhead.terminal.tasks import Task

Calls = list[tuple[str, dict[str, Any]]]
Run = Callable[[str], tuple[object, Calls]]
REFUSED: tuple[object, Calls] = (2, [])
only_bulkhead = pytest.mark.parametrize("program", ["bulkhead"])

# They print and exit, wherever they are.
PRINTING = {"help", "list", "complete"}
WITHOUT_EFFECT = {
    "command-timeout", "config", "echo", "hide", "list-depth", "list-format", "prompt-for-sudo-password",
    "pty", "warn-only", "H", "i", "S", "t", "prompt-for-login-password", "prompt-for-passphrase",
}  # fmt: skip


def new_program(name: str) -> Any:
    return Bulkhead(namespace=namespace) if name == "bulkhead" else fabric.main.make_program()


@pytest.fixture(params=["bulkhead", "fab"])
def program(request: pytest.FixtureRequest) -> str:
    return str(request.param)


@pytest.fixture
def run(program: str, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Run:
    """Runs a command line. Returns its exit code, and the commands that it would have called."""
    monkeypatch.setattr(os, "environ", {"HOME": str(tmp_path), "BULKHEAD_PROJECT": str(tmp_path)})
    monkeypatch.setattr(sys, "dont_write_bytecode", sys.dont_write_bytecode)
    monkeypatch.chdir(FILES)

    def run(line: str) -> tuple[object, Calls]:
        calls: Calls = []
        monkeypatch.setattr(
            Task, "__call__", lambda task, _context, /, **given: calls.append((task.name, given))
        )
        monkeypatch.setattr(sys, "argv", [program, *shlex.split(line)])
        instance = new_program(program)
        if program == "fab":
            monkeypatch.setattr(fabric.main, "program", instance)
            options.make_fab_strict()
        try:
            instance.run()
        except SystemExit as stopped:
            return stopped.code, calls
        return 0, calls

    return run


def dry_runs(result: tuple[object, Calls]) -> list[bool]:
    return [given["dry_run"] for _, given in result[1]]


@only_bulkhead
@pytest.mark.parametrize("command", sorted(EXAMPLES.keys() - {"app.run"}))
def test_dry_is_a_dry_run_or_refused(command: str, run: Run) -> None:
    result = run(f"{command} {EXAMPLES[command].replace('--dry-run', '')} --dry")
    if "dry_run" in [argument.name for argument in namespace[command].get_arguments()]:
        assert dry_runs(result) == [True]
    else:
        assert result == REFUSED


@pytest.mark.parametrize(
    "line", ["--dry drain app1", "-R drain app1", "drain --dry app1", "drain app1 -R", "drain app1 -yR"]
)
def test_dry_works_in_any_position(line: str, run: Run) -> None:
    result = run(line)
    assert dry_runs(result) == [True]
    assert result[1][0][1]["host"] == "app1"


def test_dry_covers_every_command_on_the_line(run: Run) -> None:
    assert dry_runs(run("drain app1 undrain app1")) == [False, False]
    assert dry_runs(run("drain app1 undrain app1 --dry")) == [True, True]
    assert run("secrets --rotate converge --dry") == REFUSED


def test_dry_is_never_another_options_value(run: Run) -> None:
    code, calls = run("drain app1 --without-lock --dry --yes")
    assert code != 0
    assert calls == []


@pytest.mark.parametrize("source", [*options.DRY_VARIABLES, "file"])
def test_configured_dry_run_counts(source: str, run: Run, program: str, tmp_path: Path) -> None:
    if source == "file":
        (tmp_path / (".fabric.yaml" if program == "fab" else ".invoke.yaml")).write_text("run: {dry: true}")
    else:
        os.environ[source] = "1"
    assert dry_runs(run("deploy --yes")) == [True]
    assert run("secrets --rotate") == REFUSED


def test_every_inherited_option_has_been_reviewed() -> None:
    """Fails when Invoke or Fabric adds an option. It is refused until bulkhead/cli/options.py lists it."""
    inherited = {*new_program("bulkhead").initial_context.args, *new_program("fab").initial_context.args}
    assert inherited == {*PRINTING, *WITHOUT_EFFECT, *options.ANYWHERE, *options.BEFORE_COMMAND}


def test_inherited_options_without_effect_are_refused(run: Run, program: str) -> None:
    context = new_program(program).initial_context
    for flag in context.flag_names():
        option = context.flags[flag]
        given = f"{flag} 1" if option.takes_value else flag
        if option.name in WITHOUT_EFFECT:
            assert run(f"{given} check") == REFUSED, given
        if option.name in (*WITHOUT_EFFECT, *options.BEFORE_COMMAND):
            assert run(f"check {given}") == REFUSED, given


@pytest.mark.parametrize("line", ["--version check", "check --help", "check --list", "check --complete"])
def test_printing_options_run_no_command(line: str, run: Run) -> None:
    assert run(line) == (0, [])


def test_commands_own_short_flags_win(run: Run) -> None:
    assert run("deploy -e")[1][0][1]["resume"] is True
    assert run("logs -f")[1][0][1]["follow"] is True


@only_bulkhead
@pytest.mark.parametrize(
    "line",
    [
        "secrets --rotate -- --dry-run",
        "new --dry-run",
        "converge --limit ''",
        "patch ''",
        "db.restore --to latest --remove",
        "db.restore --into db2 --resume",
        "db.restore --into db2 --back",
        "db.restore --into db2 --to latest --no-backup",
        "db.restore --into db2 --to latest --remove",
        "db.restore --resume --no-backup",
        "db.import --switch --one-way",
        "db.import --passfile pgpass",
        "recover --database-only --revision main",
        "dashboard --grafana out --port 8080",
    ],
)
def test_arguments_without_effect_are_refused(line: str, run: Run) -> None:
    assert run(line) == REFUSED


@only_bulkhead
@pytest.mark.parametrize(
    "line",
    [
        "db.restore --into db2 --remove",
        "db.restore --to latest --no-backup",
        "db.import postgresql://shop@old.example.org/shop --one-way",
        "logs --grep=--dry",
        "--write-pyc volumes",
    ],
)
def test_valid_combinations_run(line: str, run: Run) -> None:
    code, calls = run(line)
    assert (code, len(calls)) == (0, 1)


@only_bulkhead
def test_environment_is_refused_where_it_has_no_effect(run: Run, tmp_path: Path) -> None:
    (tmp_path / "inventories/production").mkdir(parents=True)
    for line in ("lab.down", "new shop", "app.inspect shop", "check --environment lab"):
        assert run(f"--environment production {line}") == REFUSED, line
    assert run("--environment lab lab.down") == (0, [("down", {})])


@only_bulkhead
def test_app_run_passes_dry_only_to_the_application(run: Run) -> None:
    assert run("app.run --dry python manage.py migrate") == REFUSED
    assert run("app.run ls -R")[1][0][1]["command"] == "ls -R"


def test_operators_own_fabfile_is_checked_but_not_its_tasks(tmp_path: Path) -> None:
    (tmp_path / "fabfile.py").write_text(
        "from fabric import task\n"
        "from bulkhead.cli import namespace\n"
        "@task\n"
        "def greet(context):\n"
        "    print(context.config.run.echo)\n"
        "namespace.add_task(greet)\n"
    )

    def fab(*arguments: str) -> subprocess.CompletedProcess[str]:
        environment = {"HOME": str(tmp_path), "BULKHEAD_PROJECT": str(tmp_path), "PYTHONPATH": str(FILES)}
        command = [str(Path(sys.executable).with_name("fab")), *arguments]
        return subprocess.run(
            command, cwd=tmp_path, env=environment, capture_output=True, text=True, check=False
        )

    refused = fab("secrets", "--rotate", "--dry")
    assert (refused.returncode, "no dry run" in refused.stderr) == (2, True)
    assert fab("--echo", "greet").stdout == "True\n"


@only_bulkhead
@pytest.mark.parametrize(
    ("line", "released"),
    [
        ("converge --dry-run databases", "converge databases --dry-run"),
        ("--yes db switchover db2", "db.switchover db2 --yes"),
        ("volumes restore --to 14:05 one --env lab a/b", "volumes.restore one a/b --to 14:05"),
        ("volumes drill", "volumes.drill"),
        ("deploy -yb 1,100%", "deploy --yes --batches 1,100%"),
        ("logs -n5 --tail app1", "logs app1 --lines 5 --follow"),
        ("app.run --environment lab --host app1 -- ls --help", "app.run --host app1 'ls --help'"),
    ],
)
def test_options_and_operands_work_in_any_order(line: str, released: str, run: Run) -> None:
    result = run(line)
    assert (result[0], len(result[1])) == (0, 1)
    assert result == run(released)


@only_bulkhead
@pytest.mark.parametrize("line", ["deploy --yes status", "volumes drill heal", "status app.run ls -l"])
def test_line_with_two_commands_still_runs_both(line: str, run: Run) -> None:
    assert len(run(line)[1]) == 2
