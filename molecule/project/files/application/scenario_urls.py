import asyncio
import socket

from django.core.cache import cache
from django.core.files.base import ContentFile
from django.core.files.storage import default_storage
from django.http import HttpResponse, JsonResponse, StreamingHttpResponse
from django.urls import path
from django.views.decorators.csrf import csrf_exempt
from journal import urls


async def clock(_request):
    return JsonResponse({"clock": await cache.aget("clock")})


def visits(_request):
    cache.add("visits", 0, timeout=None)
    return JsonResponse({"visits": cache.incr("visits"), "server": socket.gethostname()})


@csrf_exempt
def upload(request):
    return HttpResponse(default_storage.url(default_storage.save("note.txt", ContentFile(request.body))))


async def stream(_request):
    async def lines():
        for number in range(20):
            yield f"{number}\n"
            await asyncio.sleep(0.5)
        yield "end\n"

    return StreamingHttpResponse(lines(), content_type="text/plain")


urlpatterns = [
    path("clock", clock),
    path("stream", stream),
    path("upload", upload),
    path("visits", visits),
    *urls.urlpatterns,
]
