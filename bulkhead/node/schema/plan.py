"""What the database needs before a release can serve. Hosts report it as JSON."""

from __future__ import annotations

from dataclasses import dataclass, field

READY = "ready"  # the release fits the schema as it is
LIVE = "live"  # the running release keeps working during and after the change
PAUSE = "pause"  # nothing else may use the database during the change
UNFIT = "unfit"  # no change that Bulkhead can make lets the release serve
BUSY = "busy"  # a migration is running, or waits for its pause
UNKNOWN = "unknown"  # not analysed


@dataclass(frozen=True)
class SchemaPlan:
    way: str
    # Each of the following is a line for the screen, unless it says otherwise.
    reasons: list[str] = field(default_factory=list)  # for PAUSE, UNFIT and UNKNOWN
    migrations: list[str] = field(default_factory=list)  # to apply, as `shop.0002_name`
    reversals: list[str] = field(default_factory=list)  # changes of later releases that are undone
    kept: list[str] = field(default_factory=list)  # what stays for the running release
    leftovers: list[str] = field(default_factory=list)  # what earlier deploys have kept
    losses: list[str] = field(default_factory=list)  # data that is lost, which needs consent
    seconds: float = 0  # estimated time of the pause's work, or of the longest lock
    slow: list[str] = field(default_factory=list)  # the steps that take most of it, with their tables' sizes
