"""Erases the secrets and data of a host that has left the cluster. The arguments are the applications' names.

Backups stay, because they are encrypted and may be the only ones. So do a filer's volumes.
"""

import sys
from collections.abc import Iterable, Sequence
from pathlib import Path

from bulkhead.node.processes import capture

# Files, and directories of them. {} is an application's name.
SECRETS = (
    *(
        "etc/{}/environment*",
        "etc/{}/settings*.json",
        "etc/{}/releases",
        "srv/{}/releases/*/settings.staged.json",
    ),
    *(
        "etc/bulkhead/pki/node.key*",
        "etc/bulkhead/pki/public/node.key*",
        "etc/bulkhead/repository-ssh/host_key",
        "etc/bulkhead/volume-backup.json",
    ),
    *("etc/bulkhead/acme/settings.json", "etc/bulkhead/acme/certificates", "var/lib/private/bulkhead-acme"),
    *("etc/bulkhead/dns-failover.json", "etc/bulkhead/filer-pair.json", "etc/drbd.conf"),
    *("etc/bulkhead/monitoring/collectors*.json", "etc/bulkhead/monitoring/prometheus/haproxy-password"),
    "etc/bulkhead/monitoring/prometheus-alertmanager/alertmanager.yml",
    *("etc/haproxy/users.cfg", "etc/haproxy/certificates", "etc/keepalived/floating-ip*"),
    *("etc/bulkhead/etcd-leader.json", "etc/bulkhead/entry.json"),
    *("etc/bulkhead/previews.json", "etc/bulkhead/previews/login"),
    *("etc/patroni/config.yml", "etc/patroni/after-restore", "var/lib/postgresql/.pgpass*"),
    *("etc/pgbackrest/pgbackrest.conf", "etc/restic-rest-server/volumes.htpasswd"),
    *("etc/rabbitmq/founding.json", "var/lib/rabbitmq/.erlang.cookie*"),
    *("etc/valkey/member*.json", "etc/valkey/valkey*.conf", "etc/valkey/users*.acl"),
    *("etc/garage/secret", "etc/garage/member*.json"),
)
# The contents of directories, which may be mount points. etcd's and RabbitMQ's data is gone already.
DATA = (
    *("var/lib/postgresql/[0-9]*/*/*", "var/lib/postgresql/restore/*", "var/lib/valkey/data*/*"),
    *(
        "var/lib/garage/meta/*",
        "var/lib/garage/data/*",
        "var/lib/bulkhead-uploads*/*",
        "var/lib/bulkhead/import*",
        "var/lib/bulkhead-previews/*",
    ),
)


def erase(root: Path, applications: Sequence[str]) -> None:
    for path in _matches(root, {pattern.format(name) for pattern in SECRETS for name in applications}):
        capture(["find", path, "-type", "f", "-exec", "shred", "--remove", "{}", "+"], check=True)
    for path in _matches(root, DATA):
        capture(["rm", "-rf", "--one-file-system", path], check=True)


def _matches(root: Path, patterns: Iterable[str]) -> list[Path]:
    return [path for pattern in patterns for path in root.glob(pattern)]


def main(_request: object) -> None:
    capture(["sh", "-c", "/usr/local/lib/bulkhead/preview clear"])  # if it has any: their disks are mounted
    erase(Path("/"), sys.argv[1:])
    capture(["sh", "-c", "sync; fstrim --all"])  # where the disk can discard the freed blocks
