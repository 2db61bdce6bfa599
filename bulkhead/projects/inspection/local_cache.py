"""Replaces a default cache that the hosts do not share with the cluster's Valkey."""

import re

from bulkhead.node.app_check.state import CACHE_USERS
from bulkhead.projects.inspection import redis
from bulkhead.projects.inspection.description import Description, Line
from bulkhead.projects.inspection.settings import Settings

_STATEMENT = """\
# A cache in each process or on each host would serve stale data, and multiply rate limits.
_cache = globals().setdefault("CACHES", {{}}).setdefault("default", {{}})
if re.search("{replaced}", _cache.get("BACKEND") or "locmem"){otherwise}:
    _cache["BACKEND"] = "{backend}"
    _cache.update(LOCATION=os.environ["CACHE_URL"], OPTIONS={{}})
"""
_NO_REDIS = ' or os.environ["CACHE_URL"] not in str(CACHES)'


def decide(settings: Settings, description: Description) -> None:
    replaced, otherwise = "locmem|filebased", ""
    if redis.is_cache(settings):  # perhaps only under a condition that does not hold on the cluster
        otherwise = _NO_REDIS
    elif _is_local_memcached(settings):
        replaced += "|memcached"
    elif not _is_used(settings):
        return
    backend = redis.cache_backend(description)
    description.state(_STATEMENT.format(replaced=replaced, otherwise=otherwise, backend=backend))
    note = "replaces a cache that the hosts do not share, and needs hosts in the group caches"
    description.application.setdefault("cache", Line(True, note))


def _is_local_memcached(settings: Settings) -> bool:
    """On localhost, in a socket, or in a container with a bare name."""
    texts = settings.texts("CACHES")
    return any("memcache" in text for text in texts) and any(
        re.search(r"localhost|127\.0\.0\.1|unix:|(^|//)[\w-]+:11211", text) for text in texts
    )


def _is_used(settings: Settings) -> bool:
    assignments = settings.current("CACHES")
    if any(re.search("locmem|filebased|filecache", text) for text in settings.texts("CACHES")):
        return True
    if any(not assignment.tests or not assignment.tests[-1].outcome for assignment in assignments):
        return False
    # Django's default applies, unless a condition holds.
    tree = settings.layout.tree
    texts = map(tree.text, tree.below(settings.layout.base, "*.py"))
    return any(name in text for text in texts for name in CACHE_USERS)
