"""bulkhead-dns-failover.service: takes failed load balancers out of DNS, and puts them back (ADR 45).

Every load balancer checks all of them, and shares its votes. A change needs a majority, so a partitioned host
changes nothing. The first host that can reach the provider applies it. Settings come on standard input.
"""

from __future__ import annotations

import json
import sys
import threading
import time
from collections.abc import Collection, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from http import HTTPStatus
from pathlib import Path
from typing import Any, NoReturn

from bulkhead.node.files import replace
from bulkhead.node.http_client import Connection
from bulkhead.node.load_balancers.dns_records import Schedule, Verdicts, reconcile
from bulkhead.node.load_balancers.hooks import run_hook
from bulkhead.node.load_balancers.probe import DNS_STATE
from bulkhead.node.peers import RESPONSE_SECONDS, PeerGroup, write_json

DRIVER = Path("/usr/local/lib/bulkhead/dns-driver")
DRIVER_SECONDS = 30
POLL_SECONDS = 2
UP, DOWN, DRAINED = "up", "down", "drained"
# How long a state must last before it counts. A restart of HAProxy or a few lost packets change nothing.
STABLE_SECONDS = {UP: 20, DOWN: 12, DRAINED: 0}
UNKNOWN: dict[str, Any] = {"published": None, "ttl": 0, "error": ""}
_BLOCKED_ROUNDS = 3  # in a single round, a host may recover between its two checks
_BLOCKED = (
    "it cannot reach port 80 on the public addresses of the other load balancers. "
    "Open it to them in your provider's firewall, or set dns_failover_private_checks"
)


def check(address: str, path: str) -> str:
    try:
        response = Connection(address, 80, seconds=RESPONSE_SECONDS).fetch(path, max_bytes=100)
    except OSError:
        return DOWN
    if response.status == HTTPStatus.OK:
        return UP
    return DRAINED if response.text.strip() == DRAINED else DOWN


def majority(ballots: Collection[Verdicts], hosts: Collection[str]) -> dict[str, bool]:
    """The verdicts that more than half of all hosts share, whether the others have voted or not."""
    return {
        host: verdict
        for host in hosts
        for verdict in (True, False)
        if 2 * sum(ballot.get(host) is verdict for ballot in ballots) > len(hosts)
    }


class DnsFailover:
    def __init__(self, settings: Mapping[str, Any]) -> None:
        self._settings = settings
        self.group = PeerGroup(settings["host"], settings["peers"], settings["port"])
        self._since: dict[str, tuple[str, float]] = {}
        self._ballot: Verdicts = {}
        self._applied: Verdicts = {}
        self._is_active = False
        self._records = UNKNOWN
        self._schedule = Schedule()
        self._reaches_provider = True
        self._blocked_rounds = 0
        self._updater: threading.Thread | None = None

    def report(self) -> dict[str, Any]:
        """For the other hosts."""
        is_working = self._is_active and self._reaches_provider
        return {"ballot": self._ballot, "records": self._records if is_working else None}

    def observe(self) -> tuple[dict[str, str], dict[str, Any]]:
        """The state of every host, and the reports of the others."""
        group, path = self.group, self._settings["health_path"]
        addresses = {host: own[0] for host, own in self._settings["addresses"].items()}
        if self._settings.get("private_checks"):
            addresses = dict(group.addresses)
        with ThreadPoolExecutor(len(addresses)) as pool:
            checks = {host: pool.submit(check, address, path) for host, address in addresses.items()}
            reports = group.poll(group.others)
        # One that the others cannot reach has no database, whatever its public address responds.
        states = {host: checks[host].result() if host in (group.host, *reports) else DOWN for host in checks}
        if states[group.host] == DOWN:  # behind NAT, a host may not reach its own public address
            states[group.host] = check(group.addresses[group.host], path)
        is_blocked = {states[host] for host in reports} == {DOWN} and check(
            group.addresses[min(reports)], path
        ) == UP
        self._blocked_rounds = self._blocked_rounds + 1 if is_blocked else 0
        return states, reports

    def run_round(self, now: float) -> dict[str, Any]:
        """Returns the state that `status` shows."""
        records = self.decide(*self.observe(), now)
        return records | {"error": _BLOCKED} if self._blocked_rounds >= _BLOCKED_ROUNDS else records

    def decide(self, states: Mapping[str, str], reports: Mapping[str, Any], now: float) -> dict[str, Any]:
        """Votes, starts an update if one is this host's task, and returns what is known of the records."""
        for host, state in states.items():
            if host not in self._since or self._since[host][0] != state:
                self._since[host] = state, now
        self._ballot = {
            host: state == UP
            for host, (state, since) in self._since.items()
            if now - since >= STABLE_SECONDS[state]
        }
        ballots = [self._ballot, *(report["ballot"] for report in reports.values())]
        active = sorted(host for host, report in reports.items() if report["records"])
        has_quorum = 2 * len(ballots) > len(states)
        self._is_active = has_quorum and all(host > self.group.host for host in active)
        if not self._is_active:
            self._records, self._schedule, self._reaches_provider = UNKNOWN, Schedule(), True
            error = f"it reaches too few load balancers on port {self.group.port}"
            return dict(reports[active[0]]["records"]) if has_quorum else UNKNOWN | {"error": error}
        verdicts = majority(ballots, states)
        if self._updater and self._updater.is_alive():
            return self._records
        if verdicts.items() - self._applied.items():
            self._schedule.expire()
        if now >= self._schedule.due_at:
            self._applied = verdicts
            # In the background, because the others need this host's votes while its provider hangs.
            self._updater = threading.Thread(
                target=self._update, args=(verdicts, self._schedule, now), daemon=True
            )
            self._updater.start()
        return self._records

    def _update(self, verdicts: Verdicts, schedule: Schedule, now: float) -> None:
        names, addresses = self._settings["names"], self._settings["addresses"]
        records = reconcile(self._driver, names, addresses, verdicts, schedule, now)
        if records["error"] not in ("", self._records["error"]):
            print(f"<3>{records['error']}", flush=True)
        self._records, self._reaches_provider = records, not schedule.all_failed

    def _driver(self, arguments: Sequence[str]) -> str:
        return run_hook(DRIVER, arguments, self._settings["secrets"], DRIVER_SECONDS)[1]


def main(_arguments: list[str]) -> NoReturn:
    failover = DnsFailover(json.load(sys.stdin))
    failover.group.serve(lambda _request, stream: write_json(stream, failover.report()))
    while True:
        started = time.monotonic()
        replace(DNS_STATE, json.dumps(failover.run_round(started)))
        time.sleep(max(0.0, started + POLL_SECONDS - time.monotonic()))  # until the next round
