"""`file.url` on a volume, in a project with the overlay that `new` writes."""

import pytest

from tests.unit.config.test_overlay import Project, python  # noqa: F401 - a fixture

pytestmark = pytest.mark.real_programs

FOLLOW_LINKS = """
import json, time
import shop.wsgi
from django.core.files.storage import FileSystemStorage, default_storage
from django.test import Client

def follow(link):
    response = Client().get(link, secure=True, HTTP_HOST="shop.example")
    return [response.status_code, response.get("X-Accel-Redirect")]

link = default_storage.url("photos/café 1%.png")
others = [
    link.partition("?")[0],
    link.replace("photos", "invoices"),
    link.replace("expires=", "expires=9"),
    default_storage.url("guarded/a"),
    default_storage.url("../photos/a"),
    FileSystemStorage("/elsewhere").url("a"),
]
results = [follow(one) for one in (link, *others)]
now = time.time()
time.time = lambda: now + 7201
print(json.dumps([*results, follow(link)]))
"""
GUARDED_URLS = """
from django.http import Http404
from django.urls import path
def refuse(request):
    raise Http404
urlpatterns = [path("media/guarded/a", refuse)]
"""


def test_private_upload_on_a_volume_has_a_signed_link(python, tmp_path):  # noqa: F811
    settings = 'MEDIA_ROOT = "m"\nMEDIA_URL = "/media/"\nROOT_URLCONF = "shop.urls"'
    project = Project(python, tmp_path, settings, **{"shop/urls.py": GUARDED_URLS}).inspect()
    served, *refused = project.run("-c", FOLLOW_LINKS)
    assert served == [200, "/protected/photos/caf%C3%A9%201%25.png"]
    assert refused == [[404, None]] * 7
