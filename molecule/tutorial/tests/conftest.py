import shutil
import subprocess

import pytest

from tests.pebble import Pebble
from tests.tutorial import DOMAIN, ROOT, SERVERS, Reader


@pytest.fixture(scope="session")
def reader(tmp_path_factory):
    home = tmp_path_factory.mktemp("reader")
    addresses = list(SERVERS.values())
    pebble = Pebble("bulkhead-tutorial-ca")
    pebble.start()
    pebble.point(DOMAIN, addresses, list(SERVERS))
    for server in SERVERS:
        subprocess.run(["podman", "update", "--memory=4g", server], check=True, capture_output=True)
    shutil.copytree(ROOT / "examples/hello", home / "shop", ignore=shutil.ignore_patterns("inventory"))
    # The brokers allow only exchanges that are named after the application.
    celery = home / "shop/hello/celery.py"
    celery.write_text(celery.read_text().replace('Exchange("hello"', 'Exchange("shop"'))
    return Reader(home, pebble, addresses, command_seconds=1800)
