"""`bulkhead cloud.plan`, `apply`, `replace`, `destroy` and `policies`."""

import json
import re
from collections.abc import Callable, Mapping, Sequence
from itertools import groupby
from pathlib import Path

from bulkhead.cluster.cloud_model import HostKey, Instance, Plan
from bulkhead.cluster.connections import Connections, cluster
from bulkhead.cluster.waiting import retry_until
from bulkhead.config.inventory import Host
from bulkhead.config.problem import listed
from bulkhead.errors import FailedError, HostError, RefusedError
from bulkhead.node.waiting import poll_until
from bulkhead.operations.commands.cloud.description import Described, described, near
from bulkhead.operations.commands.cloud.hosts_file import HOSTS, KNOWN_HOSTS, hosts_file, known_hosts
from bulkhead.operations.commands.hosts import run as hosts
from bulkhead.operations.skeleton.membership import REPLACE, Peers
from bulkhead.operations.skeleton.operation import Operation, print_line
from bulkhead.status.codes import Code
from bulkhead.status.facts import gather
from bulkhead.status.report import View
from bulkhead.status.view import view
lazy from bulkhead.cluster.aws import Aws

BOOT_SECONDS = 900
POLL_SECONDS = 5.0
HOST = "host"  # the kind of part that the inventory lists
SHOWN = 20  # the most parts of one kind that a plan lists


def policies() -> None:
    """Prints JSON."""
    environment = described()
    print_line(
        json.dumps(Aws(environment.name, environment.cloud, environment.backup_paths).policies(), indent=2)
    )


def plan() -> None:
    environment = described()
    provider = Aws(environment.name, environment.cloud, environment.backup_paths)
    print_line(f"{environment.name}: {provider.account()}")
    planned = provider.plan()
    show(planned, print_line)
    if planned.changes:
        print_line("Nothing was changed. To apply the plan: bulkhead cloud.apply")


def apply(*, remove: bool, yes: bool, dry_run: bool) -> None:
    environment = described()
    operation = Operation(environment.inventory, "cloud.apply", yes, dry_run)
    provider = Aws(environment.name, environment.cloud, environment.backup_paths)
    operation.say(f"{environment.name}: {provider.account()}")
    planned = provider.plan(remove=remove)
    show(planned, operation.say)
    if planned.changes:
        if any(change.verb == "create" for change in planned.changes):
            provider.require_permissions(planned.changes)
        if not operation.confirm(f"Apply these changes to {environment.name}?"):
            return
        with operation.record(changes=len(planned.changes)):
            provider.carry_out(planned.changes, operation.say)
    if not dry_run:
        write_inventory(environment, provider, operation.say)


def replace(
    host: str, *, unchecked: bool = False, without_lock: str | None = None, yes: bool, dry_run: bool
) -> None:
    environment = described()
    provider = Aws(environment.name, environment.cloud, environment.backup_paths)
    with cluster() as (inventory, connections):
        operation = Operation(inventory, f"cloud.replace {host}", yes, dry_run, kind="cloud.replace")
        operation.say(f"{environment.name}: {provider.account()}")
        planned = provider.replacement(host)
        _require_other_hosts(host, planned)
        show(planned, operation.say)
        provider.require_permissions(planned.changes)
        if not unchecked:
            provider.require_spare(host)
            _require_health(host, view(inventory, gather(inventory, connections)))
        if not operation.confirm(f"Terminate and recreate {host}? Its system disk is lost.", answer=host):
            return
        with (
            operation.locked(
                connections, without=without_lock, may_go_without=True, exempt=[host]
            ) as actions,
            operation.record(host=host) as record,
        ):
            if not unchecked and host in inventory.everyone:
                hosts.vacate(operation, Peers(inventory, connections, actions), host, record)
            provider.carry_out(planned.changes, operation.say)
    write_inventory(environment, provider, operation.say)
    # host.replace needs the lock, and so another database host.
    if unchecked or without_lock or [database.name for database in inventory.hosts("databases")] == [host]:
        operation.say(f"Then converge it: bulkhead converge --limit {host}")
        return
    with cluster() as (inventory, connections):  # the new instance has another address and key
        _wait_for_ssh(inventory.host(host), connections)
        hosts.operate(Operation(inventory, f"{REPLACE} {host}", True, kind=REPLACE), connections, [host])


def _wait_for_ssh(host: Host, connections: Connections) -> None:
    try:
        retry_until(lambda: connections.run(host, "true"), seconds=BOOT_SECONDS, poll_seconds=POLL_SECONDS)
    except HostError as error:
        raise FailedError(
            error.message, hint=f"When it responds, run: bulkhead {REPLACE} {host.name}"
        ) from None


def _require_other_hosts(host: str, planned: Plan) -> None:
    changed = {change.part.name for change in planned.changes if change.part.kind == HOST}
    if others := sorted(changed - {host}):
        raise RefusedError(
            f"{listed(others)} must exist before {host} can be replaced.", hint="Run `bulkhead cloud.apply`."
        )


def _require_health(host: str, status: View) -> None:
    """Refuses while another host has a problem, because the cluster may then be unable to spare this one."""
    others = [
        finding.what
        for finding in status.findings
        if finding.code not in (Code.backup_bucket_missing.name, Code.monitor_no_receiver.name)
        and not re.search(rf"\b{re.escape(host)}\b", finding.what)
    ]
    if others:
        raise RefusedError(
            f"{host} cannot be replaced while the cluster has another problem: {others[0]}.",
            hint="Run `bulkhead status` and fix that first, or skip the checks with --unchecked.",
        )


def destroy(*, yes: bool, dry_run: bool) -> None:
    environment = described()
    operation = Operation(environment.inventory, "cloud.destroy", yes, dry_run)
    provider = Aws(environment.name, environment.cloud, environment.backup_paths)
    operation.say(f"{environment.name}: {provider.account()}")
    planned = provider.removal()
    show(Plan(planned.changes), operation.say)
    if planned.changes and operation.confirm(
        f"Remove all of {environment.name}, with its running hosts?", answer=environment.name
    ):
        with operation.record(changes=len(planned.changes)):
            provider.carry_out(planned.changes, operation.say)
        # AWS reassigns the addresses.
        for file in (environment.directory / HOSTS, environment.directory / KNOWN_HOSTS):
            file.unlink(missing_ok=True)
        operation.say(
            f"Removed {near(environment.directory / HOSTS)} and {KNOWN_HOSTS}: AWS will reassign these "
            "addresses."
        )
    if planned.notes:
        operation.say("Data disks and buckets are kept, and still cost money. To delete them permanently:")
        for note in planned.notes:
            operation.say(f"  {note}")


def show(changes: Plan, say: Callable[[str], None]) -> None:
    """Prints the changes by kind; those without details share a line. Raises an error if the plan is
    blocked."""
    for (verb, kind), group in groupby(changes.changes, lambda change: (change.verb, change.part.kind)):
        parts = [(change.part.name, change.part.shown or ", ".join(change.settings)) for change in group]
        if not any(details for _, details in parts):
            say(f"  {verb:7}{kind:18}{listed(name for name, _ in parts)}")
            continue
        for name, details in parts[:SHOWN]:
            say(f"  {verb:7}{kind:18}{name:14} {details}".rstrip())
        if len(parts) > SHOWN:
            say(f"  {verb:7}{kind:18}and {len(parts) - SHOWN} more")
    for note in changes.notes:
        say(f"  note: {note}")
    if changes.obstacles:
        raise RefusedError("Resolve this first:\n  " + "\n  ".join(changes.obstacles))
    if not changes.changes:
        say("  Nothing to change.")


def write_inventory(here: Described, provider: Aws, say: Callable[[str], None]) -> None:
    """Waits until every host has published its SSH key, then writes hosts.yml and the known hosts."""
    keys = _keys(provider, provider.instances(), say)
    instances = provider.instances()  # now they have their public addresses
    if stopped := [instance.name for instance in instances if not instance.public_address]:
        raise FailedError(
            f"{listed(stopped)} {'is' if len(stopped) == 1 else 'are'} stopped.",
            hint="Start it in the EC2 console, then run `bulkhead cloud.apply` again.",
        )
    interface = next(
        keys[instance.name].interface for instance in instances if instance.group == "load_balancers"
    )
    known = here.directory / KNOWN_HOSTS
    for file, text in (
        (known, known_hosts(instances, keys)),
        (
            here.directory / HOSTS,
            hosts_file(here.name, near(known), here.cloud, provider.site(), instances, interface),
        ),
    ):
        _write(file, text, say)


def _keys(provider: Aws, instances: Sequence[Instance], say: Callable[[str], None]) -> Mapping[str, HostKey]:
    names = {instance.name for instance in instances}
    keys = provider.host_keys(instances)
    if names - keys.keys():
        say(f"Waiting for {len(names - keys.keys())} hosts to start and publish their SSH keys ...")
        keys = poll_until(
            lambda: provider.host_keys(instances),
            lambda published: names <= published.keys(),
            seconds=BOOT_SECONDS,
            poll_seconds=POLL_SECONDS,
        )
    if missing := sorted(names - keys.keys()):
        raise FailedError(
            f"{listed(missing)} did not publish an SSH key within {BOOT_SECONDS} s.",
            hint="Read the host's system log in the EC2 console. Then run `bulkhead cloud.apply` again, or "
            f"`bulkhead cloud.replace {missing[0]}`.",
        )
    return keys


def _write(file: Path, text: str, say: Callable[[str], None]) -> None:
    if file.is_file() and file.read_text() == text:
        return
    temporary = file.with_name(f".{file.name}.new")  # Ansible ignores hidden files
    temporary.write_text(text)
    temporary.replace(file)
    say(f"Wrote {near(file)}.")
