"""Prints what `bulkhead patch` has to do on this host, as JSON."""

import json
from dataclasses import asdict

from bulkhead.node.updates import pending, reboot_reasons, restartable_units


def main(_request: object) -> None:
    units = restartable_units()
    print(json.dumps({"packages": [*map(asdict, pending())], "reboot": reboot_reasons(), "units": units}))
