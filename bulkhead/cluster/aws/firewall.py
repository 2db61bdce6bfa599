"""Security groups: one for each group of hosts, with the ports that others need."""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from bulkhead.cluster.aws.kinds import Account, Fixed, Resource
from bulkhead.cluster.aws.network import ANYWHERE, MAIN, Network
from bulkhead.cluster.cloud_model import Part
from bulkhead.config.cloud import Cloud
from bulkhead.config.machines import EVERYONE, OPERATORS, openings

PROTOCOLS = {"vrrp": "112"}
WITH_PORTS = ("tcp", "udp", "icmp")
# Protocol, first port, last port, and a network or a group.
Rule = tuple[str, int, int, str]


def rules(cloud: Cloud, group: str) -> frozenset[Rule]:
    return frozenset(
        (PROTOCOLS.get(opening.protocol, opening.protocol), opening.first, opening.last, network)
        for opening in openings(cloud)
        if opening.group == group
        for source in opening.sources
        for network in {EVERYONE: (ANYWHERE,), OPERATORS: cloud.operators}.get(source, (source,))
    )


class Firewall(Fixed):
    """The rules name other groups, so all groups are created before any rule."""

    name = "security group"

    def find(self, account: Account) -> dict[str, Resource]:
        groups = list(
            account.api.pages("ec2", "describe_security_groups", "SecurityGroups", Filters=account.own)
        )
        names = {group["GroupId"]: account.name(self.name, group["Tags"]) for group in groups}
        return {
            names[group["GroupId"]]: Resource(
                group["GroupId"], {}, {"rules": _read(group["IpPermissions"], names)}
            )
            for group in groups
        }

    def create(self, account: Account, part: Part) -> Resource:
        response = account.api.settled(
            "ec2",
            "create_security_group",
            GroupName=f"{account.environment} {part.name}",
            Description=f"Bulkhead: {part.name} of {account.environment}",
            VpcId=account.id(Network.name, MAIN),
            TagSpecifications=account.tagged("security-group", self.name, part.name),
        )
        return Resource(response["GroupId"], {}, {"rules": frozenset()})

    def remove(self, account: Account, name: str, resource: Resource) -> None:
        account.api.remove("ec2", "delete_security_group", GroupId=resource.id)


class Rules:
    """The rules of one security group."""

    name = "rules"

    def find(self, account: Account) -> dict[str, Resource]:
        groups = account.resources[Firewall.name]
        return {name: Resource(group.id, {"rules": group.more["rules"]}) for name, group in groups.items()}

    def create(self, account: Account, part: Part) -> Resource:
        return Resource(account.id(Firewall.name, part.name), {"rules": frozenset()})

    def correct(self, account: Account, part: Part, resource: Resource, settings: Iterable[str]) -> None:
        desired, present = part.settings["rules"], resource.settings["rules"]
        for method, changed in (
            ("authorize_security_group_ingress", desired - present),
            ("revoke_security_group_ingress", present - desired),
        ):
            if changed:
                account.api.settled(
                    "ec2", method, GroupId=resource.id, IpPermissions=[*_as_permissions(changed, account)]
                )

    def remove(self, account: Account, name: str, resource: Resource) -> None:
        """Groups that name each other cannot be removed."""
        if resource.settings["rules"]:
            permissions = [*_as_permissions(resource.settings["rules"], account)]
            account.api.remove(
                "ec2", "revoke_security_group_ingress", GroupId=resource.id, IpPermissions=permissions
            )


def _read(permissions: Iterable[Mapping[str, Any]], names: Mapping[str, str]) -> frozenset[Rule]:
    return frozenset(
        (permission["IpProtocol"], *_ports(permission), source)
        for permission in permissions
        for source in (
            *(network["CidrIp"] for network in permission.get("IpRanges", ())),
            *(network["CidrIpv6"] for network in permission.get("Ipv6Ranges", ())),
            *(names.get(pair["GroupId"], pair["GroupId"]) for pair in permission.get("UserIdGroupPairs", ())),
        )
    )


def _ports(permission: Mapping[str, Any]) -> tuple[int, int]:
    if permission["IpProtocol"] not in WITH_PORTS:
        return 0, 0
    return permission.get("FromPort", 0), permission.get("ToPort", 0)


def _as_permissions(changed: Iterable[Rule], account: Account) -> Iterator[dict[str, Any]]:
    for protocol, first, last, source in sorted(changed):
        ports = (first, last) if protocol in WITH_PORTS else (-1, -1)
        permission: dict[str, Any] = {"IpProtocol": protocol, "FromPort": ports[0], "ToPort": ports[1]}
        groups = account.resources[Firewall.name]
        if "/" not in source:
            permission["UserIdGroupPairs"] = [{"GroupId": groups[source].id if source in groups else source}]
        elif ":" in source:
            permission["Ipv6Ranges"] = [{"CidrIpv6": source}]
        else:
            permission["IpRanges"] = [{"CidrIp": source}]
        yield permission
