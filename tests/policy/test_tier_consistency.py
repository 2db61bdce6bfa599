"""The tier records agree with the playbooks, the shared inventory and the docs."""

import re
import subprocess
import sys
from collections import defaultdict

import yaml

from bulkhead.config.places import FILES
from bulkhead.config.tiers import CONVERGE_ORDER, TIERS
from bulkhead.preflight.plays import plays_of

GROUP_VARS = FILES / "inventories/shared/group_vars"


def test_site_converges_the_tiers_in_the_order_of_their_steps() -> None:
    site = yaml.safe_load((FILES / "playbooks/site.yml").read_text())
    imported = [play["ansible.builtin.import_playbook"] for play in site]
    expected = list(dict.fromkeys(f"{tier.playbook}.yml" for tier in CONVERGE_ORDER))
    assert [playbook for playbook in imported if playbook in expected] == expected
    assert len({tier.step for tier in TIERS.values()}) == len(TIERS)


def test_the_playbook_of_a_tier_has_a_play_for_its_group() -> None:
    for group, tier in TIERS.items():
        plays = plays_of(FILES / f"playbooks/{tier.playbook}.yml", FILES)
        assert any(group in play.pattern.split(":") for play in plays), group


def test_every_group_of_the_playbooks_and_group_vars_has_a_record() -> None:
    plays = plays_of(FILES / "playbooks/site.yml", FILES)
    groups = {group for play in plays for group in play.pattern.split(":")}
    groups |= {directory.name for directory in GROUP_VARS.iterdir()}
    assert groups - {"all", "localhost", "!localhost"} == TIERS.keys()


def test_old_logins_are_revoked_on_every_tier_with_a_login() -> None:
    (play,) = plays_of(FILES / "playbooks/old_logins.yml", FILES)
    conditions = " ".join(task["when"] for task in play.definition["tasks"][-1]["block"])
    revoked = set(re.findall(r"(?:groups\[|group=')(\w+?)(?:_group\]|')", conditions))
    assert revoked == {group for group, tier in TIERS.items() if tier.login}


def test_tiers_that_share_a_host_do_not_override_each_others_variables() -> None:
    """Of two groups, Ansible takes the value of the later one in the alphabet."""
    values = defaultdict(dict)
    for file in GROUP_VARS.glob("*/*.yml"):
        if file.parent.name != "all":
            for name, value in yaml.safe_load(file.read_text()).items():
                values[name][file.parent.name] = str(value)
    conflicts = {name: max(by_group) for name, by_group in values.items() if len({*by_group.values()}) > 1}
    assert conflicts == {}


def test_table_of_ports_is_current() -> None:
    command = [sys.executable, "scripts/tier_reference.py", "--check"]
    result = subprocess.run(command, cwd=FILES, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stderr


def test_packages_are_installed_ahead_only_if_a_role_of_the_tier_needs_them() -> None:
    (play,) = plays_of(FILES / "playbooks/packages.yml", FILES)
    version = yaml.safe_load((FILES / "roles/postgres/vars/main.yml").read_text())["__postgres_version"]
    for group, packages in play.definition["vars"]["__packages_by_tier"].items():
        plays = plays_of(FILES / f"playbooks/{TIERS[group].playbook}.yml", FILES)
        roles = {role for play in plays for role in play.roles}
        files = [file for role in roles for file in FILES.glob(f"roles/{role}/tasks/install.yml")]
        arguments = [
            task.get("bulkhead_packages") for file in files for task in yaml.safe_load(file.read_text())
        ]
        needed = re.findall(r"[\w+-]+", str(arguments).replace("{{ __postgres_version }}", str(version)))
        assert set(packages["names"]) <= set(needed), group
