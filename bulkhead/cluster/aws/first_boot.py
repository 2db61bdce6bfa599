"""What cloud-init does on a new host: the SSH user, and the program that publishes the host key."""

import base64
import gzip
import json
from pathlib import Path

from bulkhead.cluster.aws.kinds import Account
from bulkhead.config.tiers import TIERS
from bulkhead.node import aws_first_boot

USER = "bulkhead"  # the default of ansible_user
PROGRAM = "/usr/local/sbin/bulkhead-first-boot"
DATA = {group: tier.data for group, tier in TIERS.items() if tier.data}
# The units that must not start without a directory of the data disk.
UNITS = {
    "/var/lib/postgresql": ("patroni.service",),
    "/var/lib/etcd": ("etcd.service",),
    "/var/lib/rabbitmq": ("rabbitmq-server.service",),
    "/var/lib/pgbackrest": ("pgbackrest.service", "restic-rest-server.service"),
}
RAW_DISK = "filers"  # the role nfs_server formats their disk, and refuses one with another file system


def user_data(account: Account, name: str, group: str, disk: str) -> str:
    settings = {
        "environment": account.environment,
        "region": account.api.region,
        "disk": "" if group == RAW_DISK else disk,
        "data": DATA.get(group, {}),
        "units": {directory: UNITS[directory] for directory in DATA.get(group, {})},
    }
    # Without a timestamp, so that a retry sends the same data.
    program = gzip.compress(Path(aws_first_boot.__file__).read_bytes(), mtime=0)
    return "#cloud-config\n" + json.dumps(
        {
            "hostname": name,
            "users": [
                {
                    "name": USER,
                    "sudo": "ALL=(ALL) NOPASSWD:ALL",
                    "shell": "/bin/bash",
                    "lock_passwd": True,
                    "ssh_authorized_keys": list(account.cloud.ssh_keys),
                }
            ],
            "write_files": [
                {
                    "path": PROGRAM,
                    "permissions": "0755",
                    "encoding": "gz+b64",
                    "content": base64.b64encode(program).decode(),
                }
            ],
            "runcmd": [["python3", PROGRAM, json.dumps(settings)]],
        }
    )
