"""A client for the cluster's etcd, which stores the operations' lock and ledger.

It sends requests over SSH to a member, so that operators need access to SSH only.
"""

import json
from collections.abc import Mapping, Sequence
from typing import Any

from bulkhead.cluster import fencing
from bulkhead.cluster.connections import Connections
from bulkhead.cluster.programs import Probe, last_line
from bulkhead.config.inventory import Inventory
from bulkhead.config.logins import operator_logins
from bulkhead.errors import CommandError, FailedError, HostError
from bulkhead.node.errors import REFUSED
from bulkhead.node.etcd_gateway import encode, end_of

LOGIN = "etcd_operator_password"
PREFIX = "/bulkhead/"  # the keys that the operations' user can read and write
RESPONSE_SECONDS = 12.0

Call = tuple[str, Mapping[str, Any]]


class SilentError(FailedError):
    """No etcd member responds, or etcd has no quorum."""


class Etcd:
    """Uses the member that responded last, or the next one if it fails. Fenced hosts may have an etcd cluster
    of their own, so it skips them."""

    def __init__(self, inventory: Inventory, connections: Connections, *, user: str = "operator") -> None:
        """Only `root` can change the members."""
        self._user, self._secret = user, f"etcd_{user}_password"
        self._connections = connections
        self._hosts = fencing.members(inventory, connections)

    def calls(self, *calls: Call) -> list[dict[str, Any]]:
        """Sends the calls in order to one member, and returns its responses.

        Raises SilentError if no member responds, FailedError if etcd refuses a call.
        """
        failures = []
        for host in list(self._hosts):
            passwords = [login["password"] for login in operator_logins(host, self._secret)]
            if not passwords:
                raise FailedError(
                    f"{self._secret} is missing in the inventory, so operations cannot use etcd.",
                    hint="Generate it with `bulkhead secrets`, then run `bulkhead converge databases`.",
                )
            request = json.dumps({"node_address": host.node_address, "calls": calls})
            secrets = {"user": self._user, "passwords": passwords, "request": request}
            try:
                result = Probe("etcd").run(self._connections, host, secrets=secrets, seconds=RESPONSE_SECONDS)
                responses: list[dict[str, Any]] = json.loads(result.stdout)
            except CommandError as error:
                if error.code == REFUSED:
                    raise _refused(host.name, last_line(error.output)) from None
                failures.append(f"{host.name}: {last_line(error.output)}")
            except (HostError, ValueError) as error:
                failures.append(str(error.args[0]) if error.args else type(error).__name__)
            else:
                return responses
            self._hosts.append(self._hosts.pop(0))
        raise SilentError("etcd does not respond:" + "".join(f"\n  {line}" for line in failures))


def _refused(host: str, reason: str) -> FailedError:
    if "authentication failed" in reason or "permission denied" in reason:
        return FailedError(
            f"{host}: etcd rejects the login of the operations' user ({reason}).",
            hint="Set the inventory's password in etcd: bulkhead converge databases",
        )
    return FailedError(f"{host}: etcd refused the request: {reason}.", hint="Check etcd: bulkhead status")


def reading(prefix: str) -> Sequence[Call]:
    return (("kv/range", {"key": encode(prefix), "range_end": encode(end_of(prefix))}),)
