"""Which segments of a path stay out of the logs. molecule/three_hosts tests HAProxy's use of the pattern."""

import pytest

from bulkhead.node.application.error_log import request_title


@pytest.mark.parametrize(
    ("path", "logged"),
    [
        ("/reset/MQ/cx8f2k-0a1b2c3d4e5f60718293a4b5c6d7e8f9/", "/reset/MQ/*/"),
        ("/confirm-email/MQ%3A1rAbCd%3AxK-pQ_zWvTnLmBcDfGhJ/", "/confirm-email/*/"),
        ("/a/123e4567-e89b-12d3-a456-426614174000/b/abcdefghijKLMNOPQRSTUV", "/a/*/b/*"),
        ("/blog/how-to-deploy-django-5-on-debian-13/", None),
        ("/wiki/%D0%9F%D1%80%D0%B8%D0%B2%D0%B5%D1%82-caf%C3%A9s", None),
        ("/orders/1042/v2b", None),
    ],
)
def test_only_tokens_are_masked(path, logged):
    assert request_title("GET", path) == f"GET {logged or path}"
