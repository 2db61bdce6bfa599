"""Placeholders for settings that a build must not see, or that differ between environments.

A settings module often requires them, and parses some. The values look valid but point nowhere. They do not
depend on the real values, so one release suits all environments.
"""

import base64
import hashlib
import re
from collections.abc import Mapping

from bulkhead.config.description.application import Application
from bulkhead.config.description.derived_settings import derived_settings

HOST = "localhost"
PASSWORD = "placeholder"  # noqa: S105 - not a real password
MEDIA_ROOT = "/var/tmp/bulkhead-build-media"  # noqa: S108 - settings may create directories in it
# By the suffix of a setting's name.
URLS = {
    "DATABASE_URL": f"postgresql://{PASSWORD}:{PASSWORD}@{HOST}:5432/{PASSWORD}",
    "BROKER_URL": f"amqp://{PASSWORD}:{PASSWORD}@{HOST}:5672/{PASSWORD}",
    "CACHE_URL": f"redis://{HOST}:6379/0",
    "REDIS_URL": f"redis://{HOST}:6379/0",
    "EMAIL_URL": f"smtp://{PASSWORD}:{PASSWORD}@{HOST}:25",
    "SENTRY_DSN": f"https://{'0' * 32}@{HOST}/1",
    "URL": f"https://{HOST}/",
    "URI": f"https://{HOST}/",
    "DSN": f"https://{HOST}/",
}
# Settings that every application server gets (inventories/shared/group_vars/all/release.yml).
PROVIDED = {
    "NODE_NAME": "builder",
    "DATABASE_HOST": HOST,
    "DATABASE_PORT": "5432",
    "DATABASE_STANDBY_PORT": "5433",
    "DATABASE_DIRECT_PORT": "5432",
    "DATABASE_NAME": PASSWORD,
    "DATABASE_USER": PASSWORD,
    "DATABASE_PASSWORD": PASSWORD,
    "DATABASE_SSLMODE": "verify-full",
    "DATABASE_SSLROOTCERT": "/etc/ssl/certs/ca-certificates.crt",
    "VOLUMES": "[]",
    "BROKER_ADDRESSES": f"{HOST}:5671",
    "BROKER_USER": PASSWORD,
    "BROKER_PASSWORD": PASSWORD,
    "BROKER_VHOST": PASSWORD,
    "BROKER_CA_FILE": "/etc/ssl/certs/ca-certificates.crt",
}
CACHE = {"address": HOST, "port": 6379, "user": PASSWORD, "password": PASSWORD}


def placeholders(application: Application, varying: Mapping[str, object]) -> dict[str, str]:
    """`varying`: the settings of this environment (`application_environment`)."""
    provided = {**PROVIDED, "QUEUES": ",".join(application.queues)}
    if application.media:
        provided["MEDIA_ROOT"] = MEDIA_ROOT
    own = {
        **{name: of_name(name) for name in application.secrets},
        **{name: _like(name, value) for name, value in varying.items()},
    }
    derived = derived_settings(
        {**provided, **application.environment},
        own,
        application.aliases,
        cache=None if application.cache is False else {**CACHE, "jobs": application.job_queue},
        database_scheme="postgis" if "postgis" in application.extensions else "postgresql",
    )
    return {**provided, **own, **{name: str(value) for name, value in derived.items()}}


def of_name(name: str) -> str:
    """Returns a URL or port if the setting's name suggests one, or else a string that is a valid Fernet
    key."""
    for suffix, url in URLS.items():
        if name.endswith(suffix):
            return url
    if name.endswith("_PORT"):
        return "1"
    if name.endswith("SECRET_KEY"):  # some settings demand the 50 characters that Django recommends
        return base64.urlsafe_b64encode(hashlib.sha384(name.encode()).digest()).decode()
    return base64.urlsafe_b64encode(hashlib.sha256(name.encode()).digest()).decode()


def _like(name: str, value: object) -> str:
    """Returns a placeholder of the value's type, so that all environments get the same one."""
    text = str(value)
    if "{{" in text or "{%" in text:
        host = f'["{HOST}"]' if text.startswith("[") else f"https://{HOST}" if "://" in text else HOST
        return host if "HOST" in name or "public_hosts" in text else of_name(name)
    if re.fullmatch(r"-?\d+(\.\d+)?", text):
        return "1"
    if text.lower() in ("true", "false", "yes", "no", "on", "off"):
        return "false"
    if text[:1] in "[{":
        return "[]" if text[:1] == "[" else "{}"
    scheme = re.match(r"[a-z][a-z0-9+.-]*://", text)
    return f"{scheme[0]}{HOST}/" if scheme else HOST if "HOST" in name else of_name(name)
