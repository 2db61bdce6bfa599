import os
import sys

from django.core.exceptions import ImproperlyConfigured
from django.core.wsgi import get_wsgi_application

# Gunicorn's exit code for a worker that cannot start. It makes the service fail at once instead of restarting
# workers forever.
GUNICORN_WORKER_BOOT_ERROR = 3

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "forge.settings")
try:
    application = get_wsgi_application()
except ImproperlyConfigured as error:
    print(f"forge: {error}", file=sys.stderr, flush=True)
    sys.exit(GUNICORN_WORKER_BOOT_ERROR)
