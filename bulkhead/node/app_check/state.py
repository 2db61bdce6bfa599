"""Sessions, caches and files that other processes or hosts do not see, and paths that cannot be written."""

from __future__ import annotations

import importlib
import json
import os
import re
from collections.abc import Iterator
from pathlib import Path

from bulkhead.node.app_check.basic import files_with
from bulkhead.node.app_check.model import Finding, Site, Value, in_overlay

SHARED_FILES = re.compile(r"UPLOAD|ATTACH|MEDIA|EXPORT|DOCUMENT|AVATAR|INDEX|HAYSTACK|STORAGE|BACKUP", re.I)
HOST_FILES = re.compile(r"(^|[._])(TE?MP|CACHES?|LOGS?|LOGGING|DATA|SCRATCH|LOCK|SESSION)[._]", re.IGNORECASE)
PATH_SETTING = re.compile(r"(.*_)?(DIR|DIRECTORY|ROOT|PATH|FOLDER|FILE|FILENAME|LOCATION)")
READ_ONLY = re.compile(r"STATIC|TEMPLATE|FIXTURE|LOCALE|TEST|URL|COOKIE|CERT", re.IGNORECASE)
SYSTEM_DIRECTORIES = ("/var/", "/srv/", "/data", "/app/", "/opt/", "/home/", "/mnt/", "/tmp", "/usr/")  # noqa: S108 - only compared
DATABASE_SESSIONS = 'SESSION_ENGINE = "django.contrib.sessions.backends.db"'
USE_BUCKET = "UPLOADS_REPLACE_STORAGE = True"
VALKEY = '{"BACKEND": "django.core.cache.backends.redis.RedisCache", "LOCATION": os.environ["CACHE_URL"]}'
# Source with one of these uses the default cache. The libraries keep their rate limits there.
CACHE_USERS = {"django.core.cache", "cache_page", "allauth.account", "DEFAULT_THROTTLE_", "django_ratelimit"}


def _scope(site: Site, alias: str) -> str:
    """What a cache belongs to, or "" if it is shared."""
    backend = str(site.get(f"CACHES.{alias}.BACKEND")).lower()
    if "locmem" in backend:
        return "process"
    return "host" if "filebased" in backend and site.host_count > 1 else ""


def sessions(site: Site) -> Iterator[Finding]:
    engine, alias = str(site.get("SESSION_ENGINE")).rpartition(".")[2], site.get("SESSION_CACHE_ALIAS")
    fix = in_overlay(DATABASE_SESSIONS)
    scope = _scope(site, alias) if engine.startswith("cache") else {"file": "service"}.get(engine, "")
    if scope:
        effect = (
            "a session outlives its logout" if engine == "cached_db" else "users are logged out at random"
        )
        message = f"SESSION_ENGINE keeps sessions in one {scope}, so {effect}"
        yield Finding("sessions", "SESSION_ENGINE", message, fix, is_certain=True)
    elif engine == "cache":
        locations = [cache.get("LOCATION") for cache in site.get("CACHES").values()]
        if locations.count(site.get(f"CACHES.{alias}.LOCATION")) > 1:
            message = (
                f"CACHES.{alias} shares its database with another cache, whose clear() logs everybody out"
            )
            yield Finding("sessions", "SESSION_ENGINE", message, fix)


def caches(site: Site) -> Iterator[Finding]:
    if site.get("CACHES") is not site.defaults["CACHES"] or files_with(CACHE_USERS):
        for alias in site.get("CACHES"):
            if scope := _scope(site, alias):
                message = f"each {scope} has its own CACHES.{alias}, so invalidation misses the others"
                fix = in_overlay(f'CACHES = {{**globals().get("CACHES", {{}}), "{alias}": {VALKEY}}}')
                fix += "  # needs `cache: true`"
                yield Finding("local_cache", f"CACHES.{alias}", message, fix, is_certain=alias == "default")
    if "InMemory" in str(site.get("CHANNEL_LAYERS.default.BACKEND")):
        message = "CHANNEL_LAYERS.default reaches no other process"
        yield Finding("local_cache", "CHANNEL_LAYERS.default", message, "Use channels-redis with CACHE_URL.")


def files(site: Site) -> Iterator[Finding]:
    """Only a setting's name says that the application writes there."""
    media = site.environment.get("MEDIA_ROOT")
    has_bucket = "UPLOADS_S3_OPTIONS" in site.environment
    for value in filter(_is_written, site.values):
        if has_bucket and value.path == "MEDIA_ROOT":
            continue
        path, is_log = Path(value.text).resolve(), value.keys[0] == "LOGGING"
        must_be_shared = bool(SHARED_FILES.search(value.path)) and not HOST_FILES.search(value.path)
        if must_be_shared:
            shared = f'os.path.join(os.environ["MEDIA_ROOT"], ".{value.name.lower()}")'
            is_path = isinstance(site.settings.get(value.path), Path)  # the code may rely on that
            fix = value.assign(f"type({value.path})({shared})" if is_path else shared)
            fix = fix if media and not has_bucket else "Give the application a volume for it (docs/files.md)."
        elif is_log:
            fix = Value(value.keys[:-1], "").assign('{"class": "logging.StreamHandler"}')
        elif path.is_relative_to(Path.cwd()) and path != Path.cwd():
            fix = f"In the description: writable: [{path.relative_to(Path.cwd()).parts[0]}]"
        else:
            fix = value.assign('"/var/tmp"')
        if not os.access(next(filter(os.path.exists, (path, *path.parents))), os.W_OK):
            yield Finding(
                "unwritable", value.path, f"the application cannot write to {value.path}", fix, is_log
            )
        elif (
            must_be_shared
            and site.host_count > 1
            and not str(path).startswith(("/srv/volumes/", media or "/mnt/"))
        ):
            message = f"{value.path} is on one host's disk, so the other hosts lack its files"
            yield Finding("local_files", value.path, message, fix, is_certain=True)


def _is_written(value: Value) -> bool:
    if value.keys[0] == "LOGGING":
        return value.name == "FILENAME" and not value.text.startswith("/dev/")
    return bool(
        value.text.startswith((os.getcwd(), *SYSTEM_DIRECTORIES))
        and PATH_SETTING.fullmatch(value.name)
        and (SHARED_FILES.search(value.path) or HOST_FILES.search(value.path))
        and not READ_ONLY.search(value.path)
    )


def storage(site: Site) -> Iterator[Finding]:
    options = site.environment.get("UPLOADS_S3_OPTIONS")
    for alias, entry in (site.get("STORAGES") or {}).items() if options else ():
        is_on_disk = str(entry.get("BACKEND")).endswith("FileSystemStorage")
        if (
            alias not in ("default", "staticfiles")
            and is_on_disk
            and "location" not in entry.get("OPTIONS", {})
        ):
            message = f"STORAGES.{alias} saves to MEDIA_ROOT, which the hosts do not share"
            fix = in_overlay(f'STORAGES["{alias}"] = {{"BACKEND": "bulkhead_storage.Storage"}}')
            yield Finding("local_files", f"STORAGES.{alias}", message, fix, is_certain=True)
    backend, use_bucket = str(site.get("STORAGES.default.BACKEND")), in_overlay(USE_BUCKET)
    if options and _is_on_disk(backend):
        message = "uploads go to the host's disk, although there is a bucket"
        yield Finding("uploads", "STORAGES.default", message, use_bucket, is_certain=True)
    if not backend.startswith("storages."):
        return
    endpoint = site.get("STORAGES.default.OPTIONS.endpoint_url") or site.get("AWS_S3_ENDPOINT_URL")
    if "UPLOADS_URL" in site.environment and endpoint != json.loads(options or "{}").get("endpoint_url"):
        message = "STORAGES.default is the project's own remote storage, which Bulkhead does not back up"
        fix = "Waive own_storage to keep it, or move its files to the object store (docs/move.md)."
        yield Finding("own_storage", "STORAGES.default", message, fix)
    elif "UPLOADS_URL" in site.environment:
        message = "STORAGES.default gives browsers the object store's internal address"
        yield Finding("uploads", "STORAGES.default", message, use_bucket, is_certain=True)
    elif "UPLOADS_S3_OPTIONS" in site.environment:
        message = "with STORAGES.default, simultaneous uploads with one name overwrite each other"
        fix = in_overlay('STORAGES["default"]["BACKEND"] = "bulkhead_storage.Storage"')
        yield Finding("overwritten_uploads", "STORAGES.default", message, fix, is_certain=True)


def _is_on_disk(backend: str) -> bool:
    try:
        storage = importlib.import_module("django.utils.module_loading").import_string(backend)
    except ImportError:
        return False
    return any(base.__name__ == "FileSystemStorage" for base in getattr(storage, "__mro__", ()))
