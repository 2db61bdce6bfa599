"""Moves the volume of a pair of filers. The hosts decide whether that is safe (bulkhead/node/filers)."""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import fields

from bulkhead.cluster.programs import Program, last_line
from bulkhead.config.filers import Pair, path_of
from bulkhead.config.problem import listed
from bulkhead.errors import CommandError, Error, FailedError, HostError, RefusedError
from bulkhead.node.errors import REFUSED
from bulkhead.node.filers.claim import StaleError
from bulkhead.node.filers.state import FilerState
from bulkhead.node.waiting import poll_until
from bulkhead.operations.skeleton.facade import Remote
from bulkhead.operations.skeleton.service import STATUS

_PROGRAM = Program("filer-pair")
_STATUS_SECONDS = 10.0
_CLAIM_SECONDS = 30.0
_SERVE_SECONDS = 180.0  # the old primary may have to flush its cache, and the new one to replay a journal
_GRACE_SECONDS = 120
_POLL_SECONDS = 0.5


class Pairs(Remote):
    def states(self, hosts: Iterable[str]) -> Mapping[str, FilerState]:
        """The state of each host that responds."""
        reports = self._connections.map_hosts(
            [self._hosts[name] for name in hosts],
            lambda host: _PROGRAM.json(self._connections, host, "status", seconds=_STATUS_SECONDS),
            timeout_seconds=_STATUS_SECONDS,
        )
        return {
            name: FilerState(**{field.name: report[field.name] for field in fields(FilerState)})
            for name, report in reports.items()
            if not isinstance(report, Error)
        }

    def claim(self, pair: Pair, host: str, *, dry_run: bool = False, accept_data_loss: bool = False) -> None:
        """Makes the host the primary in etcd. The filers follow by themselves."""
        flags = [*(["--dry-run"] if dry_run else []), *(["--accept-data-loss"] if accept_data_loss else [])]
        runner = self._connections if dry_run else self._actions
        result = _PROGRAM.run(
            runner, self._hosts[host], "take-over", *flags, seconds=_CLAIM_SECONDS, check=False
        )
        refusal = f"{host} cannot take over {pair.volume}: {last_line(result.stderr)}."
        if result.code == StaleError.code:
            raise RefusedError(
                refusal,
                hint=f"Start {pair.peer_of(host)}, or wait until the two are in sync. If its disk is "
                f"lost, give up its last writes: bulkhead filers.failover {host} --accept-data-loss",
            )
        if result.code == REFUSED:
            raise RefusedError(refusal, hint=STATUS)
        if result.code:
            raise HostError(host, last_line(result.stderr), hint="Run: bulkhead converge filers")

    def wait_until_served(self, pair: Pair, host: str, say: Callable[[str], None]) -> None:
        """Waits until the host serves, and every client that responds reaches the volume."""
        hint = "See why: bulkhead logs filers --unit filer-watch"

        def becomes(is_ready: Callable[[FilerState], bool], seconds: float) -> bool:
            return poll_until(
                lambda: any(map(is_ready, self.states([host]).values())),
                seconds=seconds,
                poll_seconds=_POLL_SECONDS,
            )

        if not becomes(lambda own: own.is_serving, _SERVE_SECONDS):
            raise FailedError(f"{host} does not serve {pair.volume} after {_SERVE_SECONDS:g} s.", hint=hint)
        say("waiting for the clients")
        if not becomes(lambda own: own.is_serving and not own.in_grace, _GRACE_SECONDS):
            raise FailedError(f"{host} has taken over {pair.volume}, but does not serve it yet.", hint=hint)
        if not pair.is_retired:
            self._require_clients(pair, say)

    def _require_clients(self, pair: Pair, say: Callable[[str], None]) -> None:
        clients = {
            host.name: host for group in ("app_servers", "workers") for host in self._inventory.hosts(group)
        }
        # The slash triggers the automount. The sizes of a file system are never cached.
        command = f"timeout --signal=KILL {_GRACE_SECONDS} stat --file-system {path_of(pair.volume)}/"
        outcomes = self._connections.map_hosts(
            list(clients.values()),
            lambda host: self._connections.run(
                host, command, timeout_seconds=_GRACE_SECONDS + _STATUS_SECONDS
            ),
        )
        if failed := [name for name, outcome in outcomes.items() if isinstance(outcome, CommandError)]:
            raise FailedError(
                f"{listed(failed)} cannot reach {pair.volume} at {pair.address}.",
                hint="Check that the network lets this address move between the filers: docs/storage.md",
            )
        if silent := [name for name, outcome in outcomes.items() if isinstance(outcome, Error)]:
            say(f"not checked, because they do not respond: {listed(silent)}")
