"""Branches of the ordinary project, and their previews as reviewers reach them."""

import json
import subprocess
from base64 import b64encode
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from typing import Any

from bulkhead.config import inventory
from bulkhead.node.http_client import Connection, Response
from bulkhead.status.outside import client_context
from tests.lab_operator import STATE, on, run
from tests.sequence.site import CSRF_TOKEN

DOMAIN = "previews.example"
HOST = "host1"  # the first application server

cluster = cache(inventory.load)


def git(*arguments: str) -> str:
    identity = ("-c", "user.name=Ann", "-c", "user.email=ann@journal.example")
    return run("git", "-C", str(STATE / "journal"), *identity, *arguments)


@contextmanager
def committing(branch: str, *, start_over: bool = False) -> Iterator[None]:
    """Commits the block's changes of the source to the branch."""
    is_new = start_over or not git("branch", "--list", branch)
    git("switch", *["--force-create"] * is_new, branch)
    try:
        yield
        git("add", "--all")
        git("commit", "--allow-empty", "--message=Change it")
    finally:
        git("switch", "--force", "main")


def previews() -> dict[str, Any]:
    listed = json.loads(subprocess.check_output(["bulkhead", "previews", "--json"]))["previews"]
    return {preview["branch"]: preview for preview in listed}


def request(label: str, path: str = "/", method: str = "GET", *, logs_in: bool = True) -> Response:
    """Through another host than that of the previews. The certificate must be valid for the name."""
    name, login = f"{label}.{DOMAIN}", f"preview:{cluster().variables['previews_password']}"
    headers = {
        "Host": name,
        "Accept": "application/json",
        "Origin": f"https://{name}",
        "Cookie": f"csrftoken={CSRF_TOKEN}",
        "X-CSRFToken": CSRF_TOKEN,
        **({"Authorization": f"Basic {b64encode(login.encode()).decode()}"} if logs_in else {}),
    }
    address, context = cluster().public_addresses[1], client_context(cluster())
    return Connection(address, 443, seconds=60, tls=context, name=name).fetch(path, headers, method=method)


def fetch(label: str, path: str = "/", method: str = "GET") -> Any:
    response = request(label, path, method)
    assert response.status == 200, response.text
    return json.loads(response.body)


def leftovers() -> str:
    places = "/var/lib/bulkhead-previews/[0-9]* /run/bulkhead-previews/* /run/bulkhead-preview-sockets/*"
    units = "systemctl list-units --all --no-legend 'bulkhead-preview-slot-*'"
    processes = "ps -eo user:32= | grep -E 'bulkhead-preview([0-9]|-db)'"
    return on(HOST, f"ls -d {places} 2>/dev/null; {units}; {processes}; true")


def expire(branch: str) -> None:
    """As if its days had passed."""
    record = f"/var/lib/bulkhead-previews/{previews()[branch]['slot']}.json"
    on(HOST, f"""sed -i -E 's/"expires": [0-9.]+/"expires": 1/' {record}""")
