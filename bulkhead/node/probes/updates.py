"""Prints what `bulkhead patch` has to do on this host, as JSON."""

import json
import re
from dataclasses import asdict

from bulkhead.node.processes import capture
from bulkhead.node.updates import outdated_units, pending, reboot_reasons

# Restarting these closes login sessions or runs a job again. They wait for the next reboot.
NEVER_RESTARTED = re.compile(r"(.*getty|user)@|(systemd-logind|cloud-.*|unattended-upgrades)\.")


def is_restartable(unit: str) -> bool:
    command = ["systemctl", "show", "--property=Type", "--property=Transient", unit]
    properties = capture(command).stdout.split()
    return not NEVER_RESTARTED.match(unit) and not {"Type=oneshot", "Transient=yes"} & {*properties}


if __name__ == "__main__":
    units = list(filter(is_restartable, outdated_units()))
    print(json.dumps({"packages": [*map(asdict, pending())], "reboot": reboot_reasons(), "units": units}))
