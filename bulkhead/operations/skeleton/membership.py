"""How a host permanently joins or leaves a tier. service.py handles temporary absences."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.lock import Actions
from bulkhead.config.inventory import Inventory
from bulkhead.config.problem import listed
from bulkhead.config.tiers import TIERS
from bulkhead.errors import RefusedError
from bulkhead.operations.skeleton.service import STATUS
from bulkhead.operations.skeleton.survey import State, Survey

ADD, REPLACE, REMOVE = "host.add", "host.replace", "host.remove"


@dataclass(frozen=True)
class Peers:
    """The hosts that stay in service, through which memberships change."""

    inventory: Inventory
    connections: Connections
    actions: Actions


class Membership:
    """The defaults suit a tier without a quorum and without data. The checks use only the survey."""

    group: str
    system = ""  # the clustered system's name, for messages
    minimum = 1  # hosts that must stay in the inventory
    more_units: tuple[str, ...] = ()  # patterns, in addition to the tier's record
    forget_command = ""  # deletes a removed member's identity, with which it could not start again
    release_files: tuple[str, ...] = ()  # while they exist, a deploy starts the tier's services
    keys: tuple[str, ...] = ()  # secrets on its hosts that a rotation does not change

    def __init__(self, survey: Survey) -> None:
        self.survey = survey
        self.tier = TIERS[self.group]
        self.hosts = survey.names(self.group)

    def members(self) -> Mapping[str, bool]:
        """The members of the tier's quorum by name, and whether they are up."""
        return {}

    def units(self) -> tuple[str, ...]:
        """Patterns of the units to stop and disable, in that order."""
        return (*self.more_units, *self.tier.units)

    def own_units(self) -> tuple[str, ...]:
        """Like `units`, for a host that keeps its other tiers."""
        exporters = (f"{endpoint.exporter}.service" for endpoint in self.tier.metrics if endpoint.exporter)
        return (*exporters, *self.units())

    def serves(self, name: str) -> bool:
        """Whether the host may have clients in this tier, so that it must leave service first."""
        node = self.survey.nodes[name]
        return any(node.services.get(unit, "").startswith("active") for unit in self.tier.units[:1])

    def check_inventory(self, leaving: Collection[str]) -> None:
        """Refuses if the inventory would be invalid without these hosts."""
        staying = [name for name in self.hosts if name not in leaving]
        add = f"Add another host to {self.group} in the inventory first"
        if len(staying) < self.minimum:
            raise RefusedError(
                f"Without {listed(leaving)}, the group {self.group} would have too few hosts: "
                f"{len(staying)}, and it needs {self.minimum}.",
                # With an even number of hosts in the inventory, host.add would refuse.
                hint=f"{add}, then run this command again."
                if self.tier.majority
                else f"{add}, and run: bulkhead host.add HOST",
            )
        if self.tier.majority and staying and len(staying) % 2 == 0:
            raise RefusedError(
                f"The group {self.group} needs an odd number of hosts, and would have {len(staying)} "
                f"without {listed(leaving)}.",
                hint=f"{add}, then run this command again. Or remove two hosts: bulkhead host.remove "
                "HOST,HOST",
            )

    def check_staying(self, leaving: Collection[str], tiers: Collection[str]) -> None:
        """Refuses if these hosts cannot leave `tiers` while they stay in their other tiers."""

    def check_data(self, leaving: Collection[str]) -> None:
        """Refuses if these hosts have the only copy of some data, or the only instance of a service."""
        if self.minimum and not set(self.survey.established(self.group)) - set(leaving):
            raise RefusedError(
                f"No other {self.tier.title} is available without {listed(leaving)}.",
                hint="Repair one (bulkhead status), or add one first: bulkhead host.add HOST",
            )

    def check_quorum(self, leaving: Collection[str], joining: Collection[str]) -> None:
        """Refuses unless a majority is up at every step. Members that are down leave first."""
        members = self.members()
        up = [name for name, is_up in members.items() if is_up]
        down = [name for name in members if name not in up]
        if members and 2 * len(up) <= len(members):
            raise RefusedError(
                f"{self.system} has no quorum: {len(up)} of {len(members)} members are up.", hint=STATUS
            )
        others_down = [name for name in down if name not in leaving]
        size, available = len(up) + len(others_down), len(up)
        for name in (name for name in leaving if name in up):
            if 2 * (available - 1) <= size:
                raise RefusedError(
                    f"{self.system} would lose its quorum without {name}: {available - 1} of {size} members "
                    "would be up.",
                    hint=f"Repair or replace {listed(others_down)} first: bulkhead status"
                    if others_down
                    else f"Keep at least three hosts in {self.group}.",
                )
            size, available = size - 1, available - 1
        # A member that an interrupted run added may still be starting.
        if joining and (others_down := [name for name in others_down if name not in joining]):
            raise RefusedError(
                f"{listed(joining)} cannot join {self.system} while {listed(others_down)} is down.",
                hint="Repair it (bulkhead status), or replace it in the same command.",
            )

    def downtime(self) -> str:
        """The impact on clients of the converge that changes the number of members; empty if there is
        none."""
        return ""

    def has_lost_data(self, name: str) -> bool:
        """Whether the host was rebuilt since it became the member of this name."""
        machine = self.survey.machines[name]
        return machine.state is State.NEW and self.group not in machine.data

    def remove(self, peers: Peers, name: str) -> None:
        """Removes a member whose services have stopped. Does nothing if it is not a member."""

    def join(self, peers: Peers, name: str) -> None:
        """Completes what the converge has started. Can be repeated."""

    def after_join(self, name: str) -> list[str]:  # noqa: ARG002  # subclasses use the name
        """What the operator has to do for a new host."""
        return []
