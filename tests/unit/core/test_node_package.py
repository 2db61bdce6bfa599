"""bulkhead/node as hosts get it: its imports, its launchers and its probes."""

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

from bulkhead.cluster import archive
from bulkhead.node import launch, versions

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


def test_launcher_changes_only_with_the_modules_it_loads(monkeypatch: pytest.MonkeyPatch) -> None:
    names = ["haproxy-block", "haproxy-old-workers"]
    before = [plugin.launcher(name) for name in names]
    changed = {**archive.files(), "bulkhead/node/files.py": "# haproxy-old-workers does not import this\n"}
    monkeypatch.setattr(archive, "files", lambda: changed)
    after = [plugin.launcher(name) for name in names]
    assert after[0] != before[0]
    assert after[1] == before[1]


def test_launcher_covers_lazy_imports() -> None:
    assert "bulkhead/node/release/switch.py" in plugin.loaded("bulkhead.node.release.commands")


def test_only_the_launcher_notifies_handlers() -> None:
    entries = plugin.node_programs({"haproxy-marks": "Restart haproxy", "haproxy-block": []})
    notify = {entry["path"]: entry["notify"] for entry in entries if entry.get("notify")}
    assert notify == {f"{versions.LAUNCHERS}/haproxy-marks": "Restart haproxy"}


def test_an_unknown_program_is_refused() -> None:
    with pytest.raises(plugin.AnsibleFilterError, match=r"has no program haproxy-mark$"):
        plugin.node_programs(["haproxy-mark"])


def test_the_package_needs_nothing_else_of_bulkhead() -> None:
    for file in NODE.rglob("*.py"):
        for node in ast.walk(ast.parse(file.read_text())):
            names = [node.module or ""] if isinstance(node, ast.ImportFrom) else []
            names += [alias.name for alias in node.names] if isinstance(node, ast.Import) else []
            # The digest of a launcher reads imports in this form.
            is_from = isinstance(node, ast.ImportFrom)
            wrong = [
                name
                for name in names
                if name.startswith("bulkhead") and not (is_from and f"{name}.".startswith("bulkhead.node."))
            ]
            assert not wrong, f"{file}: write `from bulkhead.node.MODULE import NAME`, not {wrong}"
            assert not (isinstance(node, ast.ImportFrom) and node.level), f"{file}: relative import"


def test_hung_part_hides_nothing_of_the_other_applications() -> None:
    part = "def own(s): return __import__('threading').Event().wait() if s['hangs'] else s['secrets']['key']"
    request = json.dumps({"secrets": {"key": "value"}, "modules": {"own": "__main__"}})
    hung, quick = ({"parts": ["own"], "hangs": hangs} for hangs in (True, False))
    settings = {**hung, "limit_seconds": 1, "applications_at_once": 1, "additional": [hung, quick]}
    command = [sys.executable, "-c", f"{part}\n{archive.MAIN}", "node", json.dumps(settings)]
    report = json.loads(subprocess.check_output(command, input=request, text=True, timeout=60))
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


def test_every_probe_that_the_controller_names_has_a_main() -> None:
    sources = "".join(file.read_text() for file in (ROOT / "bulkhead").rglob("*.py"))
    for name in set(re.findall(r'\bProbe\("(\w+)"', sources)):
        assert re.search(r"(?m)^def main\(\w+: [^=]*\) -> None", (NODE / f"probes/{name}.py").read_text()), (
            name
        )


def test_probes_and_installer_agree_on_the_link() -> None:
    assert str(versions.INSTALLED) == launch.INSTALLED
