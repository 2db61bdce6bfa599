"""A failed step's error starts with its cause. The full output is saved to a file."""

from pathlib import Path

import pytest
from cluster_fakes import inventory

from bulkhead.cluster.connections import Result
from bulkhead.config import places
from bulkhead.errors import CommandError, HostError
from bulkhead.operations.commands.deploy.run import to_screen
from bulkhead.operations.releases.failure import failure
from bulkhead.operations.skeleton.operation import print_line
from bulkhead.terminal.live import View
from bulkhead.terminal.screen import Steps

FAILURES = Path(__file__).with_name("failures")
APPLIED = "".join(f"  Applying shop.{number:04}_change... OK\n" for number in range(200))
MIGRATED = "release: python manage.py migrate of release 0123456789ab ended with 1, see above"
BUILD = """\
environment: /usr/bin/python3 -m venv --without-pip /var/lib/bulkhead-build/environments/1/venv
packages: pip install --requirement hashed.txt
build-release: packages failed: `pip install --requirement hashed.txt` exited with 1:
{output}
  The builder has no pg_config. Add libpq-dev to `application.build_packages`.
"""


@pytest.fixture(autouse=True)
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(places, "project", lambda: tmp_path)
    monkeypatch.setattr("bulkhead.config.inventory.project", lambda: tmp_path)
    return tmp_path


def failed(stderr: str, stdout: str = "") -> HostError:
    host = inventory().host("app1")
    return failure(host, "`release migrate` failed", Result(stdout, stderr, 1), action="migrate")


def test_failed_migration_is_named_in_the_first_line(project: Path) -> None:
    output = (FAILURES / "migration.txt").read_text()
    first, second = failed(f"{output}\n{MIGRATED}", APPLIED).message.splitlines()
    assert first == (
        'app1: `release migrate` failed: django.db.utils.OperationalError: near "nothing": syntax error '
        "(shop/migrations/0001_broken.py:4)"
    )
    (file,) = (project / ".releases/failures").iterdir()
    assert second == f"  Full output: {file}"
    assert file.read_text().startswith(APPLIED)
    assert file.stat().st_mode & 0o777 == 0o600


def test_failed_build_includes_the_builders_hint() -> None:
    output = "".join(f"    {line}\n" for line in (FAILURES / "pip-build.txt").read_text().splitlines())
    first, _ = failed(BUILD.format(output=output.rstrip())).message.splitlines()
    assert first.endswith(
        "failed: Error: pg_config executable not found. The builder has no pg_config. Add libpq-dev to "
        "`application.build_packages`."
    )


def test_short_output_is_shown_unchanged(project: Path) -> None:
    message = "release 0123456789ab is not on this node (here: none); run: bulkhead deploy"
    assert failed(f"release: {message}\n").message == f"app1: `release migrate` failed: {message}"
    assert not (project / ".releases").exists()


def test_unknown_error_falls_back_to_the_programs_message() -> None:
    lines = "\n".join(["one", "two", "three", "release: it took over 900 s and was stopped"])
    assert "failed: it took over 900 s and was stopped\n" in failed(lines).message


CONTROL = "\x1b]0;title\x07\x9b2J\u202e"
ESCAPED = r"\x1b]0;title\x07\x9b2J\u202e"


@pytest.mark.parametrize("lines", [1, 10])
def test_escape_sequences_reach_neither_the_error_nor_its_file(project: Path, lines: int) -> None:
    error = failed(f"release: {CONTROL}\n" * lines)
    files = [file.read_text() for file in project.glob(".releases/failures/*")]
    for text in (str(error), error.reason, *files):
        assert ESCAPED in text
        assert text.replace("\n", "").isprintable()


def test_escape_sequences_in_a_commands_output_are_escaped() -> None:
    assert ESCAPED in str(CommandError("app1", "release list", 1, CONTROL))


def test_escape_sequences_in_progress_lines_are_escaped(capsys: pytest.CaptureFixture[str]) -> None:
    """Notes of a build, and the output of migrations and checks."""
    for say in (to_screen, print_line, View([]).say, Steps(1).note):
        say(CONTROL)
        assert capsys.readouterr().out.endswith(f"{ESCAPED}\n")
