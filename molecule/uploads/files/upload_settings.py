import os

from journal.settings import *  # noqa: F403 - as an overlay does

ROOT_URLCONF = "upload_urls"
MEDIA_ROOT = os.environ["MEDIA_ROOT"]
