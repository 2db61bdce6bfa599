"""How the strategy reaches a host: Mitogen itself, with programs for ssh and sudo that run what they get."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from bulkhead.config.places import FILES

pytestmark = pytest.mark.real_programs
PROGRAMS = {
    "ssh": """#!/bin/bash
echo ssh >> "$CALLS"
echo "$@" > "$CALLS.ssh"
while [[ $1 = -* ]]; do shift 2; done
shift
exec sh -c "$*"
""",
    "sudo": """#!/bin/bash
echo sudo >> "$CALLS"
[ -z "$REFUSAL" ] || { echo "$REFUSAL" >&2; exit 1; }
while [ "$1" != -- ]; do shift; done
shift
BECOME=yes exec "$@"
""",
    "python": f"""#!/bin/bash
echo python >> "$CALLS"
exec {sys.executable} "$@"
""",
}


def play(
    directory: Path, variables: str = "", refusal: str = "", then: str = "debug: {var: said.stdout}"
) -> tuple[str, list[str]]:
    """Returns the output of ansible-playbook, and the programs that were called."""
    for name, text in PROGRAMS.items():
        (directory / name).write_text(text)
        (directory / name).chmod(0o755)
    (directory / "inventory.yml").write_text(
        "all: {hosts: {node: {}}, vars: {ansible_user: operator, ansible_become: true, "
        f"ansible_python_interpreter: {directory}/python, ansible_become_exe: {directory}/sudo, "
        f"ansible_ssh_executable: {directory}/ssh{variables}}}}}"
    )
    (directory / "play.yml").write_text(
        "- hosts: node\n  gather_facts: false\n  tasks:\n"
        "    - ansible.builtin.command: sh -c 'echo become=$BECOME'\n      register: said\n"
        f"    - ansible.builtin.{then}\n"
    )
    calls = directory / "calls"
    calls.write_text("")
    result = subprocess.run(
        ["ansible-playbook", "--inventory", directory / "inventory.yml", directory / "play.yml"],
        cwd=directory,
        env={
            **os.environ,
            "ANSIBLE_CONFIG": str(FILES / "ansible.cfg"),
            "ANSIBLE_STRATEGY": "mitogen_linear",
            "CALLS": str(calls),
            "REFUSAL": refusal,
            "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
        },
        capture_output=True,
        text=True,
        check=False,
    )
    return result.stdout + result.stderr, calls.read_text().split()


def test_a_host_has_one_python_which_ssh_starts_through_sudo(tmp_path: Path) -> None:
    output, calls = play(tmp_path)
    assert "become=yes" in output, output
    assert calls == ["ssh", "sudo", "python"]


@pytest.mark.parametrize("variables", [", ansible_become_pass: secret", ", ansible_become_flags: -H"])
def test_sudo_with_a_password_uses_the_default_stack(tmp_path: Path, variables: str) -> None:
    output, calls = play(tmp_path, variables)
    assert "become=yes" in output, output
    assert calls == ["ssh", "python", "sudo", "python"]


@pytest.mark.parametrize(("user", "is_passed"), [("ann", True), ("null", False)])
def test_null_user_is_left_to_the_ssh_configuration(tmp_path: Path, user: str, is_passed: bool) -> None:
    (tmp_path / "group_vars").mkdir()
    (tmp_path / "group_vars/all.yml").write_text(f"ansible_user: {user}")
    output, _ = play(tmp_path)
    assert "become=yes" in output, output
    options = (tmp_path / "calls.ssh").read_text().partition(" node ")[0].split()
    assert ("-l" in options) == is_passed


def test_a_connection_is_reset(tmp_path: Path) -> None:
    """As after a reboot."""
    output, calls = play(tmp_path, then="wait_for_connection: {timeout: 20}")
    assert "ok=2" in output, output
    assert calls == ["ssh", "sudo", "python"] * 2


def test_sudo_error_is_reported(tmp_path: Path) -> None:
    output, _ = play(tmp_path, refusal="sudo: a password is required")
    assert "sudo: a password is required" in output, output


def module(directory: Path, name: str, text: str) -> None:
    (directory / "library").mkdir()
    file = directory / "library" / f"{name}.py"
    file.write_text(f"from ansible.module_utils.basic import AnsibleModule\n{text}")
    file.chmod(0o644)


def test_final_output_of_a_slow_command_is_kept(tmp_path: Path) -> None:
    """The command exits while the module waits for the CPU, just after its one-second wait has timed out.

    To force this order, the command exits only once the module waits for it.
    """
    waited_for = tmp_path / "waited-for"
    command = f"until test -e {waited_for}; do sleep 0.01; done; printf heard"
    module(
        tmp_path,
        "late",
        "import os, selectors\n"
        "select, looks = selectors.PollSelector.select, []\n"
        "def late(self, timeout=None):\n"
        "    looks.append(timeout)\n"
        "    if len(looks) > 1:\n"
        "        return select(self, timeout)\n"
        f"    open({str(waited_for)!r}, 'w').close()\n"
        "    os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOWAIT)\n"
        "    return []\n"
        "selectors.PollSelector.select = late\n"
        "module = AnsibleModule({})\n"
        f"module.exit_json(msg=module.run_command(['sh', '-c', {command!r}])[1])\n",
    )
    output, _ = play(
        tmp_path, then="debug: {}\n    - late:\n      register: late\n    - debug: {var: late.msg}"
    )
    assert "late.msg: heard" in output, output


def test_a_module_that_asks_for_facts_gets_them(tmp_path: Path) -> None:
    """The package of all facts is loaded late; an older module takes its two functions from there."""
    module(
        tmp_path,
        "system",
        "from ansible.module_utils.facts import ansible_facts\n"
        "module = AnsibleModule({})\n"
        "module.exit_json(msg=ansible_facts(module, ['platform'])['system'])\n",
    )
    output, _ = play(
        tmp_path,
        then="setup: {gather_subset: [platform]}\n    - system:\n      register: late\n"
        "    - debug: {var: late.msg}",
    )
    assert "late.msg: Linux" in output, output


def on_two_hosts(directory: Path, tasks: str) -> str:
    """Returns the output of ansible-playbook. The variable `greeting` uses `name`, and the filter `pid` gives
    the process that renders it.
    """
    (directory / "filter_plugins").mkdir()
    (directory / "filter_plugins" / "process.py").write_text(
        "import os\n"
        "class FilterModule:\n    def filters(self):\n        return {'pid': lambda _: os.getpid()}\n"
    )
    (directory / "group_vars").mkdir()
    (directory / "group_vars" / "all.yml").write_text("greeting: 'hello {{ name }}'\n")
    (directory / "play.yml").write_text(f"- hosts: all\n  gather_facts: false\n  tasks:\n{tasks}")
    result = subprocess.run(
        ["ansible-playbook", "--inventory", "one,two", "--connection", "local", directory / "play.yml"],
        cwd=directory,
        env={
            **os.environ,
            "ANSIBLE_CONFIG": str(FILES / "ansible.cfg"),
            "ANSIBLE_STRATEGY": "mitogen_linear",
            "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
        },
        capture_output=True,
        text=True,
        check=False,
    )
    return result.stdout + result.stderr


def test_controller_only_tasks_do_not_fork(tmp_path: Path) -> None:
    output = on_two_hosts(
        tmp_path,
        "    - set_fact: {first: '{{ 1 | pid }}'}\n"
        "    - command: /bin/false\n      when: 1 | pid != first\n"
        "    - command: /bin/false\n      loop: \"{{ [] if 1 | pid == first else ['another process'] }}\"\n"
        "    - assert: {that: 1 | pid == first}\n"
        "    - command: test {{ 1 | pid }} != {{ first }}\n"
        "    - command: test {{ item }} = 2\n      loop: [1, 2]\n      when: item == 2\n",
    )
    assert output.count("ok=4 ") == 2, output
    assert output.count("skipped=2 ") == 2, output
    assert output.count("failed=0 ") == 2, output


def test_a_failed_condition_is_reported_as_ansible_does(tmp_path: Path) -> None:
    output = on_two_hosts(tmp_path, "    - command: /bin/true\n      when: nowhere\n")
    assert "'nowhere' is undefined" in output, output
    assert output.count("failed=1 ") == 2, output


def test_hosts_and_tasks_share_templates_but_no_values(tmp_path: Path) -> None:
    output = on_two_hosts(
        tmp_path,
        "    - set_fact: {name: '{{ inventory_hostname }}'}\n"
        "    - assert: {that: greeting == 'hello ' ~ inventory_hostname}\n"
        "    - set_fact: {name: nobody}\n"
        "    - assert: {that: greeting == 'hello nobody'}\n"
        "    - assert: {that: hostvars.two.greeting == 'hello nobody'}\n"
        "    - command: test '{{ greeting }}' = 'hello nobody'\n",
    )
    assert output.count("ok=6 ") == 2, output


def test_known_packages_need_no_process_and_no_command(tmp_path: Path) -> None:
    output = on_two_hosts(
        tmp_path,
        "    - set_fact: {first: '{{ 1 | pid }}'}\n"
        "    - bulkhead_packages: {name: dpkg}\n      failed_when: 1 | pid == first\n"
        "    - bulkhead_packages: {name: bash}\n      failed_when: 1 | pid != first\n",
    )
    assert output.count("ok=3 ") == 2, output
