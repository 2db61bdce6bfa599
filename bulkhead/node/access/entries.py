"""What a restricted key sees of the ledger's entries, and what a deployer may write into them.

Admins' commands act on entries and print commands from them, so each field has a fixed form.
"""

from __future__ import annotations

import re
import time
from collections.abc import Callable
from typing import Any

from bulkhead.node.access.caller import HOST, RELEASE, Caller, items, number, text
from bulkhead.node.errors import Forbidden

Entry = dict[str, Any]
Check = Callable[[Any], Any]

ROLLOUTS = ("deploy", "rollback")
# What a limited caller sees of other operations. The rest can quote another application's output.
PUBLIC_FIELDS = (
    *("operation", "environment", "application", "suffix", "at", "by", "event", "result", "seconds"),
    *("release", "host", "hosts", "step", "steps"),
)
# With the fields that readers expect.
EVENTS = {
    "began": ("release", "before"),
    "ended": ("result", "seconds"),
    "warned": ("warnings",),
    "migrated": ("said",),
    **dict.fromkeys(("staged", "starting", "standby", "switching", "switched", "workers switched"), ()),
    **dict.fromkeys(("verdict", "back", "finishing", "finished", "failure", "held"), ()),
    **dict.fromkeys(("rolling back", "rolled back", "migrating", "paused", "cleaned up"), ()),
}
MAX_CHARACTERS = 4000


def _form(pattern: str) -> Check:
    return lambda value: text(value, pattern)


def _list(check: Check) -> Check:
    return lambda values: [check(value) for value in items(values, 10_000)]


def _mapping(key_pattern: str, check: Check) -> Check:
    return lambda mapping: {text(key, key_pattern): check(value) for key, value in mapping.items()}


def _optional(check: Check) -> Check:
    return lambda value: None if value is None else check(value)


def _count(value: Any) -> Any:
    return number(value, 10**7)


def _output(value: Any) -> str:
    """Without the characters that control a terminal."""
    return re.sub(r"[\0-\x09\x0b-\x1f\x7f-\x9f]", " ", str(value))[-MAX_CHARACTERS:]


def _option(value: Any) -> Any:
    return value if isinstance(value, int) else text(value, r"[\w%,. ]{0,100}")


FIELDS: dict[str, Check] = {
    "operation": _form("|".join(ROLLOUTS)),
    "environment": _form(r"[\w.-]{1,100}"),
    "result": _form(r"\w{1,50}"),
    "release": _form(RELEASE),
    "commit": _form(r"[0-9a-f]{0,64}(-dirty)?"),
    "host": _form(HOST),
    "before": _mapping(HOST, _optional(_form(RELEASE))),
    "batches": _list(_list(_form(HOST))),
    "options": _mapping("canary|batches|max_failed|bake|on_failure|no_migrate", _option),
    "warnings": _mapping(r"\w{1,20}", _list(_output)),
    "said": _output,
    "restore_point": _form(r"(\d{4}-[\d:.T-]{1,30}Z)?"),
    "verdicts": _mapping(r"[\w .-]{1,100}", _output),
    **dict.fromkeys(("hosts", "nodes", "skipped", "held"), _list(_form(HOST))),
    **dict.fromkeys(("dropped", "applied"), _list(_output)),
    **dict.fromkeys(("step", "steps", "seconds"), _count),
    **dict.fromkeys(("migrated", "finished"), bool),
}


def checked(caller: Caller, entry: Entry) -> Entry:
    """The entry to store. It names the key's owner, and lacks unknown fields."""
    application = caller.application(entry.get("suffix", ""))
    if (event := entry["event"]) not in EVENTS:
        raise Forbidden(f"a deploy has no event {event!r:.80}")
    required = {"operation", "environment", *EVENTS[event], *(["steps"] if "step" in entry else [])}
    return {
        **{name: check(entry[name]) for name, check in FIELDS.items() if name in entry or name in required},
        "event": event,
        "by": caller.name,
        "at": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime()),
        **({"application": application.name} if len(caller.host["applications"]) > 1 else {}),
        **({"suffix": application.suffix} if application.suffix else {}),
    }


def visible(caller: Caller, entry: Entry) -> Entry:
    is_own = any(
        entry.get("application") == application.name
        or (entry.get("operation") in ROLLOUTS and entry.get("suffix", "") == application.suffix)
        for application in caller.applications
    )
    if is_own or not caller.is_limited:
        return entry
    public = {field: entry[field] for field in PUBLIC_FIELDS if field in entry}
    return public | ({"warnings": {}} if "warnings" in entry else {})
