import json
import os

from cluster_settings import *  # noqa: F403 - Django reads every setting from this module
from cluster_settings import CACHES

# Not the default cache, which the front page uses: a failover of the cache may fail requests.
CACHES["shared"] = {
    "BACKEND": "django.core.cache.backends.redis.RedisCache",
    "LOCATION": os.environ["CACHE_URL"],
}
CELERY_IMPORTS = ["retrying", "service_tasks"]
CELERY_TASK_DEFAULT_QUEUE = "default"
CELERY_TASK_DEFAULT_QUEUE_TYPE = "quorum"
CELERY_TASK_ACKS_LATE = True
CELERY_BROKER_TRANSPORT_OPTIONS = {"confirm_publish": True}
if options := os.environ.get("UPLOADS_S3_OPTIONS"):
    STORAGES = {
        "default": {"BACKEND": "bulkhead_storage.Storage", "OPTIONS": json.loads(options)},
        "staticfiles": {"BACKEND": "django.contrib.staticfiles.storage.StaticFilesStorage"},
    }
