"""Plans a change of hosts from the survey alone. Every refusal is here or in a membership."""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from bulkhead.cluster.ssh_settings import near, route_to
from bulkhead.config.problem import listed
from bulkhead.errors import Error, RefusedError, SettingsError, UntrustedHostError
from bulkhead.operations.skeleton.membership import ADD, REMOVE, REPLACE, Membership
from bulkhead.operations.skeleton.survey import State, Survey
from bulkhead.operations.tiers.catalog import MEMBERSHIPS


@dataclass(frozen=True)
class Plan:
    """The steps, in the order of these fields."""

    forget: tuple[str, ...] = ()  # the hosts are gone: only memberships are left to remove
    retire: tuple[str, ...] = ()  # they leave service, stop, and lose their memberships
    announce: bool = False  # the load balancers learn new addresses before those hosts start
    converge: bool = False
    join: tuple[str, ...] = ()
    skipped: tuple[str, ...] = ()  # the converge cannot reach them
    tiers: tuple[str, ...] = ()  # the hosts leave only these, and stay in the cluster


def memberships_of(survey: Survey) -> list[Membership]:
    return [kind(survey) for kind in MEMBERSHIPS]


def build_plan(command: str, names: Sequence[str], survey: Survey) -> Plan:
    """Raises RefusedError or SettingsError if the change is not safe."""
    memberships = memberships_of(survey)
    if command == REMOVE:
        _require_known(names, survey, memberships)
        is_first_run = any(name in survey.machines for name in names)
        leaving = list(names) if is_first_run else []
    else:
        _require_reachable(names, survey)
        established = [name for name in names if survey.machines[name].state is State.ESTABLISHED]
        leaving = established if command == REPLACE else []
    if name := next(iter(survey.strays), None):
        raise RefusedError(
            f"{name} is still running at {survey.strays[name]}, where this command cannot stop its services.",
            hint=f"Shut it down. Or set that address in the inventory, check SSH, and run `bulkhead "
            f"{REMOVE if command == REMOVE else REPLACE} {name}` before you change the inventory.",
        )
    if leaving:
        return _departure(command, leaving, survey, memberships)
    return _arrival(command, names, survey, memberships)


def plan_tier_removal(names: Sequence[str], tiers: Sequence[str], survey: Survey) -> Plan:
    """The plan of `host.remove --tier`. Like a full removal, it takes two runs."""
    all_memberships = memberships_of(survey)
    memberships = [membership for membership in all_memberships if membership.group in tiers]
    _require_reachable(names, survey)
    for name in names:
        if not any(name in other.hosts for other in all_memberships if other.group not in tiers):
            raise RefusedError(
                f"{name} has no tier other than {listed(tiers)}.", hint=f"Run: bulkhead {REMOVE} {name}"
            )
        if survey.machines[name].state is not State.ESTABLISHED:
            raise RefusedError(f"{name} is not in service yet.", hint=f"Run: bulkhead {ADD} {name}")
    if leaving := [name for name in names if any(name in tier.hosts for tier in memberships)]:
        for membership in memberships:
            membership.check_staying([name for name in leaving if name in membership.hosts], tiers)
        return replace(_departure(REMOVE, leaving, survey, memberships), tiers=tuple(tiers))
    for membership in memberships:
        if members := [name for name in names if name in membership.members()]:
            raise RefusedError(
                f"{members[0]} is still a member of {membership.system}.",
                hint=f"Put it back in the group {membership.group}, and run this command again. It will tell "
                "you when to remove the host from the group.",
            )
    return replace(_arrival(ADD, [], survey, all_memberships), tiers=tuple(tiers))


def _departure(command: str, names: list[str], survey: Survey, memberships: list[Membership]) -> Plan:
    """The first run, for hosts that are still in the inventory. A converge would bring them back."""
    retire = [name for name in names if name in survey.in_state(State.ESTABLISHED)]
    for membership in memberships:
        if hosts := [name for name in names if name in membership.hosts]:
            if command == REMOVE:
                membership.check_inventory(hosts)
            membership.check_data(hosts)
        if hosts or any(name in membership.members() for name in names):
            _check_quorum(membership, names, stopping=retire)
    return Plan(forget=tuple(name for name in names if name not in retire), retire=tuple(retire))


def _arrival(command: str, names: Sequence[str], survey: Survey, memberships: list[Membership]) -> Plan:
    """Brings the cluster in line with the inventory. A converge sets up all new hosts, so all of them
    join."""
    removed = names if command == REMOVE else ()
    new = survey.in_state(State.NEW)
    join = [name for name in survey.machines if name in new or name in names]
    forget = list(removed)
    for membership in memberships:
        members = membership.members()
        if unknown := [name for name in members if name not in (*membership.hosts, *removed)]:
            raise RefusedError(
                f"{membership.system} has members that are not in the group {membership.group}: "
                f"{listed(unknown)}.",
                hint=f"Remove them first: bulkhead {REMOVE} {','.join([*removed, *unknown])}",
            )
        stale = [name for name in members if name in membership.hosts and membership.has_lost_data(name)]
        if command == ADD and stale:
            raise RefusedError(
                f"{stale[0]} has no data, but {membership.system} still has a member of this name.",
                hint=f"Run: bulkhead {REPLACE} {','.join(dict.fromkeys([*stale, *new]))}",
            )
        forget += stale
        leaving = [name for name in members if name in (*removed, *stale)]
        joining = [name for name in join if name in membership.hosts]
        if leaving or joining:
            _check_quorum(membership, leaving, joining=joining)
    if not survey.in_state(State.ESTABLISHED):
        raise RefusedError("No host of the cluster is set up.", hint="Run: bulkhead converge")
    moved = any(survey.addresses.get(name) != survey.inventory.host(name).node_address for name in join)
    return Plan(
        forget=tuple(dict.fromkeys(forget)),
        announce=moved and bool(survey.established("load_balancers")),
        converge=True,
        join=tuple(join),
        skipped=tuple(survey.in_state(State.UNREACHABLE, State.FENCED)),
    )


def _check_quorum(
    membership: Membership,
    leaving: Sequence[str],
    *,
    stopping: Sequence[str] = (),
    joining: Sequence[str] = (),
) -> None:
    members = membership.members()
    if running := [name for name in leaving if members.get(name) and name not in stopping]:
        raise RefusedError(
            f"{running[0]} is a running member of {membership.system}, and this command cannot stop it.",
            hint="Shut down the old host. If it has just failed, try again in a minute.",
        )
    membership.check_quorum(leaving, joining)


def _require_known(names: Sequence[str], survey: Survey, memberships: list[Membership]) -> None:
    known = {*survey.machines, *survey.addresses, *survey.retired}
    known.update(name for membership in memberships for name in membership.members())
    if unknown := [name for name in names if name not in known]:
        raise SettingsError(
            f"Neither the inventory nor the cluster has a host {unknown[0]!r}.",
            hint=f"The hosts are: {', '.join(sorted(known))}.",
        )


def _require_reachable(names: Sequence[str], survey: Survey) -> None:
    for name in names:
        host = survey.inventory.host(name)
        machine = survey.machines[name]
        if machine.state is State.FENCED:
            raise RefusedError(
                f"{name} is fenced, and still has its old data.",
                hint=f"Delete the data first: bulkhead db.reinit {name}",
            )
        if isinstance(error := machine.error, UntrustedHostError):
            route = route_to(host)
            file = near(route.known_hosts[0]) if route.known_hosts else "FILE"
            error.hint += f"\n  To delete an old key: ssh-keygen -f {file} -R '{route.names[0]}'"
            raise error
        if isinstance(error, Error):
            raise RefusedError(
                error.message,
                hint="Install Debian 13 at this address, or set the new host's address in the "
                f"inventory. {error.hint}",
            )
