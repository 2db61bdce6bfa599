"""Evaluates the templates in an inventory's variables."""

from __future__ import annotations

import base64
import json
import os
import re
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from bulkhead.config.places import ansible_environment, project
from bulkhead.config.problem import listed
from bulkhead.errors import SettingsError

TIMEOUT_SECONDS = 300


def evaluated(hosts: Sequence[str], names: Sequence[str], additional: str = "") -> dict[str, dict[str, Any]]:
    """Evaluates the variables with Ansible, which contacts no host and logs nothing."""
    expression = f"query('per_application', '{{}}', only='{additional}')[0]" if additional else "{}"
    values = ", ".join(f"'{name}': {expression.format(name)}" for name in names)
    message = f"<{{{{ [inventory_hostname, {{{values}}}] | to_json | b64encode }}}}>"
    command = [str(Path(sys.executable).with_name("ansible")), ",".join(hosts), "--module-name=debug"]
    quiet = {"ANSIBLE_LOG_PATH": os.devnull, "ANSIBLE_LOAD_CALLBACK_PLUGINS": "0", "ANSIBLE_NO_LOG": "0"}
    try:
        output = subprocess.run(
            [*command, f"--args={json.dumps({'msg': message})}"],
            cwd=project(),
            env={**ansible_environment(), **quiet, "ANSIBLE_STRATEGY": "linear"},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=TIMEOUT_SECONDS,
            check=False,
        ).stdout
    except subprocess.TimeoutExpired:
        output = ""
    result = dict(json.loads(base64.b64decode(encoded)) for encoded in re.findall(r"<(Wy[\w+/=]+)>", output))
    if missing := [host for host in hosts if host not in result]:
        # Ansible's own message may quote a secret.
        raise SettingsError(
            f"A template in {' or '.join(names)} cannot be evaluated for {listed(missing)}.",
            hint="To find it, run: bulkhead check",
        )
    return result
