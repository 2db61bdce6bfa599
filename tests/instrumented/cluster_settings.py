"""Settings of the ordinary project in the scenarios that have their own description and `scenario_urls`."""

import os

from journal.settings import *  # noqa: F403 - as an overlay does
from journal.settings import MIDDLEWARE

DEBUG = False
SECRET_KEY = os.environ["SECRET_KEY"]
ALLOWED_HOSTS = os.environ["ALLOWED_HOSTS"].split(",")
DATABASES = {
    "default": {
        "ENGINE": "django.db.backends.postgresql",
        **{name: os.environ[f"DATABASE_{name}"] for name in ("HOST", "PORT", "NAME", "USER", "PASSWORD")},
        # Each request logs in again. A persistent connection would hide a password that no longer works.
        "CONN_MAX_AGE": 0,
        "OPTIONS": {
            "sslmode": os.environ["DATABASE_SSLMODE"],
            "sslrootcert": os.environ["DATABASE_SSLROOTCERT"],
            "connect_timeout": 10,
            "tcp_user_timeout": 3000,
        },
    }
}
MEDIA_ROOT = os.environ.get("MEDIA_ROOT", "")
MIDDLEWARE = ["cluster_health.middleware", *MIDDLEWARE]
ROOT_URLCONF = "scenario_urls"
LOGGING = {
    "version": 1,
    "disable_existing_loggers": False,
    "handlers": {"stderr": {"class": "logging.StreamHandler"}},
    "root": {"handlers": ["stderr"]},
}
