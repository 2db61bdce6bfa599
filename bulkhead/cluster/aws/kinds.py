"""The interface for each kind of AWS resource, and the tags that identify resources."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any, Protocol

from bulkhead.cluster.aws.api import Api
from bulkhead.cluster.cloud_model import Part
from bulkhead.config.cloud import Cloud

ENVIRONMENT_TAG, PART_TAG = "Bulkhead", "BulkheadPart"


@dataclass(frozen=True)
class Resource:
    """An existing resource. `settings` has the same keys as those of its Part."""

    id: str
    settings: Mapping[str, Any] = field(default_factory=dict)
    more: Mapping[str, Any] = field(default_factory=dict)  # what only its kind needs
    unmanaged: str = ""  # why its settings are not corrected, as a note of the plan


@dataclass(frozen=True)
class Account:
    """One environment in an account. `resources` is kept up to date while changes are made."""

    api: Api
    environment: str
    cloud: Cloud
    resources: dict[str, dict[str, Resource]] = field(default_factory=dict)

    def id(self, kind: str, name: str) -> str:
        return self.resources[kind][name].id

    def tags(self, kind: str, name: str) -> list[dict[str, str]]:
        return [
            {"Key": "Name", "Value": f"{self.environment} {name}"},
            {"Key": ENVIRONMENT_TAG, "Value": self.environment},
            {"Key": PART_TAG, "Value": f"{kind}/{name}"},
        ]

    def tagged(self, resource: str, kind: str, name: str) -> list[dict[str, Any]]:
        """TagSpecifications: EC2 creates a resource and tags it in one step."""
        return [{"ResourceType": resource, "Tags": self.tags(kind, name)}]

    @property
    def own(self) -> list[dict[str, Any]]:
        """A filter for what belongs to the environment."""
        return [{"Name": f"tag:{ENVIRONMENT_TAG}", "Values": [self.environment]}]

    def name(self, kind: str, tags: Iterable[Mapping[str, str]]) -> str:
        """The name of a part of this kind, from its tags; empty for another kind."""
        part = next((tag["Value"] for tag in tags if tag["Key"] == PART_TAG), "")
        return part.removeprefix(f"{kind}/") if part.startswith(f"{kind}/") else ""


class Kind(Protocol):
    """How one kind of resource is found, created, updated and removed. Each step is idempotent."""

    name: str

    def find(self, account: Account) -> dict[str, Resource]: ...

    def create(self, account: Account, part: Part) -> Resource:
        """Creates it. Settings that need further calls are corrected afterwards."""

    def correct(self, account: Account, part: Part, resource: Resource, settings: Iterable[str]) -> None: ...

    def remove(self, account: Account, name: str, resource: Resource) -> None: ...


class Fixed:
    """For immutable kinds: a change would need a new resource."""

    def correct(self, account: Account, part: Part, resource: Resource, settings: Iterable[str]) -> None:
        raise NotImplementedError
