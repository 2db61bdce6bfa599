"""Shows and applies a change of hosts.

Bulkhead does not edit the inventory, and a converge sets up every host in it. So removing a listed host takes
two runs. The first takes it out of the cluster. The second converges, after the operator has deleted or
rebuilt the host. Every run plans from what the hosts report, so it can be repeated.
"""

import shlex
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass
from functools import partial

from bulkhead.cluster import ledger
from bulkhead.cluster.connections import Connections
from bulkhead.cluster.history import JOINED, RETIRED
from bulkhead.cluster.lock import Actions
from bulkhead.cluster.programs import Probe
from bulkhead.config import applications
from bulkhead.config.problem import listed
from bulkhead.config.tiers import TIERS
from bulkhead.errors import FATAL, CancelledError, Error, FailedError, SettingsError
from bulkhead.node.waiting import poll_until
from bulkhead.operations.commands.hosts import leftovers, marks, release
from bulkhead.operations.commands.hosts.plan import Plan, build_plan, memberships_of, plan_tier_removal
from bulkhead.operations.releases import checkout
from bulkhead.operations.skeleton import playbooks, rolling
from bulkhead.operations.skeleton.membership import ADD, REMOVE, Membership, Peers
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.skeleton.service import STATUS, Report, Service
from bulkhead.operations.skeleton.survey import JOINING_FILE, State, Survey, take, without
from bulkhead.operations.tiers.catalog import services_of
from bulkhead.status import outside
from bulkhead.terminal import screen

# Disabled first, so that a reboot in between starts nothing. One pattern at a time keeps their order.
STOP = """\
set -ef
for pattern in {patterns}; do
    units=$(systemctl list-units --all --state=loaded --plain --no-legend -- "$pattern" | cut -d ' ' -f 1)
    [ -n "$units" ] || continue
    for unit in $units; do
        [ "$(systemctl is-enabled -- "$unit" 2>&1)" != enabled ] || systemctl disable --quiet -- "$unit"
    done
    systemctl stop -- $units
    systemctl reset-failed -- $units 2>/dev/null || true
done"""
STOP_SECONDS = 900.0
ERASE, ERASE_SECONDS = Probe("erase"), 3600.0
COMMAND_SECONDS = 60.0
VERIFY_SECONDS = 60.0


@dataclass(frozen=True)
class Step:
    host: str
    title: str
    run: Callable[[Report], None]


def names_of(operand: str) -> list[str]:
    """The hosts of an operand such as `db4,db5`."""
    if names := list(dict.fromkeys(filter(None, (name.strip() for name in operand.split(","))))):
        return names
    raise SettingsError("The command needs a host name.", hint="Separate several with commas: db4,db5")


def tiers_in(option: str | None) -> list[str]:
    """The groups of an option such as `--tier databases,brokers`."""
    tiers = [] if option is None else list(dict.fromkeys(name.strip() for name in option.split(",")))
    if unknown := [name for name in tiers if name not in TIERS]:
        raise SettingsError(
            f"--tier: there is no tier {unknown[0]!r}.", hint=f"The tiers are: {', '.join(TIERS)}."
        )
    return tiers


def operate(
    operation: Operation, connections: Connections, names: Sequence[str], tiers: Sequence[str] = ()
) -> None:
    """`operation.kind` is the command: ADD, REPLACE or REMOVE. `tiers`: REMOVE the hosts from these only."""
    if operation.kind != REMOVE or tiers:
        for name in names:
            operation.inventory.host(name)
    with operation.locked(connections, exempt=names) as actions:
        project = checkout.current(operation.inventory, connections)
        survey = take(operation.inventory, connections, names)
        plan = plan_tier_removal(names, tiers, survey) if tiers else build_plan(operation.kind, names, survey)
        change = Change(operation, connections, actions, survey, plan)
        steps = change.steps()
        operation.say(f"{operation.name} in {operation.inventory.environment_name}:")
        for step in steps:
            operation.say(f"  {step.host + ': ' if step.host else ''}{step.title}")
        for note in change.notes():
            operation.say(note)
        is_destructive = bool(plan.retire or plan.forget)
        if not operation.confirm("Continue?", answer=",".join(names) if is_destructive else "yes"):
            return
        details = {"host": ",".join(names), **({"tier": ",".join(tiers)} if tiers else {})}
        with operation.record(**details) as record, project.applied(operation.name, operation.say):
            _run(operation, steps, record)
    for line in change.result(names):
        operation.say(line)


def vacate(operation: Operation, peers: Peers, name: str, record: ledger.Record) -> None:
    """Takes a host out of service before a rebuild that keeps its data, and so its memberships."""
    survey = take(peers.inventory, peers.connections, [])
    if survey.machines[name].state is not State.ESTABLISHED:
        return
    services = [service for service in _in_service(survey, peers, name) if len(service.hosts) > 1]
    for service in services:
        service.require_spare(name)
    rolling.take_out(name, services, Report(name, operation.say, record))


def _in_service(survey: Survey, peers: Peers, name: str, only: Collection[str] = ()) -> list[Service]:
    """The tiers in which the host may have clients. An interrupted run took it out of the others."""
    groups = [tier.group for tier in memberships_of(survey) if name in tier.hosts and tier.serves(name)]
    services = services_of(peers.inventory, peers.connections, peers.actions)
    return [service for service in services if service.group in groups and service.group in (only or groups)]


def _run(operation: Operation, steps: Sequence[Step], record: ledger.Record) -> None:
    progress = screen.Steps(len(steps))
    again = f"To continue, run: {operation.command}"
    for number, step in enumerate(steps, 1):
        progress.step(step.title, host=step.host)
        record("step", host=step.host, step=number, steps=len(steps))
        position = f"at step {number} of {len(steps)}"
        position += f", so {step.host} may be out of service." if step.host else "."
        try:
            step.run(Report(step.host, partial(progress.note, host=step.host), record))
        except KeyboardInterrupt, CancelledError:
            raise CancelledError(f"Stopped (Ctrl-C) {position}", hint=again) from None
        except FATAL:
            raise
        except Error as error:  # including a refusal, whose exit code would imply that nothing was changed
            hints = [error.hint] if operation.command in error.hint else [error.hint, again]
            raise FailedError(
                f"{error.message}\n  Stopped {position}", hint="\n  ".join(filter(None, hints))
            ) from None


class Change:
    """The steps of a plan."""

    def __init__(
        self, operation: Operation, connections: Connections, actions: Actions, survey: Survey, plan: Plan
    ) -> None:
        self._operation, self._connections, self._actions = operation, connections, actions
        self._survey, self._plan = survey, plan
        self._inventory = survey.inventory
        self._memberships = memberships_of(survey)
        self._deliveries = list(release.deliveries(survey, connections, plan.join))
        self._marks = list(marks.inherited(survey, connections, plan.join))
        # Only addresses that respond now have to respond afterwards.
        is_balancer_leaving = not plan.tiers or "load_balancers" in plan.tiers
        self._closing = [
            address
            for address in self._inventory.own_addresses
            if is_balancer_leaving and address.owner in plan.retire
        ]
        self._public = [
            address
            for address in self._inventory.public
            if address not in self._closing and not outside.check_address(self._inventory, address).problem
        ]

    def steps(self) -> list[Step]:
        """Raises an Error if a tier cannot spare a host, or if the inventory is invalid."""
        plan = self._plan
        steps = [self._forget_step(name) for name in plan.forget]
        for index, name in enumerate(plan.retire):
            steps += self._retire_steps(name, earlier=plan.retire[:index])
        if plan.converge:
            playbooks.check()
            steps += self._converge_steps()
        steps.append(Step("", "verify the result", self._finish))
        title = "erase its keys, passwords, databases, cache and uploads"
        return steps + [Step(name, title, self._erase) for name in plan.retire if not plan.tiers]

    def notes(self) -> list[str]:
        notes = []
        for name in self._plan.retire:
            peers = self._peers(self._plan.forget)
            for service in _in_service(self._survey, peers, name, self._plan.tiers):
                notes += service.check([name])
        notes += [
            f"Remove {address.address} ({address.owner}) from DNS first, unless its health URL is checked."
            for address in self._closing
        ]
        if self._plan.skipped:
            notes.append(f"Skipped as unreachable or fenced: {listed(self._plan.skipped)}.")
        if self._plan.converge:
            notes += [f"Downtime: {reason}." for tier in self._memberships if (reason := tier.downtime())]
        return list(dict.fromkeys(notes))

    def result(self, names: Sequence[str]) -> list[str]:
        plan, command = self._plan, self._operation.command
        is_removal = self._operation.kind == REMOVE and not plan.tiers
        if plan.tiers and not plan.converge:
            return [
                f"Out of {listed(plan.tiers)}: {listed(plan.retire)}. One step remains.",
                f"  Delete {listed(plan.retire)} from {listed(plan.tiers)} in the inventory, then run again: "
                f"{command}",
                f"  To undo this instead: bulkhead host.add {','.join(plan.retire)}",
            ]
        if not plan.converge:
            gone = listed(name for name in names if name in (*plan.forget, *plan.retire))
            todo = f"Delete {gone} from the inventory" if is_removal else f"Reinstall or recreate {gone}"
            silence = f"bulkhead silence {','.join(names)} --for 2h --reason {self._operation.kind}"
            return [
                f"Out of the cluster: {gone}. One step remains.",
                f"  {todo}, then run again: {command}",
                f"  To undo this instead: bulkhead host.add {','.join(plan.retire or plan.forget)}",
                *([f"  To mute its alerts: {silence}"] if self._survey.names("monitors") else []),
            ]
        lines = [f"Removed: {listed(names)}."] if is_removal else []
        lines += [f"Removed from {listed(plan.tiers)}: {listed(names)}."] if plan.tiers else []
        lines += [f"In service: {listed(plan.join)}."] if plan.join else []
        lines += dict.fromkeys(
            line for name in plan.join for tier in self._tiers_of(name) for line in tier.after_join(name)
        )
        lines += [f"{mark.host} has inherited {mark.title} from its peers." for mark in self._marks]
        if any(delivery.release is None for delivery in self._deliveries):
            lines.append("No release is live yet. Deploy one: bulkhead deploy")
        if plan.skipped:
            lines.append(f"When {listed(plan.skipped)} is back, update its allow-lists: bulkhead converge")
        rebuilt = [name for name in names if name in self._survey.addresses and name in plan.join]
        if self._operation.kind != ADD and (old := names if is_removal else rebuilt):
            lines += leftovers.lines(self._survey, old)
        return lines

    # --- leaving ---

    def _tiers_of(self, name: str) -> list[Membership]:
        return [tier for tier in self._affecting(name) if name in tier.hosts]

    def _affecting(self, name: str) -> list[Membership]:
        """All tiers, unless the host leaves only some."""
        only = self._plan.tiers if name in self._plan.retire else ()
        return [tier for tier in self._memberships if not only or tier.group in only]

    def _memberships_of(self, name: str) -> list[Membership]:
        """A host that joins keeps the memberships whose data it has."""
        stays = name in self._plan.join
        return [
            tier
            for tier in self._affecting(name)
            if name in tier.members() and (not stays or tier.has_lost_data(name))
        ]

    def _peers(self, gone: Collection[str]) -> Peers:
        inventory = without(self._inventory, [*gone, *self._survey.in_state(State.NEW)])
        return Peers(inventory, self._connections, self._actions)

    def _forget_step(self, name: str) -> Step:
        def forget(report: Report) -> None:
            for tier in self._memberships_of(name):
                tier.remove(self._peers(self._plan.forget), name)
            if name not in self._survey.retired:
                report.record(RETIRED, host=name, **self._description(name))

        systems = [tier.system for tier in self._memberships_of(name)]
        title = f"remove the old member from {listed(systems)}" if systems else "record that it is gone"
        return Step(name, title, forget)

    def _description(self, name: str) -> dict[str, list[str]]:
        return {"groups": groups} if (groups := [tier.group for tier in self._tiers_of(name)]) else {}

    def _retire_steps(self, name: str, earlier: Sequence[str]) -> list[Step]:
        host, tiers = self._inventory.host(name), self._tiers_of(name)
        gone = [*self._plan.forget, *earlier]
        services = _in_service(self._survey, self._peers(gone), name, self._plan.tiers)

        def leave(report: Report) -> None:
            for service in services:
                service.require_spare(name)
            rolling.take_out(name, services, report)

        def stop(report: Report) -> None:
            patterns = dict.fromkeys(
                pattern
                for tier in tiers
                for pattern in (tier.own_units() if self._plan.tiers else tier.units())
            )
            self._actions.run(host, STOP.format(patterns=shlex.join(patterns)), timeout_seconds=STOP_SECONDS)
            for tier in self._memberships_of(name):
                report(f"leaving {tier.system}")
                tier.remove(self._peers([*gone, name]), name)
            for command in filter(None, (tier.forget_command for tier in tiers)):
                self._actions.run(host, command, timeout_seconds=STOP_SECONDS)
            report.record(rolling.RETURNED, host=name)  # otherwise the next `patch` would put it back
            if self._plan.tiers:
                self._work(
                    name, shlex.join(["rm", "-f", *(file for tier in tiers for file in tier.release_files)])
                )
                return
            expires = leftovers.certificate_expiry(self._survey, name)
            report.record(RETIRED, host=name, stopped=True, expires=expires, **self._description(name))

        systems = [tier.system for tier in self._memberships_of(name)]
        scope = f" as {listed(tier.tier.title for tier in tiers)}" if self._plan.tiers else ""
        removal = f", leave {listed(systems)}, and delete their local data" if systems else ""
        steps = (
            [Step(name, f"leave service as {listed(_titles(tiers, services))}", leave)] if services else []
        )
        return [*steps, Step(name, f"stop and disable its services{scope}{removal}", stop)]

    def _erase(self, report: Report) -> None:
        """Last, once the other hosts have shown that they serve without this one."""
        name, inventory = report.host, self._inventory
        names = [*inventory.application_names, *applications.names(inventory.variables, removed=True)]
        ERASE.run(self._actions, inventory.host(name), *names, seconds=ERASE_SECONDS)
        report.record(RETIRED, host=name, stopped=True, erased=True, **self._description(name))

    # --- joining ---

    def _converge_steps(self) -> list[Step]:
        plan, survey = self._plan, self._survey
        reachable = [name for name in survey.machines if name not in plan.skipped]

        def announce(_report: Report) -> None:
            # Otherwise a new standby could become the primary before the load balancers know it, and a new
            # load balancer would see no VRRP peer and take every address.
            self._play("load_balancers", "--limit", ",".join(survey.established("load_balancers")))

        def converge_all(_report: Report) -> None:
            for name in set(plan.join).intersection(survey.in_state(State.NEW)):
                self._work(name, f"touch {JOINING_FILE}")
            limit = ("--limit", ",".join(reachable)) if plan.skipped else ()
            self._play("site", "--skip-tags", "preflight", *limit)

        steps = [Step("", "add the new addresses to the load balancers", announce)] if plan.announce else []
        steps += [
            Step(mark.host, f"inherit {mark.title} from its peers", partial(self._inherit, mark))
            for mark in self._marks
        ]
        steps.append(Step("", "converge all hosts, which updates their allow-lists", converge_all))
        peers = Peers(without(self._inventory, plan.skipped), self._connections, self._actions)
        services = services_of(peers.inventory, peers.connections, peers.actions)
        for delivery in self._deliveries:
            steps += [
                Step(name, f"install release {delivery.release.id}", partial(self._install, peers, delivery))
                for name in delivery.hosts
                if delivery.release
            ]
        for name in plan.join:
            title = f"enter service as {listed(tier.tier.title for tier in self._tiers_of(name))}"
            steps.append(Step(name, title, partial(self._enter, peers, services)))
        balancers = set(survey.names("load_balancers"))
        has_vips = bool(self._inventory.virtual_addresses)
        if has_vips and balancers.intersection(plan.join) and balancers.isdisjoint(plan.skipped):
            service = next(service for service in services if service.group == "load_balancers")
            steps.append(
                Step("", "move the VIPs to their owners", lambda report: report(service.finish(report)))
            )
        return steps

    def _play(self, playbook: str, *arguments: str) -> None:
        playbooks.play(self._operation, self._connections, playbook, arguments)

    def _work(self, name: str, command: str) -> None:
        command = f"mkdir -p /var/lib/bulkhead && {command}"
        self._actions.run(self._inventory.host(name), command, timeout_seconds=COMMAND_SECONDS)

    def _inherit(self, mark: marks.Mark, _report: Report) -> None:
        """Before the converge, so that the host's services never run without the mark."""
        command = f"install -D --mode=644 /dev/stdin {mark.path}"
        host = self._inventory.host(mark.host)
        self._actions.run(host, command, input=mark.content + "\n", timeout_seconds=COMMAND_SECONDS)

    def _install(self, peers: Peers, delivery: release.Delivery, report: Report) -> None:
        assert delivery.release is not None
        release.install(
            peers,
            delivery.release,
            report.host,
            peers.inventory.for_application(delivery.inventory.application_name),
        )

    def _enter(self, peers: Peers, services: Sequence[Service], report: Report) -> None:
        name = report.host
        for tier in self._tiers_of(name):
            tier.join(peers, name)
        # Lifts any drain of an earlier host of this name.
        report.claims["load_balancers"] = ["cloud"]
        for own in (
            delivery.inventory for delivery in self._deliveries if delivery.release and name in delivery.hosts
        ):
            pools = (own.footprint.pool(pool) for pool in own.application["pools"])
            report.claims.setdefault("app_servers", []).extend(pools)
            if (name, "workers", own.suffix) not in {
                (mark.host, mark.group, mark.suffix) for mark in self._marks
            }:
                report.claims[f"workers{own.suffix}"] = ["workers"]
        rolling.return_to_service(name, services, report)

    def _finish(self, report: Report) -> None:
        """Runs last, because `host.replace` treats a host without the joining file as the old one."""
        self._verify()
        for name in self._plan.join:
            self._work(name, f"rm -f {JOINING_FILE}")
            report.record(JOINED, host=name)

    def _verify(self) -> None:
        def problems() -> list[str]:
            responses = {vip.name: outside.check_address(self._inventory, vip) for vip in self._public}
            return [f"{name}: {response.problem}" for name, response in responses.items() if response.problem]

        if failures := poll_until(
            problems, lambda failed: not failed, seconds=VERIFY_SECONDS, poll_seconds=1
        ):
            raise FailedError(f"The site no longer responds. {'; '.join(failures)}", hint=STATUS)


def _titles(tiers: Sequence[Membership], services: Sequence[Service]) -> list[str]:
    titles = {tier.group: tier.tier.title for tier in tiers}
    return list(dict.fromkeys(titles[service.group] for service in services))
