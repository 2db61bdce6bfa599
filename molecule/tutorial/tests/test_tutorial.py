"""Runs the commands of docs/tutorial.md with an installed Bulkhead, against empty hosts of 4 GB.

Only the hosts' addresses and their SSH user differ from the page, and pebble replaces Let's Encrypt.
"""

import shutil
import subprocess
from pathlib import Path

from tests.pebble import Pebble
from tests.tutorial import DOMAIN, ROOT, Reader, commands

SERVERS = {f"bulkhead-tutorial-server{number}": f"198.18.53.1{number}" for number in (1, 2, 3)}
# Proportional set sizes count shared pages once, and leave out the page cache.
MEMORY = (
    "cat /proc/[0-9]*/smaps_rollup 2>/dev/null | awk '/^Pss:/ { sum += $2 } END { print int(sum / 1024) }'"
)


def test_tutorial_ends_with_a_trusted_site(tmp_path: Path) -> None:
    addresses = list(SERVERS.values())
    pebble = Pebble("bulkhead-tutorial-ca")
    pebble.start()
    pebble.point(DOMAIN, addresses, list(SERVERS))
    for server in SERVERS:
        subprocess.run(["podman", "update", "--memory=4g", server], check=True, capture_output=True)
    shutil.copytree(ROOT / "examples/hello", tmp_path / "shop", ignore=shutil.ignore_patterns("inventory"))
    # The brokers allow only exchanges that are named after the application.
    celery = tmp_path / "shop/hello/celery.py"
    celery.write_text(celery.read_text().replace('Exchange("hello"', 'Exchange("shop"'))
    reader = Reader(tmp_path, pebble, addresses, command_seconds=1800)

    reader.follow(commands([f"bulkhead@{address}" for address in addresses]))

    for server, address in SERVERS.items():
        request = f"curl -q --fail --cacert {tmp_path}/root.crt --resolve {DOMAIN}:443:{address}"
        assert reader.run(f"{request} https://{DOMAIN}/readyz?strict=1", capture=True).returncode == 0, server
        megabytes = subprocess.check_output(["podman", "exec", "--privileged", server, "sh", "-c", MEMORY])
        print(f"{server}: {int(megabytes)} MB in use")
