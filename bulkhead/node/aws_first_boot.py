"""Runs once on a new host in AWS: mounts its data disk and publishes its public SSH host key.

SETTINGS is JSON: {"environment", "region", "disk", "data": {directory: user}, "units": {directory: [unit]}}.
The private key never leaves the host. cloud-init starts this program before anything else is installed, so it
is one file.
"""

from __future__ import annotations

import datetime
import hashlib
import hmac
import json
import os
import pwd
import subprocess
import sys
import time
import urllib.error
import urllib.request
from collections.abc import Mapping
from pathlib import Path
from typing import Any

METADATA = os.environ.get("AWS_EC2_METADATA_SERVICE_ENDPOINT", "http://169.254.169.254")
HOST_KEY = Path("/etc/ssh/ssh_host_ed25519_key.pub")
ROUTES = Path("/proc/net/route")
DATA = Path("/srv/data")
UNITS = Path("/etc/systemd/system")
RESPONSE_SECONDS = 5
DEADLINE_SECONDS = 900  # the disk is attached after launch, and a new IAM role takes a minute
POLL_SECONDS = 3


def main(arguments: list[str]) -> int:
    settings = json.loads(arguments[0])
    if settings["disk"]:
        mount(settings["disk"], settings["data"])
        require_mounts(settings.get("units", {}))
    publish(settings["environment"], settings["region"])
    return 0


def device_of(disk: str) -> Path:
    """The stable name of an EBS volume on a Nitro instance."""
    return Path(f"/dev/disk/by-id/nvme-Amazon_Elastic_Block_Store_{disk.replace('-', '')}")


def mount(disk: str, data: Mapping[str, str]) -> None:
    """Mounts the disk, and its directories where programs expect their data. Formats only an empty disk."""
    device = device_of(disk)
    deadline = time.monotonic() + DEADLINE_SECONDS
    while not device.exists():
        if time.monotonic() > deadline:
            raise SystemExit(f"the data disk {disk} was not attached within {DEADLINE_SECONDS} s")
        time.sleep(POLL_SECONDS)  # retry interval
    if not run("wipefs", "--noheadings", "--output", "TYPE", str(device)).strip():
        run("mkfs.ext4", "-q", "-L", "data", str(device))
    lines = [f"{device} {DATA} ext4 defaults,nofail,x-systemd.device-timeout=60 0 2"]
    lines += [
        f"{DATA / Path(path).name} {path} none bind,nofail,x-systemd.requires-mounts-for={DATA} 0 0"
        for path in data
    ]
    with Path("/etc/fstab").open("a") as fstab:
        fstab.write("\n".join(["", "# Data that outlives this host", *lines, ""]))
    DATA.mkdir(exist_ok=True)
    run("mount", str(DATA))
    for directory, user in data.items():
        source = DATA / Path(directory).name
        source.mkdir(exist_ok=True)
        own(source, user, directory)
        Path(directory).mkdir(parents=True, exist_ok=True)
        run("mount", directory)


def require_mounts(units: Mapping[str, list[str]]) -> None:
    """With `nofail` the boot waits for no mount, and services would start on the system disk's empty
    directories. The drop-ins apply once a converge installs the units."""
    for directory, names in units.items():
        for name in names:
            drop_in = UNITS / f"{name}.d/data-disk.conf"
            drop_in.parent.mkdir(parents=True, exist_ok=True)
            drop_in.write_text(f"[Unit]\nRequiresMountsFor={directory}\n")


def own(source: Path, user: str, home: str) -> None:
    """Makes the package's user the owner of the data. Packages leave an existing directory as it is, and the
    user may have a different UID than on the previous host."""
    try:
        pwd.getpwnam(user)
    except KeyError:
        run("groupadd", "--system", user)
        run(
            *("useradd", "--system", "--gid", user, "--home-dir", home, "--no-create-home"),
            *("--shell", "/bin/bash", user),
        )
    run("chown", "--recursive", f"{user}:{user}", str(source))


def publish(environment: str, region: str) -> None:
    """Stores the host key under the host's own name. Nobody can change it afterwards."""
    deadline = time.monotonic() + DEADLINE_SECONDS
    while True:
        try:
            token = metadata("api/token", token="")
            host = metadata("meta-data/instance-id", token)
            role = metadata("meta-data/iam/security-credentials/", token).split()[0]
            credentials = json.loads(metadata(f"meta-data/iam/security-credentials/{role}", token))
            domain = metadata("meta-data/services/domain", token)
            kind, key = HOST_KEY.read_text().split()[:2]
            parameter = {
                "Name": f"/bulkhead/{environment}/host-keys/{host}",
                "Value": f"{kind} {key} {interface(ROUTES.read_text())}",
                "Type": "String",
                "Overwrite": False,
            }
            put(parameter, region, f"ssm.{region}.{domain}", credentials)
            return
        except (OSError, KeyError, IndexError, ValueError) as error:
            reason = (
                f"{error} {error.read()[:500]!r}" if isinstance(error, urllib.error.HTTPError) else str(error)
            )
            if "ParameterAlreadyExists" in reason:
                return
            if time.monotonic() > deadline:
                raise SystemExit(f"the host key could not be published: {reason}") from None
            print(f"The host key is not published yet: {reason}", flush=True)
        time.sleep(POLL_SECONDS)  # retry interval


def interface(routes: str) -> str:
    """The interface of the default route."""
    lines = [line.split() for line in routes.splitlines()[1:]]
    return next(fields[0] for fields in lines if fields[1] == "00000000")


def metadata(path: str, token: str) -> str:
    """A response from the instance metadata service (IMDSv2). Without a token, requests one."""
    headers = (
        {"X-aws-ec2-metadata-token": token} if token else {"X-aws-ec2-metadata-token-ttl-seconds": "300"}
    )
    request = urllib.request.Request(
        f"{METADATA}/latest/{path}", headers=headers, method="GET" if token else "PUT"
    )
    with urllib.request.urlopen(request, timeout=RESPONSE_SECONDS) as response:
        return str(response.read().decode())


def put(parameter: Mapping[str, Any], region: str, server: str, credentials: Mapping[str, str]) -> None:
    body = json.dumps(parameter).encode()
    url = os.environ.get("AWS_ENDPOINT_URL", f"https://{server}")
    headers = signed(body, region, url.partition("://")[2], credentials, datetime.datetime.now(datetime.UTC))
    request = urllib.request.Request(f"{url}/", data=body, headers=headers)
    with urllib.request.urlopen(request, timeout=RESPONSE_SECONDS) as response:
        response.read()


def signed(
    body: bytes, region: str, server: str, credentials: Mapping[str, str], now: datetime.datetime
) -> dict[str, str]:
    """The request's headers, signed with AWS Signature Version 4."""
    timestamp, day = now.strftime("%Y%m%dT%H%M%SZ"), now.strftime("%Y%m%d")
    headers = {
        "content-type": "application/x-amz-json-1.1",
        "host": server,
        "x-amz-date": timestamp,
        "x-amz-security-token": credentials["Token"],
        "x-amz-target": "AmazonSSM.PutParameter",
    }
    names = ";".join(headers)
    lines = "".join(f"{name}:{value}\n" for name, value in headers.items())
    canonical_request = "\n".join(["POST", "/", "", lines, names, hashlib.sha256(body).hexdigest()])
    scope = f"{day}/{region}/ssm/aws4_request"
    text = "\n".join(
        ["AWS4-HMAC-SHA256", timestamp, scope, hashlib.sha256(canonical_request.encode()).hexdigest()]
    )
    key = f"AWS4{credentials['SecretAccessKey']}".encode()
    for part in (*scope.split("/"), text):
        key = hmac.new(key, part.encode(), hashlib.sha256).digest()
    return headers | {
        "authorization": f"AWS4-HMAC-SHA256 Credential={credentials['AccessKeyId']}/{scope}, "
        f"SignedHeaders={names}, Signature={key.hex()}"
    }


def run(*command: str) -> str:
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
