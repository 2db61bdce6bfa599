"""Prints what `bulkhead patch` has to do on this host, as JSON."""

import json
from dataclasses import asdict

from bulkhead.node.updates import is_restartable, outdated_units, pending, reboot_reasons


def main(_request: object) -> None:
    units = list(filter(is_restartable, outdated_units()))
    print(json.dumps({"packages": [*map(asdict, pending())], "reboot": reboot_reasons(), "units": units}))
