"""The data disk of a host in AWS: it is formatted once, and a new host takes it over with its owners."""

from __future__ import annotations

import pytest

from tests.storage import Node

DISK = "vol-0123456789abcdef0"
LINK = "/dev/disk/by-id/nvme-Amazon_Elastic_Block_Store_vol0123456789abcdef0"
APT = "DEBIAN_FRONTEND=noninteractive apt-get -q -y"
PACKAGES = "etcd-server postgresql-common"
DATA = {"/var/lib/postgresql": "postgres", "/var/lib/etcd": "etcd"}


@pytest.fixture(scope="module")
def host() -> Node:
    return Node("bulkhead-cloud-disk", "db1", "198.18.34.11")


def boot(node: Node) -> None:
    """Runs only the disk setup: these tests must not query a metadata service."""
    node.host.check_output(f"mkdir -p /dev/disk/by-id && ln -sf /dev/ubdb {LINK}")
    program = f"import first_boot; first_boot.mount('{DISK}', {DATA})"
    node.host.check_output(f'cd /usr/local/sbin && python3 -c "{program}"')


def test_data_outlives_the_host(host: Node) -> None:
    boot(host)
    # The packages of a first converge find their directories there, empty.
    host.host.check_output(f"apt-get update -q && {APT} install --no-install-recommends {PACKAGES}")
    for directory, user in DATA.items():
        assert host.host.check_output(f"stat -c %U {directory}") == user
        host.host.check_output(f"runuser -u {user} -- touch {directory}/mine")

    # A new host: no packages, no users, the same disk.
    host.host.check_output("systemctl stop etcd || :")
    host.host.check_output("umount /var/lib/postgresql /var/lib/etcd /srv/data")
    host.host.check_output("sed -i '/outlives/,$d' /etc/fstab")
    host.host.check_output(f"{APT} purge {PACKAGES}")
    for user in DATA.values():
        host.host.run(f"userdel {user}; groupdel {user}")
    # Another user takes the uid that the package would have used.
    host.host.check_output("useradd --system stranger")
    boot(host)
    for directory, user in DATA.items():
        assert host.host.check_output(f"stat -c %U {directory}/mine") == user

    host.host.check_output("umount /var/lib/postgresql /var/lib/etcd /srv/data && mount --all")
    host.host.check_output("test -e /var/lib/etcd/mine")
