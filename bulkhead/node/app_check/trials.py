"""`bulkhead app.check --try`: uses each storage, cache and broker once. It sends no mail and no task."""

from __future__ import annotations

import contextlib
import importlib
import pkgutil
import re
import threading
import time
import uuid
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from typing import Any

_LIMIT_SECONDS = 45
_CACHE_SECONDS = 60


@dataclass
class _Trial:
    service: str
    action: Callable[[_Trial], None]
    error: str = f"no response within {_LIMIT_SECONDS} s"
    left: str = ""  # the name of a file that may still exist

    def run(self) -> None:
        try:
            self.action(self)
            self.error = ""
        except Exception as error:
            text = re.sub(r"://\S*@", "://...@", " ".join(str(error).split()))
            self.error = f"{type(error).__name__}: {text}"


def results(celery: str | None) -> list[dict[str, str]]:
    """`celery`: the entry point of Celery's application, if there is one."""
    caches = importlib.import_module("django.core.cache").caches
    trials = [
        *_storages(),
        *(_Trial(f"cache {alias}", partial(_use_cache, caches, alias)) for alias in caches),
    ]
    trials += [_Trial("broker", partial(_use_broker, celery))] if celery else []
    threads = [threading.Thread(target=trial.run, daemon=True) for trial in trials]
    deadline = time.monotonic() + _LIMIT_SECONDS
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(max(0, deadline - time.monotonic()))
    return [{"service": trial.service, "error": trial.error, "left": trial.left} for trial in trials]


def _storages() -> Iterator[_Trial]:
    file_field = importlib.import_module("django.db.models").FileField
    fields: dict[int, list[Any]] = {}
    for model in importlib.import_module("django.apps").apps.get_models():
        for field in model._meta.local_fields:
            if isinstance(field, file_field):
                fields.setdefault(id(field.storage), []).append(field)
    for first, *others in fields.values():
        more = f" and {len(others)} more" if others else ""
        yield _Trial(f"storage of {first}{more}", partial(_use_storage, first.storage))


def _use_storage(storage: Any, trial: _Trial) -> None:
    name = f"bulkhead-try-{uuid.uuid4().hex}.txt"
    content = name.encode()
    trial.left = name
    try:
        file = importlib.import_module("django.core.files.base").ContentFile(content)
        trial.left = name = storage.save(name, file)
        with storage.open(name) as saved:
            if saved.read() != content:
                raise OSError("the file came back with other content")
    except Exception:
        with contextlib.suppress(Exception):  # it must not hide the first error
            _delete(storage, name, trial)
        raise
    _delete(storage, name, trial)


def _delete(storage: Any, name: str, trial: _Trial) -> None:
    if storage.exists(name):
        storage.delete(name)
    if storage.exists(name):
        raise OSError("the file still exists after delete()")
    trial.left = ""


def _use_cache(caches: Any, alias: str, _trial: _Trial) -> None:
    cache, key = caches[alias], f"bulkhead-try-{uuid.uuid4().hex}"
    cache.set(key, key, _CACHE_SECONDS)
    value = cache.get(key)
    cache.delete(key)
    if value != key and "Dummy" not in type(cache).__name__:
        raise OSError("a stored value did not come back")


def _use_broker(entry: str, _trial: _Trial) -> None:
    with pkgutil.resolve_name(entry).connection_for_write() as connection:
        connection.ensure_connection(max_retries=3, interval_start=0, interval_step=0)
        connection.channel().close()
