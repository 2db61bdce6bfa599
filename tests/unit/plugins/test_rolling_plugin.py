"""Role release's handlers in real runs of Ansible, with a script in place of the release program."""

import os
import subprocess
import sys

import pytest
import yaml

from bulkhead.config.places import FILES

pytestmark = pytest.mark.real_programs

PROGRAM = "/usr/local/lib/bulkhead/release{{ release_suffix }}"
HOSTS = ["app1", "app2", "app3"]


@pytest.mark.parametrize("strategy", ["mitogen_linear", "linear"])
@pytest.mark.parametrize(
    ("failing", "expected"),
    [
        ("", [f"{host} {action}" for action in ("restart", "reload") for host in HOSTS]),
        ("app1 restart", ["app1 restart"]),
        ("app2 reload", [*(f"{host} restart" for host in HOSTS), "app1 reload", "app2 reload"]),
    ],
)
def test_no_host_follows_a_failed_one(tmp_path, strategy, failing, expected):
    for host in HOSTS:
        script = f'#!/bin/sh\necho {host} $1 >>{tmp_path}/log\ntest "{host} $1" != "{failing}"\n'
        (tmp_path / host).write_text(script)
        (tmp_path / host).chmod(0o755)
    handlers = (FILES / "roles/release/handlers/main.yml").read_text()
    change = {"command": "true", "notify": ["Restart the sockets", "application settings changed"]}
    play = {
        "hosts": "all",
        "vars": {"ansible_python_interpreter": sys.executable},
        "tasks": [change],
        "handlers": yaml.safe_load(handlers.replace(PROGRAM, f"{tmp_path}/{{{{ inventory_hostname }}}}")),
    }
    (tmp_path / "play.yml").write_text(yaml.safe_dump([play]))

    result = subprocess.run(
        ["ansible-playbook", f"--inventory={','.join(HOSTS)}", "--connection=local", "play.yml"],
        cwd=tmp_path,
        env=os.environ | {"ANSIBLE_CONFIG": str(FILES / "ansible.cfg"), "ANSIBLE_STRATEGY": strategy},
        stdin=subprocess.DEVNULL,
        check=False,
        timeout=300,
    )

    assert (tmp_path / "log").read_text().splitlines() == expected
    assert result.returncode == (2 if failing else 0)
