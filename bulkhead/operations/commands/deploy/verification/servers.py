"""Checks switched servers with requests of the deploy's own. Each check returns a list of problems."""

import contextlib
from collections.abc import Callable, Mapping, Sequence

from bulkhead.config.description.checks import Checks
from bulkhead.errors import FATAL, FailedError
from bulkhead.operations.commands.deploy.verification.visit import Pages, load_with_retries, regressions
from bulkhead.operations.tiers.application.probes import ServerProbes


class ServerChecks:
    def __init__(self, probes: ServerProbes, release: str, ports: Mapping[str, int], checks: Checks) -> None:
        self._probes, self._release, self._ports, self._checks = probes, release, ports, checks
        self._before: Pages = {}

    def remember_pages(self, host: str) -> None:
        with contextlib.suppress(FailedError):  # the visit from outside still compares them
            self._before = self._probes.pages(host, self._ports)

    def pages(self, host: str) -> list[str]:
        def load(urls: Sequence[str]) -> Pages:
            return self._probes.pages(host, {url: self._ports[url] for url in urls})

        if not self._before:
            return []
        return _problems(
            lambda: regressions(self._before, load_with_retries(load, list(self._ports)), self._checks)
        )

    def readiness(self, host: str) -> list[str]:
        return _problems(lambda: self._probes.verify_release(host, self._release))

    def paths(self, host: str) -> list[str]:
        return _problems(lambda: self._probes.probe(host, self._release))

    def paths_when_ready(self, host: str) -> list[str]:
        """Costs a single probe if all is well."""
        return self.paths(host) and (self.readiness(host) or self.paths(host))


def _problems(check: Callable[[], list[str]]) -> list[str]:
    """It is a problem too if no load balancer can send the requests."""
    try:
        return check()
    except FATAL:
        raise
    except FailedError as error:
        return [error.message]
