"""A Django site in one file, whose pages run known numbers of queries in two databases."""

import os

from django.conf import settings
from django.core.asgi import get_asgi_application
from django.core.wsgi import get_wsgi_application
from django.db import DatabaseError, connections
from django.http import HttpResponse, StreamingHttpResponse
from django.urls import path

if "PGPORT" in os.environ:
    DATABASE = {"ENGINE": "django.db.backends.postgresql", "NAME": "postgres", "CONN_MAX_AGE": None}
else:
    DATABASE = {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}
SLOW = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 300000) SELECT max(i) FROM n"


def select(alias="default", sql="SELECT 1"):
    with connections[alias].cursor() as cursor:
        cursor.execute(sql=sql)
        return str(cursor.fetchone()[0])


def queries(request, count):
    body = "".join(select(("default", "other")[number % 2]) for number in range(count))
    return HttpResponse(body, headers=request.GET.dict())


def failing(_request):
    try:
        return HttpResponse(select(sql="nonsense"))
    except DatabaseError:
        return HttpResponse(status=409)


def stream(_request):
    return StreamingHttpResponse(select() for _ in range(3 * int(select())))


urlpatterns = [
    path("queries/<int:count>", queries),
    path("failing", failing),
    path("readyz", lambda _request: HttpResponse()),
    path("slow", lambda _request: HttpResponse(select(sql=SLOW))),
    path("stream", stream),
]
settings.configure(
    ALLOWED_HOSTS=["*"], ROOT_URLCONF=__name__, DATABASES={"default": {**DATABASE}, "other": {**DATABASE}}
)
wsgi, asgi = get_wsgi_application(), get_asgi_application()
