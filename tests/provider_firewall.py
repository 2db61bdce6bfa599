"""Stands in for a provider's firewall, in the network namespace of a lab host. The host needs no nftables."""

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

TABLE = "inet provider"


@contextmanager
def filtered(container: str, *rules: str) -> Iterator[None]:
    """Applies the rules to new incoming connections during the block."""
    pid = subprocess.check_output(["podman", "inspect", "--format={{.State.Pid}}", container], text=True)
    nft = ["nsenter", "--net", f"--target={pid.strip()}", "nft", "--file", "-"]
    chain = "\n".join(["type filter hook input priority 0", "ct state established accept", *rules])
    subprocess.run(nft, input=f"table {TABLE} {{\nchain input {{\n{chain}\n}}\n}}\n", text=True, check=True)
    try:
        yield
    finally:
        subprocess.run(nft, input=f"delete table {TABLE}\n", text=True, check=True)
