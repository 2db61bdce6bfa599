"""`bulkhead silence`: mutes notifications during manual work."""

import difflib
import re
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta

from bulkhead.cluster import ledger, silences
from bulkhead.cluster.monitors import Monitor, first_response
from bulkhead.cluster.silences import EXCEPT_OUTAGES, EXCEPT_SPECIAL, NEVER_SILENCED, Matcher, Silence
from bulkhead.config import alert_rules
from bulkhead.config.inventory import Host, Inventory
from bulkhead.config.problem import listed
from bulkhead.errors import HostError, SettingsError
from bulkhead.node.waiting import poll_until
from bulkhead.operations.skeleton.operation import print_line

UNITS = {"m": timedelta(minutes=1), "h": timedelta(hours=1), "d": timedelta(days=1)}
LONGEST = timedelta(days=30)
REASON_CHARACTERS = 200
REPLICATION_SECONDS = 10.0
EXAMPLE = "Example: bulkhead silence db1 --for 2h --reason 'replacing a disk'"


def parse_duration(text: str | None) -> timedelta:
    if text is None:
        raise SettingsError("A silence needs a duration.", hint=EXAMPLE)
    match = re.fullmatch(r"([1-9][0-9]{0,4})([mhd])", text)
    if match is None or (duration := int(match[1]) * UNITS[match[2]]) > LONGEST:
        raise SettingsError(
            f"--for must be minutes, hours or days, up to {LONGEST.days}d, not {text!r}.",
            hint="Examples: 30m, 2h, 3d. To turn an alert off for good, set monitor_disabled_alerts.",
        )
    return duration


def parse_reason(text: str | None) -> str:
    if not text or not text.strip():
        raise SettingsError("A silence needs a reason, which other operators will see.", hint=EXAMPLE)
    if len(text) > REASON_CHARACTERS or not text.isprintable():
        raise SettingsError(
            f"--reason must be one line of up to {REASON_CHARACTERS} characters.", hint=EXAMPLE
        )
    return text.strip()


def matchers_for(inventory: Inventory, monitor: Host, targets: Sequence[str]) -> list[Matcher]:
    """Matchers for hosts, groups, codes and alert names. Outages are muted only by their code or name."""
    hosts: list[str] = []
    alerts: list[str] = []
    known = _alerts_by_name(monitor)
    for target in targets:
        if target in inventory.everyone:
            hosts.append(target)
        elif members := inventory.hosts(target):
            hosts += [host.name for host in members]
        elif target in known:
            alerts += known[target]
        else:
            similar = difflib.get_close_matches(target, [*inventory.everyone, *inventory.groups, *known], n=3)
            raise SettingsError(
                f"{target!r} is not a host, a non-empty group, an alert name or a finding code.",
                hint=f"Did you mean {' or '.join(similar)}?"
                if similar
                else f"Hosts: {listed(inventory.everyone)}. docs/alerts.md lists the alerts.",
            )
    matchers = (
        [Matcher.any_of("alertname", sorted({*alerts}))] if alerts else [EXCEPT_SPECIAL, EXCEPT_OUTAGES]
    )
    if "all" in targets:  # also the alerts that name no host
        return [Matcher("environment", inventory.environment_name), *matchers]
    return [Matcher.any_of("host", sorted({*hosts})), *matchers] if hosts else matchers


def _alerts_by_name(monitor: Host) -> dict[str, list[str]]:
    """The alerts that each code or alert name stands for."""
    try:
        custom = alert_rules.custom_groups(monitor.literal("monitor_rule_files") or ())
    except alert_rules.RuleFileError as error:
        raise SettingsError(f"monitor_rule_files: {error}.", hint="Correct it, then try again.") from None
    alerts: dict[str, list[str]] = {}
    for group in (*alert_rules.built_in_groups(), *custom):
        for rule in group["rules"]:
            labels = rule.get("labels") or {}
            if "alert" in rule and rule["alert"] not in NEVER_SILENCED and labels.get("severity") != "none":
                for key in filter(None, (rule["alert"], labels.get("code"))):
                    alerts.setdefault(str(key), []).append(str(rule["alert"]))
    return alerts


def create(monitors: Sequence[Monitor], matchers: list[Matcher], duration: timedelta, reason: str) -> None:
    now = datetime.now(UTC)
    body = {
        "matchers": [matcher.data() for matcher in matchers],
        # Alertmanager moves a past start to its own present, so a clock that is ahead here delays nothing.
        "startsAt": (now - timedelta(hours=1)).isoformat(),
        "endsAt": (now + duration).isoformat(),
        "createdBy": ledger.who(),
        "comment": reason,
    }
    response = first_response(monitors, lambda monitor: monitor.alertmanager("silences", "POST", body))
    silence = Silence(response["silenceID"], tuple(matchers), now + duration, ledger.who(), reason)
    print_line(f"Silenced {silence}.")
    if EXCEPT_OUTAGES in matchers:
        print_line("Critical alerts are still sent. To mute one, silence its code.")
    for monitor in monitors:
        if problem := _why_missing(monitor, silence):
            print_line(f"Warning: {monitor.host.name} may still send these alerts: {problem}")
    print_line(f"To end it early: bulkhead silence --expire {silence.short_id}")


def _why_missing(monitor: Monitor, silence: Silence) -> str:
    def has_silence() -> bool:
        return any(other.id == silence.id for other in _active(monitor))

    try:
        if poll_until(has_silence, seconds=REPLICATION_SECONDS, poll_seconds=0.5):
            return ""
    except HostError as error:
        return error.reason
    return "it has not received the silence. For details, run: bulkhead status"


def show(monitors: Sequence[Monitor]) -> None:
    active = _all_active(monitors)
    for silence in active:
        print_line(f"{silence.short_id}  {silence}")
    if not active:
        print_line("No silences.")


def expire(monitors: Sequence[Monitor], prefix: str) -> None:
    """Expires the silence on every monitor that has it, in case they cannot reach each other."""
    active = _all_active(monitors)
    chosen = [silence for silence in active if prefix and silence.id.startswith(prefix)]
    if len(chosen) != 1:
        raise SettingsError(
            f"{len(chosen) or 'No'} active silences have an id that starts with {prefix!r}.",
            hint="List them: bulkhead silence",
        )
    (silence,) = chosen
    for monitor in active[silence]:
        monitor.alertmanager(f"silence/{silence.id}", "DELETE")
    print_line(f"Expired the silence of {silence.scope}.")


def _active(monitor: Monitor) -> tuple[Silence, ...]:
    return silences.parse(monitor.alertmanager("silences"))


def _all_active(monitors: Sequence[Monitor]) -> dict[Silence, list[Monitor]]:
    """Each silence with the monitors that have it. Raises an Error only if no monitor responds."""
    active: dict[Silence, list[Monitor]] = {}
    errors = []
    for monitor in monitors:
        try:
            for silence in _active(monitor):
                active.setdefault(silence, []).append(monitor)
        except HostError as error:
            errors.append(error)
    if len(errors) == len(monitors):
        raise errors[0]
    for failure in errors:
        print_line(f"Warning: {failure.message}")
    return active
