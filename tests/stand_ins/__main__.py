"""`bulkhead converge [--full]` for the stand-in hosts, which have no etcd for a lock."""

import subprocess
import sys
from contextlib import nullcontext
from types import SimpleNamespace

from bulkhead.cluster.connections import map_hosts
from bulkhead.errors import Error, HostError
from bulkhead.operations.commands.converge import run as converge
from bulkhead.operations.skeleton import playbooks
from tests.stand_ins.hosts import FILES, HOSTS


def run(host, command, *, input, **_):
    result = subprocess.run(
        [FILES / "ssh", host.name, command], input=input, capture_output=True, text=True, check=False
    )
    if result.returncode:
        raise HostError(host.name, result.stderr)
    return result


def operation(inventory, name):
    unlocked = lambda *_, **__: nullcontext()  # noqa: E731 - for two methods
    return SimpleNamespace(inventory=inventory, name=name, say=print, locked=unlocked, record=unlocked)


playbooks.PLAYBOOKS = converge.PLAYBOOKS = FILES
converge.Operation = operation
converge.Connections = lambda: nullcontext(SimpleNamespace(run=run, map_hosts=map_hosts))
converge.load = lambda: SimpleNamespace(everyone={name: SimpleNamespace(name=name) for name in HOSTS})
converge.check_files = lambda **_: None
converge.fencing = playbooks.fencing = SimpleNamespace(
    current=lambda *_: SimpleNamespace(serial=0), forget=lambda _: None
)
try:
    converge.converge(None, full="--full" in sys.argv)
except Error as error:
    print(error)
    sys.exit(error.exit_code)
