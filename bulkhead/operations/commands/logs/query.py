"""Turns the options of `bulkhead logs` into a query for node/probes/journal.py."""

import contextlib
import re
import uuid
from collections.abc import Collection
from dataclasses import dataclass, replace
from datetime import datetime

from bulkhead.config.inventory import Host, Inventory
from bulkhead.config.problem import listed
from bulkhead.config.tiers import TIERS
from bulkhead.errors import SettingsError
from bulkhead.terminal.tasks import whole_number

DEFAULT_PERIOD = "1h"
INDEXED_PERIOD = "14d"  # for a unit or an id, which the journal finds quickly
DEFAULT_LINES, FOLLOW_LINES, PERIOD_LINES, MAX_LINES = 50, 10, 1000, 100_000
CLOCK_SKEW_SECONDS = 60
UNITS = {"s": 1, "m": 60, "min": 60, "h": 3600, "d": 86400}
PERIOD = re.compile(r"-?(\d{1,6}) ?(s|min|m|h|d)(?: ago)?")
LATENCY = re.compile(r"(\d{1,6}(?:\.\d+)?) ?(ms|s)")


@dataclass(frozen=True)
class Query:
    lines: int
    period: str  # for messages: "in the last 1h"
    seconds: int = 0  # before the host's current time, unless `since` is set
    since: int = 0  # microseconds of Unix time
    until: int = 0
    grep: str = ""
    errors: bool = False
    slower_than: int = 0  # milliseconds
    request: str = ""
    pool: str = ""  # several are separated by commas
    units: tuple[str, ...] = ()  # patterns
    follow: bool = False
    resume: int = 0  # skips the search, and follows from this time on the host
    copy_of: str = ""  # searches the host's copy of that host's journal instead


@dataclass(frozen=True)
class Options:
    since: str | None = None
    until: str | None = None
    lines: str | None = None
    grep: str | None = None
    errors: bool = False
    request: str | None = None
    pool: str | None = None
    queue: str | None = None
    unit: str | None = None
    follow: bool = False
    slower_than: str | None = None


def query_of(inventory: Inventory, options: Options, now: float) -> Query:
    if options.follow and options.until:
        raise SettingsError("--follow and --until are mutually exclusive.", hint="Remove one of them.")
    inventory, options = _unqualified(inventory, options)
    request = _request_id(options.request)
    start = options.since or (INDEXED_PERIOD if request or options.unit else DEFAULT_PERIOD)
    seconds, since = _time("--since", start, now)
    period = f"since {start}" if since else f"in the last {start}"
    until = 0
    if options.until:
        before, until = _time("--until", options.until, now)
        until = until or int((now - before) * 1e6)
        if not options.since:
            seconds, since = 0, until - seconds * 10**6
        elif (since or (now - seconds) * 1e6) >= until:
            raise SettingsError(f"--since {start} is not before --until {options.until}.", hint="Swap them.")
        period = "in that period"
    elif request and not options.since and (created := _created(request)):
        since, period = int((created - CLOCK_SKEW_SECONDS) * 1e6), "since that request"
    default = PERIOD_LINES if options.since or request else FOLLOW_LINES if options.follow else DEFAULT_LINES
    return Query(
        lines=whole_number("--lines", options.lines, most=MAX_LINES, example=200) or default,
        period=period,
        seconds=seconds,
        since=since,
        until=until,
        grep=_pattern(options.grep),
        errors=options.errors,
        slower_than=_slower_than(options),
        request=request,
        pool=_pool(inventory, options),
        units=_units(inventory, options),
        follow=options.follow,
    )


def hosts_of(inventory: Inventory, target: str | None, options: Options) -> list[Host]:
    """The hosts that the operand names. Without it, those that can have matching entries."""
    if not target:
        groups = ["load_balancers", "app_servers"] if options.pool else []
        if options.queue:
            groups.append("workers")
        if options.request:
            groups = ["load_balancers", "app_servers", "workers"]
        if options.slower_than:
            groups = ["load_balancers"]
        target = ",".join(groups) if groups and not options.unit else "all"
        return _select(inventory, target.split(","))
    for name in target.split(","):
        if not _select(inventory, [name]):
            groups_here = [group for group in TIERS if inventory.hosts(group)]
            raise SettingsError(
                f"{name!r} is not a host or a non-empty group in {inventory.sources}.",
                hint=f"Groups: {', '.join(groups_here)}. Hosts: {listed(inventory.everyone)}.",
            )
    return _select(inventory, target.split(","))


def _select(inventory: Inventory, names: Collection[str]) -> list[Host]:
    members = {host.name for name in names for host in inventory.hosts(name)}
    return [host for name, host in inventory.everyone.items() if name in {*names, *members} or "all" in names]


def _unqualified(inventory: Inventory, options: Options) -> tuple[Inventory, Options]:
    """`--pool blog.web`, as alerts name it, means `--app blog --pool web`."""
    name, dot, _ = (options.pool or options.queue or "").partition(".")
    if not dot or name not in inventory.application_names[1:]:
        return inventory, options
    pool, queue = (text and text.removeprefix(f"{name}.") for text in (options.pool, options.queue))
    return inventory.for_application(name), replace(options, pool=pool, queue=queue)


def _is_whole_application(inventory: Inventory, options: Options) -> bool:
    return inventory.whole is not None and not (options.pool or options.queue or options.unit)


def _pool(inventory: Inventory, options: Options) -> str:
    pools = inventory.application["pools"] if _is_whole_application(inventory, options) else [options.pool]
    return ",".join(inventory.footprint.pool(pool) for pool in pools if pool)


def _units(inventory: Inventory, options: Options) -> tuple[str, ...]:
    application = inventory.application
    if _is_whole_application(inventory, options):
        return (f"{inventory.application_name}-*",)
    units = options.unit.split(",") if options.unit else []
    for kind, name, prefix in (("pool", options.pool, ""), ("queue", options.queue, "queue-")):
        if name is None:
            continue
        known = application.get(f"{kind}s") or {}
        if name not in known:
            raise SettingsError(
                f"--{kind} {name!r}: the application has no such {kind}.",
                hint=f"Its {kind}s: {', '.join(known) or 'none'}.",
            )
        units.append(f"{application['name']}-{prefix}{name}")
        if kind == "pool" and known[name].get("kind") == "tcp":
            units.append("repository-ssh*")
    return tuple(units)


def _time(option: str, text: str, now: float) -> tuple[int, int]:
    """Seconds before the present and 0, or 0 and microseconds of Unix time. Times are local by default."""
    if match := PERIOD.fullmatch(text):
        return int(match[1]) * UNITS[match[2]], 0
    today = datetime.fromtimestamp(now).astimezone().date()
    is_time_of_day = re.match(r"\d\d:", text) is not None
    with contextlib.suppress(ValueError, OverflowError):
        moment = datetime.fromisoformat(f"{today} {text}" if is_time_of_day else text).timestamp()
        if is_time_of_day and moment > now:
            moment -= UNITS["d"]
        if 0 < moment <= now or (option == "--until" and moment > now):
            return 0, int(moment * 1e6)
    raise SettingsError(
        f"{option} must be a duration or a time in the past, not {text!r}.",
        hint=f"Examples: {option} 10m, {option} 2d, {option} 14:30, {option} '2026-11-22 14:30'.",
    )


def _slower_than(options: Options) -> int:
    if options.slower_than is None:
        return 0
    if options.queue or options.unit:
        raise SettingsError("--slower-than lists only requests.", hint="Remove --queue and --unit.")
    match = LATENCY.fullmatch(options.slower_than)
    if match and (milliseconds := round(float(match[1]) * (1000 if match[2] == "s" else 1))):
        return milliseconds
    raise SettingsError(
        f"--slower-than must be a duration of at least 1ms, with its unit, not {options.slower_than!r}.",
        hint="Examples: --slower-than 500ms, --slower-than 1.5s.",
    )


def _pattern(pattern: str | None) -> str:
    try:
        re.compile(pattern or "")
    except re.error as error:
        raise SettingsError(
            f"--grep {pattern!r} is not a regular expression: {error}.",
            hint="Put a backslash before characters such as ( [ * to search for them.",
        ) from None
    return pattern or ""


def _request_id(text: str | None) -> str:
    if text is None:
        return ""
    if not re.fullmatch(r"[\w-]{1,200}", text.strip(), re.ASCII):
        raise SettingsError(
            f"--request {text!r} is not the id of a request or task.",
            hint="Copy it from the response header X-Request-ID, or from `bulkhead logs --errors`.",
        )
    return text.strip()


def _created(request: str) -> float | None:
    """The Unix time in a UUID of version 7."""
    with contextlib.suppress(ValueError):
        if (parsed := uuid.UUID(request)).version == 7:
            return (parsed.int >> 80) / 1000
    return None
