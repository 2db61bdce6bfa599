"""bulkhead_service: when it calls the module."""

import runpy
from types import SimpleNamespace

import pytest
from ansible.plugins.action import ActionBase

from bulkhead.config.places import FILES

ActionModule = runpy.run_path(str(FILES / "plugins/action/bulkhead_service.py"))["ActionModule"]
RUNNING = {"LoadState": "loaded", "ActiveState": "active", "UnitFileState": "enabled"}
WANTED = {"name": "etcd.service", "state": "started", "enabled": True, "daemon_reload": False}


@pytest.mark.parametrize(
    ("unit", "arguments", "calls"),
    [
        (RUNNING, {}, False),
        (RUNNING | {"ActiveState": "failed"}, {}, True),
        (RUNNING | {"UnitFileState": "disabled"}, {}, True),
        (RUNNING | {"UnitFileState": "masked"}, {}, True),
        ({}, {}, True),
        (RUNNING, {"daemon_reload": True}, True),
        (RUNNING, {"state": "restarted"}, True),
        (RUNNING, {"masked": True}, True),
    ],
)
def test_the_module_runs_unless_systemd_shows_that_all_is_done(monkeypatch, unit, arguments, calls):
    lines = [f"{name}={value}" for name, value in unit.items()]
    monkeypatch.setattr(ActionBase, "run", lambda *_: {})
    monkeypatch.setattr(ActionBase, "_low_level_execute_command", lambda *_: {"stdout_lines": lines})
    monkeypatch.setattr(ActionBase, "_execute_module", lambda *_, **__: {"changed": True})
    action = ActionModule.__new__(ActionModule)
    action._task = SimpleNamespace(args=WANTED | arguments)
    assert action.run(task_vars={}) == {"changed": calls}
