"""The command line: command names and exit behavior."""

import os
import re
import shlex
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
from invoke.exceptions import Exit

import fabfile
from bulkhead import __version__, cli, errors
from bulkhead.cli import COMMANDS, namespace
from bulkhead.cli.environment import choose
from bulkhead.cli.help import command_help
from bulkhead.cli.options import short_name
from bulkhead.cli.program import Bulkhead, with_one_operand
from bulkhead.config.inventory import Inventory
from bulkhead.config.places import FILES
from bulkhead.operations.commands.converge.run import unknown_in_limit
from bulkhead.terminal import screen, streams, tasks


def test_command_names() -> None:
    assert set(namespace.task_names) == {
        "new", "app.inspect", "app.run", "secrets.generate", "check", "converge", "lab.up", "lab.down",
        "app.add", "app.remove", "app.delete", "app.warnings", "app.runs",
        "preview.up", "preview.down", "previews",
        "app.check", "app.restart", "settings.show", "settings.import", "secrets.set", "secrets.edit",
        "secrets.recover",
        "secrets.rekey", "secrets.replace-ca", "db.load", "maintenance.on", "maintenance.off",
        "environment.add", "ssh", "db.shell", "db.dump", "db.cleanup",
        "uploads.import", "settings.set", "settings.unset", "settings.apply",
        "cloud.plan", "cloud.apply", "cloud.replace", "cloud.destroy", "cloud.policies",
        "status", "queues", "ledger", "drill", "deploy", "rollback", "releases", "drain", "undrain",
        "lb.failover", "lb.failback", "lb.invariants", "lb.reload", "lb.restart", "lb.patch",
        "lb.drain", "lb.undrain",
        "brokers.restart", "workers.restart", "db.switchover", "db.patch", "db.reinit", "db.backup",
        "db.import", "db.restore", "db.drill", "db.copy",
        "recover", "db.promote", "patch", "host.add", "host.replace", "host.remove",
        "logs", "alerts.test", "silence",
        "dead-letters.show", "dead-letters.retry", "dead-letters.discard",
        "repos.move", "volumes.show", "volumes.evacuate", "volumes.confirm",
        "volumes.backup", "volumes.restore", "volumes.drill", "dashboard", "filers.failover",
    }  # fmt: skip


def test_every_command_and_option_has_help() -> None:
    for name in namespace.task_names:
        command = namespace[name]
        first = (command.__doc__ or "").splitlines()[0]
        assert 20 < len(first) < 70, f"{name}: `fab --list` shows {first!r}"
        assert set(command.help) == {argument.name for argument in command.get_arguments()}, name


def test_fab_has_the_same_commands() -> None:
    assert fabfile.namespace is namespace


def test_the_help_lists_every_command() -> None:
    listed = [name for names in COMMANDS.values() for name in names]
    assert sorted(listed) == sorted(short_name(name) for name in namespace.task_names)


@pytest.mark.parametrize("module", ["app", "cloud", "db", "lb", "operations", "project"])
def test_names_and_options_only(module: str) -> None:
    lines = (Path(cli.__file__).parent / f"{module}.py").read_text().splitlines()
    assert not [line for line in lines if line.strip().startswith(("if ", "for ", "while ", "try:"))]


def run_cli(*arguments: str, project: Path, **environment: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [sys.executable, "-m", "bulkhead", *arguments],
        cwd=FILES,
        env={"PATH": "/usr/bin:/bin", "HOME": str(project), "BULKHEAD_PROJECT": str(project), **environment},
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )


def test_unknown_command_suggests_a_similar_one(tmp_path: Path) -> None:
    result = run_cli("depoly", project=tmp_path)
    assert (result.returncode, result.stdout) == (2, "")
    assert "Did you mean `bulkhead deploy`?" in result.stderr


def main_output(arguments: str, capsys: pytest.CaptureFixture[str]) -> tuple[object, str]:
    """The exit code and output of a command line that runs no command."""
    with pytest.raises(SystemExit) as stopped:
        Bulkhead(namespace=namespace).run(["bulkhead", *arguments.split()])
    return stopped.value.code, "".join(capsys.readouterr())


@pytest.mark.parametrize(
    ("arguments", "usage"),
    [
        ("deploy --help", "deploy [RELEASE] [OPTIONS]"),
        ("drain -h", "drain HOST [OPTIONS]"),
        ("volumes.restore --help", "volumes.restore VOLUME [PATH] [OPTIONS]"),
        ("app.run --help", "app.run [OPTIONS] COMMAND..."),
        ("volumes --help", "volumes [OPTIONS]"),
        ("--help check", "check"),
        ("help db backup", "db.backup [OPTIONS]"),
    ],
)
def test_help_shows_operands(arguments: str, usage: str, capsys: pytest.CaptureFixture[str]) -> None:
    code, output = main_output(arguments, capsys)
    assert (code, output.splitlines()[0]) == (0, f"Usage: bulkhead {usage}")


@pytest.mark.parametrize(
    ("arguments", "code", "expected"),
    [
        ("help", 0, "Every day"),
        ("db --help", 0, "db.backup"),
        ("secrets --help", 0, "secrets.set"),
        ("init", 2, "`bulkhead new`"),
        ("db bakup", 2, "`bulkhead help db`"),
        ("deploy --dryrun", 2, "--dry-run"),
        ("new shop --hosts a, b, c", 2, "A,B,C"),
        ("new shop --domain --app x", 2, "--domain needs a value"),
    ],
)
def test_help_and_suggestions(arguments, code, expected, capsys) -> None:
    result = main_output(arguments, capsys)
    assert result[0] == code
    assert expected in result[1]


def test_missing_operand_prints_the_usage(capsys: pytest.CaptureFixture[str]) -> None:
    code, output = main_output("repos.move ann/project", capsys)
    assert code == 2
    assert "bulkhead repos.move REPOSITORY VOLUME" in output


def parse(arguments: list[str], monkeypatch: pytest.MonkeyPatch) -> Any:
    monkeypatch.setattr(sys, "argv", ["bulkhead", *arguments])
    program = Bulkhead(namespace=namespace)
    program.create_config()
    program.parse_core(sys.argv)
    program.parse_collection()
    program.parse_tasks()
    assert not program.args.help.value
    (task,) = program.tasks
    return task


@pytest.mark.parametrize("command", sorted(name for names in COMMANDS.values() for name in names))
def test_example_and_short_flags_in_help_parse(command: str, monkeypatch: pytest.MonkeyPatch) -> None:
    text = command_help(command)
    task = parse(shlex.split(text.splitlines()[-1])[1:], monkeypatch)
    assert short_name(task.name) == command
    for short, long in re.findall(r"^  (-.), (--[\w-]+)", text, re.MULTILINE):
        assert short not in ("-h", "--")
        assert task.flags[short] is task.flags[long]


@pytest.mark.parametrize(
    ("arguments", "option"),
    [
        ("deploy -d", "dry_run"),
        ("lb.failback -r", "dry_run"),
        ("deploy -e", "resume"),
        ("drain app1 -y", "yes"),
    ],
)
def test_released_short_flags_keep_their_meaning(
    arguments: str, option: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert parse(arguments.split(), monkeypatch).as_kwargs[option] is True


def test_unknown_names_in_a_limit_are_reported() -> None:
    inventory = Inventory("", "", (), {}, {}, {"databases": ("db1",)}, {})
    assert unknown_in_limit("databases:!dbb1,app*,all[0:1],@retry,&caches", inventory) == ["dbb1", "caches"]


@pytest.mark.parametrize(
    ("command_line", "expected"),
    [
        ("app.run python manage.py migrate --plan", ["app.run", "python manage.py migrate --plan"]),
        ("app.run --host app1 env --help", ["app.run", "--host", "app1", "env --help"]),
        ("--environment mine app.run env", ["--environment", "mine", "app.run", "env"]),
        ("app.run --help", ["app.run", "--help"]),
        ("deploy --yes", ["deploy", "--yes"]),
    ],
)
def test_app_run_takes_its_command_as_one_operand(command_line: str, expected: list[str]) -> None:
    assert with_one_operand(command_line.split()) == expected


@pytest.mark.parametrize("shell", ["bash", "zsh", "fish"])
def test_completion(shell: str, tmp_path: Path) -> None:
    script = run_cli("--print-completion-script", shell, project=tmp_path).stdout
    assert "complete_bulkhead" in script
    assert "--complete" in script
    offered = run_cli("--complete", "--", "bulkhead", "lb.fail", project=tmp_path).stdout.split()
    assert {"lb.failover", "lb.failback"} <= set(offered)


@pytest.fixture
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("BULKHEAD_PROJECT", str(tmp_path))
    monkeypatch.setenv("ANSIBLE_INVENTORY", "theirs")
    for name in ("mine", "shared"):
        (tmp_path / "inventories" / name).mkdir(parents=True)
    return tmp_path


def test_environment_is_selected_by_name(project: Path) -> None:
    choose("mine", ["status"])
    inventories = project / "inventories"
    expected = [FILES / "inventories/shared", inventories / "shared", inventories / "mine"]
    assert os.environ["ANSIBLE_INVENTORY"].split(",") == list(map(str, expected))


def test_printed_commands_name_the_environment(project: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(streams, "_environment", None)
    text = "Go back: `bulkhead rollback`. Look: bulkhead lb.invariants. A bulkhead. bulkhead lab.up"
    assert streams.typed_again(text) == text
    choose("mine", ["status"])
    assert streams.typed_again(text) == (
        "Go back: `bulkhead --environment mine rollback`. Look: bulkhead --environment mine lb.invariants. "
        "A bulkhead. bulkhead lab.up"
    )


def test_existing_inventory_is_kept_without_an_environment(project: Path) -> None:
    choose(None, ["status"])
    assert os.environ["ANSIBLE_INVENTORY"] == "theirs"


def test_default_environment_never_applies_to_the_lab(project: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def chosen(*commands: str, **variables: str) -> str | None:
        monkeypatch.setattr(os, "environ", {"BULKHEAD_PROJECT": str(project), **variables})
        return choose(None, commands)

    monkeypatch.setattr(streams, "_environment", None)
    monkeypatch.setattr("bulkhead.config.places.INSTALLED", True)
    assert chosen("status") == "lab"
    (project / "bulkhead.toml").write_text('environment = "mine"')
    assert chosen("status") == "mine"
    assert chosen("status", ANSIBLE_INVENTORY="theirs") is None
    assert chosen("status", BULKHEAD_ENVIRONMENT="lab") == chosen("lab.up", "deploy") == "lab"
    assert streams.typed_again("bulkhead deploy") == "bulkhead --environment lab deploy"


def test_unknown_environment_lists_the_known_ones(project: Path) -> None:
    with pytest.raises(errors.SettingsError, match=r"'mien'.*\n.*: mine"):
        choose("mien", ["status"])


@pytest.mark.parametrize(
    ("pin", "message"),
    [('version = "9.9.9"', "uses Bulkhead 9.9.9"), ("version = 9.9.9", "not valid TOML"), ("", None)],
)
def test_a_project_pins_its_version(pin: str, message: str | None, project: Path) -> None:
    (project / "bulkhead.toml").write_text(pin)
    if message is None:
        choose("mine", ["status"])
        (project / "bulkhead.toml").write_text(f'version = "{__version__}"')
        choose("mine", ["status"])
    else:
        with pytest.raises(errors.SettingsError, match=message):
            choose("mine", ["status"])


@pytest.mark.parametrize(
    ("command_line", "expected"),
    [
        ("deploy", False),
        ("deploy --yes", False),
        ("deploy 0123456789ab --yes", True),
        ("deploy --yes 0123456789ab", True),
        ("deploy nonsense", True),
        ("deploy --release 0123456789ab", False),
        ("deploy --canary 2 --yes", False),
        ("lb.failover public1 --yes", True),
        ("lb.failover --yes", False),
    ],
)
def test_optional_operand_is_detected(command_line: str, expected: bool) -> None:
    task = command_line.split()[0].rpartition(".")[2]
    assert tasks.has_operand(["fab", *command_line.split()], task) is expected


def exit_of(outcome: BaseException | int | None) -> tuple[int, str]:
    """The exit code and message of a command that returns or raises this."""

    def task(_context: object) -> int | None:
        """A task that is long enough to be described."""
        if isinstance(outcome, BaseException):
            raise outcome
        return outcome

    command = tasks.operation()(task)
    try:
        command.body(None)
    except Exit as end:
        return end.code, end.message or ""
    return 0, ""


@pytest.mark.parametrize(
    ("outcome", "code"),
    [
        (None, 0),
        (0, 0),
        (5, 5),
        (errors.SettingsError("x"), 2),
        (errors.RefusedError("x"), 3),
        (errors.FailedError("x"), 4),
        (errors.UnreachableError("app1", "x"), 4),
        (errors.RolledBackError("x"), 7),
        (errors.HeldError("x"), 8),
        (errors.CancelledError("x"), 130),
        (KeyboardInterrupt(), 130),
    ],
)
def test_exit_codes(outcome: BaseException | int | None, code: int) -> None:
    assert exit_of(outcome)[0] == code


def test_error_shows_its_message_and_hint() -> None:
    assert (
        exit_of(errors.RefusedError("app1 is down.", hint="ssh app1"))[1]
        == "Error: app1 is down.\n  ssh app1"
    )


OPERATION = """
import pathlib, sys
from invoke.exceptions import Exit
from bulkhead.terminal import live, screen, tasks

@tasks.operation()
def task(_context):
    with live.View(["app1"]) as view:
        for number in range(2000):
            view.node("app1", state=f"state {number}")
    screen.console().print("it ended")
    screen.Steps(1).step("a step")
    pathlib.Path(sys.argv[1]).touch()
    return 8

try:
    task.body(None)
except Exit as end:
    print("Error: held", file=sys.stderr)
    sys.exit(end.code)
"""


@pytest.mark.parametrize("gone", ["its reader", "the disk", "all of it"])
def test_broken_output_does_not_stop_an_operation(tmp_path: Path, gone: str) -> None:
    if gone == "the disk":
        output = os.open("/dev/full", os.O_WRONLY)
    else:
        reading, output = os.pipe()
        os.close(reading)
    closed = "import os; os.close(1); os.close(2); import sys; sys.stdout = sys.stderr = None\n"
    result = subprocess.run(
        [sys.executable, "-c", (closed if gone == "all of it" else "") + OPERATION, tmp_path / "done"],
        cwd=FILES,
        stdout=output,
        stderr=output,
        timeout=60,
        check=False,
    )
    os.close(output)
    assert (tmp_path / "done").exists()
    assert result.returncode == 8


def test_unexpected_exception_propagates() -> None:
    with pytest.raises(ZeroDivisionError):
        exit_of(ZeroDivisionError())


def test_user_error_prints_no_traceback(tmp_path: Path) -> None:
    missing = tmp_path / "no-such-inventory"
    result = subprocess.run(
        [Path(sys.executable).parent / "fab", "status"],
        cwd=FILES,
        env={"PATH": "/usr/bin:/bin", "HOME": str(tmp_path), "ANSIBLE_INVENTORY": str(missing)},
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    assert result.returncode == 2
    assert result.stderr.startswith("Error: ")
    assert str(missing) in result.stderr
    assert "Traceback" not in result.stderr


@pytest.mark.parametrize(("reply", "confirmed"), [("yes", True), (" yes ", True), ("y", False), ("", False)])
def test_confirmation_needs_the_full_word(
    reply: str, confirmed: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("sys.stdin.isatty", lambda: True, raising=False)
    monkeypatch.setattr("builtins.input", lambda _question: reply)
    if confirmed:
        screen.confirm("Go?", yes=False)
    else:
        with pytest.raises(errors.RefusedError, match="Nothing was changed"):
            screen.confirm("Go?", yes=False)


def test_confirmation_is_refused_without_a_terminal(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("sys.stdin.isatty", lambda: False, raising=False)
    with pytest.raises(errors.RefusedError, match="--yes"):
        screen.confirm("Go?", yes=False)
    screen.confirm("Go?", yes=True)


def test_steps_show_number_total_and_host(capsys: pytest.CaptureFixture[str]) -> None:
    steps = screen.Steps(2)
    steps.step("switch", host="app1")
    steps.note("ready [after 2 s]")
    steps.step("switch", host="app2")
    lines = capsys.readouterr().out.splitlines()
    assert lines[0].startswith("[1/2]")
    assert lines[0].endswith("app1  switch")
    assert "ready [after 2 s]" in lines[1]
    assert lines[2].startswith("[2/2]")


@pytest.mark.parametrize(("seconds", "expected"), [(0, "0:00"), (61.9, "1:01"), (600, "10:00")])
def test_elapsed_time(seconds: float, expected: str) -> None:
    assert screen.clock(seconds).strip() == expected
