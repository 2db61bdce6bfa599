"""Decides where each imported variable goes. No I/O."""

import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from typing import Any

from bulkhead.config.description.derived_settings import FIXED, PROVIDED
from bulkhead.config.sources.ansible_values import first_template, is_secret
from bulkhead.errors import SettingsError
from bulkhead.node.application.service_environment import fits

NAME = re.compile(r"[A-Z_][A-Z0-9_]{0,127}")
CONTROL = re.compile(r"[\x00-\x08\x0b\x0c\x0e-\x1f\x7f]")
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
    # In the environment of a running process: from its shell, Python's container image and systemd.
    r"|_|OLDPWD|SHLVL|TERM|LOGNAME|GIT_REV|GPG_KEY|PYTHON_(\w+_)?(VERSION|SHA256)|INVOCATION_ID|JOURNAL_STREAM"
    r"|NOTIFY_SOCKET|LISTEN_(PID|FDS|FDNAMES)|(SYSTEMD|MEMORY_PRESSURE)_\w+|(RUNTIME|STATE)_DIRECTORY"
)
_SWITCH_OR_COUNT = re.compile(r"(?i)|true|false|yes|no|on|off|\d{1,3}(\.\d{1,4})?")
_PUBLIC_NAME = re.compile(r"(\w+_)?(TZ|LANG|LANGUAGE_CODE|TIME_ZONE|LOG_?LEVEL|PORT|TIMEOUT|REGION(_NAME)?)")
_SECRET_NAME = re.compile(r"(\w+_)?(PASS(WORD|WD|PHRASE)?|SECRET|TOKEN|(API)?KEY|SALT)S?|\w*SECRET_KEY\w*")
_PUBLIC_KEY = re.compile(r"PUBLIC|PUBLISHABLE|SITE_KEY")
_SECRET_VALUE = re.compile(r"://[^\s/@:]*:[^\s/@]+@|PRIVATE KEY-----")
_SWITCH = re.compile(r"(?i)|true|false|yes|no|on|off|0|1")
# Weaker signs. An import heeds them, because the operator does not type each value.
_SENSITIVE_NAME = re.compile(r"(\w+_)?(PW|PWD|PIN|AUTH|DSN|CREDENTIALS?|PEPPER)|\w*(PASSWORD|WEBHOOK\w*)")
_SENSITIVE_VALUE = re.compile(r"[A-Za-z0-9]{16}|://[^/@]*@|(?i:passw|secret|token|key\W?[=:])")
_SESSION_KEYS = ("SECRET_KEY", "DJANGO_SECRET_KEY")


@dataclass
class Plan:
    secrets: dict[str, str] = field(default_factory=dict)
    plain: dict[str, str] = field(default_factory=dict)
    supplied: list[str] = field(default_factory=list)  # new secrets, which no environment may generate
    left_out: dict[str, list[str]] = field(default_factory=dict)  # names, by the reason
    overruled: list[str] = field(default_factory=list)  # left out for another literal value
    old_services: list[str] = field(default_factory=list)  # imported, because the description asks for them


def decide(
    variables: Mapping[str, str],
    application: Mapping[str, Any],
    varying: Mapping[str, Any],
    placeholders: Collection[str] = (),
) -> Plan:
    """`varying`: `application_environment`. `placeholders`: the settings that wait for a value."""
    secrets, described = set(application.get("secrets") or ()), application.get("environment") or {}
    decided = {name: value for name, value in described.items() if value and name not in placeholders}
    decided |= {**varying, **dict.fromkeys(application.get("aliases") or ())}
    requested = (secrets | {*placeholders}) - decided.keys() - FIXED
    plan = Plan()
    for name, value in _with_own_key(variables, secrets).items():
        if reason := "" if name in requested else _reason(name, value, decided):
            plan.left_out.setdefault(reason, []).append(name)
            if decided.get(name) not in (None, value) and not first_template(decided[name]):
                plan.overruled.append(name)
            continue
        if not fits(name, value):
            raise SettingsError(f"The value of {name} is not valid.", hint="Use UTF-8 text up to 128 KiB.")
        if value and _is_old_service(name, value):
            plan.old_services.append(name)
        stays = name in requested and not _is_sensitive(name, value)
        if name not in secrets and (stays or _is_public(name, value)):
            plan.plain[name] = value
        elif value:
            plan.secrets[name] = value
        else:
            plan.left_out.setdefault("a secret cannot be empty", []).append(name)
    plan.supplied = [name for name in plan.secrets if name not in secrets and name not in _SESSION_KEYS]
    return plan


def looks_secret(name: str, value: str) -> bool:
    has_secret_name = _SECRET_NAME.fullmatch(name) and not _PUBLIC_KEY.search(name)
    return bool(_SECRET_VALUE.search(value) or (has_secret_name and not _SWITCH.fullmatch(value)))


def _is_sensitive(name: str, value: str) -> bool:
    """Whether a setting of the description must move to the vault, and stay out of Git."""
    is_suspect = _SENSITIVE_NAME.fullmatch(name) or _SENSITIVE_VALUE.search(value) or CONTROL.search(value)
    return looks_secret(name, value) or bool(is_suspect and not _SWITCH.fullmatch(value))


def _is_old_service(name: str, value: str) -> bool:
    return bool(_SERVICE_URL.match(value) or _SERVICE_PART.fullmatch(name))


def _with_own_key(variables: Mapping[str, str], secrets: Collection[str]) -> dict[str, str]:
    """The key of the sessions, also under the name that the overlay reads."""
    key = next((variables[name] for name in _SESSION_KEYS if variables.get(name)), "")
    return {name: key for name in _SESSION_KEYS if key and name in secrets} | dict(variables)


def _reason(name: str, value: str, decided: Collection[str]) -> str:
    if not NAME.fullmatch(name):
        return "names must be in capitals, digits and underscores"
    if _is_old_service(name, value):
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
