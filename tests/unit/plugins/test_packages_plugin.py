"""bulkhead_packages: when it calls apt, and with which arguments."""

import importlib.util
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from ansible.errors import AnsibleActionFail
from ansible.plugins.action import ActionBase

FILE = Path(__file__).resolve().parents[3] / "plugins/action/bulkhead_packages.py"
spec = importlib.util.spec_from_file_location("bulkhead_packages", FILE)
assert spec is not None
assert spec.loader is not None
plugin = importlib.util.module_from_spec(spec)
spec.loader.exec_module(plugin)


@pytest.fixture
def run(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Any:
    """Runs the plugin on a host where dpkg prints these lines. Returns its result and apt's arguments."""
    monkeypatch.setattr(plugin.constants, "DEFAULT_LOCAL_TMP", str(tmp_path))

    def go(
        dpkg_lines: list[str],
        fails: int = 0,
        host: str = "lb1",
        check_mode: bool = False,
        has_index: bool = True,
        **arguments: Any,
    ) -> tuple[Any, list[Any]]:
        given: list[dict[str, Any]] = []

        def execute(_: Any, module: str, module_args: dict[str, Any], **__: Any) -> dict[str, Any]:
            assert module == "ansible.builtin.apt"
            given.append(module_args)
            return {"failed": True, "msg": "no such package"} if len(given) <= fails else {"changed": True}

        def shell(_: Any, command: str) -> dict[str, Any]:
            assert not (check_mode and "apt-get install" in command)
            lines = ["Packages"] * has_index if "indextargets" in command else dpkg_lines
            return {"rc": 0, "stdout_lines": lines}

        monkeypatch.setattr(ActionBase, "run", lambda *_: {})
        monkeypatch.setattr(ActionBase, "_execute_module", execute)
        monkeypatch.setattr(ActionBase, "_low_level_execute_command", shell)
        action = plugin.ActionModule.__new__(plugin.ActionModule)
        action._task = SimpleNamespace(args=arguments, delegate_to=None, check_mode=check_mode)
        return action.run(task_vars={"inventory_hostname": host}), given

    return go


def test_apt_is_skipped_when_everything_is_installed(run: Any) -> None:
    result, given = run(["installed haproxy", "installed python3"], name=["haproxy", "python3"])
    assert result == {"changed": False}
    assert given == []


@pytest.mark.parametrize(
    "dpkg_lines",
    [[], ["installed python3"], ["config-files haproxy", "installed python3"], ["half-installed haproxy"]],
    ids=["unknown", "one lacks", "removed, settings left", "interrupted"],
)
def test_apt_runs_when_a_package_is_missing(run: Any, dpkg_lines: list[str]) -> None:
    result, given = run(dpkg_lines, name=["haproxy", "python3"])
    assert result == {"changed": True}
    [arguments] = given
    assert arguments["name"] == ["haproxy", "python3"]
    assert arguments["update_cache"] is True


def test_installed_packages_are_cached_per_host_until_an_install(run: Any) -> None:
    run(["installed haproxy", "installed openssl"], name="haproxy")
    assert run([], name="openssl") == ({"changed": False}, [])
    assert run([], host="lb2", name="openssl")[0] == {"changed": True}
    assert run([], name="keepalived")[0] == {"changed": True}
    assert run([], name="openssl")[0] == {"changed": True}


def test_index_is_refreshed_after_a_failed_install(run: Any) -> None:
    result, given = run([], fails=1, name="haproxy")
    assert [call["cache_valid_time"] for call in given] == [86_400, 0]
    assert result == {"changed": True}


def test_failure_with_a_fresh_index_is_final(run: Any) -> None:
    result, given = run([], fails=2, name="haproxy")
    assert len(given) == 2
    assert result["failed"]


@pytest.mark.parametrize(("dpkg_lines", "has_index"), [([], True), (["installed python3-apt"], False)])
def test_dry_run_on_a_fresh_host_lists_packages_without_apt(
    run: Any, dpkg_lines: list[str], has_index: bool
) -> None:
    result, given = run(dpkg_lines, check_mode=True, has_index=has_index, name="haproxy")
    assert (result["changed"], given) == (True, [])
    assert "haproxy" in result["diff"]["prepared"]


def test_dry_run_asks_apt_where_it_can(run: Any) -> None:
    assert run(["installed python3-apt"], fails=2, check_mode=True, name="haprxy", policy_rc_d=101)[0][
        "failed"
    ]


@pytest.mark.parametrize("name", [None, [], [7]])
def test_names_must_be_strings(run: Any, name: Any) -> None:
    with pytest.raises(AnsibleActionFail, match="package name"):
        run([], name=name)
