"""Views for the cluster's tests, enabled only with FORGE_LAB=1."""

import time
from collections.abc import Iterator

from django.conf import settings
from django.http import HttpRequest, HttpResponse, JsonResponse, StreamingHttpResponse
from django.views.decorators.http import require_GET

LONGEST_STREAM_SECONDS = 30
LARGEST_PAGE_KILOBYTES = 10_000


@require_GET
def stream(request: HttpRequest) -> HttpResponse:
    """A response of N chunks, one a second: the stand-in for a long clone.

    Tests of deploys, drains and address moves start one, act, and see whether its last line arrives. It
    holds a thread for its whole length, which is why it is bounded and not for production.
    """
    wanted = _number(request, "seconds", LONGEST_STREAM_SECONDS)
    if isinstance(wanted, HttpResponse):
        return wanted
    response = StreamingHttpResponse(_chunks(wanted), content_type="text/plain; charset=utf-8")
    response["Cache-Control"] = "no-store"
    return response


@require_GET
def page(request: HttpRequest) -> HttpResponse:
    """A page of N kilobytes, for clients that read it slowly."""
    wanted = _number(request, "kilobytes", LARGEST_PAGE_KILOBYTES)
    return wanted if isinstance(wanted, HttpResponse) else HttpResponse(b"x" * 1000 * wanted)


def _number(request: HttpRequest, name: str, most: int) -> int | HttpResponse:
    wanted = request.GET.get(name, "")
    if wanted.isascii() and wanted.isdigit() and 1 <= int(wanted[:9]) <= most:
        return int(wanted)
    return JsonResponse({"error": f"{name} must be 1 to {most}, not {wanted!r}"}, status=400)


def _chunks(seconds: int) -> Iterator[str]:
    for number in range(1, seconds + 1):
        yield f"chunk {number} of {seconds} from {settings.NODE_NAME} {settings.RELEASE_ID}\n"
        time.sleep(1)  # this response is slow on purpose
    yield "end\n"
