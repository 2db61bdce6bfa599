"""Checks whether a host has data of another cluster, an unsafe cookie, or a version that cannot start."""

import re
from collections.abc import Iterable, Mapping
from typing import Any

from bulkhead.config.rabbitmq_versions import choice, data_series, needs_upgrade

# Permission bits for group and others, which the cookie must not have.
OTHERS = 0o077
OWNERS = ("rabbitmq", "root")
FIRST_FIXED = (4, 0, 8)  # earlier releases can lose confirmed messages
DIRECT_UPGRADES_UP_TO = (4, 2)  # later series accept only the data of the one before them
WEEK_SECONDS = 604_800


def rabbitmq_refusals(cookie: Mapping[str, Any], was_part_of: str, cluster: str, host: str) -> list[str]:
    """The reasons why this host cannot join `cluster`, each with its fix.

    `cookie` is the stat module's result for its cookie, `was_part_of` its earlier cluster or "".
    """
    refusals = []
    if was_part_of not in ("", cluster):
        refusals.append(
            f"{host} is a broker of the cluster {was_part_of}, not of {cluster}. If ansible_host is the "
            "address of another environment's host, correct it. To move this host to the new cluster, stop "
            "rabbitmq-server there, and remove /var/lib/rabbitmq/mnesia and /var/lib/rabbitmq/formed."
        )
    if cookie.get("exists"):
        path, mode = cookie["path"], str(cookie["mode"])
        owner = cookie.get("pw_name") or f"user {cookie.get('uid')}"
        if int(mode, 8) & OTHERS or owner not in OWNERS:
            refusals.append(
                f"{host}: {path} has mode {mode} and owner {owner}, but only rabbitmq may read it: it gives "
                "full access to the brokers. If no one else could have read it, run "
                f"`chown rabbitmq:rabbitmq {path} && chmod 0400 {path}` there. "
                "Otherwise change the cookie: docs/tuning.md, Members."
            )
    return refusals


def rabbitmq_version_refusals(installed: str, version: str, sha256: str, host: str) -> list[str]:
    """The reasons why this host cannot run `version`. `installed` has the feature flags of its data."""
    if not re.fullmatch(r"\d+\.\d+\.\d+", version) or _numbers(version) < FIRST_FIXED:
        return [f'rabbitmq_version must be "4.2", or a release from 4.0.8 on such as 4.2.5, not {version!r}.']
    if not re.fullmatch("[0-9a-fA-F]{64}", sha256):
        return [
            f"rabbitmq_archive_sha256 must be 64 hexadecimal digits, not {sha256!r}. "
            f"Run sha256sum on rabbitmq-server-generic-unix-{version}.tar.xz."
        ]
    if not (data := data_series(installed)):
        return []
    target, (major, minor) = _numbers(version)[:2], data
    if target < data:
        return [
            f"{host} has data of RabbitMQ {major}.{minor}, which {version} cannot read. RabbitMQ has no "
            f"downgrade. Set rabbitmq_version to a release of {major}.{minor} or later."
        ]
    reachable = max(DIRECT_UPGRADES_UP_TO, (major, minor + 1))
    if target[0] == major and target > reachable:
        return [
            f"{host} has data of RabbitMQ {major}.{minor}, which cannot be upgraded directly to {version}. "
            f"Set rabbitmq_version to the latest release of {reachable[0]}.{reachable[1]} and converge first."
        ]
    return []


def _numbers(version: str) -> tuple[int, ...]:
    return tuple(map(int, version.split(".")))


def rabbitmq_consumer_timeout(queues: Iterable[Mapping[str, Any]]) -> int:
    """Seconds: twice the longest time for which a worker can keep a message, and at least a week.

    A prefetched message waits for those before it. A worker that cannot move a task with an ETA to a delay
    queue holds it until it is due, hence the week.
    """
    longest = (
        max(queue["prefetch"] * queue["time_limit_seconds"], queue["drain_deadline_seconds"])
        for queue in queues
    )
    return max(WEEK_SECONDS, 2 * int(max(longest, default=0)))


class FilterModule:
    def filters(self) -> dict[str, Any]:
        return {
            "rabbitmq_choice": choice,
            "rabbitmq_needs_upgrade": needs_upgrade,
            "rabbitmq_refusals": rabbitmq_refusals,
            "rabbitmq_version_refusals": rabbitmq_version_refusals,
            "rabbitmq_consumer_timeout": rabbitmq_consumer_timeout,
        }
