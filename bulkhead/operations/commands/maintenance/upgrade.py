"""The action of `patch`, `db.patch` and `lb.patch`: upgrades a host with the checks of all its tiers."""

from collections.abc import Callable, Sequence

from bulkhead.operations.skeleton import machine
from bulkhead.operations.skeleton.facade import Remote
from bulkhead.operations.skeleton.machine import UPDATE, UPGRADE_SECONDS
from bulkhead.operations.skeleton.rolling import Action, services_for
from bulkhead.operations.skeleton.service import Report, Service


def upgrade_action(
    machines: Remote,
    services: Sequence[Service],
    activate: Callable[[str, Report], None] | None = None,
    *,
    fetch: str = UPDATE,
    event: str = "patched",
) -> Action:
    """`fetch` runs while the host still serves. `activate` starts the new code; by default, a reboot."""

    def prepare(host: str) -> None:
        machine.run_apt(host, machines, fetch)
        for service in services_for(host, services):
            service.before_upgrade(host)

    def run(host: str, report: Report) -> None:
        report("upgrading packages")
        machine.upgrade(host, machines)
        for service in services_for(host, services):
            service.after_upgrade(host)
        if activate is None:
            report("rebooting")
            machine.reboot(host, machines)
        else:
            activate(host, report)
        if not machine.clean_up(host, machines):  # no reason to leave the host out of service
            report(f"old kernels or downloaded packages were not removed: see {machine.LOG}")

    def repair(host: str) -> None:
        machines.work(host, machine.REPAIR, 2 * UPGRADE_SECONDS)

    return Action("patch", event, run, prepare=prepare, repair=repair)
