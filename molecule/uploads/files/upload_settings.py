import json
import os

from journal.settings import *  # noqa: F403 - as an overlay does

ROOT_URLCONF = "upload_urls"
MEDIA_ROOT = os.environ["MEDIA_ROOT"]
if options := os.environ.get("UPLOADS_S3_OPTIONS"):
    STORAGES = {"default": {"BACKEND": "bulkhead_storage.Storage", "OPTIONS": json.loads(options)}}
