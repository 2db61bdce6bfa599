"""The AWS calls, against an in-process moto. No request leaves the process, not even for instance
metadata."""

import json
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import boto3
import pytest

from bulkhead.cluster.aws import permissions
from bulkhead.node.load_balancers import cloud_aws
from bulkhead.node.load_balancers.cloud import CloudAddress, CloudError
from bulkhead.node.load_balancers.cloud_addresses import connect
from bulkhead.node.load_balancers.cloud_aws import PERMISSIONS, Aws
from tests import aws_emulator

aws_emulator.images()  # moto reads them once, when it is imported

from moto import mock_aws  # noqa: E402

from lab.aws import be_strict  # noqa: E402

REGION = "eu-central-1"
VPC, OWN = "10.0.0.0/16", {"lb1": "10.0.1.11", "lb2": "10.0.1.12"}
PRIVATE = {"lb1": "10.0.1.21", "lb2": "10.0.1.22"}


@pytest.fixture(autouse=True)
def _emulated_aws(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    monkeypatch.setenv("AWS_CONFIG_FILE", "/dev/null")
    monkeypatch.setenv("AWS_SHARED_CREDENTIALS_FILE", "/dev/null")
    be_strict()
    with mock_aws():
        yield


class Vpc:
    def __init__(self) -> None:
        self.ec2: Any = boto3.client("ec2", region_name=REGION)
        self.vpc = self.ec2.create_vpc(CidrBlock=VPC)["Vpc"]["VpcId"]
        subnet = self.ec2.create_subnet(VpcId=self.vpc, CidrBlock="10.0.1.0/24")["Subnet"]["SubnetId"]
        self.interfaces = {
            name: self.ec2.create_network_interface(
                SubnetId=subnet,
                PrivateIpAddresses=[
                    {"Primary": True, "PrivateIpAddress": address},
                    {"Primary": False, "PrivateIpAddress": PRIVATE[name]},
                ],
            )["NetworkInterface"]["NetworkInterfaceId"]
            for name, address in OWN.items()
        }
        self.clouds = {name: Aws(REGION, interface) for name, interface in self.interfaces.items()}

    def elastic(self, host: str, allocation: str) -> CloudAddress:
        return CloudAddress("public1", "192.0.2.1", elastic_ip=allocation, private_address=PRIVATE[host])


@pytest.fixture
def vpc() -> Vpc:
    return Vpc()


def test_elastic_ip_is_reassociated_from_another_host(vpc: Vpc) -> None:
    allocation = vpc.ec2.allocate_address(Domain="vpc")["AllocationId"]
    assert vpc.clouds["lb1"].place(vpc.elastic("lb1", allocation)) == ""
    for host in ("lb1", "lb2", "lb2", "lb1"):
        vpc.clouds[host].take(vpc.elastic(host, allocation))
        for observer, cloud in vpc.clouds.items():
            assert cloud.place(vpc.elastic(observer, allocation)) == vpc.interfaces[host]


def test_elastic_ip_on_the_wrong_private_address_is_misplaced(vpc: Vpc) -> None:
    allocation = vpc.ec2.allocate_address(Domain="vpc")["AllocationId"]
    vpc.ec2.associate_address(
        AllocationId=allocation, NetworkInterfaceId=vpc.interfaces["lb1"], PrivateIpAddress=OWN["lb1"]
    )
    place = vpc.clouds["lb1"].place(vpc.elastic("lb1", allocation))
    assert place == f"{vpc.interfaces['lb1']} ({OWN['lb1']})"


@pytest.mark.parametrize("address", ["10.99.0.1", "fd00:99::1"])
def test_routes_are_replaced_or_created_in_every_table(vpc: Vpc, address: str) -> None:
    tables = [vpc.ec2.create_route_table(VpcId=vpc.vpc)["RouteTable"]["RouteTableId"] for _ in range(3)]
    internal = CloudAddress("internal", address, route_tables=tuple(tables))
    assert vpc.clouds["lb1"].place(internal) == ""
    for host in ("lb1", "lb2"):
        vpc.clouds[host].take(internal)
        assert vpc.clouds["lb1"].place(internal) == vpc.interfaces[host]
    vpc.clouds["lb1"].take(CloudAddress("internal", address, route_tables=(tables[2],)))
    assert vpc.clouds["lb2"].place(internal) == vpc.interfaces["lb1"], "one table that differs is enough"


def test_secondary_private_address_is_assigned_to_this_host(vpc: Vpc) -> None:
    internal = CloudAddress("internal", "10.0.1.100")
    assert vpc.clouds["lb2"].place(internal) == ""
    vpc.clouds["lb2"].take(internal)
    assert vpc.clouds["lb2"].place(internal) == vpc.interfaces["lb2"]


def test_api_error_is_one_line(vpc: Vpc) -> None:
    with pytest.raises(CloudError, match=r"^AWS, describe_addresses: InvalidAllocationID\.NotFound: .+$"):
        vpc.clouds["lb1"].place(vpc.elastic("lb1", "eipalloc-0000"))


def test_missing_credentials_are_reported_and_retried(vpc: Vpc, monkeypatch: pytest.MonkeyPatch) -> None:
    tables = (vpc.ec2.create_route_table(VpcId=vpc.vpc)["RouteTable"]["RouteTableId"],)
    cloud, internal = vpc.clouds["lb1"], CloudAddress("internal", "10.99.0.1", route_tables=tables)
    with monkeypatch.context() as without:
        for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"):
            without.delenv(name, raising=False)
        with pytest.raises(CloudError, match="no AWS credentials"):
            cloud.place(internal)
    assert cloud.place(internal) == ""


def test_permissions_match_the_api_calls() -> None:
    text = Path(cloud_aws.__file__).read_text()
    called = {name for name in dir(boto3.client("ec2", region_name=REGION)) if f'"{name}"' in text}
    actions = {right.action.removeprefix("ec2:").lower() for right in PERMISSIONS}
    assert {name.replace("_", "") for name in called} == actions


@pytest.mark.parametrize("needed_by", [cloud_aws.ELASTIC, cloud_aws.ROUTED, cloud_aws.SECONDARY])
def test_load_balancer_policy_grants_these_permissions(needed_by: str) -> None:
    place = permissions.Place("aws", REGION, "123456789012", "shop")
    granted = {
        (
            action,
            frozenset(
                resource.split(":")[5].partition("/")[0]
                for resource in statement["Resource"]
                if ":" in resource
            ),
        )
        for statement in permissions.host(place, "load_balancers", [needed_by])["Statement"]
        for action in statement["Action"]
        if action.startswith("ec2:")
    }
    assert granted == {
        (right.action, frozenset(right.resources)) for right in PERMISSIONS if right.needed_by == needed_by
    }


def test_unknown_provider_is_refused() -> None:
    with pytest.raises(CloudError, match="no module for the cloud 'other'"):
        connect({"provider": "other"})


class Metadata(BaseHTTPRequestHandler):
    """Stands in for an instance's metadata service: version 2 only, and busy at first."""

    def answer(self, status: int, text: str = "") -> None:
        self.send_response(status)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text.encode())

    def do_PUT(self) -> None:
        self.answer(200, "token")

    def do_GET(self) -> None:
        service: Any = self.server
        if self.headers.get("X-aws-ec2-metadata-token") != "token":
            self.answer(401)
        elif service.busy:
            service.busy -= 1
            self.answer(503)
        elif self.path.endswith("/security-credentials/"):
            self.answer(200, "load-balancer")
        else:
            keys = {"AccessKeyId": "of-the-role", "SecretAccessKey": "x", "Token": "y", "Code": "Success"}
            self.answer(200, json.dumps({**keys, "Expiration": "2099-01-01T00:00:00Z"}))

    def log_message(self, *arguments: object) -> None:
        """Silent."""


def test_credentials_come_from_a_busy_metadata_service() -> None:
    with (
        pytest.MonkeyPatch.context() as monkeypatch,
        ThreadingHTTPServer(("127.0.0.1", 0), Metadata) as service,
    ):
        for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"):
            monkeypatch.delenv(name, raising=False)
        setattr(service, "busy", 2)  # noqa: B010 - the class has no such attribute
        threading.Thread(target=service.serve_forever, daemon=True).start()
        # Set the endpoint before the other variable enables metadata requests.
        monkeypatch.setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", f"http://127.0.0.1:{service.server_port}")
        monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "false")
        client = Aws(REGION, "eni-0")._client()
        assert client._request_signer._credentials.access_key == "of-the-role"
        service.shutdown()
