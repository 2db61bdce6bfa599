from django.conf import settings
from django.db import InterfaceError, OperationalError, transaction
from django.http import FileResponse, HttpRequest, HttpResponse
from django.shortcuts import get_object_or_404, redirect, render
from django.urls import path

from hello.celery import send
from hello.models import Greeting
from hello.tasks import answer

MAX_UPLOAD_BYTES = 1_000_000  # anybody can use this page


def index(request: HttpRequest) -> HttpResponse:
    if request.method == "POST":
        file = request.FILES.get("file", "") if settings.HAS_UPLOADS else ""
        if file and file.size > MAX_UPLOAD_BYTES:
            return HttpResponse("The file is larger than 1 MB.", status=413)
        with transaction.atomic():
            greeting = Greeting.objects.create(name=request.POST.get("name", "")[:50], file=file)
            # Send after the commit, or the task could run before its row exists. With `robust`, a broker
            # error is only logged: the page still works, and the scheduled task catches up.
            transaction.on_commit(lambda: send(answer, greeting.pk), robust=True)
        return redirect("/")
    newest = Greeting.objects.order_by("-pk")[:10]
    try:
        greetings = list(newest)
    except (OperationalError, InterfaceError):
        greetings = list(newest.using("standby"))
    return render(request, "index.html", {"greetings": greetings, "has_uploads": settings.HAS_UPLOADS})


def download(_request: HttpRequest, pk: int) -> FileResponse:
    """Uploads are private, so a view decides who gets them. It works with any storage."""
    greeting = get_object_or_404(Greeting.objects.exclude(file=""), pk=pk)
    return FileResponse(greeting.file.open(), as_attachment=True, content_type="application/octet-stream")


urlpatterns = [path("", index), path("files/<int:pk>", download)]
