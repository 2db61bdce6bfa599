import os

from django.http import HttpResponse


def middleware(get_response):
    """Serves /health without the database, and names the host and the release in every response."""

    def respond(request):
        response = HttpResponse("ok\n") if request.path == "/health" else get_response(request)
        response["X-Served-By"] = os.environ["NODE_NAME"]
        response["X-Release"] = os.environ["RELEASE_ID"]
        return response

    return respond
