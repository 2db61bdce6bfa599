"""Prints JSON about this host's place in the cluster. The argument is the file that marks a joining host."""

import glob
import json
import os
import re
import sys
from pathlib import Path

CONVERGED = ("/etc/sudoers.d/bulkhead-operators", "/etc/bulkhead/pki")
DATA = {
    "databases": ["/var/lib/etcd/default/member", "/var/lib/postgresql/*/*/PG_VERSION"],
    "brokers": ["/var/lib/rabbitmq/mnesia/rabbit@*"],
}


def main(_request: object) -> None:
    block = re.search(
        r"# BEGIN the cluster's hosts.*?\n(.*?)# END", Path("/etc/hosts").read_text(), re.DOTALL
    )
    entries = [line.split() for line in block[1].splitlines()] if block else []
    report = {
        "converged": any(map(os.path.exists, CONVERGED)),
        "joining": os.path.exists(sys.argv[1]),
        "data": [group for group, patterns in DATA.items() if any(map(glob.glob, patterns))],
        "addresses": {name: address for address, name, *_ in entries},
    }
    print(json.dumps(report))
