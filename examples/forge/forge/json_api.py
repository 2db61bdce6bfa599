"""Shared helpers of the JSON API: authentication, body parsing and error responses.

Only the Authorization header counts, never the session's cookie. A foreign site can make a browser send a
cookie but not that header, so these views need no CSRF token.
"""

import json
from collections.abc import Sequence

from django.http import HttpRequest, HttpResponse, JsonResponse

from forge.accounts.models import Account, ApiToken


class BadBody(ValueError):
    """The request body is invalid. The message is shown to the client."""


def account_of(request: HttpRequest) -> Account | None:
    scheme, _, token = request.headers.get("Authorization", "").partition(" ")
    return ApiToken.account_of(token.strip()) if scheme.lower() == "bearer" else None


def texts_of(request: HttpRequest, fields: Sequence[str]) -> dict[str, str]:
    """Parses the body, which must be a JSON object of strings with no keys other than `fields`."""
    try:
        # Encoding rejects lone surrogates ("\\ud800"): JSON allows them, PostgreSQL cannot store them.
        data = json.loads(request.body)
        json.dumps(data, ensure_ascii=False).encode()
    except (ValueError, RecursionError):
        raise BadBody("The body is not JSON in UTF-8.") from None
    if not isinstance(data, dict) or not all(isinstance(value, str) for value in data.values()):
        raise BadBody(f"The body must be an object of strings: {', '.join(fields)}.")
    unknown = sorted(set(data) - set(fields))
    if unknown:
        raise BadBody(f"Unknown: {', '.join(unknown)}. Known: {', '.join(fields)}.")
    return data


def unauthorised() -> HttpResponse:
    response = error(401, "Send your API token: Authorization: Bearer <token>. Your account page makes one.")
    response["WWW-Authenticate"] = "Bearer"
    return response


def error(status: int, words: str) -> HttpResponse:
    return JsonResponse({"error": words}, status=status)
