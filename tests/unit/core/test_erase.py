"""What a host loses when it leaves the cluster."""

import re

import pytest
import yaml

from bulkhead.config.places import FILES
from bulkhead.node.probes.erase import erase

pytestmark = pytest.mark.real_programs


def secret_files():
    """The paths that a role writes with `secret: true`."""
    values = {"release_directory": "/srv/shop", "release_application": "shop"}
    for file in FILES.glob("roles/*/*/main.yml"):
        if file.parent.name in ("defaults", "vars"):
            values = (yaml.safe_load(file.read_text()) or {}) | values
    for file in FILES.glob("roles/*/tasks/*.yml"):
        for entry in re.split(r"\n +- (?=path:)", file.read_text())[1:]:
            if re.match(r"path: .*(\n {8}.*)*secret: true", entry):
                path = entry.partition("\n")[0].removeprefix("path: ").strip('"')
                while "{{" in path:
                    path = re.sub(r"{{ (\w+) }}", lambda match: values[match[1]], path)
                yield path


def test_secrets_and_data_are_erased_and_backups_stay(tmp_path):
    erased = [*secret_files(), "/etc/bulkhead/pki/node.key", "/etc/haproxy/certificates/shop.pem"]
    erased += ["/var/lib/postgresql/17/shop/base/1/2", "/var/lib/garage/meta/node_key"]
    kept = [
        "/etc/bulkhead/pki/ca.crt",
        "/etc/shop/own.conf",
        "/var/lib/pgbackrest/backup/a",
        "/srv/volumes/a",
    ]
    assert "/etc/pgbackrest/pgbackrest.conf" in erased
    for path in (*erased, *kept):
        (file := tmp_path / path[1:]).parent.mkdir(parents=True, exist_ok=True)
        file.write_text("x")
    (tmp_path / "etc/shop/environment.link").symlink_to(tmp_path / "srv/volumes/a")
    for _ in range(2):
        erase(tmp_path, ["shop"])
    assert [path for path in (*erased, *kept) if (tmp_path / path[1:]).exists()] == kept
    assert (tmp_path / "srv/volumes/a").read_text() == "x"
