"""Every role has the same layout, and documents its inputs once."""

from pathlib import Path
from typing import Any

import pytest
import yaml

from bulkhead import FORMAT

ROOT = Path(__file__).resolve().parents[2]
ROLES = sorted(path for path in (ROOT / "roles").iterdir() if path.is_dir())


def load(path: Path) -> Any:
    return yaml.load(path.read_text(), Loader=yaml.CSafeLoader) or {}


@pytest.fixture(params=ROLES, ids=lambda path: path.name)
def role(request: pytest.FixtureRequest) -> Path:
    path: Path = request.param
    return path


def options(role: Path) -> dict[str, Any]:
    spec: dict[str, Any] = load(role / "meta/argument_specs.yml")["argument_specs"]["main"].get("options", {})
    return spec


def test_role_has_the_standard_layout(role: Path) -> None:
    for file in ("defaults/main.yml", "meta/main.yml", "meta/argument_specs.yml", "tasks/main.yml"):
        assert (role / file).is_file(), f"{role.name} has no {file}"


def test_main_tasks_file_only_imports(role: Path) -> None:
    for task in load(role / "tasks/main.yml"):
        assert "ansible.builtin.import_tasks" in task, (
            f"{role.name}: {task.get('name')} does work in main.yml"
        )


def test_defaults_and_specification_agree(role: Path) -> None:
    defaults = load(role / "defaults/main.yml")
    specified = options(role)
    with_default = {name: option["default"] for name, option in specified.items() if "default" in option}
    assert defaults == with_default


def test_an_input_has_a_default_or_is_required(role: Path) -> None:
    for name, option in options(role).items():
        assert ("default" in option) != bool(option.get("required")), (
            f"{role.name}: {name} needs a default or `required: true`, and not both"
        )


def test_inputs_carry_the_name_of_the_role(role: Path) -> None:
    for name in options(role):
        assert name.startswith(f"{role.name}_"), f"{role.name}: {name}"


def test_every_role_has_a_scenario_that_checks_idempotence(role: Path) -> None:
    shared = {
        **dict.fromkeys(("builder", "release", "gunicorn", "celery", "repository_ssh"), "cluster"),
        **dict.fromkeys(("etcd", "postgres", "rabbitmq", "keepalived", "firewall"), "cluster"),
        **dict.fromkeys(("pgbackrest", "fencing", "restore"), "backups"),
        **dict.fromkeys(("monitor", "exporters", "journal_upload", "volume_backups", "previews"), "defaults"),
        **dict.fromkeys(("dns_failover", "garage"), "dead_host"),
    }
    own = load(ROOT / "molecule" / shared.get(role.name, role.name) / "molecule.yml")
    scenario = load(ROOT / ".config/molecule/config.yml")["scenario"] | own["scenario"]
    assert "idempotence" in scenario["test_sequence"]


def test_templates_and_files_state_owner_and_mode(role: Path) -> None:
    modules = ("ansible.builtin.template", "ansible.builtin.copy", "ansible.builtin.file")
    for path in (role / "tasks").glob("*.yml"):
        for task in walk(load(path)):
            for module in modules:
                given = task.get(module)
                if given and given.get("state") not in ("absent", "link"):
                    assert {"owner", "mode"} <= given.keys(), f"{path.name}: {task['name']}"


def test_notified_handlers_exist() -> None:
    """Ansible looks up a handler only when the file changes, so a wrong name goes unnoticed until then."""
    known = set()
    for path in (ROOT / "roles").glob("*/handlers/main.yml"):
        for handler in load(path):
            listen = handler.get("listen", [])
            known |= {handler["name"], *([listen] if isinstance(listen, str) else listen)}
    named = set()
    for path in (ROOT / "roles").glob("*/tasks/*.yml"):
        for task in walk(load(path)):
            for entry in task.get("bulkhead_files", {}).get("files", []):
                notify = entry.get("notify", []) if isinstance(entry, dict) else []
                named |= {notify} if isinstance(notify, str) else set(notify)
    assert named
    assert named <= known


def test_waits_have_a_deadline() -> None:
    """`retries` limits the attempts, not their duration. It is only for repeating a change a few times."""
    files = [*ROOT.glob("roles/*/tasks/*.yml"), *ROOT.glob("roles/*/handlers/*.yml")]
    tasks = [task for path in files for task in walk(load(path))]
    plays = [play for path in ROOT.glob("playbooks/*.yml") for play in load(path)]
    sections = ("pre_tasks", "tasks", "post_tasks", "handlers")
    tasks += [task for play in plays for section in sections for task in walk(play.get(section, []))]
    repeated = {task["name"]: task.get("retries") for task in tasks if {"until", "retries"} & task.keys()}
    assert repeated == {
        "Add the new member to the cluster": 15,
        "Remove the old broker's replicas": 20,
        "Switch the broker to the new cookie": 5,
    }, "Wait with bulkhead_wait, which has a deadline."


def walk(tasks: list[dict[str, Any]]) -> list[dict[str, Any]]:
    flat = []
    for task in tasks:
        flat.append(task)
        for part in ("block", "rescue", "always"):
            flat += walk(task.get(part, []))
    return flat


def test_hosts_are_marked_with_the_format_of_their_data() -> None:
    variables = yaml.safe_load((ROOT / "roles/base/vars/main.yml").read_text())
    assert variables["__base_format"].startswith(f"{{{{ {FORMAT} if ")  # only with several applications
