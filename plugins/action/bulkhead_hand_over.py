"""Switches the primary away from this host before a converge restarts it, as `bulkhead patch` does.

    tier       databases or caches
    suffix     for caches: that of an additional application
    standbys   for databases: the members that can take over, as Patroni lists them. Without any, PostgreSQL
               restarts in place
    restart_patroni  for the only database host: Patroni restarts too

The load balancers hold requests meanwhile. That needs several commands on several hosts within a second, so
this uses the connections of Bulkhead's operations. If those cannot reach the host, it warns, changes nothing,
and the role restarts the host without the hold.
"""

from collections.abc import Mapping
from typing import Any

from ansible import context
from ansible.plugins.action import ActionBase

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.lock import Actions
from bulkhead.cluster.ssh_settings import ansible_host
from bulkhead.config.inventory import Inventory
from bulkhead.errors import Error
from bulkhead.operations.skeleton.service import Report
from bulkhead.operations.tiers.caches import Caches, CacheService
from bulkhead.operations.tiers.databases import switchover
from bulkhead.operations.tiers.databases.members import Members, OnlyMember

ARGUMENTS = {
    "tier": {"type": "str", "required": True, "choices": ["databases", "caches"]},
    "suffix": {"type": "str", "default": ""},
    "standbys": {"type": "list", "elements": "dict", "default": []},
    "restart_patroni": {"type": "bool", "default": False},
}


class ActionModule(ActionBase):
    _requires_connection = False

    def run(self, tmp: str | None = None, task_vars: dict[str, Any] | None = None) -> dict[str, Any]:
        super().run(tmp, task_vars)
        _, arguments = self.validate_argument_spec(ARGUMENTS)
        assert task_vars is not None
        tier, host = arguments["tier"], str(task_vars["inventory_hostname"])
        inventory = _inventory(task_vars, tier)
        with Connections() as connections:
            access = inventory, connections, Actions(connections, None)  # the converge has the lock
            try:
                connections.run(inventory.host(host), "true")
            except Error as error:
                self._display.warning(f"Requests are not held while {host} restarts: {error.message}")
                return {"changed": False}
            try:
                if tier == "databases":
                    successor = str(min(arguments["standbys"], key=_lag, default={"name": host})["name"])
                    members = (OnlyMember if arguments["restart_patroni"] else Members)(*access)
                    switchover.hand_over(switchover.Switchover(host, successor, 0), members)
                else:
                    suffix = str(arguments["suffix"])
                    service = CacheService(inventory.groups[tier], Caches(*access, suffix=suffix), suffix)
                    service.require_spare(host)
                    service.leave(host, Report(host, self._display.v, lambda *_, **__: None))
            except Error as error:
                return {"failed": True, "msg": f"{host} was not restarted. {error}"}
        return {"changed": True}


def _lag(member: Mapping[str, Any]) -> float:
    lag = member.get("lag")
    return lag if isinstance(lag, int) else float("inf")


def _inventory(task_vars: Mapping[str, Any], tier: str) -> Inventory:
    """The tier and the load balancers, with only what a connection needs."""
    groups = {
        group: tuple(map(str, task_vars["groups"].get(task_vars.get(f"{group}_group", group), ())))
        for group in (tier, "load_balancers")
    }
    hosts = {
        name: ansible_host(name, task_vars["hostvars"][name], context.CLIARGS)
        for members in groups.values()
        for name in members
    }
    return Inventory("", "the playbook's inventory", (), {}, hosts, groups, {})
