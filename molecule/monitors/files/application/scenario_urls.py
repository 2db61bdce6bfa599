from django.db import connection
from django.http import JsonResponse
from django.urls import path
from django.views.decorators.http import require_POST
from journal import tasks, urls
from journal.celery import send


def fail(_request):
    raise RuntimeError("this view fails on purpose")


def slow_query(_request):
    with connection.cursor() as cursor:
        cursor.execute("SELECT pg_sleep(0.5), 'private constant' /* private comment */")
    return JsonResponse({})


@require_POST
def enqueue(_request, number, task):
    send(task, number)
    return JsonResponse({"confirmed": number})


urlpatterns = [
    path("fail", fail),
    path("slow-query", slow_query),
    path("jobs/<int:number>", enqueue, {"task": tasks.record}),
    path("failing-jobs/<int:number>", enqueue, {"task": tasks.fail}),
    *urls.urlpatterns,
]
