"""The interface that operations use for a cloud. Each provider is a package, such as aws/."""

from collections.abc import Mapping, Sequence
from typing import Any, Protocol

from bulkhead.cluster.cloud_model import Change, HostKey, Instance, Plan, Say, Site, Target
from bulkhead.config.backups import BackupPaths
from bulkhead.config.cloud import Cloud
from bulkhead.config.inventory import Inventory
from bulkhead.config.schema import plain
from bulkhead.errors import SettingsError
lazy from bulkhead.cluster.aws import Aws


class Provider(Protocol):
    """Each call has a time limit, and raises an Error that says what to do."""

    def account(self) -> str:
        """The account, region and caller. Raises an error if the credentials are missing or expired."""

    def require_permissions(self, changes: Sequence[Change] = ()) -> None:
        """Raises an error if the credentials cannot create the environment, or remove the hosts that
        `changes` removes. Changes nothing."""

    def plan(self, *, remove: bool = False) -> Plan:
        """How the cloud differs from the description. `remove`: also remove hosts that it does not have."""

    def replacement(self, host: str) -> Plan:
        """The plan that recreates a host's instance, keeping its address and data disk."""

    def removal(self) -> Plan:
        """The plan that removes everything but the data."""

    def carry_out(self, changes: Sequence[Change], say: Say) -> None:
        """Applies the changes. After an error, a new plan lists the remaining ones."""

    def instances(self) -> tuple[Instance, ...]: ...

    def site(self) -> Site: ...

    def host_keys(self, instances: Sequence[Instance]) -> Mapping[str, HostKey]:
        """The keys that hosts have published so far, by host."""

    def targets(self) -> tuple[Target, ...]:
        """The health of the hosts behind the cloud's own load balancer."""

    def require_spare(self, host: str) -> None:
        """Refuses if the cloud's own load balancer has no other healthy target."""

    def withdraw(self, host: str) -> None:
        """Takes a load balancer out of the cloud's own, and waits while it drains. Requires a spare."""

    def restore(self, host: str, *, wait: bool = True) -> None:
        """Registers it again. With `wait`, returns once it gets connections."""

    def policies(self) -> Mapping[str, Any]:
        """The permissions of the operator and of each kind of host, in the cloud's own format."""


def public_balancer(inventory: Inventory) -> Provider | None:
    """The cloud, if its load balancer routes users to this environment's load balancers."""
    described = inventory.variables.get("cloud")
    if not inventory.variables.get("public_endpoint") or described is None:
        return None
    return connect(inventory.environment_name, Cloud.model_validate(plain(described)))


def connect(environment: str, cloud: Cloud, backup_paths: BackupPaths | None = None) -> Provider:
    if cloud.provider == "aws":
        return Aws(environment, cloud, backup_paths)
    raise SettingsError(f"There is no module for the cloud {cloud.provider!r}.")
