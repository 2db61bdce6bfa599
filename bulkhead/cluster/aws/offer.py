"""A region's zones, instance types and Debian images."""

import re
from collections.abc import Iterable, Sequence
from itertools import product

from bulkhead.cluster.aws.api import Api
from bulkhead.cluster.aws.parts import Image, MachineType, Offer
from bulkhead.config.cloud import Cloud
from bulkhead.errors import RefusedError, SettingsError

DEBIAN = "136693071363"  # the account of Debian's official images, by its wiki page Cloud/AmazonEC2Image
RELEASE = "debian-13"


def offer(api: Api, cloud: Cloud) -> Offer:
    types = machine_types(api, {group.type for group in cloud.groups.values()})
    processors = sorted({type_.processor for type_ in types.values()})
    zones, images = _zones(api, cloud), {processor: _image(api, processor) for processor in processors}
    return Offer(zones, types, images, _unavailable(api, sorted(types), zones))


def _unavailable(api: Api, types: Sequence[str], zones: Sequence[str]) -> frozenset[tuple[str, str]]:
    """A zone need not have every type of its region."""
    offerings = api.pages(
        "ec2",
        "describe_instance_type_offerings",
        "InstanceTypeOfferings",
        LocationType="availability-zone",
        Filters=[{"Name": "instance-type", "Values": types}],
    )
    try:
        offered = {(offering["InstanceType"], offering["Location"]) for offering in offerings}
    except RefusedError:  # the policy of an earlier version; the launch then reports it
        return frozenset()
    return frozenset(product(types, zones)) - offered


def _zones(api: Api, cloud: Cloud) -> tuple[str, ...]:
    response = api.call(
        "ec2",
        "describe_availability_zones",
        Filters=[
            {"Name": "region-name", "Values": [cloud.region]},
            {"Name": "zone-type", "Values": ["availability-zone"]},
        ],
    )
    known = sorted(zone["ZoneName"] for zone in response["AvailabilityZones"])
    if unknown := [zone for zone in cloud.all_zones if zone not in known]:
        raise SettingsError(
            f"cloud.zones: this account has no zone {unknown[0]}.",
            hint=f"Set up to three of them: zones: [{', '.join(known)}]",
        )
    return cloud.all_zones


def machine_types(api: Api, wanted: Iterable[str]) -> dict[str, MachineType]:
    names = sorted(wanted)
    types = {
        type_["InstanceType"]: MachineType(
            type_["MemoryInfo"]["SizeInMiB"],
            type_["ProcessorInfo"]["SupportedArchitectures"][-1],
            type_["EbsInfo"].get("NvmeSupport") != "unsupported",
            type_["NetworkInfo"]["Ipv4AddressesPerInterface"],
        )
        for type_ in api.pages(
            "ec2",
            "describe_instance_types",
            "InstanceTypes",
            Filters=[{"Name": "instance-type", "Values": names}],
        )
    }
    if missing := [name for name in names if name not in types]:
        raise SettingsError(
            f"cloud.groups: there is no instance type {missing[0]} in {api.region}.",
            hint="`aws ec2 describe-instance-types` lists them.",
        )
    return types


def _image(api: Api, processor: str) -> Image:
    """The newest image."""
    images = api.pages(
        "ec2",
        "describe_images",
        "Images",
        Owners=[DEBIAN],
        Filters=[
            {"Name": "name", "Values": [f"{RELEASE}-*"]},
            {"Name": "architecture", "Values": [processor]},
            {"Name": "state", "Values": ["available"]},
        ],
    )
    # Debian also publishes daily images and those with backported kernels.
    stable = [image for image in images if re.fullmatch(rf"{RELEASE}-(amd64|arm64)-\d+-\d+", image["Name"])]
    if not stable:
        raise SettingsError(f"There is no image {RELEASE} for {processor} in this region.")
    newest = max(stable, key=lambda image: str(image["CreationDate"]))
    return Image(newest["ImageId"], newest["RootDeviceName"])
