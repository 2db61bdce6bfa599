"""The last steps of `bulkhead lab.up`: fail back the addresses, deploy, and check from outside.

`bulkhead lb.failback` and `bulkhead deploy` do the same. Here they read the inventory only once; reading it
takes a third of the time when nothing changes. Run by scripts/lab: `python -m lab.serve FIRST_STEP STEPS`.
"""

from __future__ import annotations

import http.client
import os
import shlex
import ssl
import sys
import time
from pathlib import Path

import yaml

from bulkhead.cluster.connections import cluster
from bulkhead.config.inventory import Inventory
from bulkhead.config.places import INSTALLED
from bulkhead.config.project_file import default_environment
from bulkhead.errors import CancelledError, Error, FailedError
from bulkhead.node.application.health import ANY_PAGE, host_header
from bulkhead.operations.commands import failover
from bulkhead.operations.commands.deploy.request import DeployRequest
from bulkhead.operations.commands.deploy.run import operate
from bulkhead.operations.commands.deploy.verification import outside
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.tiers.load_balancers import move
from bulkhead.terminal.screen import clock
from bulkhead.terminal.streams import outlive_readers, typed_again, work_on

TIMEOUT_SECONDS = 60
POLL_SECONDS = 0.5


def main(first: int, steps: int) -> int:
    started = float(os.environ["BULKHEAD_BEGAN"])  # seconds since the epoch

    def say(step: int, heading: str) -> None:
        print(f"[{first + step}/{steps}] {clock(time.time() - started)}  {heading}", flush=True)

    state = Path(os.environ["BULKHEAD_STATE"])
    if default_environment():  # otherwise a pasted hint would act on that one
        work_on("lab")
        outlive_readers()
    try:
        with cluster() as (inventory, connections):
            write_environment(inventory, state)
            if inventory.virtual_addresses:
                say(0, "fail back the virtual IPs")
                home = Operation(inventory, "lb.failback", yes=True)
                failover.operate(home, connections, move.home, drain_deadline="5")
            else:
                say(0, "no virtual IPs: each load balancer serves its own address")
            say(1, f"deploy {', '.join(inventory.application_names)}")
            # No bake: the lab has no traffic to watch yet.
            for own in inventory.per_application:
                operate(own, connections, DeployRequest("deploy", options={"bake": 0}, yes=True))
            say(2, "verify from outside")
            verify(inventory, state)
    except Error as error:
        print(f"Error: {error}", file=sys.stderr)
        return error.exit_code
    except KeyboardInterrupt:
        print("Interrupted. Run `bulkhead lab.up` to resume.", file=sys.stderr)
        return CancelledError.exit_code
    return 0


def write_environment(inventory: Inventory, state: Path) -> None:
    """Writes `env` and `ca.crt` to the state directory. They exist even if the first deploy fails."""
    secrets = yaml.safe_load((state / "inventory/group_vars/all/secrets.yml").read_text())
    (state / "ca.crt").write_text(secrets["pki_ca_certificate"])
    variables = {
        "BULKHEAD_URL": url(inventory.public_addresses[0]),
        "BULKHEAD_CA": state / "ca.crt",
        "BULKHEAD_SSH_CONFIG": state / "ssh_config",
        "CONTAINERS_CONF": state / "containers.conf",  # without it podman has another network
    }
    lines = (f"export {name}={shlex.quote(str(value))}\n" for name, value in variables.items())
    (state / "env").write_text("".join(lines))


def verify(inventory: Inventory, state: Path) -> None:
    """Writes `next-steps` to the state directory. Raises FailedError if an address is not ready within
    TIMEOUT_SECONDS."""
    public = inventory.public_addresses
    ready = (inventory.application.get("health") or {}).get("ready")
    context = ssl.create_default_context(cafile=str(state / "ca.crt"))
    for address in public:
        # `strict`: the database must be reachable too.
        wait_until_ready(inventory, address, f"{ready}?strict=1" if ready else None, context)
    server = inventory.hosts("app_servers")[0].name
    steps = (
        f"  address   {' and '.join(url(address) for address in public)}\n"
        f"  CA file   {state / 'ca.crt'}\n\n"
        "Next steps:\n"
        f"  . .lab/env && curl --cacert $BULKHEAD_CA $BULKHEAD_URL{ready or ANY_PAGE}\n"
        f"  {command('status'):34}show addresses, pools, PostgreSQL and releases\n"
        f"  {'ssh -F .lab/ssh_config ' + server:34}log in to a host, as in production\n"
        f"  {'bulkhead app.run COMMAND':34}for example: python manage.py createsuperuser\n"
        f"  {command('down'):34}remove the lab\n"
    )
    (state / "next-steps").write_text(typed_again(steps))


def command(name: str) -> str:
    if not INSTALLED:
        return f"make {name}"
    return f"bulkhead {'lab.' if name == 'down' else ''}{name}"


def url(address: str) -> str:
    return f"https://{host_header(address)}"


def wait_until_ready(inventory: Inventory, address: str, ready: str | None, context: ssl.SSLContext) -> None:
    base = url(address)
    deadline = time.monotonic() + TIMEOUT_SECONDS
    problem = "no response"
    while time.monotonic() < deadline:
        try:
            page = outside.get(inventory, address, ready, context)
            problem = page.problem
        except (OSError, http.client.HTTPException) as error:
            problem = str(error) or type(error).__name__
        if not problem:
            by = f"  served by {page.server}, release {page.release}" if page.server else ""
            print(f"      {base}{(ready or ANY_PAGE).partition('?')[0]}  {page.status}{by}")
            return
        time.sleep(POLL_SECONDS)  # poll interval
    raise FailedError(
        f"{base} did not become ready within {TIMEOUT_SECONDS} s: {problem}.",
        hint="`bulkhead status` shows what is wrong.",
    )


if __name__ == "__main__":
    sys.exit(main(int(sys.argv[1]), int(sys.argv[2])))
