"""A client that uploads files, reads them back through another host, and remembers their checksums."""

import hashlib
import itertools
import json
import os
import statistics
import threading
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from dataclasses import dataclass, field
from http.client import HTTPException, HTTPSConnection
from urllib.parse import quote

from bulkhead.config import inventory
from bulkhead.status.outside import client_context
from tests.health_checked_site import health
from tests.lab_operator import COMMAND_SECONDS, STATE

ADDRESSES = {f"host{number}": f"198.18.59.1{number}" for number in (1, 2, 3)}
ACKNOWLEDGED = STATE / "acknowledged.jsonl"
FILE_BYTES = 200_000
TLS = client_context(inventory.load())


@contextmanager
def response(host, method, url, body=None, headers=None, seconds=60):
    with closing(HTTPSConnection(ADDRESSES[host], context=TLS, timeout=seconds, blocksize=2**16)) as server:
        server.request(method, url, body, {"Host": "journal.example", **(headers or {})})
        yield server.getresponse()


def request(host, method, url, body=None, headers=None):
    """The status, the body and the headers."""
    with response(host, method, url, body, headers) as reply:
        return reply.status, reply.read(), reply.headers


def upload(host, name, content):
    """Returns the file's URL."""
    status, url, _ = request(host, "PUT", f"/files/{quote(name)}", content)
    if status != 200:
        raise HTTPException(f"PUT: {status}")
    remember(name, content)
    return url.decode()


def remember(name, content):
    with ACKNOWLEDGED.open("a") as log:
        log.write(json.dumps([name, hashlib.sha256(content).hexdigest()]) + "\n")


def link(name, host="host1"):
    return request(host, "GET", f"/links/{quote(name)}")[1].decode()


def assert_nothing_lost(host):
    def is_intact(entry):
        return hashlib.sha256(request(host, "GET", link(entry[0], host))[1]).hexdigest() == entry[1]

    entries = list(map(json.loads, ACKNOWLEDGED.read_text().splitlines()))
    with ThreadPoolExecutor(3) as pool:
        results = pool.map(is_intact, entries)
    assert [name for (name, _), intact in zip(entries, results, strict=True) if not intact] == []
    print(f"all {len(entries)} acknowledged files are intact")


@dataclass
class Results:
    writes: list = field(default_factory=list)  # seconds
    reads: list = field(default_factory=list)
    errors: list = field(default_factory=list)


def round_trip(writer, reader, results, *, through_application=False):
    name, content, started = f"load/{uuid.uuid4()}.bin", os.urandom(FILE_BYTES), time.monotonic()
    try:
        url = upload(writer, name, content)
        written = time.monotonic()
        results.writes.append(written - started)
        if reader is None:
            return
        status, body, _ = request(reader, "GET", f"/files/{name}" if through_application else url)
        results.reads.append(time.monotonic() - written)
        assert status >= 500 or body == content, f"{name} cannot be read at once: {status}"
        if status != 200:
            raise HTTPException(f"GET: {status}")
    except (OSError, HTTPException) as error:
        results.errors.append(f"{time.strftime('%T')} {error!r}")


def report(title, results):
    times = {"write": results.writes, "read": results.reads}
    parts = [
        f"{kind} median {1000 * statistics.median(seconds):.0f} ms, longest {max(seconds):.1f} s"
        for kind, seconds in times.items()
        if seconds
    ]
    print(f"\n{title}: {len(results.writes)} uploads; {'; '.join(parts)}; errors: {results.errors}")


@contextmanager
def uploading(title, hosts=tuple(ADDRESSES), *, pause=3.0, clients=1, reads=True):
    """Uploads through those of the hosts whose health URL passes."""
    results, stop, deadline = Results(), threading.Event(), time.monotonic() + COMMAND_SECONDS

    def client():
        for turn in itertools.count():
            if stop.wait(pause) or time.monotonic() > deadline:
                return
            up = [host for host in hosts if health(ADDRESSES[host]) == 200] or hosts
            up = [host for host in up if health(ADDRESSES[host]) == 200] or up  # a dead one took seconds
            round_trip(up[turn % len(up)], up[(turn + 1) % len(up)] if reads else None, results)

    with ThreadPoolExecutor(clients) as pool:
        futures = [pool.submit(client) for _ in range(clients)]
        try:
            yield results
        finally:
            stop.set()
    report(title, results)
    for future in futures:
        future.result()
