import sys

from django.core.cache import caches
from django.core.files.base import ContentFile
from django.core.files.storage import default_storage
from django.db import connection
from django.http import JsonResponse
from django.urls import include, path
from retrying import record
from service_tasks import NAME, remember


def store(_request, key):
    """A worker writes the application's name to the cache, and this view to a file."""
    remember.delay(key)
    return JsonResponse(default_storage.save(key, ContentFile(f'"{NAME}"'.encode())), safe=False)


def stored(_request, key):
    url = default_storage.url(key) if default_storage.exists(key) else None
    return JsonResponse({"cached": caches["shared"].get(key), "url": url, "python": sys.version_info.minor})


def enqueue(_request, number):
    record.delay(number)
    return JsonResponse({"confirmed": number})


def slow(_request):
    connection.cursor().execute("SELECT pg_sleep(5)")
    return JsonResponse({})


urlpatterns = [
    path("store/<key>", store),
    path("stored/<key>", stored),
    path("jobs/<int:number>", enqueue),
    path("slow", slow),
    path("", include("journal.urls")),
]
