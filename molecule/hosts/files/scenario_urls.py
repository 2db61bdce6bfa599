from django.http import JsonResponse
from django.urls import path
from django.views.decorators.http import require_POST
from journal import tasks, urls
from journal.celery import send


@require_POST
def enqueue(_request, number):
    send(tasks.record, number)
    return JsonResponse({"confirmed": number})


urlpatterns = [path("jobs/<int:number>", enqueue), *urls.urlpatterns]
