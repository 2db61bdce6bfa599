"""The pages that a deploy requests from a pool."""

import pytest

from bulkhead.config.description.application import Application
from bulkhead.operations.tiers.app_servers.pools import pools_of


@pytest.mark.parametrize(
    ("pool", "pages"),
    [({}, ("/",)), ({"smoke_paths": ["/cart/", "/login/"]}, ("/cart/", "/login/"))],
    ids=["default", "listed"],
)
def test_pages_follow_the_readiness_check(pool: dict[str, list[str]], pages: tuple[str, ...]) -> None:
    description = {"name": "shop", "source": "shop", "wsgi": "shop.wsgi:application"}
    application = Application.model_validate(
        {**description, "health": {"ready": "/readyz"}, "pools": {"web": pool}}
    )
    assert pools_of(application)[0].paths == ("/readyz", *pages)
