"""The request queue of an application server, run with the hosts' version of HAProxy."""

import json
import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Any

import haproxy_render
import jinja2
import pytest
import yaml
from test_haproxy import pair

Checker = Callable[..., "subprocess.CompletedProcess[str]"]

ROLE = haproxy_render.ROOT / "roles/gunicorn"
POOL = {
    "name": "web",
    "port": 8001,
    "workers": 2,
    "threads": 4,
    "timeout_seconds": 30,
    "drain_deadline_seconds": 60,
}
FILES = [{"name": "static", "url": "/static/"}, {"name": "media", "url": "/media/"}]
CASES: dict[str, dict[str, Any]] = {
    "one": {"gunicorn_pools": [POOL]},
    "all": {
        "gunicorn_pools": [
            POOL,
            {**POOL, "name": "git", "port": 8002, "buffered": False},
            {**POOL, "name": "live", "port": 8003, "interface": "asgi"},
            {**POOL, "name": "feed", "port": 8004, "interface": "asgi", "buffered": False},
        ],
        "gunicorn_trusted_proxies": ["198.18.0.11"],
        "gunicorn_media": FILES[1],
        "__gunicorn_files": FILES,
        "__gunicorn_protected": {"/protected/": "/mnt/uploads", "/media/": "/mnt/uploads"},
    },
}


def write(root: Path, place: str, given: dict[str, Any]) -> None:
    """Lays out the configuration and the host's certificate in `root`, which HAProxy sees as `place`."""
    root.mkdir()
    environment = jinja2.Environment(  # noqa: S701 - this is a configuration file
        loader=jinja2.FileSystemLoader(ROLE / "templates"), trim_blocks=True, undefined=jinja2.StrictUndefined
    )
    environment.filters.update(haproxy_render.filters.FilterModule().filters())
    internal = yaml.safe_load((ROLE / "vars/main.yml").read_text())
    values = {
        **yaml.safe_load((ROLE / "defaults/main.yml").read_text()),
        "ansible_managed": "rendered by a test",
        "gunicorn_application": "shop",
        "gunicorn_listen_address": "127.0.0.1",
        "gunicorn_certificate_file": f"{place}/node.crt",
        "gunicorn_key_file": f"{place}/node.key",
        "gunicorn_ca_file": f"{place}/node.crt",
        "__gunicorn_files": [],
        "__gunicorn_queue_connections": 1000,
        "__gunicorn_stored_sizes": internal["__gunicorn_stored_sizes"],
        "__gunicorn_stored_max_megabytes": 16,
        "__gunicorn_disk_megabytes": 10_000,
    }
    text = environment.get_template("request-queue.cfg.j2").render({**values, **given})
    (root / "haproxy.cfg").write_text(text + "\n")
    for name, content in zip(("node.crt", "node.key"), pair(), strict=True):
        (root / name).write_text(content)


@pytest.mark.parametrize("case", CASES)
def test_haproxy_accepts_the_configuration_without_warnings(
    case: str, checker: Checker, checked_directory: Path
) -> None:
    write(checked_directory / f"queue-{case}", f"/x/queue-{case}", CASES[case])
    result = checker("haproxy", "-c", "-dW", "-f", f"/x/queue-{case}/haproxy.cfg")
    assert result.returncode == 0, result.stderr


def test_slow_clients_cannot_fill_the_disk(checker: Checker, checked_directory: Path) -> None:
    root = checked_directory / "slow"
    write(root, "/x/slow", CASES["one"])
    shutil.copy(Path(__file__).with_name("slow_clients.py"), root)
    result = checker("python3", "/x/slow/slow_clients.py", "/x/slow")
    assert result.returncode == 0, result.stderr
    refused = "503 uploads_full"
    assert json.loads(result.stdout) == {
        "large": ["stored"] * 4 + [refused] * 2,
        "large again": ["stored"] * 4 + [refused] * 2,
        "small": ["stored"] * 30,
        "chunked": ["stored", refused],
        "above 32 bits": [["stored", refused]] * 4,
        "larger than the disk": ["413 too_large"],
        "no room": [refused],
        "application's error": ["500"],
        "responses": [True, True, False],
        "slots of abandoned requests": 3,
    }
