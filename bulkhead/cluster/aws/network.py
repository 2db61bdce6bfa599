"""The network: VPC, internet gateway, routes, and a subnet in each zone."""

from collections.abc import Iterable

from bulkhead.cluster.aws.kinds import Account, Fixed, Resource
from bulkhead.cluster.cloud_model import Part
from bulkhead.errors import RefusedError

MAIN = "main"  # the name of what exists once
ANYWHERE = "0.0.0.0/0"


class Network(Fixed):
    name = "network"

    def find(self, account: Account) -> dict[str, Resource]:
        vpcs = list(account.api.pages("ec2", "describe_vpcs", "Vpcs", Filters=account.own))
        if len(vpcs) > 1:
            raise RefusedError(
                f"There are several networks of {account.environment}: "
                f"{', '.join(vpc['VpcId'] for vpc in vpcs)}.",
                hint="Remove the tag Bulkhead from the one that is not used.",
            )
        return {
            account.name(self.name, vpc["Tags"]): Resource(vpc["VpcId"], {"range": vpc["CidrBlock"]})
            for vpc in vpcs
        }

    def create(self, account: Account, part: Part) -> Resource:
        response = account.api.call(
            "ec2",
            "create_vpc",
            CidrBlock=part.settings["range"],
            TagSpecifications=account.tagged("vpc", self.name, part.name),
        )
        return Resource(response["Vpc"]["VpcId"], part.settings)

    def remove(self, account: Account, name: str, resource: Resource) -> None:
        account.api.remove("ec2", "delete_vpc", VpcId=resource.id)


class Gateway:
    name = "internet gateway"

    def find(self, account: Account) -> dict[str, Resource]:
        gateways = account.api.pages(
            "ec2", "describe_internet_gateways", "InternetGateways", Filters=account.own
        )
        return {
            account.name(self.name, gateway["Tags"]): Resource(
                gateway["InternetGatewayId"], {"attached": bool(gateway["Attachments"])}
            )
            for gateway in gateways
        }

    def create(self, account: Account, part: Part) -> Resource:
        response = account.api.call(
            "ec2",
            "create_internet_gateway",
            TagSpecifications=account.tagged("internet-gateway", self.name, part.name),
        )
        return Resource(response["InternetGateway"]["InternetGatewayId"], {"attached": False})

    def correct(self, account: Account, part: Part, resource: Resource, settings: Iterable[str]) -> None:
        account.api.settled(
            "ec2",
            "attach_internet_gateway",
            InternetGatewayId=resource.id,
            VpcId=account.id(Network.name, MAIN),
        )

    def remove(self, account: Account, name: str, resource: Resource) -> None:
        if resource.settings["attached"]:
            account.api.remove(
                "ec2",
                "detach_internet_gateway",
                InternetGatewayId=resource.id,
                VpcId=account.id(Network.name, MAIN),
            )
        account.api.remove("ec2", "delete_internet_gateway", InternetGatewayId=resource.id)


class Routes:
    """One table for all zones. The load balancers add the route of the internal address."""

    name = "route table"

    def find(self, account: Account) -> dict[str, Resource]:
        tables = account.api.pages("ec2", "describe_route_tables", "RouteTables", Filters=account.own)
        return {
            account.name(self.name, table["Tags"]): Resource(
                table["RouteTableId"],
                {"internet": any(route.get("DestinationCidrBlock") == ANYWHERE for route in table["Routes"])},
                {
                    "subnets": [
                        association["SubnetId"]
                        for association in table["Associations"]
                        if "SubnetId" in association
                    ]
                },
            )
            for table in tables
        }

    def create(self, account: Account, part: Part) -> Resource:
        response = account.api.settled(
            "ec2",
            "create_route_table",
            VpcId=account.id(Network.name, MAIN),
            TagSpecifications=account.tagged("route-table", self.name, part.name),
        )
        return Resource(response["RouteTable"]["RouteTableId"], {"internet": False}, {"subnets": []})

    def correct(self, account: Account, part: Part, resource: Resource, settings: Iterable[str]) -> None:
        account.api.settled(
            "ec2",
            "create_route",
            RouteTableId=resource.id,
            DestinationCidrBlock=ANYWHERE,
            GatewayId=account.id(Gateway.name, MAIN),
        )

    def remove(self, account: Account, name: str, resource: Resource) -> None:
        account.api.remove("ec2", "delete_route_table", RouteTableId=resource.id)


class Subnet:
    name = "subnet"

    def find(self, account: Account) -> dict[str, Resource]:
        subnets = account.api.pages("ec2", "describe_subnets", "Subnets", Filters=account.own)
        routed = {
            subnet for table in account.resources[Routes.name].values() for subnet in table.more["subnets"]
        }
        return {
            account.name(self.name, subnet["Tags"]): Resource(
                subnet["SubnetId"],
                {
                    "range": subnet["CidrBlock"],
                    "zone": subnet["AvailabilityZone"],
                    "routed": subnet["SubnetId"] in routed,
                },
            )
            for subnet in subnets
        }

    def create(self, account: Account, part: Part) -> Resource:
        response = account.api.settled(
            "ec2",
            "create_subnet",
            VpcId=account.id(Network.name, MAIN),
            CidrBlock=part.settings["range"],
            AvailabilityZone=part.settings["zone"],
            TagSpecifications=account.tagged("subnet", self.name, part.name),
        )
        return Resource(response["Subnet"]["SubnetId"], {**part.settings, "routed": False})

    def correct(self, account: Account, part: Part, resource: Resource, settings: Iterable[str]) -> None:
        account.api.settled(
            "ec2",
            "associate_route_table",
            RouteTableId=account.id(Routes.name, MAIN),
            SubnetId=resource.id,
        )

    def remove(self, account: Account, name: str, resource: Resource) -> None:
        account.api.remove("ec2", "delete_subnet", SubnetId=resource.id)
