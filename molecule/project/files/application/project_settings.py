import os

from cluster_settings import *  # noqa: F403 - Django reads every setting from this module
from cluster_settings import BASE_DIR

CACHES = {
    "default": {"BACKEND": "django.core.cache.backends.redis.RedisCache", "LOCATION": os.environ["CACHE_URL"]}
}
# Directories of the project, which the description makes shared and writable.
MEDIA_ROOT = BASE_DIR / "media"
LOGGING = {
    "version": 1,
    "disable_existing_loggers": False,
    "handlers": {"file": {"class": "logging.FileHandler", "filename": BASE_DIR / "log/journal.log"}},
    "root": {"handlers": ["file"]},
}
