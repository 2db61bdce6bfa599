import json
import os

from journal.settings import *  # noqa: F403 - Django reads every setting from this module

ROOT_URLCONF = "service_urls"
CACHES = {
    "default": {"BACKEND": "django.core.cache.backends.redis.RedisCache", "LOCATION": os.environ["CACHE_URL"]}
}
if options := os.environ.get("UPLOADS_S3_OPTIONS"):
    STORAGES = {"default": {"BACKEND": "bulkhead_storage.Storage", "OPTIONS": json.loads(options)}}
