"""Runs pebble, an ACME server for tests, and a DNS server for it in a lab container.

    python -m tests.pebble CONTAINER --variables FILE [--name NAME --addresses A B --resolvers CONTAINER ...]

FILE gets the inventory variables that select this CA. Pebble keeps everything in memory, and has a new root
after each start.
"""

from __future__ import annotations

import argparse
import json
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import Any

import yaml

from bulkhead.node.waiting import poll_until

DNS_API_PORT = 8055
LIFETIME_SECONDS = 90 * 86400

START = """
set -eu
if ! command -v pebble >/dev/null; then
    apt-get update -qq
    apt-get install -qq --no-install-recommends pebble
fi
mkdir -p /etc/pebble
cd /etc/pebble
[ -e tls.crt ] || openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 30 \\
    -subj /CN=pebble -addext subjectAltName=IP:{address} -keyout tls.key -out tls.crt
systemctl is-active --quiet pebble-dns || systemd-run --unit pebble-dns pebble-challtestsrv \\
    -defaultIPv4= -defaultIPv6= -doh= -http01= -https01= -tlsalpn01= -dns01=127.0.0.1:8053
echo '{configuration}' > {port}.json
# Without random delays and rejected nonces. Every order is validated.
systemctl is-active --quiet pebble-{port} || systemd-run --unit pebble-{port} \\
    -E PEBBLE_VA_NOSLEEP=1 -E PEBBLE_WFE_NONCEREJECT=0 -E PEBBLE_AUTHZREUSE=0 -E PEBBLE_ALTERNATE_ROOTS=1 \\
    pebble -config /etc/pebble/{port}.json -dnsserver 127.0.0.1:8053
"""


def shell(container: str, script: str) -> str:
    command = ["podman", "exec", container, "sh", "-c", script]
    result = subprocess.run(command, capture_output=True, text=True, timeout=300, check=False)
    assert result.returncode == 0, f"{container}: {result.stdout}{result.stderr}"
    return result.stdout


@dataclass(frozen=True)
class Pebble:
    container: str
    port: int = 14000  # another port is another CA

    @cached_property
    def address(self) -> str:
        return shell(self.container, "hostname -I").split()[0]

    @property
    def directory_url(self) -> str:
        return f"https://{self.address}:{self.port}/dir"

    def start(self, **settings: Any) -> None:
        """Does nothing if it is running. `settings` are keys of pebble's configuration."""
        settings |= {
            "listenAddress": f"{self.address}:{self.port}",
            "managementListenAddress": f"{self.address}:{self.port + 1000}",
            "certificate": "/etc/pebble/tls.crt",
            "privateKey": "/etc/pebble/tls.key",
            "httpPort": 80,
            "certificateValidityPeriod": LIFETIME_SECONDS,
        }
        configuration = json.dumps({"pebble": settings})
        shell(self.container, START.format(address=self.address, port=self.port, configuration=configuration))
        assert poll_until(self.root, seconds=60, poll_seconds=0.5), self.log()

    def root(self, chain: int = 0) -> str:
        """The root of the default (0) or the alternate (1) chain, or nothing while pebble starts."""
        url = f"https://{self.address}:{self.port + 1000}/roots/{chain}"
        return shell(self.container, f"curl --silent --fail --cacert /etc/pebble/tls.crt {url} || true")

    def variables(self) -> dict[str, Any]:
        roots = shell(self.container, "cat /etc/pebble/tls.crt") + self.root()
        return {"acme_enabled": True, "acme_directory_url": self.directory_url, "acme_ca_certificate": roots}

    def point(self, name: str, addresses: Sequence[str], resolvers: Sequence[str] = ()) -> None:
        """Sets a name's addresses for the CA, and in /etc/hosts of the containers in `resolvers`."""
        record = json.dumps({"host": name, "addresses": list(addresses)})
        for action in ("clear-a", "add-a"):
            shell(self.container, f"curl --silent --fail -d '{record}' 127.0.0.1:{DNS_API_PORT}/{action}")
        lines = "".join(f"{address} {name}\n" for address in addresses)
        for container in resolvers:
            # In place, because the file is a mount point.
            script = f"others=$(grep -v ' {name}$' /etc/hosts); printf '%s\\n{lines}' \"$others\" >/etc/hosts"
            shell(container, script)

    def revoke(self, load_balancer: str, name: str, directory_url: str = "") -> None:
        """Revokes the certificate of a container. Pebble then asks for its renewal through ARI."""
        shell(
            load_balancer,
            f"cp -r /var/lib/bulkhead-acme/*/{name}/lego /tmp/revoked && "
            "LEGO_CA_CERTIFICATES=/etc/bulkhead/acme/ca.crt "
            f"lego --path /tmp/revoked --server {directory_url or self.directory_url} "
            f"--domains {name} revoke && rm -r /tmp/revoked",
        )

    def log(self) -> str:
        return shell(self.container, f"journalctl --sync; journalctl --output cat --unit pebble-{self.port}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("container")
    parser.add_argument("--variables", type=Path, required=True, metavar="FILE")
    parser.add_argument("--name")
    parser.add_argument("--addresses", nargs="+", default=[])
    parser.add_argument("--resolvers", nargs="+", default=[], metavar="CONTAINER")
    options = parser.parse_args()
    pebble = Pebble(options.container)
    pebble.start()
    if options.name:
        pebble.point(options.name, options.addresses, options.resolvers)
    options.variables.write_text(yaml.safe_dump(pebble.variables(), explicit_start=True))


if __name__ == "__main__":
    main()
