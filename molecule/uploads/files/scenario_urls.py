import shutil
import tempfile

from django.core.files import File
from django.core.files.storage import default_storage
from django.http import FileResponse, HttpResponse
from django.urls import path
from django.views.decorators.csrf import csrf_exempt
from journal import urls


@csrf_exempt
def file(request, name):
    if request.method == "GET":
        return FileResponse(default_storage.open(name))
    if request.method == "DELETE":
        default_storage.delete(name)
        return HttpResponse()
    with tempfile.TemporaryFile() as content:
        shutil.copyfileobj(request, content)
        return link(request, default_storage.save(name, File(content, name)))


def link(_request, name):
    return HttpResponse(default_storage.url(name))


urlpatterns = [path("files/<path:name>", file), path("links/<path:name>", link), *urls.urlpatterns]
