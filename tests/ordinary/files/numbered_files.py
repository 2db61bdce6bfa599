from hashlib import shake_256

from django.core.files.base import ContentFile
from django.core.files.storage import default_storage
from django.http import JsonResponse


def file(request, number):
    """POST saves a file whose content follows from its number, and GET verifies it."""
    name = f"numbered/{number}.bin"
    content = shake_256(name.encode()).digest(200_000)
    if request.method == "POST":
        return JsonResponse({"saved": default_storage.save(name, ContentFile(content))})
    with default_storage.open(name) as saved:
        return JsonResponse({"intact": saved.read() == content})
