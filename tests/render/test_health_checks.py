"""The load balancers' health checks send requests as a browser does."""

import haproxy_render
import pytest
from test_haproxy import POOL, inputs, nodes


@pytest.mark.parametrize(
    ("health", "host", "request_", "good"),
    [
        ({"ready": "/up"}, "shop.example", "/up ver HTTP/1.1 hdr Host shop.example", "200-299"),
        ({}, "2001:db8::1", "/ ver HTTP/1.1 hdr Host [2001:db8::1]", "200-399,401-499"),
    ],
)
def test_a_check_has_the_public_name_and_https(
    health: dict[str, str], host: str, request_: str, good: str
) -> None:
    application = {"health": health, "pools": {"web": POOL}}
    pools = haproxy_render.filters.haproxy_pools(application, nodes("app", 2))
    rendered = haproxy_render.render(
        "haproxy.cfg.j2", inputs({}, [], haproxy_pools=pools, haproxy_check_host=host)
    )
    assert f"http-check send meth GET uri {request_} hdr X-Forwarded-Proto https" in rendered
    assert f"http-check expect status {good}\n" in rendered


@pytest.mark.parametrize(
    ("pool_count", "settings"),
    [(2, "inter 2s fall 2"), (50, "inter 50s fall 2 rise 1 observe layer4")],
)
def test_many_servers_are_checked_less_often(pool_count: int, settings: str) -> None:
    pools = {f"pool{number}": POOL for number in range(pool_count)}
    rendered = haproxy_render.render("haproxy.cfg.j2", inputs(pools, nodes("app", 200)))
    assert rendered.count(f"default-server check {settings} ") == pool_count
