"""What an added application changes in the plays' inputs, and which tasks then run. No host is contacted."""

import json
import os
import shutil
import subprocess
from pathlib import Path
from typing import Any

import pytest
import yaml

from bulkhead.cluster import recording
from bulkhead.config.places import FILES
from bulkhead.projects import files

pytestmark = pytest.mark.real_programs

SITE = {"source": ".", "wsgi": "site.wsgi:application"}
WITH_QUEUE = {**SITE, "celery": "site:app", "queues": {"celery": {}}}
# A change of any of these restarts or reloads a service that is not the new application's.
SHARED = (
    *("pki_alternative_names", "postgres_max_connections", "postgres_memory_megabytes"),
    *("postgres_reserved_disk_megabytes", "rabbitmq_memory_megabytes", "rabbitmq_consumer_timeout_seconds"),
    *("garage_reserved_disk_megabytes", "base_disk_reserve_megabytes", "keepalived_connections"),
    *("gunicorn_pools", "celery_queues", "release_environment", "release_secret_environment"),
)
ENVIRONMENT = {
    "PATH": os.environ["PATH"],
    "LANG": "C.UTF-8",
    "PYTHONPATH": str(FILES),
    "ANSIBLE_CONFIG": str(FILES / "ansible.cfg"),
}


def run(project: Path, *command: str, **variables: str) -> None:
    environment = {**ENVIRONMENT, "BULKHEAD_PROJECT": str(project), **variables}
    process = subprocess.run(command, env=environment, input="", capture_output=True, text=True, check=False)
    assert process.returncode == 0, process.stdout + process.stderr


def play(project: Path, plays: list[dict[str, Any]], **extra: Any) -> None:
    (project / "play.yml").write_text(yaml.safe_dump(plays))
    local = {"ansible_connection": "local", "ansible_become": False}
    run(
        project,
        *("ansible-playbook", str(project / "play.yml"), "--extra-vars", json.dumps(local | extra)),
        ANSIBLE_INVENTORY=f"{FILES / 'inventories/shared'},{project / 'inventories/production'}",
        ANSIBLE_VAULT_PASSWORD_FILE=str(project / ".vault-password"),
        **{recording.VARIABLE: str(project)},
    )


def write_project(project: Path, megabytes: int, additional: dict[str, dict[str, Any]]) -> None:
    """Three hosts with the tiers of `bulkhead new --hosts`."""
    first = {"name": "shop", **WITH_QUEUE}
    hosts = {f"host{n}": {"ansible_host": f"192.0.2.{n}"} for n in (1, 2, 3)}
    groups = yaml.safe_load((FILES / "molecule/defaults/inventory/hosts.yml").read_text())["all"]["children"]
    variables = {
        "environment_name": "production",
        "node_memory_megabytes": megabytes,
        "public_names": ["shop.example"],
        "volumes": [],
        "application": first,
        "applications": {
            name: {"slot": slot, "public_names": [f"{name}.example"], "application": description}
            for slot, (name, description) in enumerate(additional.items(), 1)
        },
    }
    documents = {
        "hosts.yml": {"all": {"hosts": hosts, "children": groups}},
        "group_vars/all/all.yml": variables,
    }
    for name, document in documents.items():
        (file := project / "inventories/production" / name).parent.mkdir(parents=True, exist_ok=True)
        file.write_text(yaml.safe_dump(document))
    (project / ".vault-password").write_text("password")
    run(project, "bulkhead", "--env", "production", "secrets")


def evaluated(project: Path) -> tuple[dict[str, Any], dict[str, Any]]:
    """The values of SHARED by host, and the digests by play."""
    values = {name: f"{{{{ {name} }}}}" for name in SHARED}
    copy = {"content": values, "dest": f"{project}/{{{{ inventory_hostname }}}}.json"}
    preflight = {"import_playbook": str(FILES / "playbooks/preflight.yml")}
    play(project, [preflight, {"hosts": "host*", "gather_facts": False, "tasks": [{"copy": copy}]}])
    by_host = {file.stem: json.loads(file.read_text()) for file in project.glob("host?.json")}
    assert len(by_host) == 3
    return by_host, json.loads((project / recording.INPUTS).read_text())


@pytest.mark.parametrize(
    ("megabytes", "existing", "added"), [(3800, {}, SITE), (16000, {"blog": WITH_QUEUE}, WITH_QUEUE)]
)
def test_added_application_changes_nothing_that_restarts_a_service(
    tmp_path: Path, megabytes: int, existing: dict[str, Any], added: dict[str, Any]
) -> None:
    write_project(tmp_path, megabytes, existing)
    values, inputs = evaluated(tmp_path)
    write_project(tmp_path, megabytes, {**existing, "wiki": added})
    new_values, new_inputs = evaluated(tmp_path)
    assert new_values == values
    parts = {name: entry for name, entry in inputs.items() if "part_of" in entry}
    assert len(parts) == 5 * len(existing)
    assert all(all(entry["digests"].values()) for entry in parts.values())
    assert {name: new_inputs[name] for name in parts} == parts
    assert new_inputs["Journal upload"] == inputs["Journal upload"]
    assert recording.part("Workers", "wiki") in new_inputs


@pytest.mark.parametrize(("is_renewed", "ran"), [(False, ["wiki"]), (True, ["blog", "wiki"])])
def test_verified_application_is_skipped_and_others_are_recorded(
    tmp_path: Path, *, is_renewed: bool, ran: list[str]
) -> None:
    """The play Workers, with a stand-in for its roles."""
    write_project(tmp_path, 16000, {"blog": SITE, "wiki": SITE})
    (workers,) = yaml.safe_load((FILES / "playbooks/workers.yml").read_text())
    del workers["pre_tasks"]
    workers |= {"hosts": "host1:host2", "gather_facts": False, "roles": ["release"]}
    workers["tasks"][0]["vars"]["application_roles"] = ["release"]
    shutil.copytree(FILES / "playbooks/tasks", tmp_path / "tasks")
    check = {"bulkhead_check": {"succeeds": "test {{ application.name }}"}}
    change = {"name": "Change", "assert": {"that": True}, "changed_when": True, "notify": "Reload"}
    handlers = [{"name": name, "assert": {"that": True}} for name in ("Reload", "node certificate changed")]
    role = {"tasks/main.yml": yaml.safe_dump([check, change]), "handlers/main.yml": yaml.safe_dump(handlers)}
    files.write(tmp_path / "roles/release", role)
    skipped = {recording.part("Workers", "blog"): ["host1"]}
    play(tmp_path, [workers], converge_skipped=skipped, __base_application={}, __pki_renewed=is_renewed)

    for host, names in (("host1", ran), ("host2", ["blog", "wiki"])):
        records = recording.read(tmp_path, host)
        owners = {"Workers": "shop"} | {recording.part("Workers", name): name for name in names}
        assert records.keys() == owners.keys()
        for record, name in owners.items():
            assert [check.subject.split()[-1] for check in records[record] if check.expected] == [name]
            assert recording.Check(recording.CHANGED, "release : Change") in records[record]
            assert recording.END_OF_PLAY in records[record]
