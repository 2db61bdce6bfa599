"""Restarts this host's member of a cluster, with the gate, switchover and wait of `bulkhead patch`.

    tier           databases or caches
    members        the names of all members
    seconds        the deadline of each wait
    suffix         for caches: that of an additional application
    url, ca_path   for databases: this member's REST API
    primary_first  for databases: the primary restarts in place, without a switchover

The load balancers hold requests while a primary stops. That needs several commands on several hosts within a
second, so it uses the SSH connections of Bulkhead's operations. If those cannot reach the host, this warns,
and restarts the member without the hold. Everything else uses Ansible's connection.
"""

from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

from ansible import context
from ansible.plugins.action import ActionBase

from bulkhead.cluster import patroni
from bulkhead.cluster.connections import Connections, Result
from bulkhead.cluster.lock import Actions
from bulkhead.cluster.ssh_settings import ansible_host
from bulkhead.config.inventory import Host, Inventory
from bulkhead.errors import CommandError, Error, HostError
from bulkhead.operations.skeleton.service import Access, Report
from bulkhead.operations.tiers.caches import Caches, CacheService
from bulkhead.operations.tiers.databases.restart import MemberRestart

ARGUMENTS = {
    "tier": {"type": "str", "required": True, "choices": ["databases", "caches"]},
    "members": {"type": "list", "elements": "str", "required": True},
    "seconds": {"type": "int", "required": True},
    "suffix": {"type": "str", "default": ""},
    "url": {"type": "str"},
    "ca_path": {"type": "str"},
    "primary_first": {"type": "bool", "default": False},
}

Module = Callable[[str, dict[str, Any]], dict[str, Any]]  # runs a module on the task's host


class AnsibleActions(Actions):
    """Runs commands over Ansible's connection, which reaches only the task's host."""

    def __init__(self, module: Module) -> None:
        self._module = module

    def run(
        self, host: Host, command: str, *, input: Any = None, timeout_seconds: float, check: bool = True
    ) -> Result:
        argv = ["timeout", "--verbose", f"{timeout_seconds:g}", "sh", "-c", command]
        outcome = self._module("command", {"argv": argv, "stdin": input, "expand_argument_vars": False})
        errors = outcome.get("stderr", outcome.get("msg", ""))
        result = Result(outcome.get("stdout", ""), errors, outcome.get("rc", 1))
        if check and result.code:
            raise CommandError(host.name, command, result.code, result.stderr or result.stdout)
        return result


class ActionModule(ActionBase):
    _requires_connection = True

    def run(self, tmp: str | None = None, task_vars: dict[str, Any] | None = None) -> dict[str, Any]:
        super().run(tmp, task_vars)
        assert task_vars is not None
        _, self._arguments = self.validate_argument_spec(ARGUMENTS)
        self._variables = task_vars
        self._host = str(task_vars["inventory_hostname"])
        tier = self._arguments["tier"]
        inventory = _inventory(task_vars, tier)
        restart = self._restart_database if tier == "databases" else self._restart_cache
        with Connections() as connections:
            over_ansible = inventory, connections, AnsibleActions(self._module)
            try:
                restart(over_ansible, partial(self._over_ssh, inventory, connections))
            except Error as error:
                return {"failed": True, "msg": f"The restart of {self._host} did not finish. {error}"}
        return {"changed": True}

    def _restart_database(self, over_ansible: Access, over_ssh: Callable[[], Access | None]) -> None:
        names, seconds = list(map(str, self._arguments["members"])), self._arguments["seconds"]
        restart = MemberRestart(self._host, names, self._patroni, over_ansible, over_ssh, seconds)
        restart.run(primary_first=self._arguments["primary_first"])

    def _restart_cache(self, over_ansible: Access, over_ssh: Callable[[], Access | None]) -> None:
        names, suffix = list(map(str, self._arguments["members"])), str(self._arguments["suffix"])
        if len(names) > 1 and (access := over_ssh()):
            service = CacheService(access[0].groups["caches"], Caches(*access, suffix=suffix), suffix)
            service.require_spare(self._host)
            service.leave(self._host, Report(self._host, self._display.v, lambda *_, **__: None))
        caches = Caches(*over_ansible, suffix=suffix)
        caches.restart(self._host)
        caches.wait_in_sync(self._host, self._arguments["seconds"])

    def _over_ssh(self, inventory: Inventory, connections: Connections) -> Access | None:
        try:
            connections.run(inventory.host(self._host), "true")
        except Error as error:
            self._display.warning(f"Requests are not held while {self._host} restarts: {error.message}")
            return None
        return inventory, connections, Actions(connections, None)  # the converge has the lock

    def _patroni(self) -> patroni.PatroniState:
        def get(path: str) -> Any:
            request = {"url": self._arguments["url"] + path, "ca_path": self._arguments["ca_path"]}
            # 503: Patroni is up, but PostgreSQL is not running.
            response = self._module("uri", {**request, "status_code": [200, 503]})
            if "json" not in response:
                raise HostError(self._host, f"Patroni does not respond: {response.get('msg')}")
            return response["json"]

        return patroni.parse(get("/patroni"), get("/cluster"))

    def _module(self, name: str, arguments: dict[str, Any]) -> dict[str, Any]:
        return self._execute_module(f"ansible.legacy.{name}", arguments, task_vars=self._variables)


def _inventory(task_vars: Mapping[str, Any], tier: str) -> Inventory:
    """The tier and the load balancers, with only what a connection needs."""
    groups = {
        group: tuple(map(str, task_vars["groups"].get(task_vars.get(f"{group}_group", group), ())))
        for group in (tier, "load_balancers")
    }
    # A playbook may apply the role to a group of another name.
    groups[tier] = tuple(dict.fromkeys([*groups[tier], str(task_vars["inventory_hostname"])]))
    hosts = {
        name: ansible_host(name, task_vars["hostvars"][name], context.CLIARGS)
        for members in groups.values()
        for name in members
    }
    return Inventory("", "the playbook's inventory", (), {}, hosts, groups, {})
