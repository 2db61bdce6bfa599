"""An operator with a restricted key, and a copy of the scenario's inventory without its secrets."""

from __future__ import annotations

import os
import shutil
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

import pytest
import yaml

from bulkhead.cluster.connections import Connections
from bulkhead.config import inventory
from bulkhead.config.inventory import Inventory
from bulkhead.config.places import project
from bulkhead.config.role import ACCOUNT, VARIABLE
from tests.lab_operator import (
    COMMAND_SECONDS,
    STATE,
    run,
)


@dataclass(frozen=True)
class Operator:
    name: str
    role: str
    home: Path

    @classmethod
    def create(cls, name: str, role: str, home: Path) -> Operator:
        run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", f"{home}/key")
        config = (STATE / "ssh_config").read_text().replace(f"{STATE}/ssh_key", f"{home}/key")
        (home / "ssh_config").write_text(config)
        shutil.copytree(STATE / "journal", home / "journal")
        shutil.copytree(STATE / "inventory", home / "inventory", ignore=shutil.ignore_patterns("secrets.yml"))
        connection = {
            "ansible_ssh_common_args": f"-F {home}/ssh_config",
            "lab_state": str(home),
            "release_store": f"{home}/releases",
        }
        (home / "inventory/group_vars/all/connection.yml").write_text(yaml.safe_dump(connection))
        (home / "releases").mkdir()
        return cls(name, role, home)

    @property
    def entry(self) -> dict[str, object]:
        """For `base_operators`."""
        return {"name": self.name, "role": self.role, "keys": [(self.home / "key.pub").read_text().strip()]}

    def start(self, *arguments: str) -> subprocess.Popen[str]:
        # The inventory is a copy at another path, which would otherwise count as an outdated checkout.
        shutil.copy(STATE / "releases/applied", self.home / "releases")
        sources = os.environ["ANSIBLE_INVENTORY"].replace(f"{STATE}/inventory", f"{self.home}/inventory")
        return subprocess.Popen(
            ["bulkhead", *arguments],
            cwd=project(),
            env=os.environ | {VARIABLE: self.role, "ANSIBLE_INVENTORY": sources},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            text=True,
        )

    def bulkhead(self, *arguments: str, exit_code: int | None = 0) -> str:
        process = self.start(*arguments)
        output, _ = process.communicate(timeout=COMMAND_SECONDS)
        assert exit_code in (None, process.returncode), output
        return output

    def new_edition(self) -> tuple[int, list[str]]:
        """Changes the source. Also returns the arguments that deploy it."""
        edition = int(time.time())
        (self.home / "journal/edition").write_text(f"{edition}\n")
        return edition, ["deploy", "--yes", "--source", f"{self.home}/journal"]

    def ssh(self, *arguments: str, user: str = ACCOUNT) -> subprocess.CompletedProcess[str]:
        command = ["ssh", "-F", f"{self.home}/ssh_config", "-oBatchMode=yes", "-l", user, *arguments]
        return subprocess.run(command, input="", capture_output=True, text=True, timeout=60, check=False)

    @contextmanager
    def connected(self) -> Iterator[tuple[Inventory, Connections]]:
        """For commands that Bulkhead would not send."""
        cluster, own = inventory.load(), {"ansible_ssh_common_args": f"-F {self.home}/ssh_config"}
        hosts = {
            name: replace(host, variables={**host.variables, **own})
            for name, host in cluster.everyone.items()
        }
        with pytest.MonkeyPatch.context() as patch, Connections() as connections:
            patch.setenv(VARIABLE, self.role)
            yield replace(cluster, everyone=hosts), connections
