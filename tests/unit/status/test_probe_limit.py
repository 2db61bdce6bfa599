"""How long the probe waits for its parts in an operation."""

import json
import os
from types import SimpleNamespace

import pytest

from bulkhead.cluster.connections import Connections
from bulkhead.config.inventory import Host
from bulkhead.errors import UnreachableError
from bulkhead.node.probes import node
from bulkhead.node.probing import LIMIT, LIMIT_SECONDS
from bulkhead.status import facts


@pytest.mark.parametrize(("load_per_core", "seconds"), [(0, 8), (3, 8), (4, 10), (20, 15)])
def test_limit_grows_only_on_an_overloaded_host(monkeypatch, load_per_core, seconds):
    host = Host("host1", "127.0.0.1", "127.0.0.1", {})
    request = SimpleNamespace(host=host, parts=[], settings={"parts": []}, secrets={})

    def run(_probe, _connections, _host, settings, **_):
        node.read(json.loads(settings), {}, {})
        raise UnreachableError(host.name, "the test needs no facts")

    monkeypatch.setattr(facts, "_prepared", lambda *_: request)
    monkeypatch.setattr(facts.Probe, "run", run)
    monkeypatch.setattr(LIMIT, "seconds", LIMIT_SECONDS)
    monkeypatch.setattr(node, "is_loaded", lambda: load_per_core > 1)
    monkeypatch.setattr(os, "getloadavg", lambda: (load_per_core * os.cpu_count(), 0, 0))
    facts.probe_hosts(None, Connections(), [host], patient=True)
    assert LIMIT.seconds == seconds
