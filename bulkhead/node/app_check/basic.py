"""The rules that need no facts of the cluster: debug mode, keys, local services and the overlay."""

from __future__ import annotations

import os
import re
import sys
from collections.abc import Collection, Iterator, Mapping
from pathlib import Path
from typing import Any

from bulkhead.node.app_check.loader import GIVEN, MODULE

Problem = tuple[str, str, str]  # the check, the setting's path, and the message

OVERLAY = "bulkhead_settings"
# Settings with a key that the application itself trusts. A placeholder for another service grants no access.
KEY = re.compile(r"SECRET(_?KEY)?(S|_FALLBACKS)?$|(SIGNING|ENCRYPTION|HMAC|JWT|FERNET)_?KEYS?$")
OF_ANOTHER_SERVICE = re.compile(
    r"CLIENT|CONSUMER|API|AUTH\d|OAUTH|SOCIAL|CAPTCHA|TURNSTILE|AWS|S3|STRIPE|APP_S"
)
# Settings that name a cache or a broker.
SERVICES = re.compile(
    r"CACHES|CHANNEL_LAYERS|RQ(_QUEUES)?|HUEY|Q_CLUSTER|TASKS|DRAMATIQ_\w+|CACHEOPS_REDIS|SESSION_REDIS"
    r"|(CELERY_)?(BROKER_URL|RESULT_BACKEND)"
)
LOCAL = re.compile(
    r"(^|//|@)(localhost|127(\.\d+){3}|0\.0\.0\.0|\[?::1\]?)($|[:/?])|^(\w+\+)?(unix|socket):"
    r"|^(rediss?|amqps?|pyamqp)://(?=$|/)",
    re.IGNORECASE,
)
IMPORT_PATH = re.compile(r"[a-z_][a-z0-9_]*(\.[a-z_][a-z0-9_]*)+\.[A-Za-z_]\w*")  # of a function for the key
LARGEST_FILE_BYTES = 1_000_000
SHORTEST_PART = 12  # a shorter key may be part of other text by chance
DEEPEST = 8


def is_own_key(setting: str, names: Collection[str]) -> bool:
    """`names`: all settings. X_SECRET beside X_ID is the login to another service."""
    setting = setting.upper()
    login = [setting.removesuffix("SECRET") + part for part in ("ID", "KEY", "CLIENT_ID")]
    is_login = OF_ANOTHER_SERVICE.search(setting) or any(name in names for name in login)
    return bool(KEY.search(setting) and (not is_login or re.search("JWT|SIGNING|WEBHOOK", setting)))


def texts(value: Any, path: str, depth: int = 0) -> Iterator[tuple[str, str]]:
    """Every string in a setting, with its path."""
    kind = type(value)  # isinstance() would evaluate Django's lazy objects
    if issubclass(kind, str | bytes):
        yield path, value if issubclass(kind, str) else value.decode(errors="replace")
    elif depth < DEEPEST and issubclass(kind, dict):
        for key, item in value.items():
            yield from texts(item, f"{path}.{key}", depth + 1)
    elif depth < DEEPEST and issubclass(kind, list | tuple | set):
        for item in value:
            yield from texts(item, path, depth + 1)


def source_files() -> Iterator[Path]:
    for directory, names, files in os.walk("."):
        names[:] = [name for name in names if name not in ("node_modules", "__pycache__", "locale")]
        for name in files:
            file = Path(directory, name)
            is_text = file.suffix in ("", ".py", ".ini", ".cfg", ".toml", ".yml", ".yaml", ".json", ".txt")
            if (is_text or "env" in name) and file.is_file() and file.stat().st_size < LARGEST_FILE_BYTES:
                yield file


def files_with(values: set[str]) -> dict[str, str]:
    """The first source file that has each value."""
    files: dict[str, str] = {}
    for file in sorted(source_files(), key=lambda file: (file.suffix != ".py", "settings" not in str(file))):
        content = file.read_text(errors="replace")
        for value in values - files.keys():
            if value in content:
                files[value] = str(file)
    return files


def replaced_keys(final: str) -> set[str]:
    """Values of SECRET_KEY in the project's modules that the final settings no longer have."""
    here = os.getcwd() + os.sep
    namespaces = [getattr(module, "__dict__", {}) for module in list(sys.modules.values())]
    keys = [
        namespace.get("SECRET_KEY")
        for namespace in namespaces
        if str(namespace.get("__file__")).startswith(here)
    ]
    return {key for key in keys if isinstance(key, str) and key and key != final}


def keys(values: Mapping[str, Any]) -> Iterator[Problem]:
    final = next(texts(values.get("SECRET_KEY"), ""), ("", ""))[1]
    replaced = replaced_keys(final)
    suspects: dict[tuple[str, str], None] = {}
    for name, value in values.items():
        for path, text in texts(value, name):
            if any(key == text or (len(key) >= SHORTEST_PART and key in text) for key in replaced):
                yield "secret_key", path, f"{path} has a copy of the project's own SECRET_KEY"
            elif (
                text
                and is_own_key(path, values)
                and (path == "SECRET_KEY" or (text != final and not IMPORT_PATH.fullmatch(text)))
            ):
                suspects[path, text] = None
    files = files_with({text for _, text in suspects})
    for path, text in suspects:
        if text in files:
            yield "secret_key", path, f"{path} is in the source ({files[text]}), so it is not secret"
    is_given = any(value == final or (len(value) >= 32 and value in final) for value in GIVEN.values())
    if final not in files and not (final and is_given):
        yield "secret_key", "SECRET_KEY", "SECRET_KEY is not from the vault"


def is_unserved_localhost(text: str) -> bool:
    """Whether a host or URL is local, other than the HAProxy that Bulkhead's own settings may name."""
    proxy = GIVEN.get("DATABASE_HOST")
    return bool(LOCAL.search(text)) and text != proxy and f"@{proxy}:" not in text


def databases(values: Mapping[str, Any]) -> Iterator[Problem]:
    for alias, database in values.get("DATABASES", {}).items():
        path, engine = f"DATABASES.{alias}", str(database.get("ENGINE") or "dummy")
        host = str(database.get("HOST") or database.get("OPTIONS", {}).get("host") or GIVEN.get("PGHOST", ""))
        if re.search("sqlite|spatialite", engine):
            yield "sqlite", path, f"{path} is SQLite, so each host would have its own data"
        elif "dummy" not in engine and (host[:1] in ("", "/") or is_unserved_localhost(host)):
            yield "localhost", path, f"{path} is on localhost, where no database runs"


def services(values: Mapping[str, Any]) -> Iterator[Problem]:
    for name in filter(SERVICES.fullmatch, values):
        # Celery prefers these variables to its settings.
        if f"CELERY_{name.removeprefix('CELERY_')}" in GIVEN:
            value = GIVEN[f"CELERY_{name.removeprefix('CELERY_')}"]
        else:
            value = values[name]
        paths = [path for path, text in texts(value, name) if is_unserved_localhost(text)]
        for path in dict.fromkeys([*paths, *default_hosts(name, value)]):
            yield "localhost", path, f"{path} is on localhost, where no cache or broker runs"


def default_hosts(name: str, value: Any) -> Iterator[str]:
    """Paths of settings that name no server, for libraries that then use localhost."""
    if name == "CHANNEL_LAYERS" and isinstance(value, Mapping):
        for alias, layer in value.items():
            if "redis" in str(layer.get("BACKEND")).lower() and not layer.get("CONFIG", {}).get("hosts"):
                yield f"{name}.{alias}"
    elif name == "HUEY" and isinstance(value, Mapping) and not value.get("immediate"):
        is_redis = "Redis" in str(value.get("huey_class", "Redis"))
        if is_redis and not {"url", "host", "connection", "connection_pool"} & value.keys():
            yield name


def overlay(module: str) -> Iterator[Problem]:
    wanted = GIVEN.get(MODULE, module)
    has_overlay = any(Path(directory, f"{OVERLAY}.py").exists() for directory in sys.path)
    if module != wanted and wanted not in sys.modules:
        yield "overlay", MODULE, f"the entry point loads {module} instead of {wanted}"
    elif has_overlay and OVERLAY not in sys.modules:
        yield "overlay", MODULE, f"{MODULE} is {module}, so {OVERLAY}.py is not loaded"


def uploads(values: Mapping[str, Any]) -> Iterator[Problem]:
    backend = values.get("STORAGES", {}).get("default", {}).get("BACKEND", "FileSystemStorage")
    if "UPLOADS_S3_OPTIONS" in GIVEN and backend.endswith("FileSystemStorage"):
        yield "uploads", "STORAGES.default", "uploads go to the host's disk, although there is a bucket"


def problems(values: Mapping[str, Any]) -> Iterator[Problem]:
    yield from overlay(values.get("SETTINGS_MODULE") or "settings.configure()")
    if values.get("DEBUG"):
        yield "debug", "DEBUG", "DEBUG is on, so error pages show source code and settings"
    yield from databases(values)
    yield from keys(values)
    yield from services(values)
    yield from uploads(values)
