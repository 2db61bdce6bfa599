import os

from django.conf import settings
from django.contrib.auth.decorators import login_required
from django.core.cache import cache
from django.forms import modelform_factory
from django.http import JsonResponse
from django.shortcuts import redirect, render
from django.views.decorators.http import require_POST

from entries import tasks
from entries.models import Photo, Row

EDITION = int((settings.BASE_DIR / "edition").read_text())
BANNER = os.environ.get("BANNER")
PhotoForm = modelform_factory(Photo, fields=["image"])


def index(request):
    photos = cache.get_or_set("photos", Photo.objects.count)
    summary = {"edition": EDITION, "rows": Row.objects.count(), "photos": photos}
    if request.accepts("text/html"):
        return render(request, "entries/index.html", {**summary, "latest": Photo.objects.last()})
    return JsonResponse(summary)


@login_required
def add_photo(request):
    form = PhotoForm(request.POST or None, request.FILES or None)
    if form.is_valid():
        return redirect(form.save().image.url)
    return render(request, "entries/form.html", {"form": form})


def banner(_request):
    return JsonResponse({"banner": BANNER})


def rows(_request):
    return JsonResponse(list(Row.objects.values_list("number", flat=True)), safe=False)


@require_POST
def insert(_request, number):
    Row.objects.create(number=number)
    return JsonResponse({"saved": number})


@require_POST
def enqueue(_request, number):
    tasks.record.delay(number)
    return JsonResponse({"queued": number})
