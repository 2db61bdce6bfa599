"""The dead letter queue, through a probe on any broker that responds."""

import json
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

from bulkhead.cluster.programs import Probe, Runner, last_line
from bulkhead.cluster.rabbitmq import DEAD_LETTERS
from bulkhead.config.inventory import Host, Inventory
from bulkhead.config.logins import logins_of, operator_logins
from bulkhead.errors import FailedError, HostError, RefusedError
from bulkhead.node.brokers.messages import INTERRUPTED, TIME_LIMIT

PROBE = Probe("dead_letters")
BASE_SECONDS = 120
SLOWEST_MESSAGES_PER_SECOND = 20
CAUSES = {
    INTERRUPTED: "interrupted; it may have started",
    TIME_LIMIT: "exceeded its time limit",
    "delivery_limit": "delivered too often",
    "rejected": "rejected by a worker",
    "expired": "expired in the queue",
    "maxlen": "the queue was full",
}


@dataclass(frozen=True)
class DeadLetter:
    key: str  # a digest, which is the same in every listing
    id: str  # of the task; without one, the message's id or the key
    task: str  # empty if it is not a message of Celery
    arguments: str
    queue: str  # where it failed
    reason: str  # a key of CAUSES
    time: int | None

    @property
    def cause(self) -> str:
        return CAUSES.get(self.reason, self.reason or "unknown")


@dataclass(frozen=True)
class Listing:
    host: Host
    limit: int
    total: int
    letters: tuple[DeadLetter, ...]  # the oldest, up to the limit


@dataclass(frozen=True)
class Outcome:
    done: int
    kept: dict[str, int]  # the number of messages that could not be retried, by reason


def read(inventory: Inventory, runner: Runner, limit: int) -> Listing:
    if not inventory.hosts("brokers"):
        raise RefusedError(
            f"The inventory has no brokers ({inventory.sources}), so there are no dead letters.",
            hint="To add brokers, see docs/tuning.md#brokers.",
        )
    failures = []
    for host in inventory.hosts("brokers"):
        try:
            report = _run(inventory, runner, host, "list", limit, ())
        except HostError as error:
            failures.append(error.message)
        else:
            letters = tuple(DeadLetter(**letter) for letter in report["letters"])
            return Listing(host, limit, report["total"], letters)
    raise FailedError(
        "\n".join(["No broker could list the dead letters.", *failures]), hint="bulkhead status"
    )


def apply(
    inventory: Inventory, runner: Runner, listing: Listing, action: str, letters: Iterable[DeadLetter]
) -> Outcome:
    """Retries or discards exactly these messages of the listing."""
    keys = [letter.key for letter in letters]
    return Outcome(**_run(inventory, runner, listing.host, action, listing.limit, keys))


def _run(
    inventory: Inventory, runner: Runner, host: Host, action: str, limit: int, keys: Iterable[str]
) -> Any:
    name = inventory.application["name"]
    settings = {
        "action": action,
        "address": host.node_address,
        "virtual_host": name,
        "queue": DEAD_LETTERS,
        "limit": limit,
    }
    # `operator` may only read, and the application may not read this queue.
    secrets = {"operator": operator_logins(host, "rabbitmq_operator_password"), "keys": list(keys)}
    if action == "retry":
        secrets["application"] = logins_of(host, "rabbitmq_application_password", name)
    seconds = BASE_SECONDS + limit / SLOWEST_MESSAGES_PER_SECOND
    result = PROBE.run(runner, host, json.dumps(settings), secrets=secrets, seconds=seconds, check=False)
    if result.code:
        raise HostError(host.name, last_line(result.stderr))
    return json.loads(result.stdout)
