"""Rules for the source tree: one place for each thing, no secrets, nothing specific to one machine."""

import re
import subprocess
from pathlib import Path

import yaml

from bulkhead.config.tiers import TIERS

ROOT = Path(__file__).resolve().parents[2]
PAGES = [
    page
    for directory in (".", "docs", "adr", "bench/results", "examples/*")
    for page in ROOT.glob(f"{directory}/*.md")
]


def tracked() -> list[Path]:
    """The files that git tracks, or would track if they were added now."""
    listed = subprocess.run(
        ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"],
        cwd=ROOT,
        capture_output=True,
        text=True,
        check=True,
    ).stdout
    return [ROOT / name for name in listed.split("\0") if name and (ROOT / name).is_file()]


def texts() -> list[tuple[Path, str]]:
    files = []
    for path in tracked():
        try:
            files.append((path, path.read_text()))
        except UnicodeDecodeError:
            continue
    return files


def test_no_binary_files_except_the_screenshot() -> None:
    assert set(tracked()) - {path for path, _ in texts()} == {ROOT / "docs/dashboard.png"}


def test_no_private_key_is_committed() -> None:
    marker = re.compile(r"^-----BEGIN [A-Z ]*PRIVATE KEY-----", re.MULTILINE)
    assert not [path for path, text in texts() if marker.search(text)]


def test_secrets_and_state_are_ignored_by_git() -> None:
    kept = {str(path.relative_to(ROOT)) for path in tracked()}
    assert not [name for name in kept if name.startswith((".lab/", ".molecule/", ".venv/", ".releases/"))]


def test_site_has_only_commented_imports() -> None:
    path = ROOT / "playbooks/site.yml"
    for play in yaml.safe_load(path.read_text()):
        assert "ansible.builtin.import_playbook" in play
        assert (path.parent / play["ansible.builtin.import_playbook"]).is_file()
    blocks = path.read_text().split("\n\n")[1:]
    assert all(block.lstrip().startswith("#") for block in blocks)


def test_playbooks_have_no_group_vars_of_their_own() -> None:
    # They would override every inventory's.
    assert not (ROOT / "playbooks/group_vars").exists()


def test_roles_and_templates_name_no_group() -> None:
    pattern = re.compile(rf"groups(\[['\"]|\.)({'|'.join(TIERS)})")
    offenders = [
        path
        for path, text in texts()
        if path.is_relative_to(ROOT / "roles") or path.is_relative_to(ROOT / "templates")
        if pattern.search(text)
    ]
    assert not offenders


def test_documented_make_targets_exist() -> None:
    targets = set(re.findall(r"^([a-z-]+):", (ROOT / "Makefile").read_text(), re.MULTILINE))
    for path in PAGES:
        for target in re.findall(r"`make ([a-z-]+)", path.read_text()):
            assert target in targets, f"{path.name} mentions `make {target}`"


def test_ci_calls_existing_make_targets() -> None:
    targets = set(re.findall(r"^([a-z-]+):", (ROOT / "Makefile").read_text(), re.MULTILINE))
    jobs = yaml.safe_load((ROOT / ".github/workflows/ci.yml").read_text())["jobs"].values()
    commands = [step.get("run", "") for job in jobs for step in job["steps"]]
    called = {command.split()[1] for command in commands if command.startswith("make ")}
    assert {"check", "test", "prove"} <= called <= targets


def test_every_scenario_is_documented() -> None:
    scenarios = {path.parent.name for path in ROOT.glob("molecule/*/molecule.yml")}
    assert scenarios <= set(re.findall(r"`(\w+)`", (ROOT / "CONTRIBUTING.md").read_text()))


def test_relative_links_resolve() -> None:
    for path in PAGES:
        for link in re.findall(r"\]\((?!https?:)([^)#]+)", path.read_text()):
            assert (path.parent / link).exists(), f"{path.relative_to(ROOT)} links to {link}"


def test_role_reference_is_current() -> None:
    result = subprocess.run(
        ["scripts/role-reference", "--check"], cwd=ROOT, capture_output=True, text=True, check=False
    )
    assert result.returncode == 0, result.stderr


def test_strategy_is_set_only_in_ansible_cfg() -> None:
    settings = (ROOT / "ansible.cfg").read_text()
    assert re.search(r"^strategy = mitogen_linear$", settings, re.MULTILINE)
    assert "strategy: " not in "".join(
        text for path, text in texts() if path.is_relative_to(ROOT / "playbooks")
    )


def test_no_template_takes_its_order_from_a_set() -> None:
    # These filters return a different order on each run, so a file written from them changes on each run.
    pattern = re.compile(r"\| *(union|intersect|difference|symmetric_difference)\(")
    offenders = [path for path, text in texts() if path.suffix == ".j2" if pattern.search(text)]
    assert not offenders
