"""Removes old releases from the hosts and the controller's store, and old timelines. Keeps every release that
is current or previous on any host."""

from collections.abc import Callable, Collection, Mapping
from pathlib import Path

from bulkhead.cluster import ledger
from bulkhead.operations.commands.deploy.plan import DEPLOY, ROLLBACK, DeployPlan
from bulkhead.operations.releases.old_files import newest_only
from bulkhead.operations.releases.store.local import prune
from bulkhead.terminal.text import plural

TIMELINES = "timelines"


def spared(plan: DeployPlan) -> list[str]:
    """Returns the releases that are current or previous on any host, before or after the run."""
    releases = {plan.target.id, *plan.before.values()}
    for node in plan.nodes.values():
        releases |= {node.current, node.previous}
    return sorted(release for release in releases if release)


def report(outputs: Mapping[str, str], say: Callable[[str], None]) -> None:
    """Shows what the hosts have removed, or could not, from the output of `release finish`."""
    for host, output in outputs.items():
        for line in output.splitlines():
            if line.startswith(("removed ", "could not remove ")):
                say(f"{host}: {line}")


def local_store(store: Path, spare: Collection[str], keep: int, say: Callable[[str], None]) -> None:
    """Prunes the controller's store, which keeps as many releases and timelines as a host keeps releases. A
    failure is only reported."""
    try:
        expired = prune(store, {*spare, *needed_by_other_environments(store)}, keep)
        timelines = newest_only(store / TIMELINES, "*.svg", keep)
    except OSError as error:
        say(f"Could not remove old releases from {store}: {error}")
        return
    removed = [f"releases {', '.join(expired)}"] if expired else []
    removed += [plural(len(timelines), "old timeline")] if timelines else []
    if removed:
        say(f"Removed from {store}: {' and '.join(removed)}")


def needed_by_other_environments(store: Path) -> set[str]:
    """Returns the releases that other environments in this store need: the target of each one's last deploy
    or rollback, and the releases that it replaced."""
    last: dict[str, set[str]] = {}
    for entry in ledger.written_in(store):
        if entry["event"] == "began" and entry["operation"] in (DEPLOY, ROLLBACK):
            releases = {entry.get("release"), *entry.get("before", {}).values()}
            last[entry["environment"]] = {release for release in releases if release}
    return set().union(*last.values())
