"""HAProxy uses the first rule that matches, so the order of the rules must select the most specific route."""

import re
import shlex
import sys
from pathlib import Path
from typing import Any

from hypothesis import given
from hypothesis import strategies as st

from bulkhead.config.description.pools import Route

sys.path.insert(0, str(Path(__file__).parents[2] / "render"))

from haproxy_render import filters

HOSTS = ["a.example", "b.example"]
PATHS = ["/", "/api", "/api/", "/api/v1/", "/apiary"]
HEADERS = [{"name": "X-Kind", "value": "bot"}, {"name": "x-kind", "value": "it's"}]
ROUTES = st.lists(
    st.fixed_dictionaries(
        {"path": st.sampled_from(PATHS)},
        optional={"host": st.sampled_from(HOSTS), "header": st.sampled_from(HEADERS)},
    ).map(Route.model_validate),
    min_size=1,
    max_size=8,
    unique_by=lambda route: route.key,  # preflight refuses duplicates
)
REQUESTS = [
    {"var(txn.name)": host, "path_beg": f"{path}x", "req.hdr(x-kind)": kind}
    for host in [*HOSTS, "c.example"]
    for path in PATHS
    for kind in ("bot", "it's", "")
]
Request = dict[str, str]


def matches(route: Route, request: Request) -> bool:
    return (
        route.host in (None, request["var(txn.name)"])
        and request["path_beg"].startswith(route.path or "/")
        and (route.header is None or route.header.value == request["req.hdr(x-kind)"])
    )


def parse_condition(condition: str) -> list[tuple[str, str]]:
    """The sample fetch and the pattern of each anonymous ACL."""
    return [(acl[0].lower(), acl[-1]) for acl in map(shlex.split, re.findall(r"\{ (.*?) \}", condition))]


def holds(acls: list[tuple[str, str]], request: Request) -> bool:
    return all(
        request[fetch].startswith(pattern) if fetch == "path_beg" else request[fetch] == pattern
        for fetch, pattern in acls
    )


@given(ROUTES)
def test_most_specific_route_wins_in_any_order_of_pools(routes: list[Route]) -> None:
    pools: list[dict[str, Any]] = [
        {"name": str(route), "kind": "http", "routes": [route.model_dump(exclude_none=True)]}
        for route in routes
    ]
    rules = [(rule["pool"], parse_condition(rule["condition"])) for rule in filters.haproxy_routes(pools)]
    for request in REQUESTS:
        candidates = [route for route in routes if matches(route, request)]
        # A host beats any path, and a longer path beats a header.
        candidates = [route for route in candidates if route.host] or candidates
        longest = max((len(route.path or "/") for route in candidates), default=0)
        candidates = [route for route in candidates if len(route.path or "/") == longest]
        candidates = [route for route in candidates if route.header] or candidates
        assert [pool for pool, acls in rules if holds(acls, request)][:1] == list(map(str, candidates))
