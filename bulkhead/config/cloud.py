"""`cloud`: the instances and the network that `bulkhead cloud.apply` creates."""

import ipaddress
from collections.abc import Mapping
from typing import Annotated, Any, Literal

from pydantic import AfterValidator, Field, model_validator
from pydantic_core import PydanticCustomError

from bulkhead.config import backups
from bulkhead.config.schema import Model, NonNegative, Port, form
from bulkhead.config.tiers import TIERS

GROUPS = tuple(group for group, tier in TIERS.items() if tier.prefix)  # in the order of their addresses
NEEDED = tuple(group for group in GROUPS if TIERS[group].required)
ODD = tuple(group for group in GROUPS if TIERS[group].majority)


def _range(value: str) -> str:
    try:
        return str(ipaddress.ip_network(value))
    except ValueError:
        raise PydanticCustomError("form", "must be a network such as 203.0.113.7/32") from None


def _private_network(value: str) -> str:
    try:
        network = ipaddress.IPv4Network(value)
    except ValueError:
        network = ipaddress.IPv4Network("0.0.0.0/0")
    if network.prefixlen != 16 or not network.is_private:
        raise PydanticCustomError(
            "form", "must be a private network with the prefix /16, such as 10.20.0.0/16"
        )
    return str(network)


Range = Annotated[str, AfterValidator(_range)]
Region = Annotated[str, form(r"[a-z]{2}(-[a-z]+)+-\d+", "a region such as eu-central-1", 32)]
Zone = Annotated[str, form(r"[a-z]{2}(-[a-z]+)+-\d+[a-z]", "a zone such as eu-central-1a", 32)]
BucketName = Annotated[
    str,
    form(r"[a-z0-9][a-z0-9-]{1,61}[a-z0-9]", "a bucket's name of lower-case letters, digits and hyphens", 63),
]
MachineType = Annotated[str, form(r"[a-z0-9-]+\.[a-z0-9-]+", "an instance type such as m7i.large", 32)]
SshKey = Annotated[
    str,
    form(
        r"(ssh|ecdsa|sk-ssh|sk-ecdsa)-\S+ [A-Za-z0-9+/=]+( [^\x00-\x1f\x7f'\"]*)?", "a public SSH key", 4096
    ),
]


class ReleaseBucket(Model):
    """A bucket with releases."""

    bucket: BucketName = Field(description="Name of the bucket.", examples=["example-releases"])
    region: backups.Region = Field(description="Region of the bucket.", examples=["eu-central-1"])
    endpoint: backups.Endpoint | None = Field(None, description="Host of the service, if it is not AWS.")
    port: Port = Field(443, description="Port of the service. It must use HTTPS.")


class HostGroup(Model):
    """The hosts of one group."""

    count: Annotated[int, Field(strict=True, ge=1, le=600)] = Field(description="Number of hosts.")
    type: MachineType = Field(description="Instance type.", examples=["m7i.large"])
    disk_gigabytes: Annotated[int, Field(strict=True, ge=8)] = Field(
        20, description="Size of the root disk, which is deleted with the instance."
    )
    data_gigabytes: NonNegative = Field(
        0, description="Size of the data disk, which outlives the instance. Databases and brokers need one."
    )


class ExtraPort(Model):
    """An additional TCP port that a group accepts, for example for monitoring."""

    group: str = Field(description="Group of hosts.", examples=["load_balancers"])
    port: Annotated[int, Field(strict=True, ge=1, le=65535)] = Field(
        description="TCP port.", examples=["8404"]
    )
    sources: Annotated[tuple[Range, ...], Field(min_length=1)] = Field(
        description="Networks that may connect.", examples=["[10.30.0.0/24]"]
    )


class Cloud(Model):
    """The instances and the network of an environment in a cloud account."""

    provider: Literal["aws"] = Field(description="The cloud.")
    region: Region = Field(description="The region.", examples=["eu-central-1"])
    zones: Annotated[tuple[Zone, ...], Field(max_length=3)] = Field(
        (), description="Up to three zones. Without them, the zones a, b and c of the region."
    )
    network: Annotated[str, AfterValidator(_private_network)] = Field(
        "10.20.0.0/16", description="Private network of the hosts."
    )
    addresses: Literal["nlb", "elastic"] = Field(
        "nlb",
        description="`nlb`: the cloud's load balancer has the public addresses. `elastic`: Bulkhead's "
        "load balancers have them, and a failover moves them.",
    )
    ports: tuple[Annotated[int, Field(strict=True, ge=1, le=65535)], ...] = Field(
        (80, 443), description="Public ports of the load balancers."
    )
    extra_ports: tuple[ExtraPort, ...] = Field(
        (),
        description="Additional ports that the security groups open.",
        examples=["[{group: load_balancers, port: 8404, sources: [10.30.0.0/24]}]"],
    )
    cross_zone: Annotated[bool, Field(strict=True)] = Field(
        True, description="With `nlb`: whether its address in one zone also routes to hosts in the others."
    )
    operators: Annotated[tuple[Range, ...], Field(min_length=1)] = Field(
        description="Networks that may connect by SSH.", examples=["[203.0.113.7/32]"]
    )
    ssh_keys: Annotated[tuple[SshKey, ...], Field(min_length=1)] = Field(
        description="Public SSH keys of the operators.", examples=["[ssh-ed25519 AAAA... ada]"]
    )
    backup_bucket: BucketName | None = Field(
        None, description="Bucket for the databases' backups, which outlives the environment."
    )
    release_bucket: BucketName | None = Field(
        None, description="Bucket for built releases, which all operators share. It outlives the environment."
    )
    deleted_versions_days: Annotated[int, Field(strict=True, ge=0, le=36500)] = Field(
        30,
        description="Days that both buckets keep deleted and overwritten objects. With 0, Bulkhead leaves "
        "their versioning and lifecycle rules as they are.",
    )
    groups: Mapping[str, HostGroup] = Field(
        description="Hosts of each group.", examples=["{app_servers: {count: 3, type: m7i.large}}"]
    )

    @model_validator(mode="after")
    def _has_a_cluster(self) -> Cloud:
        for problem in self._problems():
            raise PydanticCustomError("form", "must have {what}", {"what": problem})
        return self

    @property
    def all_zones(self) -> tuple[str, ...]:
        """Independent of the zones that the region currently lists, or hosts would change zones and
        addresses."""
        return self.zones or tuple(f"{self.region}{letter}" for letter in "abc")

    @property
    def buckets(self) -> tuple[str, ...]:
        return tuple(filter(None, (self.backup_bucket, self.release_bucket)))

    def _problems(self) -> Any:
        if unknown := sorted(self.groups.keys() - set(GROUPS)):
            yield f"only these groups: {', '.join(GROUPS)}; not {unknown[0]}"
        if missing := [group for group in NEEDED if group not in self.groups]:
            yield f"the group {missing[0]}"
        if absent := [extra.group for extra in self.extra_ports if extra.group not in self.groups]:
            yield f"the group {absent[0]}, which extra_ports names"
        for group in ODD:
            if group in self.groups and self.groups[group].count % 2 == 0:
                yield f"an odd number of {group}: an even one tolerates no more failures than one fewer"
            if group in self.groups and self.groups[group].data_gigabytes < 10:
                yield f"data_gigabytes of 10 or more for {group}: their data must outlive the instance"
        if len(set(self.buckets)) < len(self.buckets):
            yield "separate buckets for backups and releases: database hosts can write to the backup bucket"
        if self.groups["load_balancers"].count < 2:
            yield "two or more load_balancers"
        if any(not zone.startswith(self.region) for zone in self.zones):
            yield f"zones of the region {self.region}"
