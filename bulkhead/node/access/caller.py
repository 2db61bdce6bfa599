"""The owner of a restricted key, and the checks of the values that they send."""

from __future__ import annotations

import json
import re
import sys
from dataclasses import dataclass
from typing import Any

from bulkhead.node.errors import Forbidden

HOST = r"\w[\w.-]{0,252}"
RELEASE = r"[0-9a-f]{12}"
MAX_REQUEST_BYTES = 5_000_000
DEPLOYER, PREVIEWER, VIEWER = "deployer", "previewer", "viewer"


@dataclass(frozen=True)
class Application:
    name: str
    suffix: str
    pools: list[str]  # as HAProxy names them


@dataclass(frozen=True)
class Caller:
    """Everything but the ticket is from the host's own file."""

    key: str
    name: str
    role: str
    applications: list[Application]  # those that they may use
    is_limited: bool  # the cluster has others
    host: dict[str, Any]  # `node_address`, `disks`, `logins` and `deploys`
    ticket: str = ""  # not verified yet; see tickets.py

    @classmethod
    def of(cls, key: str, settings: dict[str, Any]) -> Caller:
        """A connection can outlive its key, so every command looks the key up."""
        if key not in settings["keys"]:
            raise Forbidden("this key was removed")
        operator = settings["keys"][key]
        every = [Application(**application) for application in settings["applications"]]
        names = operator["applications"]
        own = [application for application in every if names is None or application.name in names]
        return cls(key, operator["name"], operator["role"], own, len(own) < len(every), settings)

    @property
    def is_deployer(self) -> bool:
        return self.role == DEPLOYER

    def require_deployer(self) -> None:
        if not self.is_deployer:
            raise Forbidden(f"{self.name} is a viewer, and can change nothing")

    @property
    def pools(self) -> list[str]:
        return [pool for application in self.applications for pool in application.pools]

    def application(self, suffix: object) -> Application:
        for application in self.applications:
            if application.suffix == suffix:
                return application
        names = ", ".join(application.name for application in self.applications) or "no application"
        raise Forbidden(f"{self.name} is limited to {names}; select it with --app")


def read_request() -> Any:
    return json.loads(sys.stdin.buffer.read(MAX_REQUEST_BYTES) or "{}")


def text(value: object, pattern: str) -> str:
    if not isinstance(value, str) or not re.fullmatch(pattern, value, re.ASCII):
        raise _invalid(value)
    return value


def number(value: object, most: float) -> Any:
    if isinstance(value, bool) or not isinstance(value, int | float) or not 0 <= value <= most:
        raise _invalid(value)
    return value


def items(value: object, most: int) -> list[Any]:
    if not isinstance(value, list) or len(value) > most:
        raise _invalid(value)
    return value


def _invalid(value: object) -> Forbidden:
    return Forbidden(f"{value!r:.80} is not a valid argument")
