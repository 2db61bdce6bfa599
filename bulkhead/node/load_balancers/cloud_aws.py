"""Moves addresses in an AWS VPC: Elastic IPs, routes, and secondary private addresses."""

from __future__ import annotations

import ipaddress
import threading
from dataclasses import dataclass
from typing import Any

import boto3
import botocore.session
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError, NoCredentialsError

from bulkhead.node.load_balancers.cloud import CloudAddress, CloudError

# A call to EC2 takes a few tenths of a second. boto3 itself waits a minute for a connection.
CONNECT_SECONDS, READ_SECONDS = 2, 5
# Throttled and failed calls are retried with jitter, after up to 1 s and then 2 s.
TRIES = 3
# The instance's metadata service provides the credentials. It throttles calls when it is busy.
METADATA = {
    "ec2_metadata_v1_disabled": True,
    "metadata_service_timeout": 1,
    "metadata_service_num_attempts": 4,
}
# ReplaceRoute returns one of these if there is no such route.
NO_ROUTE = ("InvalidRoute.NotFound", "InvalidParameterValue")
LONGEST_REASON = 300  # an authorization error ends with a kilobyte of encoded data


@dataclass(frozen=True)
class Right:
    """An IAM action of a load balancer. `needed_by`: the kind of address whose takeover makes the call.
    `resources`: the types of resources that a policy can limit it to; none if AWS accepts only `*`."""

    action: str
    needed_by: str
    resources: tuple[str, ...] = ()


ELASTIC, ROUTED, SECONDARY = "elastic_ip", "route_tables", "secondary private address"
PERMISSIONS = (
    Right("ec2:DescribeAddresses", ELASTIC),
    Right("ec2:AssociateAddress", ELASTIC, ("elastic-ip", "network-interface", "instance")),
    Right("ec2:DescribeRouteTables", ROUTED),
    Right("ec2:ReplaceRoute", ROUTED, ("route-table",)),
    Right("ec2:CreateRoute", ROUTED, ("route-table",)),
    Right("ec2:DescribeNetworkInterfaces", SECONDARY),
    Right("ec2:AssignPrivateIpAddresses", SECONDARY, ("network-interface",)),
)


class Aws:
    """`interface` is this host's, such as eni-0123. `endpoint` is empty, or the URL of an AWS emulator."""

    def __init__(self, region: str, interface: str, endpoint: str = "") -> None:
        self._region, self._interface, self._endpoint = region, interface, endpoint
        self._cached_client: Any = None
        self._client_lock = threading.Lock()

    def place(self, address: CloudAddress) -> str:
        if address.elastic_ip:
            return self._elastic_target(address)
        if address.route_tables:
            return self._routed_target(address)
        return self._secondary_target(address)

    def take(self, address: CloudAddress) -> None:
        if address.elastic_ip:
            self._call(
                "associate_address",
                AllocationId=address.elastic_ip,
                NetworkInterfaceId=self._interface,
                PrivateIpAddress=address.private_address,
                AllowReassociation=True,
            )
        elif address.route_tables:
            for table in address.route_tables:
                self._route(table, address)
        else:
            self._call(
                "assign_private_ip_addresses",
                NetworkInterfaceId=self._interface,
                PrivateIpAddresses=[address.address],
                AllowReassignment=True,
            )

    def _elastic_target(self, address: CloudAddress) -> str:
        (allocation,) = self._call("describe_addresses", AllocationIds=[address.elastic_ip])["Addresses"]
        interface, private = allocation.get("NetworkInterfaceId", ""), allocation.get("PrivateIpAddress", "")
        if interface == self._interface and private != address.private_address:
            return f"{interface} ({private})"  # another address of this host, where nothing expects it
        return str(interface)

    def _routed_target(self, address: CloudAddress) -> str:
        """The first interface that is not this host's, if the tables differ."""
        response = self._call("describe_route_tables", RouteTableIds=list(address.route_tables))
        ((field, destination),) = _destination(address).items()
        places = [
            next(
                (r.get("NetworkInterfaceId", "") for r in table["Routes"] if r.get(field) == destination), ""
            )
            for table in response["RouteTables"]
        ]
        return next((place for place in places if place != self._interface), self._interface)

    def _secondary_target(self, address: CloudAddress) -> str:
        """This host's interface or none: the same address may exist in other networks of the account."""
        response = self._call("describe_network_interfaces", NetworkInterfaceIds=[self._interface])
        (interface,) = response["NetworkInterfaces"]
        own = {entry["PrivateIpAddress"] for entry in interface["PrivateIpAddresses"]}
        return self._interface if address.address in own else ""

    def _route(self, table: str, address: CloudAddress) -> None:
        route = {"RouteTableId": table, "NetworkInterfaceId": self._interface, **_destination(address)}
        try:
            self._call("replace_route", **route)
        except CloudError as error:
            if not isinstance(error.__cause__, ClientError) or _code(error.__cause__) not in NO_ROUTE:
                raise
            self._call("create_route", **route)

    def _client(self) -> Any:
        """The cached client; creating it takes a second or two. One without credentials never gets any."""
        with self._client_lock:
            if self._cached_client is None:
                core = botocore.session.Session()
                for name, value in METADATA.items():
                    core.set_config_variable(name, value)
                session = boto3.session.Session(region_name=self._region, botocore_session=core)
                if session.get_credentials() is None:
                    raise NoCredentialsError
                self._cached_client = session.client(
                    "ec2",
                    endpoint_url=self._endpoint or None,
                    config=Config(
                        connect_timeout=CONNECT_SECONDS,
                        read_timeout=READ_SECONDS,
                        retries={"mode": "standard", "total_max_attempts": TRIES},
                        tcp_keepalive=True,
                    ),
                )
            return self._cached_client

    def _call(self, name: str, **arguments: Any) -> Any:
        try:
            return getattr(self._client(), name)(**arguments)
        except ClientError as error:
            message = error.response.get("Error", {}).get("Message", "").partition("Encoded authorization")[0]
            raise CloudError(f"AWS, {name}: {_code(error)}: {message.strip()[:LONGEST_REASON]}") from error
        except NoCredentialsError as error:
            raise CloudError(
                "This host has no AWS credentials. It needs an instance profile and the metadata service"
            ) from error
        except BotoCoreError as error:
            raise CloudError(f"AWS, {name}: {str(error)[:LONGEST_REASON]}") from error


def _destination(address: CloudAddress) -> dict[str, str]:
    parsed = ipaddress.ip_address(address.address)
    field = "DestinationCidrBlock" if parsed.version == 4 else "DestinationIpv6CidrBlock"
    return {field: f"{parsed}/{parsed.max_prefixlen}"}


def _code(error: ClientError) -> str:
    return str(error.response.get("Error", {}).get("Code", ""))
