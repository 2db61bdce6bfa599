"""Filters for the variables of role gunicorn."""

from collections.abc import Iterable, Mapping
from typing import Any

from bulkhead.config.description.files import Media
from bulkhead.config.schema import plain

# Fields for the pool's instances. The load balancers use the others.
_POOL_FIELDS = (
    "name",
    "interface",
    "port",
    "workers",
    "threads",
    "timeout_seconds",
    "queue_timeout_seconds",
    "drain_deadline_seconds",
    "memory_megabytes",
    "buffered",
    "buffer_chunked",
    "max_body_megabytes",
)


def gunicorn_pools(http_pools: Iterable[Mapping[str, Any]]) -> list[dict[str, Any]]:
    """The value of `gunicorn_pools`: `application | http_pools | gunicorn_pools`."""
    return [
        {field: pool[field] for field in _POOL_FIELDS if pool.get(field) is not None} for pool in http_pools
    ]


def media_files(described: Any) -> dict[str, Any]:
    """The value of `gunicorn_media`: `(application | described).media | media_files`."""
    if not described:
        return {}
    media = Media.model_validate(plain(described))
    return {
        "url": media.url or "",
        "directory": media.root,
        "trusted": media.trusted,
        "max_age_seconds": media.max_age_seconds,
        "internal_url": media.internal_url,
        "internal_directory": media.internal_path or media.root,
    }


class FilterModule:
    def filters(self) -> dict[str, Any]:
        return {"gunicorn_pools": gunicorn_pools, "media_files": media_files}
