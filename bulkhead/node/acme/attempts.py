"""Decides when to contact the CA for a name, and records the results.

Let's Encrypt allows an account five failed validations an hour for a name, and pauses it after 1,152 in a
row. All load balancers use one account without coordination, so each one keeps to its share.
"""

from __future__ import annotations

import json
import time
from collections.abc import Sequence
from dataclasses import asdict, dataclass, replace

from bulkhead.node.acme import lego, self_check
from bulkhead.node.acme.settings import REQUEST, Settings
from bulkhead.node.files import replace as replace_file

HOUR = 3600
FAILED_VALIDATIONS_PER_HOUR = 5
CHECK_SECONDS = 6 * HOUR  # between requests for renewal information
FIRST_DELAY_SECONDS = 1200  # times the number of load balancers: three attempts an hour in total
MAX_DELAY_SECONDS = 24 * HOUR
MAX_RATE_LIMIT_SECONDS = 7 * 24 * HOUR  # Let's Encrypt's longest period
MAX_QUICK_RETRIES = 24  # without a limit, a silent address could get the account paused in two weeks
# Causes, for the hints of `bulkhead status`.
DNS, CA, UNTRUSTED, ADDRESS = "dns", "ca", "untrusted", "address"


@dataclass(frozen=True)
class History:
    """The attempts for one name. Times are Unix timestamps."""

    attempted_at: float = 0
    next_attempt: float = 0
    failures: int = 0  # consecutive failures of lego that double the delay
    failed_validations: tuple[float, ...] = ()  # the latest ones
    failing_since: float = 0
    cause: str = ""
    error: str = ""
    quick_retries: int = 0  # failures since the last success that a silent address explains

    @classmethod
    def read(cls, settings: Settings, name: str) -> History:
        try:
            return cls(**json.loads((settings.state_of(name) / "history.json").read_text()))
        except (OSError, ValueError, TypeError):
            return cls()

    def write(self, settings: Settings, name: str) -> None:
        settings.state_of(name).mkdir(parents=True, exist_ok=True)
        replace_file(settings.state_of(name) / "history.json", json.dumps(asdict(self)))

    def is_due(self, now: float, requested_at: float, load_balancers: int) -> bool:
        """A request skips the backoff, but not the limit of failed validations."""
        if self.attempted_at > now:
            return True  # the clock was wrong
        is_requested = now >= self.next_attempt or requested_at > self.attempted_at
        return is_requested and now >= self.blocked_until(load_balancers)

    def blocked_until(self, load_balancers: int) -> float:
        """When this host's share of the hourly limit allows another failed validation."""
        share = max(1, FAILED_VALIDATIONS_PER_HOUR // load_balancers)
        window = HOUR * max(1, load_balancers / FAILED_VALIDATIONS_PER_HOUR)
        return self.failed_validations[-share] + window if len(self.failed_validations) >= share else 0

    def after_success(self, now: float, renew_at: float) -> History:
        next_attempt = min(now + CHECK_SECONDS, renew_at) if renew_at > now else now + CHECK_SECONDS
        return History(now, next_attempt)

    def after_self_check(self, now: float, error: str) -> History:
        """The self-check is free, so the timer's next run repeats it."""
        since = self.failing_since or now
        return replace(self, attempted_at=now, next_attempt=now, failing_since=since, cause=DNS, error=error)

    def after_failure(self, now: float, error: lego.LegoError, load_balancers: int) -> History:
        delay = min(FIRST_DELAY_SECONDS * load_balancers * 2**self.failures, MAX_DELAY_SECONDS)
        validations = (*self.failed_validations, now) if error.validated else self.failed_validations
        since = self.failing_since or now
        failed = replace(
            self,
            attempted_at=now,
            failed_validations=validations[-FAILED_VALIDATIONS_PER_HOUR:],
            failing_since=since,
            cause=CA,
            error=str(error),
        )
        if error.retry_at:
            return replace(failed, next_attempt=min(error.retry_at, now + MAX_RATE_LIMIT_SECONDS))
        return replace(failed, next_attempt=now + delay, failures=self.failures + 1)

    def after_silence(
        self, now: float, error: lego.LegoError, load_balancers: int, addresses: Sequence[str]
    ) -> History:
        """The CA picks one of the name's addresses, so the next attempt can succeed with nothing changed."""
        message = f"DNS points to {', '.join(addresses)}, where port 80 does not respond; {error}"
        failed = replace(self.after_failure(now, error, load_balancers), cause=ADDRESS, error=message)
        if self.quick_retries >= MAX_QUICK_RETRIES:
            return failed
        return replace(
            failed,
            next_attempt=now + FIRST_DELAY_SECONDS * load_balancers,
            failures=self.failures,
            quick_retries=self.quick_retries + 1,
        )


def attempt_due(settings: Settings) -> None:
    """Obtains or renews the certificates whose next attempt is due. One name's failure affects no other."""
    requested_at = REQUEST.stat().st_mtime if REQUEST.exists() else 0
    for name in settings.names:
        history = History.read(settings, name)
        if history.is_due(time.time(), requested_at, settings.load_balancers):
            history = _attempt(settings, name, history)
            history.write(settings, name)
            if history.error:
                print(f"<4>{name}: {history.error}", flush=True)


def _attempt(settings: Settings, name: str, history: History) -> History:
    started = time.time()
    checks_itself = settings.self_check and not settings.dns_provider
    if checks_itself and (problem := self_check.problem(settings, name)):
        return history.after_self_check(started, problem)
    # A host that crashes during every attempt must back off too.
    interrupted = lego.LegoError("the last attempt was interrupted")
    history.after_failure(started, interrupted, settings.load_balancers).write(settings, name)
    try:
        certificate = lego.obtain(settings, name)
    except lego.LegoError as error:
        if (
            checks_itself
            and error.is_connection_failure
            and (silent := self_check.silent_addresses(settings, name))
        ):
            return history.after_silence(time.time(), error, settings.load_balancers, silent)
        return history.after_failure(time.time(), error, settings.load_balancers)
    return history.after_success(time.time(), certificate.renew_at)
