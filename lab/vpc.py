"""Emulates an AWS network for a lab: moto serves the API, and packets are routed by its state.

    python3 vpc.py SETTINGS     on a node of the lab that all packets for the addresses go through

Stateless rules translate between an Elastic IP and its associated private address, as in AWS. So a connection
that the new owner does not know is reset.
Packets for an address in a route table go to the route's interface unchanged.

SETTINGS is a file with JSON: {"address", "network", "hosts": {name: {"address", "private": [addresses]}},
"elastic": [addresses]}. The program writes STATE, with the ids of everything, and a line to PATHS each time
that an address's packets go to another host.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

import boto3
from aws import be_strict
from moto.ec2 import ec2_backends
from moto.server import ThreadedMotoServer

PORT = 5000
ACCOUNT, REGION = "123456789012", "eu-central-1"
STATE, PATHS = Path("/run/vpc/state.json"), Path("/run/vpc/paths")
POLL_SECONDS = 0.02
TABLE = "ip lab_vpc"

Places = dict[str, tuple[str, str]]  # address -> host and the address that it is translated to


def build(settings: dict[str, Any]) -> dict[str, Any]:
    """Creates the network, and returns its IDs."""
    ec2: Any = boto3.client("ec2", region_name=REGION, endpoint_url=f"http://{settings['address']}:{PORT}")
    vpc = ec2.create_vpc(CidrBlock=settings["network"])["Vpc"]["VpcId"]
    subnet = ec2.create_subnet(VpcId=vpc, CidrBlock=settings["network"])["Subnet"]["SubnetId"]
    interfaces = {}
    for name, host in settings["hosts"].items():
        addresses = [{"Primary": True, "PrivateIpAddress": host["address"]}]
        addresses += [{"Primary": False, "PrivateIpAddress": private} for private in host["private"]]
        created = ec2.create_network_interface(SubnetId=subnet, PrivateIpAddresses=addresses)
        interfaces[name] = created["NetworkInterface"]["NetworkInterfaceId"]
    return {
        "interfaces": interfaces,
        "elastic": {
            address: ec2.allocate_address(Domain="vpc", Address=address)["AllocationId"]
            for address in settings["elastic"]
        },
        "route_table": ec2.create_route_table(VpcId=vpc)["RouteTable"]["RouteTableId"],
    }


def places(state: dict[str, Any]) -> Places:
    """Where moto's state sends each address."""
    backend = ec2_backends[ACCOUNT][REGION]
    hosts = {interface: name for name, interface in state["interfaces"].items()}
    routes: Places = {}
    for address, allocation in state["elastic"].items():
        (elastic,) = backend.address_by_allocation([allocation])
        if elastic.eni:
            routes[address] = (hosts[elastic.eni.id], elastic.eni.private_ip_address)
    for route in list(backend.get_route_table(state["route_table"]).routes.values()):
        if route.interface:
            address = route.destination_cidr_block.partition("/")[0]
            routes[address] = (hosts[route.interface.id], address)
    return routes


def send(now: Places, settings: dict[str, Any]) -> None:
    """Changes the kernel's rules and routes in one step each."""
    translated = {address: private for address, (_, private) in now.items() if private != address}
    inward = "".join(f"ip daddr {address} ip daddr set {to}\n" for address, to in translated.items())
    outward = "".join(f"ip saddr {to} ip saddr set {address}\n" for address, to in translated.items())
    rules = f"""add table {TABLE}
delete table {TABLE}
table {TABLE} {{
  chain inward {{ type filter hook prerouting priority raw; {inward} }}
  chain outward {{ type filter hook postrouting priority 300; {outward} }}
  chain silent {{ type filter hook output priority 0; icmp type redirect drop; }}
}}
"""
    subprocess.run(["nft", "--file", "-"], input=rules, text=True, check=True)
    for host, to in now.values():
        via = settings["hosts"][host]["address"]
        subprocess.run(["ip", "route", "replace", f"{to}/32", "via", via], check=True)


def main(path: str) -> None:
    settings = json.loads(Path(path).read_text())
    # The lab must never contact a metadata address.
    os.environ |= {
        "AWS_EC2_METADATA_DISABLED": "true",
        "AWS_ACCESS_KEY_ID": "lab",
        "AWS_SECRET_ACCESS_KEY": "lab",
    }
    be_strict()
    ThreadedMotoServer(settings["address"], PORT, verbose=False).start()
    state = build(settings)
    send({}, settings)
    STATE.write_text(json.dumps(state))
    before: Places = {}
    while True:
        now = places(state)
        if now != before:
            send(now, settings)
            with PATHS.open("a") as log:
                for address in now.keys() - {known for known in before if before[known] == now.get(known)}:
                    log.write(json.dumps([time.time(), address, now[address][0]]) + "\n")
            before = now
        time.sleep(POLL_SECONDS)  # poll interval


if __name__ == "__main__":
    main(sys.argv[1])
