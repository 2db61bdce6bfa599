"""bulkhead/node as hosts get it: installed as a package with launchers, or sent with a probe."""

from __future__ import annotations

import ast
import importlib.util
import json
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
import yaml

from bulkhead.node import probes

ROOT = Path(__file__).resolve().parents[3]
NODE = ROOT / "bulkhead/node"


def _plugin() -> Any:
    spec = importlib.util.spec_from_file_location("node_programs", ROOT / "plugins/filter/node_programs.py")
    assert spec is not None
    assert spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


plugin = _plugin()


def install(names: Any, host: Path) -> dict[str, dict[str, Any]]:
    entries = {entry["path"]: entry for entry in plugin.node_programs(names)}
    for path, entry in entries.items():
        target = host / path.removeprefix("/")
        if entry.get("directory"):
            target.mkdir(parents=True, exist_ok=True)
            continue
        text = entry["content"] if "content" in entry else Path(entry["source"]).read_text()
        target.write_text(text.replace(plugin.PROGRAMS, str(host) + plugin.PROGRAMS))
        target.chmod(int(entry["mode"], 8))
    return entries


def test_a_program_runs_with_nothing_but_the_installed_package(tmp_path: Path) -> None:
    install(["haproxy-marks"], tmp_path)
    program = f"{tmp_path}{plugin.PROGRAMS}/haproxy-marks"
    shown = subprocess.run([program, "--help"], capture_output=True, text=True, cwd="/", env={}, check=False)
    assert shown.returncode == 0, shown.stderr
    assert "return a server to service" in shown.stdout


def test_installed_modules_import_only_installed_ones() -> None:
    installed = {NODE / name for name in plugin.modules()}
    seen: set[str] = set()
    needed = {path for file in installed for _, path in probes.imported(file.read_text(), NODE, seen)}
    assert needed - installed == set()


def test_launcher_changes_only_with_the_modules_it_loads(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for file in NODE.rglob("*.py"):
        copy = tmp_path / file.relative_to(NODE)
        copy.parent.mkdir(exist_ok=True)
        copy.write_text(file.read_text())
    monkeypatch.setattr(plugin, "SOURCES", tmp_path)
    names = ["haproxy-block", "haproxy-old-workers"]
    before = [plugin.launcher(name) for name in names]
    with (tmp_path / "files.py").open("a") as file:  # haproxy-old-workers does not import this
        file.write("# changed\n")
    after = [plugin.launcher(name) for name in names]
    assert after[0] != before[0]
    assert after[1] == before[1]


def test_only_the_launcher_notifies_handlers(tmp_path: Path) -> None:
    entries = install({"haproxy-marks": "Restart haproxy", "haproxy-block": []}, tmp_path)
    notify = {path: entry["notify"] for path, entry in entries.items() if entry.get("notify")}
    assert notify == {f"{plugin.PROGRAMS}/haproxy-marks": "Restart haproxy"}


def test_an_unknown_program_is_refused() -> None:
    with pytest.raises(plugin.AnsibleFilterError, match=r"has no program haproxy-mark$"):
        plugin.node_programs(["haproxy-mark"])


def test_the_package_needs_nothing_else_of_bulkhead() -> None:
    for file in NODE.rglob("*.py"):
        for node in ast.walk(ast.parse(file.read_text())):
            names = [node.module or ""] if isinstance(node, ast.ImportFrom) else []
            names += [alias.name for alias in node.names] if isinstance(node, ast.Import) else []
            # The digest of a launcher and the sending of probes read imports in this form.
            wrong = [
                name
                for name in names
                if name.startswith("bulkhead") and not name.startswith("bulkhead.node.")
            ]
            assert not wrong, f"{file}: write `from bulkhead.node.MODULE import NAME`, not {wrong}"
            assert not (isinstance(node, ast.ImportFrom) and node.level), f"{file}: relative import"


def test_probe_includes_its_imports() -> None:
    result = subprocess.run(
        [sys.executable, "-I", "-S", "-"],
        input=probes.source("runtime_api"),
        capture_output=True,
        text=True,
        cwd="/",
    )
    assert (result.stdout, result.stderr) == ("[]\n", "")


def test_a_probe_of_several_programs_starts_on_a_bare_host() -> None:
    program = probes.with_secrets("node", {}, "busy", "logins")
    result = subprocess.run(
        [sys.executable, "-I", "-S", "-", '{"parts": []}'],
        input=program, capture_output=True, text=True, cwd="/",
    )  # fmt: skip
    assert json.loads(result.stdout) == {"parts": {}, "errors": {}, "late": {}}, result.stderr


def test_hung_part_hides_nothing_of_the_other_applications() -> None:
    part = "def own(s): return threading.Event().wait() if s['hangs'] else s['secrets']['key']\n"
    program = probes.with_secrets("node", {"key": "value"}).replace("\nmain({", f"\n{part}main({{")
    hung, quick = ({"parts": ["own"], "hangs": hangs} for hangs in (True, False))
    settings = {**hung, "limit_seconds": 1, "applications_at_once": 1, "additional": [hung, quick]}
    command = [sys.executable, "-IS", "-", json.dumps(settings)]
    report = json.loads(subprocess.check_output(command, input=program, text=True, cwd="/", timeout=60))
    assert [(own["parts"], own["late"]) for own in (report, *report["additional"])] == [
        ({}, {"own": 1}),
        ({}, {"own": 1}),
        ({"own": "value"}, {}),
    ]


def test_roles_name_programs_and_handlers_that_exist() -> None:
    """Ansible looks up a handler only when the file changes, so a wrong name goes unnoticed until then."""
    named = 0
    for file in (ROOT / "roles").glob("*/tasks/*.yml"):
        for text in re.findall(r"\{\{ ((?:(?!\{\{ ).)*?) \| node_programs", file.read_text(), re.DOTALL):
            programs = ast.literal_eval(text)
            entries = plugin.node_programs(programs)
            notified = {entry["notify"] for entry in entries if entry.get("notify")}
            if notified:
                handlers = yaml.safe_load((file.parents[1] / "handlers/main.yml").read_text())
                assert notified <= {handler["name"] for handler in handlers}, file
            named += len(programs)
    assert named


@pytest.mark.parametrize("name", sorted(file.stem for file in (probes.NODE / "probes").glob("[a-z]*.py")))
def test_a_probe_is_sent_with_every_module_that_it_imports(name: str) -> None:
    source = probes.source(name)
    imported = set(re.findall(r"from (bulkhead\.node[\w.]*) import", source))
    assert imported <= set(re.findall(r"_define\('([\w.]+)'", source))
