"""Replaces a default cache in each process or on each host with the cluster's Valkey."""

from __future__ import annotations

import re

from bulkhead.node.app_check.state import CACHE_USERS
from bulkhead.projects.inspection.description import Description, Line
from bulkhead.projects.inspection.settings import Settings

_STATEMENT = """\
# A cache in each process would serve stale data, and multiply rate limits.
_cache = globals().setdefault("CACHES", {}).setdefault("default", {})
if re.search("locmem|filebased", _cache.get("BACKEND", "locmem")):
    _cache["BACKEND"] = "django.core.cache.backends.redis.RedisCache"
    _cache.update(LOCATION=os.environ["CACHE_URL"], OPTIONS={})
"""


def decide(settings: Settings, description: Description) -> None:
    if _is_used(settings) and description.state(_STATEMENT):
        note = "replaces a cache in each process, and needs hosts in the group caches"
        description.application.setdefault("cache", Line(True, note))


def _is_used(settings: Settings) -> bool:
    if settings.current("CACHES"):
        return any(re.search("locmem|filebased|filecache", text) for text in settings.texts("CACHES"))
    tree = settings.layout.tree
    texts = map(tree.text, tree.below(settings.layout.base, "*.py"))
    return any(name in text for text in texts for name in CACHE_USERS)
