"""Applies Bulkhead's defaults to Celery and Django, in every Python process of a release.

The release's `bulkhead.pth` imports this module when Python starts. It imports neither library itself: each
is adapted when the application imports it.
"""

from __future__ import annotations

import importlib
import os
import sys
from importlib.machinery import ModuleSpec, PathFinder
from types import ModuleType

_ON_DISK = (
    "django.core.files.storage.FileSystemStorage",
    "django.core.files.storage.filesystem.FileSystemStorage",
)
_STORAGE = "bulkhead_storage.Storage"
_MAIL_TO_LOG = "django.core.mail.backends.console.EmailBackend"


def _has_plain_setting() -> bool:
    """Before Django 5.1, DEFAULT_FILE_STORAGE takes precedence over STORAGES. Later versions ignore it."""
    return bool(sys.modules["django"].VERSION < (5, 1))


def _backend(settings: object) -> str:
    """The class of the default storage."""
    values = vars(settings)
    storages = values.get("STORAGES", {})
    if _has_plain_setting() and ("DEFAULT_FILE_STORAGE" in values["_explicit_settings"] or not storages):
        return str(values["DEFAULT_FILE_STORAGE"])
    return str(storages.get("default", {}).get("BACKEND", _ON_DISK[0]))


def _replace_storage(settings: object, backend: str, options: object) -> None:
    values = vars(settings)
    values["STORAGES"] = {**values.get("STORAGES", {}), "default": {"BACKEND": backend, "OPTIONS": options}}
    if _has_plain_setting():
        values["DEFAULT_FILE_STORAGE"] = backend
        values["_explicit_settings"].discard("DEFAULT_FILE_STORAGE")


def _choose_storage(settings: object) -> None:
    """Makes the bucket or the volume the default storage, unless the project keeps another class."""
    options, values = os.environ.get("UPLOADS_S3_OPTIONS"), vars(settings)
    if options and (_backend(settings) in _ON_DISK or values.get("UPLOADS_REPLACE_STORAGE")):
        import json

        _replace_storage(settings, _STORAGE, json.loads(options))
        values.setdefault("UPLOADS_INHERIT_AWS_SETTINGS", False)  # the project's are for another bucket
    elif values.get("KEEP_REMOTE_STORAGE") is False and _backend(settings) not in _ON_DISK:
        _replace_storage(settings, _ON_DISK[0], {})


def _allow_idle_transactions(settings: object) -> None:
    """Lifts the cluster's timeout for background work, which may wait for others in a transaction."""
    if "BULKHEAD_BACKGROUND" not in os.environ or "DATABASE_HOST" not in os.environ:
        return
    for database in vars(settings)["DATABASES"].values():
        if database.get("HOST") == os.environ["DATABASE_HOST"]:  # another server may refuse the option
            options = database.setdefault("OPTIONS", {})
            own = options.get("options", os.environ.get("PGOPTIONS", ""))
            options["options"] = f"-c idle_in_transaction_session_timeout=0 {own}".strip()


def _isolate_preview(settings: object) -> None:
    """Replaces the settings that name production or reach its users, wherever the project has set them."""
    name, values = os.environ.get("BULKHEAD_PREVIEW"), vars(settings)
    if not name:
        return
    values["ALLOWED_HOSTS"] = [*values["ALLOWED_HOSTS"], name]
    values.update(SESSION_COOKIE_DOMAIN=None, CSRF_COOKIE_DOMAIN=None, MEDIA_ROOT=os.environ["MEDIA_ROOT"])
    if values.get("MAILERS"):
        values["MAILERS"] = {alias: {"BACKEND": _MAIL_TO_LOG} for alias in values["MAILERS"]}
    else:
        values["EMAIL_BACKEND"] = _MAIL_TO_LOG
    if values.get("UPLOADS_REPLACE_STORAGE") or _backend(settings).startswith(("storages.", _STORAGE)):
        _replace_storage(settings, _ON_DISK[0], {})


def _adapt_settings(conf: ModuleType) -> None:
    load = conf.Settings.__init__

    def load_with_defaults(settings: object, *args: object, **kwargs: object) -> None:
        load(settings, *args, **kwargs)
        _choose_storage(settings)
        _allow_idle_transactions(settings)
        _isolate_preview(settings)

    conf.Settings.__init__ = load_with_defaults


def _keep_last_runs(beat: ModuleType) -> None:
    """For a command with `single`, whose host has Bulkhead's programs in this directory."""
    if programs := os.environ.get("BULKHEAD_PROGRAMS"):
        sys.path.insert(0, programs)
        importlib.import_module("bulkhead.node.application.last_runs").install(beat)
        sys.path.remove(programs)


def _links() -> ModuleType:
    return importlib.import_module("bulkhead_links")


_AFTER_IMPORT = {
    "celery.beat": _keep_last_runs,
    "django.conf": _adapt_settings,
    "django.core.files.storage.filesystem": lambda module: _links().sign_urls(module),
    "django.core.handlers.exception": lambda module: _links().serve_links(module),
    "celery.app.base": lambda _module: importlib.import_module("bulkhead_celery"),
}


class _Finder:
    @staticmethod
    def find_spec(name: str, path: list[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        spec = PathFinder.find_spec(name, path, target) if name in _AFTER_IMPORT else None
        if spec and spec.loader:
            execute = spec.loader.exec_module

            def execute_and_adapt(module: ModuleType) -> None:
                execute(module)
                _AFTER_IMPORT[name](module)

            spec.loader.exec_module = execute_and_adapt
        return spec


sys.meta_path.insert(0, _Finder)
# Python imports `sitecustomize` next. So `migrate` gets its hook even if a script has replaced PYTHONPATH.
if hook := os.environ.get("BULKHEAD_MIGRATION_HOOK"):
    sys.path.insert(0, hook)
