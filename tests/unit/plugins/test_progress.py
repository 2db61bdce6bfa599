"""The playbook progress that `converge` and `make up` show."""

import os
import re
import subprocess
from pathlib import Path

import pytest
import yaml

from bulkhead.config.places import FILES

pytestmark = pytest.mark.real_programs


def run(tmp_path, plays):
    (tmp_path / "play.yml").write_text(yaml.safe_dump(plays))
    return subprocess.run(
        ["ansible-playbook", str(tmp_path / "play.yml"), "--inventory", "lb1,lb2"],
        cwd=FILES,
        env={**os.environ, "ANSIBLE_STDOUT_CALLBACK": "bulkhead_progress", "ANSIBLE_STRATEGY": "linear"},
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )


def test_only_plays_with_work_have_a_heading(tmp_path: Path) -> None:
    work = {"bulkhead_warning": {"lines": []}}  # an action that needs no connection
    play = {"hosts": "lb1,lb2", "gather_facts": False, "tasks": [work]}
    plays = [
        {**play, "name": "Controller", "hosts": "localhost"},
        {**play, "name": "Load balancers", "serial": 1},
        {**play, "name": "Without hosts", "hosts": "filers"},
        {**play, "name": "Skipped", "tasks": [{"block": [work], "when": "false"}, {**work, "loop": []}]},
        {**play, "name": "Bookkeeping", "tasks": [{"ansible.builtin.set_fact": {"size": 1}}]},
        {**play, "name": "Conditional", "tasks": [{**work, "when": "inventory_hostname == 'lb2'"}]},
    ]
    result = run(tmp_path, plays)
    assert result.returncode == 0
    lines = re.findall(r"^ +\d+:\d\d  (.*)$", result.stdout, re.MULTILINE)
    assert lines == [
        "Controller",
        "Load balancers: lb1",
        "Load balancers: lb2",
        "Conditional",
        "0 changed on 2 hosts",
    ]


@pytest.mark.parametrize("loop", [{}, {"loop": [1]}])
def test_failure_shows_standard_error(tmp_path, loop):
    task = {"ansible.builtin.shell": "expr 6 '*' 7 >&2; false", **loop}
    play = {"hosts": "lb1", "connection": "local", "become": False, "gather_facts": False, "tasks": [task]}
    assert "42" in run(tmp_path, [play]).stdout.splitlines()


def test_secret_is_masked_but_names_and_numbers_are_not(tmp_path):
    secrets = "{{ ['1', 'hunter2hunter2'] | map('register_secret') | list }}"
    spec = {"settings": {"type": "dict", "no_log": True}}
    tasks = [
        {"ansible.builtin.set_fact": {"secrets": secrets, "settings": {"host": "db.example.org"}}},
        {"ansible.builtin.validate_argument_spec": {"argument_spec": spec}},
        {"ansible.builtin.fail": {"msg": "db.example.org refused {{ secrets[1] }}"}},
    ]
    output = run(
        tmp_path, [{"hosts": "lb1", "connection": "local", "gather_facts": False, "tasks": tasks}]
    ).stdout
    assert "FAILED on lb1" in output
    assert "db.example.org refused $REDACTED$" in output
