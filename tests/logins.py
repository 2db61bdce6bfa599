"""Runs the probes of the application's logins on a host."""

import json

from bulkhead.cluster.programs import Probe
from bulkhead.status.tiers.catalog import CATALOG


def refused_logins(connections, host, environment_file):
    """The reason of each service that refuses the settings in this file."""
    modules = {tier.login.__name__: tier.login.__module__ for tier in CATALOG if tier.login}
    settings = {"parts": list(modules), "environment_file": environment_file, "limit_seconds": 10}
    request = {"secrets": {}, "modules": modules}
    report = json.loads(
        Probe("node").run(connections, host, json.dumps(settings), secrets=request, seconds=60).stdout
    )
    assert report["errors"] == {}
    return {login: reason for login, reason in report["parts"].items() if reason}
