"""Decides where each imported variable goes. No I/O."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from typing import Any

from bulkhead.config.description.derived_settings import PROVIDED
from bulkhead.config.sources.ansible_values import is_secret
from bulkhead.errors import SettingsError
from bulkhead.node.application.service_environment import fits

NAME = re.compile(r"[A-Z_][A-Z0-9_]{0,127}")
_SERVICE_URL = re.compile(
    r"(?i)(postgres(ql)?|postgis|pgsql|psql|mysql2?|sqlite|rediss?|valkeys?|(py)?amqps?)(\+\w+)?://"
)
_SERVICE_PART = re.compile(
    r"(PG|(DJANGO_)?(POSTGRES(QL)?|DB|DATABASE|SQL|REDIS|RABBITMQ(_DEFAULT)?)_)"
    r"(HOST|PORT|NAME|DB|DATABASE|USER(NAME)?|PASS(WORD)?)"
)
_PLATFORM = re.compile(
    r"(HEROKU|FLY|DOKKU|RAILWAY|RENDER|COMPOSE|KAMAL|BUILDPACK)_\w+|PORT|DYNO|WEB_CONCURRENCY|DISABLE_COLLECTSTATIC"
    r"|HOME|USER|PWD|SHELL|HOSTNAME|VIRTUAL_ENV|PYTHON(PATH|HOME)|LD_(LIBRARY_PATH|PRELOAD)"
)
_SWITCH_OR_COUNT = re.compile(r"(?i)|true|false|yes|no|on|off|\d{1,3}")
_PUBLIC_NAME = re.compile(r"(\w+_)?(TZ|LANG|LANGUAGE_CODE|TIME_ZONE|LOG_?LEVEL|PORT|TIMEOUT|REGION(_NAME)?)")
_SESSION_KEYS = ("SECRET_KEY", "DJANGO_SECRET_KEY")


@dataclass
class Plan:
    secrets: dict[str, str] = field(default_factory=dict)
    plain: dict[str, str] = field(default_factory=dict)
    left_out: dict[str, list[str]] = field(default_factory=dict)  # names, by the reason


def decide(variables: Mapping[str, str], application: Mapping[str, Any], varying: Collection[str]) -> Plan:
    """`varying`: the names of `application_environment`."""
    secrets, described = application.get("secrets") or (), application.get("environment") or {}
    decided = {
        *varying,
        *(application.get("aliases") or ()),
        *(name for name in described if described[name]),
    }
    plan = Plan()
    for name, value in _with_own_key(variables, secrets).items():
        if reason := _reason(name, value, decided):
            plan.left_out.setdefault(reason, []).append(name)
        elif not fits(name, value):
            raise SettingsError(f"The value of {name} is not valid.", hint="Use UTF-8 text up to 128 KiB.")
        elif name not in secrets and _is_public(name, value):
            plan.plain[name] = value
        elif value:
            plan.secrets[name] = value
        else:
            plan.left_out.setdefault("a secret cannot be empty", []).append(name)
    return plan


def _with_own_key(variables: Mapping[str, str], secrets: Collection[str]) -> dict[str, str]:
    """The key of the sessions, also under the name that the overlay reads."""
    key = next((variables[name] for name in _SESSION_KEYS if variables.get(name)), "")
    return {name: key for name in _SESSION_KEYS if key and name in secrets} | dict(variables)


def _reason(name: str, value: str, decided: Collection[str]) -> str:
    if not NAME.fullmatch(name):
        return "names must be in capitals, digits and underscores"
    if _SERVICE_URL.match(value) or _SERVICE_PART.fullmatch(name):
        return "they point to the old database, broker or cache"
    if name in PROVIDED:
        return "Bulkhead sets them"
    if name in decided:
        return "the description sets them"
    return "they configure the old platform" if _PLATFORM.fullmatch(name) else ""


def _is_public(name: str, value: str) -> bool:
    if is_secret(name) or re.search("PASS|PIN|SALT|AUTH|CODE$", name.removesuffix("LANGUAGE_CODE")):
        return False
    is_word = re.fullmatch(r"[\w./+-]{1,32}", value, re.ASCII)
    return bool(_SWITCH_OR_COUNT.fullmatch(value) or (_PUBLIC_NAME.fullmatch(name) and is_word))
