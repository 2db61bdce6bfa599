"""What an operator does in a scenario: edit the inventory, create and destroy machines, run commands."""

from __future__ import annotations

import itertools
import json
import os
import shlex
import shutil
import signal
import subprocess
import time
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any

import pytest
import yaml

from bulkhead.config.places import project
from bulkhead.node.waiting import poll_until
from tests.scenario import wait_until

COMMAND_SECONDS = 2400
RECOVERY_SECONDS = 300
STATE = Path(os.environ["BULKHEAD_STATE"])
INVENTORY = STATE / "environment"  # a copy of the scenario's, which the tests edit
LOG = STATE / f"log/{STATE.name}.log"
_crashes: list[tuple[str, ...]] = []  # the commands that have killed hosts


def run(*command: str, exit_code: int = 0) -> str:
    """Returns the output, which also goes to the log as it arrives."""
    if command[:2] in (("podman", "kill"), ("podman", "rm"), ("podman", "pause")):
        _crashes.append(command)
    with LOG.open("a+") as log:
        print(f"\n{time.strftime('%T', time.gmtime())} $ {shlex.join(command)}", file=log, flush=True)
        start = log.tell()
        process = subprocess.run(
            command,
            cwd=project(),
            env={**os.environ, "PYTHONUNBUFFERED": "1"},
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            timeout=COMMAND_SECONDS,
            check=False,
        )
        log.seek(start)
        output = log.read()
    assert process.returncode == exit_code, f"`{shlex.join(command)}` exited {process.returncode}:\n{output}"
    return output


def bulkhead(*arguments: str, exit_code: int = 0) -> str:
    return run("bulkhead", *arguments, exit_code=exit_code)


def killed(*arguments: str, when: Callable[[], object], poll_seconds: float = 1) -> None:
    """Kills the command and its children, and waits until its lock has expired."""
    with LOG.open("a") as log:
        command = ["bulkhead", *arguments]
        with subprocess.Popen(
            command, cwd=project(), stdout=log, stderr=log, start_new_session=True
        ) as process:
            try:
                step = "the step at which to kill the command"
                wait_until(
                    lambda: process.poll() is not None or when(),
                    COMMAND_SECONDS,
                    step,
                    poll_seconds=poll_seconds,
                )
                assert process.returncode is None, f"it exited before {step}: see {LOG}"
            finally:
                if process.returncode is None:
                    os.killpg(process.pid, signal.SIGKILL)
    wait_until(lambda: not status()["operation"], RECOVERY_SECONDS, "the lock is free", poll_seconds=3)


def on(host: str, command: str) -> str:
    ssh = ("ssh", "-F", str(STATE / "ssh_config"), "-o", "ControlPath=none", host)
    return run(*ssh, f"sudo sh -c {shlex.quote(command)}").strip()


def findings() -> set[tuple[str, str]]:
    return {(finding["code"], finding["subject"]) for finding in status()["findings"]}


def status() -> dict[str, Any]:
    command = ["bulkhead", "status", "--json"]
    report: dict[str, Any] = json.loads(subprocess.run(command, capture_output=True, check=False).stdout)
    return report


def active_alerts(monitor: str) -> set[str]:
    """The pending and firing alerts, except the heartbeat and the trace of a host that has returned."""
    query = f"curl -s --cert node.crt --key node.key --cacert ca.crt https://{monitor}:9090/api/v1/alerts"
    alerts = json.loads(on(monitor, f"cd /etc/bulkhead/pki && {query}"))["data"]["alerts"]
    return {alert["labels"]["alertname"] for alert in alerts} - {"Heartbeat", "HostRecentlyDown"}


def dead_letters() -> list[dict[str, Any]]:
    return list(json.loads(subprocess.check_output(["bulkhead", "dead-letters", "--json"]))["letters"])


def healthy_status(*expected_codes: str) -> dict[str, Any]:
    """After a crash, it discards the dead letters of the tasks that happened to be running."""

    def is_healthy(report: dict[str, Any]) -> bool:
        if _crashes and "queue_dead_letters" in {finding["code"] for finding in report["findings"]}:
            ids = [letter["id"] for letter in dead_letters() if letter["reason"] == "interrupted"]
            if ids:
                bulkhead("dead-letters.discard", "--id", ",".join(ids), "--yes")
        return all(finding["code"] in expected_codes for finding in report["findings"])

    report = poll_until(status, is_healthy, seconds=RECOVERY_SECONDS, poll_seconds=3)
    assert is_healthy(report), json.dumps(report["findings"], indent=2)
    return report


def take_backup() -> None:
    def is_idle() -> bool:
        repositories = status()["backups"]
        return bool(repositories) and not any(repository["running"] for repository in repositories)

    wait_until(is_idle, RECOVERY_SECONDS, "no backup is running", poll_seconds=2)
    bulkhead("db.backup", "--yes")


def container(host: str) -> str:
    return f"bulkhead-{STATE.name}-{host}"


def destroy(*hosts: str) -> None:
    """Destroys the hosts. A new host of the same name has an empty disk and another SSH key."""
    run("podman", "rm", "--force", "--time=0", *map(container, hosts))
    for host in hosts:
        for file in (host, f"{host}.pub"):
            (STATE / "nodes" / file).unlink()


def create_machines() -> None:
    """Creates the missing machines of the inventory, and trusts their keys."""
    run("ansible-playbook", "lab/create.yml")


def use_editable_inventory(monkeypatch: pytest.MonkeyPatch) -> None:
    own = os.environ["BULKHEAD_INVENTORY_OWN"]
    if not INVENTORY.exists():
        shutil.copytree(own, INVENTORY)
    monkeypatch.setenv("ANSIBLE_INVENTORY", os.environ["ANSIBLE_INVENTORY"].replace(own, str(INVENTORY)))


def add_to_inventory(host: str, address: str, groups: Iterable[str], **variables: Any) -> None:
    def add(children: dict[str, Any]) -> None:
        for group in groups:
            children.setdefault(group, {"hosts": {}})["hosts"][host] = {"ansible_host": address, **variables}

    _edit(add)


def delete_from_group(host: str, group: str) -> None:
    _edit(lambda children: children[group]["hosts"].pop(host))


def delete_from_inventory(*hosts: str) -> None:
    def delete(children: dict[str, Any]) -> None:
        for group, host in itertools.product(children.values(), hosts):
            group["hosts"].pop(host, None)

    _edit(delete)


def _edit(change: Callable[[dict[str, Any]], None]) -> None:
    file = INVENTORY / "hosts.yml"
    data = yaml.safe_load(file.read_text())
    change(data["all"]["children"])
    file.write_text(yaml.safe_dump(data, sort_keys=False))
