"""Settings from the environment, which Bulkhead writes to /etc/hello/environment on each host."""

import os

ON_A_NODE = "DATABASE_HOST" in os.environ  # false in development and during a build
DEBUG = not ON_A_NODE
NODE_NAME = os.environ.get("NODE_NAME", "localhost")
RELEASE_ID = os.environ.get("RELEASE_ID", "unreleased")
SECRET_KEY = os.environ["DJANGO_SECRET_KEY"] if ON_A_NODE else "for development"
ALLOWED_HOSTS = os.environ.get("ALLOWED_HOSTS", "localhost").split(",")

DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "hello.sqlite3"}}
if ON_A_NODE:
    DATABASES["default"] = {
        "ENGINE": "django.db.backends.postgresql",
        **{name: os.environ[f"DATABASE_{name}"] for name in ("HOST", "PORT", "NAME", "USER", "PASSWORD")},
        "CONN_MAX_AGE": 300,
        "CONN_HEALTH_CHECKS": True,  # a database failover closes persistent connections
        "DISABLE_SERVER_SIDE_CURSORS": "DATABASE_POOLING" in os.environ,
        "OPTIONS": {
            "sslmode": os.environ["DATABASE_SSLMODE"],
            "sslrootcert": os.environ["DATABASE_SSLROOTCERT"],
            "connect_timeout": 10,  # seconds; connections wait during a switchover
            "tcp_user_timeout": 3000,  # milliseconds; a primary that lost power does not respond
        },
    }
    # The standbys serve reads while there is no primary.
    DATABASES["standby"] = {
        **DATABASES["default"],
        "PORT": os.environ["DATABASE_STANDBY_PORT"],
        "CONN_MAX_AGE": 0,
    }

INSTALLED_APPS = ["hello", "django.contrib.staticfiles"]
MIDDLEWARE = [
    "hello.health.middleware",  # first: HAProxy's checks use a host name that is not in ALLOWED_HOSTS
    "django.middleware.security.SecurityMiddleware",
    "whitenoise.middleware.WhiteNoiseMiddleware",
    "django.middleware.common.CommonMiddleware",
    "django.middleware.csrf.CsrfViewMiddleware",
]
SECURE_PROXY_SSL_HEADER = ("HTTP_X_FORWARDED_PROTO", "https")  # HAProxy overwrites any client value
CSRF_COOKIE_SECURE = ON_A_NODE
ROOT_URLCONF = "hello.urls"
TEMPLATES = [{"BACKEND": "django.template.backends.django.DjangoTemplates", "APP_DIRS": True}]
USE_TZ = True
TIME_ZONE = "UTC"
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"

STATIC_URL = "/static/"
STATIC_ROOT = "staticfiles"
# File names contain a digest, so two releases can serve side by side during a deploy.
STORAGES = {"staticfiles": {"BACKEND": "whitenoise.storage.CompressedManifestStaticFilesStorage"}}
# Uploads go to a directory, unless Bulkhead swaps in a bucket. With neither, the page accepts none.
MEDIA_ROOT = os.environ.get("MEDIA_ROOT", "" if ON_A_NODE else "media")
STORAGES["default"] = {"BACKEND": "django.core.files.storage.FileSystemStorage"}
HAS_UPLOADS = bool(MEDIA_ROOT) or "UPLOADS_S3_OPTIONS" in os.environ

LOGGING = {  # to the journal, through standard error
    "version": 1,
    "disable_existing_loggers": False,
    "handlers": {"stderr": {"class": "logging.StreamHandler"}},
    "root": {"handlers": ["stderr"], "level": "INFO"},
}
