"""`bulkhead converge [--full]` for the stand-in hosts, which have no etcd for a lock."""

import sys
from contextlib import nullcontext
from types import SimpleNamespace
from unittest.mock import MagicMock

from bulkhead.errors import Error
from bulkhead.operations.commands.converge import run as converge
from bulkhead.operations.skeleton import playbooks
from tests.stand_ins.hosts import FILES, HOSTS, StandInConnections


def operation(inventory, name, **_):
    unlocked = lambda *_, **__: nullcontext()  # noqa: E731 - for two methods
    return SimpleNamespace(
        inventory=inventory, name=name, command=name, say=print, locked=unlocked, record=unlocked
    )


playbooks.PLAYBOOKS = converge.PLAYBOOKS = FILES
converge.Operation = operation
converge.Connections = StandInConnections
converge.load = lambda: SimpleNamespace(everyone={name: SimpleNamespace(name=name) for name in HOSTS})
converge.Checkout = MagicMock()
converge.check_files = lambda **_: None
converge.cluster_variables = lambda *_: {}
converge.consent.questions = lambda *_: []
converge.consent.ask = lambda _operation, _questions, accepted: accepted
try:
    converge.converge(None, full="--full" in sys.argv)
except Error as error:
    print(error)
    sys.exit(error.exit_code)
