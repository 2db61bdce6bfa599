"""Finds the cloud's own load balancer. boto3 is imported only if the environment has one."""

from bulkhead.config.cloud import Cloud
from bulkhead.config.inventory import Inventory
from bulkhead.config.schema import plain
lazy from bulkhead.cluster.aws import Aws


def public_balancer(inventory: Inventory) -> Aws | None:
    """The cloud, if its load balancer routes users to this environment's load balancers."""
    described = inventory.variables.get("cloud")
    if not inventory.variables.get("public_endpoint") or described is None:
        return None
    return Aws(inventory.environment_name, Cloud.model_validate(plain(described)))
