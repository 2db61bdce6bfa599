"""Prepares the application's pools for the templates of role haproxy. Quoting and address formats of
HAProxy's configuration are defined here.
"""

import datetime
import ipaddress
import math
import re
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from ansible.errors import AnsibleFilterError

from bulkhead.config.capacity.balancing import haproxy_internal_connections, haproxy_max_connections
from bulkhead.config.footprint import Footprint
from bulkhead.config.tiers import TIERS
from bulkhead.node.application.error_log import MASK, TOKEN
from bulkhead.node.application.health import host_header
from bulkhead.preflight.certificates import problems_of_pair

Pool = dict[str, Any]

# HAProxy drops request headers with other names (templates/haproxy/defaults.cfg.j2), so a route on one
# would never match.
HEADER_NAME = re.compile(r"[A-Za-z0-9-]+")

# Port 443 gets this many parts of the connections, every other public port one, and one part stays free.
PAGES_PARTS = 6
# Statistics and the runtime API each have a front end.
OPERATOR_CONNECTIONS = 100

# An old HAProxy worker is stopped this long after the longest drain deadline. That cuts its database
# connections, perhaps during a request. Applications that renew their connections (Django's CONN_MAX_AGE,
# commonly 300 s) have left it by then.
HARD_STOP_MARGIN_SECONDS = 360


def haproxy_pools(application: Mapping[str, Any], servers: Sequence[Mapping[str, str]]) -> list[Pool]:
    """The value of `haproxy_pools`: `application | described | haproxy_pools(servers)`. `servers` are hosts
    with name and address."""
    health = application.get("health") or {}
    return [
        {
            "name": Footprint.of(application).pool(name),
            "kind": pool["kind"],
            "listen_port": pool.get("listen_port"),
            "routes": [_without_nulls(route) for route in pool.get("routes") or []],
            "check_path": health.get("ready") or "",
            "max_connections": _connections(pool),
            "server_timeout_seconds": pool["server_timeout_seconds"],
            "queue_timeout_seconds": pool["queue_timeout_seconds"],
            "drain_deadline_seconds": pool["drain_deadline_seconds"],
            "ssh": bool(pool.get("ssh")),
            "servers": [{**server, "port": pool["port"]} for server in servers],
        }
        for name, pool in application["pools"].items()
    ]


def haproxy_all_sites(
    first: Mapping[str, Any], additional: Sequence[Mapping[str, Any]], pools: Sequence[Pool]
) -> list[dict[str, Any]]:
    """The sites, each with its `pools`, its condition `only`, and the `key` that ends its variables."""
    return [
        {
            "uses_cache": False,
            **site,
            "pools": [pool for pool in pools if pool["name"].rpartition(".")[0] == site["suffix"][1:]],
            "only": f" site{site['suffix']}" if additional else "",
            "key": site["suffix"].replace("-", "."),
        }
        for site in (first, *additional)
    ]


def haproxy_name_rules(sites: Sequence[Mapping[str, Any]]) -> list[tuple[str, str]]:
    """Each name with its site's suffix, the most specific last. The first site is the default, so it needs
    rules only to take its names back from another's wildcard."""
    rules = [(name, site["suffix"]) for site in sites[1:] for name in site["names"]]
    if any("*" in name for name, _ in rules):
        rules += [(name, sites[0]["suffix"]) for name in sites[0]["names"]]
    return sorted(rules, key=lambda rule: len(rule[0]) if "*" in rule[0] else math.inf)


def haproxy_has_port_conflict(application: Mapping[str, Any], ssh_port: int | str) -> bool:
    """Whether a TCP pool's public port may be in use on a load balancer's own addresses."""
    pools = application["pools"].values()
    taken = {int(ssh_port), *(pool["port"] for pool in pools)}
    taken |= {
        number for tier in TIERS.values() for port in tier.all_ports for number in (port.first, port.last)
    }
    return any(pool.get("listen_port") in taken for pool in pools)


def _without_nulls(route: Mapping[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in route.items() if value is not None}


def haproxy_routes(pools: Sequence[Pool]) -> list[dict[str, str]]:
    """One entry per route, the most specific first: by host, then longest path, then header."""
    ranked = []
    for pool in pools:
        if pool["kind"] != "http":
            continue
        for route in pool["routes"]:
            rank = (not route.get("host"), -len(route.get("path") or "/"), not route.get("header"))
            ranked.append((rank, {"pool": pool["name"], "condition": _condition(pool["name"], route)}))
    return [entry for _, entry in sorted(ranked, key=lambda item: item[0])]


def _condition(pool: str, route: Mapping[str, Any]) -> str:
    parts = []
    if host := route.get("host"):
        parts.append(f"{{ var(txn.name) -m str -i -- {_quoted(pool, host)} }}")
    if header := route.get("header"):
        name = str(header["name"])
        if not HEADER_NAME.fullmatch(name):
            raise AnsibleFilterError(
                f"application.pools.{pool}: a route with header {name!r} never matches, because the load "
                "balancers drop such headers. Use letters, digits and hyphens."
            )
        parts.append(f"{{ req.hdr({name}) -m str -- {_quoted(pool, header['value'])} }}")
    if (path := route.get("path") or "/") != "/":
        parts.append(f"{{ path_beg -- {_quoted(pool, path)} }}")
    return " ".join(parts) or "TRUE"


def _quoted(pool: str, value: object) -> str:
    """Quotes a value so that HAProxy reads every character literally."""
    text = str(value)
    if not text.isprintable():
        raise AnsibleFilterError(
            f"application.pools.{pool}: {text!r} in a route contains a control character. Remove it."
        )
    return "'" + text.replace("'", "'\\''") + "'"


def _connections(pool: Pool) -> int:
    """Maximum of connections from one load balancer to one server. Gunicorn gets one request per thread at
    most: otherwise health checks would wait behind requests, and a busy pool would lose its servers."""
    if pool["kind"] == "tcp":
        return int(pool["max_connections"])
    return int(pool["workers"]) * int(pool["threads"])


def haproxy_queue_limit(pool: Pool) -> int:
    """Maximum of requests in the pool's queue.

    At one second per request, each server serves `max_connections` requests per second. Requests beyond the
    queue timeout times that would time out anyway.
    """
    return max(1, int(pool["max_connections"]) * len(pool["servers"]) * int(pool["queue_timeout_seconds"]))


def haproxy_hard_stop_seconds(pools: Sequence[Pool]) -> int:
    """Time after which an old HAProxy worker is stopped. It is longer than every drain deadline."""
    longest = max((pool["drain_deadline_seconds"] for pool in pools), default=0)
    return int(longest) + HARD_STOP_MARGIN_SECONDS


def haproxy_process_connections(memory_megabytes: int, internal_front_ends: int) -> int:
    """Limit of the process: the limits of all front ends, and room for keepalived's check."""
    internal = internal_front_ends * haproxy_internal_connections(memory_megabytes)
    return haproxy_max_connections(memory_megabytes) + internal + 2 * OPERATOR_CONNECTIONS


def haproxy_postgres_front_ends(
    roles: Sequence[Mapping[str, Any]], pgbouncer_port: int
) -> list[Mapping[str, Any]]:
    """The front ends of PostgreSQL. If there is PgBouncer, each role has a second one that routes to it."""
    pooled = [
        {
            **role,
            "name": f"{role['name']}_pooled",
            "port": role["port"] + 1000,
            "server_port": pgbouncer_port,
            "tracks": role["name"],
        }
        for role in roles
    ]
    return [*roles, *(pooled if pgbouncer_port else [])]


def haproxy_public_connections(pools: Sequence[Pool], memory_megabytes: int, *, pages: bool = False) -> int:
    """Maximum of connections to a public front end; `pages`: the one of port 443.

    Leaves room for keepalived's check when all front ends are full.
    """
    others = 1 + sum(pool["kind"] == "tcp" for pool in pools)  # port 80 is one
    part = haproxy_max_connections(memory_megabytes) // (PAGES_PARTS + others + 1)
    return part * PAGES_PARTS if pages else part


def haproxy_endpoint(address: str, port: int) -> str:
    """Address and port in HAProxy's format, for IPv4 and IPv6."""
    try:
        parsed = ipaddress.ip_address(address)
    except ValueError as error:
        raise AnsibleFilterError(f"{address!r} is not an IP address, so HAProxy cannot use it.") from error
    return f"[{parsed}]:{port}" if parsed.version == 6 else f"{parsed}:{port}"


def haproxy_bind_option(address: str) -> str:
    """`transparent` binds a virtual IP that is on another host. `v6only` leaves IPv4 to 0.0.0.0."""
    return "v6only" if address == "::" else "transparent"


def haproxy_certificate_problems(certificates: Sequence[Mapping[str, str]]) -> list[str]:
    """One sentence for each invalid certificate."""
    now = datetime.datetime.now(datetime.UTC)
    return [
        f"haproxy_certificates, name {entry['name']!r}: {problem}. {hint}"
        for entry in certificates
        for problem, _, hint in problems_of_pair(entry["certificate"], entry["key"], now)
    ]


def haproxy_certificate_files(
    certificates: Sequence[Mapping[str, str]], directory: str
) -> list[dict[str, object]]:
    """The certificates as entries of bulkhead_files. HAProxy needs certificate and key in one file."""
    return [
        {
            "path": f"{directory}/{entry['name']}.pem",
            "content": f"{entry['certificate']}\n{entry['key']}\n",
            "secret": True,
            "mode": "0600",
            "notify": "Reload haproxy",
        }
        for entry in certificates
    ]


def haproxy_without_tokens(sample: str) -> str:
    """The expression for a path, in printable ASCII, with the segments that may be secrets masked."""
    return f"""'{sample},regsub("{TOKEN.pattern}",{MASK},g),regsub("[^!-~]",?,g),bytes(0,1024)'"""


class FilterModule:
    def filters(self) -> dict[str, Callable[..., Any]]:
        return {
            "haproxy_pools": haproxy_pools,
            "haproxy_all_sites": haproxy_all_sites,
            "haproxy_name_rules": haproxy_name_rules,
            "haproxy_has_port_conflict": haproxy_has_port_conflict,
            "haproxy_routes": haproxy_routes,
            "haproxy_queue_limit": haproxy_queue_limit,
            "haproxy_hard_stop_seconds": haproxy_hard_stop_seconds,
            "haproxy_max_connections": haproxy_max_connections,
            "haproxy_internal_connections": haproxy_internal_connections,
            "haproxy_process_connections": haproxy_process_connections,
            "haproxy_postgres_front_ends": haproxy_postgres_front_ends,
            "haproxy_public_connections": haproxy_public_connections,
            "haproxy_without_tokens": haproxy_without_tokens,
            "haproxy_endpoint": haproxy_endpoint,
            "haproxy_bind_option": haproxy_bind_option,
            "haproxy_host_header": host_header,
            "haproxy_certificate_files": haproxy_certificate_files,
            "haproxy_certificate_problems": haproxy_certificate_problems,
        }
