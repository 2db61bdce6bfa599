"""Environments in the emulator."""

from __future__ import annotations

from typing import Any

import boto3

from bulkhead.cluster.aws import Aws
from bulkhead.cluster.cloud_model import Plan
from bulkhead.config.cloud import Cloud
from tests.aws_emulator import REGION
from tests.unit.cloud.test_cloud_config import changed

SMALL = changed(
    groups={
        "load_balancers": {"count": 2, "type": "t3.medium"},
        "app_servers": {"count": 1, "type": "m7g.large"},
        "databases": {"count": 3, "type": "t3.medium", "data_gigabytes": 10},
        "builders": {"count": 1, "type": "t3.medium"},
    }
)


def tiny(group: str = "databases", **values: Any) -> dict[str, Any]:
    """The smallest description, with other values for one group."""
    groups = {**SMALL["groups"], "databases": {**SMALL["groups"]["databases"], "count": 1}}
    return changed(ports=[443], groups={**groups, group: {**groups.get(group, {}), **values}})


def aws(name: str, described: dict[str, Any] = SMALL) -> Aws:
    return Aws(name, Cloud.model_validate(described))


def applied(name: str, described: dict[str, Any] = SMALL, *kinds: str) -> Aws:
    """Does what `cloud.apply` does; with `kinds`, only for those."""
    provider = aws(name, described)
    changes = [change for change in provider.plan().changes if not kinds or change.part.kind in kinds]
    if not kinds:
        provider.require_permissions()
    provider.carry_out(changes, lambda _: None)
    return provider


def replace(provider: Aws, host: str) -> None:
    plan = provider.replacement(host)
    provider.require_permissions(plan.changes)
    provider.carry_out(plan.changes, lambda _: None)


def steps(plan: Plan) -> list[tuple[str, str, str]]:
    return [(change.verb, change.part.kind, change.part.name) for change in plan.changes]


def administrator(service: str) -> Any:
    """A client without the operator's limits."""
    return boto3.client(service, REGION, aws_access_key_id="AKIAADMIN", aws_secret_access_key="example")


def own(name: str) -> list[Any]:
    """The environment's live instances, as AWS describes them."""
    filters = [
        {"Name": "tag:Bulkhead", "Values": [name]},
        {"Name": "instance-state-name", "Values": ["pending", "running"]},
    ]
    reservations = administrator("ec2").describe_instances(Filters=filters)["Reservations"]
    return [instance for reservation in reservations for instance in reservation["Instances"]]
