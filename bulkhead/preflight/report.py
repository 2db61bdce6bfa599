"""Checks an inventory without a playbook run. Import and use it inside `ansible_runtime.running()`."""

from pathlib import Path

from ansible.constants import COLOR_ERROR, COLOR_WARN
from ansible.utils.display import Display

from bulkhead.config.sources.ansible_inventory import AnsibleInventory
from bulkhead.config.sources.inventory_files import own_files
from bulkhead.preflight.evaluation import Evaluation


def report(inventory: AnsibleInventory, playbook: Path) -> int:
    """Prints the warnings and problems, and returns the number of problems."""
    files = own_files(Path(source).resolve() for source in inventory.sources)
    with inventory.unlocked():
        evaluation = Evaluation(playbook, inventory.groups, inventory.hostvars, inventory.templar())
        problems, warnings = evaluation.problems(files), evaluation.warnings(files)
    for warning in warnings:
        Display().display(f"WARNING: {warning}", color=COLOR_WARN)
    for problem in problems:
        Display().display(f"- {problem}", color=COLOR_ERROR)
    return len(problems)
