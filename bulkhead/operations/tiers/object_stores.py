"""How a host of the object store leaves service and returns. It can spare one member at a time."""

from collections.abc import Callable, Collection, Mapping, Sequence

from bulkhead.cluster.garage import GarageMember
from bulkhead.cluster.programs import Program
from bulkhead.config.problem import listed
from bulkhead.config.uploads import COPIES, GROUP
from bulkhead.errors import Error, RefusedError
from bulkhead.operations.skeleton.facade import Remote
from bulkhead.operations.skeleton.membership import Membership
from bulkhead.operations.skeleton.service import (
    START_SECONDS,
    STATUS,
    LiveTier,
    Report,
    Service,
    wait_until_passes,
)

MEMBER = Program("garage-member")
STOP = "systemctl stop garage-proxy garage"
START = "systemctl start garage garage-watch garage-proxy"


class ObjectStores(Remote):
    group = GROUP

    def members(self, hosts: Sequence[str]) -> Mapping[str, GarageMember]:
        """The state of each host that responds."""
        states = self._connections.map_hosts(
            [self._hosts[name] for name in hosts],
            lambda host: GarageMember(**MEMBER.json(self._connections, host, "status")),
        )
        return {name: state for name, state in states.items() if not isinstance(state, Error)}


class ObjectStoreService(Service):
    def __init__(self, hosts: Sequence[str], stores: ObjectStores) -> None:
        super().__init__(GROUP, hosts)
        self._stores = stores

    def require_spare(self, host: str) -> None:
        others = [name for name in self.hosts if name != host]
        members = self._stores.members(others)
        down = {name for name in others if name not in members or not members[name].has_quorum}
        down |= {name for member in members.values() for name, is_up in member.members.items() if not is_up}
        if down := down - {host}:
            raise RefusedError(
                f"Uploads would fail without {host}. Down or not responding: {listed(sorted(down))}.",
                hint=STATUS,
            )

    def leave(self, host: str, report: Report) -> None:
        self._stores.work(host, STOP, START_SECONDS)

    def rejoin(self, host: str, report: Report) -> None:
        self._stores.work(host, START, START_SECONDS)

    def wait_healthy(self, host: str) -> None:
        def require_connected() -> None:
            members = self._stores.members(self.hosts)
            if host not in members or not all(
                member.members.get(host) and members[host].members.get(name)
                for name, member in members.items()
            ):
                raise RefusedError("it is not connected to the object store's other members.", hint=STATUS)

        wait_until_passes(require_connected, host, START_SECONDS)

    def abandon(self, host: str, say: Callable[[str], None]) -> str:
        return f"Start its object store: {self._stores.command(host, f'sudo {START}')}"


class ObjectStoreMembership(Membership):
    """The converge changes the layout, because Garage can drop one of three members only for a new one."""

    group = GROUP
    minimum = COPIES

    def check_data(self, leaving: Collection[str]) -> None:
        members = {node.host: node.object_store for node in self.survey.nodes_of(GROUP) if node.object_store}
        if members.keys().isdisjoint(leaving):
            return  # their copies are gone already
        layout = {name for member in members.values() for name in member.members}
        complete = {
            name for name, member in members.items() if not member.is_syncing and not member.missing_blocks
        }
        if len(lacking := layout - (complete - set(leaving))) > 1:
            raise RefusedError(
                f"Uploads could be lost: {listed(sorted(lacking))} are leaving, down or still syncing.",
                hint="Remove one host at a time, when `bulkhead status` shows the others as serving.",
            )


def service(tier: LiveTier) -> Service:
    return ObjectStoreService(tier.hosts, ObjectStores(*tier.access))
