"""Signed links to private uploads on a volume, like those of the object store (docs/files.md).

They apply if the settings have UPLOADS_SIGNED_LINKS, and only to paths that no view of the project serves.
"""

from __future__ import annotations

import mimetypes
import time
from types import ModuleType
from typing import Any
from urllib.parse import quote, unquote

from django.conf import settings

_HOUR = 3600
_INTERNAL_URL = "/protected/"  # the default of media.internal_url


def _signature(path: str, expires: object) -> str:
    from django.core.signing import Signer

    return str(Signer(salt=__name__).signature(f"{expires}:{path}"))


def _applies_to(path: str) -> bool:
    is_enabled = getattr(settings, "UPLOADS_SIGNED_LINKS", False)
    return is_enabled and path.startswith(settings.MEDIA_URL) and not {"", ".."} & {*path.split("/")[1:]}


def sign_urls(filesystem: ModuleType) -> None:
    plain_url = filesystem.FileSystemStorage.url

    def url(storage: Any, name: str) -> str:
        link: str = plain_url(storage, name)
        if not _applies_to(unquote(link)) or str(storage.base_location) != str(settings.MEDIA_ROOT):
            return link
        expires = (int(time.time()) // _HOUR + 2) * _HOUR  # the same for an hour, so that browsers can cache
        return f"{link}?expires={expires}&signature={_signature(unquote(link), expires)}"

    filesystem.FileSystemStorage.url = url


def _is_signed(request: Any) -> bool:
    from django.utils.crypto import constant_time_compare

    expires, signature = request.GET.get("expires", ""), request.GET.get("signature", "")
    return constant_time_compare(signature, _signature(request.path, expires)) and int(expires) > time.time()


def serve_links(handlers: ModuleType) -> None:
    """Replaces Django's 404, so that other requests pay nothing. nginx sends the file."""
    from django.http import HttpResponse
    from django.urls import Resolver404

    respond = handlers.response_for_exception

    def response_for_exception(request: Any, error: Exception) -> Any:
        is_unrouted = isinstance(error, Resolver404) and request.method in ("GET", "HEAD")
        if not (is_unrouted and _applies_to(request.path) and _is_signed(request)):
            return respond(request, error)
        name = request.path[len(settings.MEDIA_URL) :]
        kind, compression = mimetypes.guess_type(name)
        response = HttpResponse(content_type=kind if kind and not compression else "application/octet-stream")
        response["X-Accel-Redirect"] = _INTERNAL_URL + quote(name)
        return response

    vars(handlers)["response_for_exception"] = response_for_exception
