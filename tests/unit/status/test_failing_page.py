"""`status` loads a page, because a health check can pass while visitors get errors."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from bulkhead.status import facts, outside

READY = {"health": {"ready": "/up"}}


@pytest.mark.parametrize(
    ("application", "pages", "failing"),
    [
        (READY, {"/up": 200, "/": 500}, "/"),
        (READY, {"/up": 200, "/": 404}, None),
        (READY, {"/up": 200, "/": TimeoutError()}, None),
        (READY | {"pools": {"web": {"smoke_paths": ["/api"]}}}, {"/up": 200, "/api": 502}, "/api"),
        ({}, {"/": "/en/", "/en/": "login?next=/#form", "/en/login?next=/": 500}, "/en/login?next=/"),
        ({}, {"/": "https://shop.example.net/"}, None),
        ({}, {"/": "https://[malformed"}, None),
        ({}, {"/": "/a", "/a": "/"}, None),
    ],
)
def test_server_error_of_the_first_page_is_reported(monkeypatch, application, pages, failing):
    def respond(path, *_, **__):
        page = pages[path]
        if isinstance(page, Exception):
            raise page
        return (
            Mock(status=page, headers={})
            if isinstance(page, int)
            else Mock(status=302, headers={"Location": page})
        )

    connection, responses = Mock(fetch=respond), {}
    monkeypatch.setattr(outside, "_connected", lambda *_: connection)
    inventory = SimpleNamespace(application=application, variables={"public_names": ["shop.example"]})
    facts._request_into(responses, inventory, SimpleNamespace(name="host1", address="127.0.0.1"))
    assert (None if responses["host1"].good else responses["host1"].path) == failing
