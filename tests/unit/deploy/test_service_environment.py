"""Writing and reading the application's environment file, including multi-line values."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from bulkhead.node.application import service_environment
from bulkhead.node.application.service_environment import fits, load, quoted, read

KEY = "-----BEGIN PRIVATE KEY-----\nMC4CAQAwBQYDK2VwBCIEIA\n-----END PRIVATE KEY-----\n"
VALUES = {
    "PEM_KEY": KEY,
    "JSON": '{\n\t"path": "C:\\\\new",\r\n  "cost": "$5 `now`"\n}',
    "TRAPS": '\\"\\\n#not a comment\nNAME="value"\n',
    "EMPTY": "",
    "PASSWORD": "pässwort \u00a0 'quoted' 100% !",
}


def written(path: Path, values: dict[str, str]) -> Path:
    file = path / "environment"
    lines = "".join(f"{name}={quoted(value)}\n" for name, value in values.items())
    file.write_text(f"# Managed\n\n{lines}", encoding="utf-8", newline="")
    return file


def test_values_round_trip(tmp_path: Path) -> None:
    assert read(written(tmp_path, VALUES)) == VALUES


def test_a_shell_reads_the_same(tmp_path: Path) -> None:
    file = written(tmp_path, VALUES)
    show = "import json, os, sys; print(json.dumps({name: os.environ[name] for name in sys.argv[1:]}))"
    output = subprocess.run(
        ["sh", "-ac", '. "$0"; exec "$@"', str(file), sys.executable, "-c", show, *VALUES],
        capture_output=True,
        check=True,
    ).stdout
    assert json.loads(output) == VALUES


def test_parse_error_names_the_line_without_its_content(tmp_path: Path) -> None:
    file = written(tmp_path, {"KEY": "1\n2"})
    file.write_text(file.read_text() + "PASSWORD=hunter2\n")
    with pytest.raises(ValueError, match="line 5: not of the form") as refused:
        read(file)
    assert "hunter2" not in str(refused.value)


@pytest.mark.parametrize(
    ("name", "value", "right"),
    [
        ("PEM", KEY, True),
        ("PORT", 5432, True),
        ("lower_case", "yes", True),
        ("WITH-HYPHEN", "yes", False),
        ("DEBUG", False, False),
        ("LIST", ["a"], False),
        ("NOTHING", None, False),
        ("NUL", "a\0b", False),
        ("HUGE", "x" * 131_072, False),
    ],
)
def test_only_valid_environment_variables_are_accepted(name: str, value: object, right: bool) -> None:
    assert fits(name, value) is right


def test_reload_updates_values_and_removes_old_names(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "environ", {"PATH": "/bin"})
    monkeypatch.setattr(service_environment, "_loaded", set())
    load(written(tmp_path, {"KEPT": "1", "GONE": "secret"}))
    load(written(tmp_path, {"KEPT": "2\n"}))
    assert os.environ == {"PATH": "/bin", "KEPT": "2\n"}
