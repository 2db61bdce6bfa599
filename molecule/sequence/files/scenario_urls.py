from django.db import connection
from django.http import JsonResponse
from django.urls import path
from django.views.decorators.http import require_POST
from entries.models import Row
from journal import urls


@require_POST
def insert(_request, number):
    """The server's start time shows whether the write came before or after a restore."""
    Row.objects.create(number=number)
    with connection.cursor() as cursor:
        cursor.execute("SELECT pg_postmaster_start_time()")
        return JsonResponse({"server_started": cursor.fetchone()[0].timestamp()})


urlpatterns = [path("rows/<int:number>", insert), *urls.urlpatterns]
