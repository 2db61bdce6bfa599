"""An S3 bucket on a scenario's host: moto speaks the protocol, and HAProxy adds TLS with the cluster's CA."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

PORT = 9000
PROXY = """
defaults
  mode http
  timeout connect 5s
  timeout client 60s
  timeout server 60s
listen s3
  bind {address}:{port} ssl crt /root/s3.pem
  server moto 127.0.0.1:5000
"""


def bucket_variables(variable: str, name: str, address: str) -> dict[str, Any]:
    """The inventory's variables for the bucket. `variable` is `backup_s3` or `uploads_s3`."""
    bucket = {
        "bucket": name,
        "region": "eu-central-1",
        "endpoint": address,
        "port": PORT,
        "ca_file": "/etc/bulkhead/pki/ca.crt",
        "key": "test_access_key",
        "secret": "test_secret_key",
    }
    return {variable: bucket, "test_access_key": "access", "test_secret_key": "a-secret-key"}


@contextmanager
def serving_bucket(name: str, address: str, run: Callable[[str], object]) -> Iterator[None]:
    """`run` runs a command as root on the host that has the address."""
    for command in (
        "apt-get -qq install --no-install-recommends python3-venv haproxy curl >/dev/null",
        "python3 -m venv /opt/moto",
        "/opt/moto/bin/pip --quiet install --no-compile 'moto[server,s3]==5.2.1'",
        "cat /etc/bulkhead/pki/node.crt /etc/bulkhead/pki/node.key > /root/s3.pem",
        f"echo '{PROXY.format(address=address, port=PORT)}' > /root/s3.cfg",
        "systemd-run --quiet --collect --unit=s3-moto /opt/moto/bin/moto_server -H 127.0.0.1 -p 5000",
        "systemd-run --quiet --collect --unit=s3-tls /usr/sbin/haproxy -db -f /root/s3.cfg",
        f"curl -sf --retry 30 --retry-delay 1 --retry-connrefused -X PUT localhost:5000/{name}",
    ):
        run(command)
    try:
        yield
    finally:
        run("systemctl stop s3-moto s3-tls")
