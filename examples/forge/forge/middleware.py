import logging
from collections.abc import Callable

from django.conf import settings
from django.db import DEFAULT_DB_ALIAS, connections
from django.http import HttpRequest, HttpResponse

from forge import checks, errors, standby
from forge.repositories.access import HG_WRITES

Handler = Callable[[HttpRequest], HttpResponse]

# Pages load only the site's own stylesheet and images, and no scripts.
CONTENT_SECURITY_POLICY = (
    "default-src 'none'; style-src 'self'; img-src 'self'; "
    "form-action 'self'; base-uri 'none'; frame-ancestors 'none'"
)
# These paths need no database, so they stay up while it is down.
PATHS_WITHOUT_DATABASE = ("/stream",)

log = logging.getLogger("forge.database")


def response_headers(get_response: Handler) -> Handler:
    def middleware(request: HttpRequest) -> HttpResponse:
        response = get_response(request)
        if not response.streaming and "Content-Length" not in response:
            response["Content-Length"] = str(len(response.content))
        response["X-Served-By"] = settings.NODE_NAME
        response["X-Release"] = settings.RELEASE_ID
        response["Content-Security-Policy"] = CONTENT_SECURITY_POLICY
        response["Permissions-Policy"] = "camera=(), geolocation=(), microphone=()"
        return response

    return middleware


def database_gate(get_response: Handler) -> Handler:
    """While the primary is known to be down, serves reads from a standby and returns 503 for the rest.

    Reads first wait briefly for the primary to recover. Writes have no standby and no retry, so they wait
    longer, both for the check and for their own connection.

    Without this gate, every thread would wait for the connect timeout and health checks would queue behind
    them. The load balancers would then remove every host from the pool, although none is faulty.
    """

    def middleware(request: HttpRequest) -> HttpResponse:
        if request.path in PATHS_WITHOUT_DATABASE:
            return get_response(request)
        if not only_reads(request):
            return write(request)
        if not checks.database.still_fails():
            return get_response(request)
        if not standby.is_there():
            return errors.database_unavailable(request)
        with standby.reading():
            return get_response(request)

    def write(request: HttpRequest) -> HttpResponse:
        if checks.database.still_fails(checks.SWITCHOVER_SECONDS):
            log.warning("write refused, the database check fails: %s", checks.database.detail)
            return errors.database_unavailable(request)
        connection = connections[DEFAULT_DB_ALIAS]  # this thread's own
        config = connection.settings_dict
        connection.settings_dict = checks.with_switchover_timeout(config)
        try:
            return get_response(request)
        finally:
            connection.settings_dict = config

    middleware.process_exception = answer_again
    return middleware


def only_reads(request: HttpRequest) -> bool:
    if request.method == "POST":
        return request.path.startswith("/git/") and request.path.endswith("/git-upload-pack")
    # Mercurial moves bookmarks and phases by GET.
    return request.method in ("GET", "HEAD") and not (
        request.path.startswith("/hg/") and request.GET.get("cmd") in HG_WRITES
    )


def answer_again(request: HttpRequest, exception: Exception) -> HttpResponse | None:
    """Retries a read-only request on a new connection if it lost its database connection.

    Connections break when the primary or a load balancer fails over. Idle ones are replaced silently, so only
    requests in progress are affected.
    """
    if not only_reads(request) or not standby.was_lost(exception):
        return None
    view, args, kwargs = request.resolver_match
    return standby.answered(lambda: view(request, *args, **kwargs))  # further errors reach the client


def who_answers(request: HttpRequest) -> dict[str, object]:
    return {"node": settings.NODE_NAME, "release": settings.RELEASE_ID, "reads_only": standby.is_read()}


def client_address(request: HttpRequest) -> str:
    """Returns the client's address: the last one in X-Forwarded-For, which HAProxy itself writes."""
    forwarded = request.headers.get("X-Forwarded-For", "").split(",")[-1].strip()
    return forwarded or request.META.get("REMOTE_ADDR", "")
