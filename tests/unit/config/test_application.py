"""The schema of `application`: each wrong field gets one line with the value, its location and the fix."""

import copy
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
import yaml

from bulkhead.config.description.application import Application, parse

ROOT = Path(__file__).resolve().parents[3]
SHARED = yaml.safe_load(
    (ROOT / "inventories/shared/group_vars/all/application.yml").read_text(encoding="utf-8")
)["application"]
# Each test defines its own queues and schedules.
FORGE = {**SHARED, "queues": {}, "schedules": {}}

TCP_POOL = {
    "kind": "tcp",
    "port": 2222,
    "listen_port": 2222,
    "server_timeout_seconds": 3600,
    "queue_timeout_seconds": 10,
    "drain_deadline_seconds": 600,
    "max_connections": 100,
    "min_healthy": 1,
}
SSH_POOL = {
    **TCP_POOL,
    "ssh": {"command": ["python", "manage.py", "repository_ssh"], "memory_megabytes": 512},
}
QUEUE = {
    "concurrency": 2,
    "prefetch": 1,
    "soft_time_limit_seconds": 50,
    "time_limit_seconds": 60,
    "memory_megabytes": 384,
    "drain_deadline_seconds": 90,
}
SCHEDULE = {"task": "forge.housekeeping", "queue": "default", "every_seconds": 3600, "missed": "catch_up"}
VOLUME = {
    "id": "volume1",
    "filer": "nfs1",
    "device": "/dev/vdb",
    "export": "/srv/volume1",
    "quota_gigabytes": 100,
    "state": "active",
}


def changed(*path: str | int, to: Any = ...) -> dict[str, Any]:
    """The forge with one field set or removed."""
    application = copy.deepcopy(FORGE)
    application["pools"]["ssh"] = dict(TCP_POOL)
    application["queues"]["default"] = dict(QUEUE)
    application["schedules"]["housekeeping"] = dict(SCHEDULE)
    part = application
    for step in path[:-1]:
        part = part[step]
    if to is ...:
        if path:
            del part[path[-1]]
    else:
        part[path[-1]] = to
    return application


def test_example_application_is_valid() -> None:
    application, problems = parse(SHARED)
    assert problems == []
    assert application is not None
    assert list(application.queues) == ["default", "maintenance"]


def test_every_kind_of_section_is_accepted() -> None:
    application, problems = parse(changed())
    assert problems == []
    assert application is not None
    assert list(application.http_pools) == ["web", "api"]
    assert list(application.tcp_pools) == ["ssh"]


BAD = [
    (("name",), "Forge", "'Forge'", "lower-case letter"),
    (("source",), "--upload-pack=x", "'--upload-pack=x'", "a directory or the URL of a Git repository"),
    (("ref",), "a b", "'a b'", "a branch, a tag or a commit"),
    (("directory",), "../forge", "'../forge'", "path inside the source"),
    (("wsgi",), ..., "must have wsgi or asgi", "Add the entry point"),
    (("processes",), {"events": {"copies": 2}}, "command is missing", "Add it: Program and arguments"),
    (("processes",), {"events": {"command": ["x"], "copies": 2, "single": True}}, "events", "either copies"),
    (("timers",), {"clean": {"command": ["x"]}}, "clean", "either every_seconds or cron"),
    (("media",), {"url": "/media/"}, "media", "either volume or path"),
    (("aliases",), {"DB_PASSWORD": "password"}, "DB_PASSWORD", "in capitals"),
    (("wsgi",), "forge.wsgi", "'forge.wsgi'", "mysite.wsgi:application"),
    (("environment", "DEBUG"), 0, "not 0", "in quotes"),
    (("environment", "lower"), "x", "'lower'", "in capitals"),
    (("secrets",), "DJANGO_SECRET_KEY", "'DJANGO_SECRET_KEY'", "Description: Names of secret settings"),
    (
        ("migrate",),
        "python manage.py migrate",
        "'python manage.py migrate'",
        "Description: Command that runs once",
    ),
    (("migrate",), [], "at least one entry", "Add one"),
    (("build", 0, 0), "", "not ''", "one line of text"),
    (("health", "ready"), "readyz", "'readyz'", "starts with '/'"),
    (("pools",), {}, "at least one entry", "Add one: Pools by name"),
    (("pools", "web", "routes"), [], "at least one entry", "For example: routes: [{path: /}]"),
    (("pools", "web", "routes", 0), {}, "must have", "a host, a path or a header"),
    (("pools", "web", "routes", 0), {"path": "api/"}, "'api/'", "starts with '/'"),
    (("pools", "web", "routes", 0), {"host": "Forge.Example"}, "'Forge.Example'", "lower case"),
    (("pools", "web", "port"), "8001", "'8001'", "without quotes"),
    (("pools", "web", "port"), 70000, "70000", "65535"),
    (("pools", "web", "port"), True, "True", "an integer"),
    (("pools", "web", "workers"), 0, "not 0", "at least 1"),
    (("pools", "web", "memory_megabytes"), 2, "not 2", "at least 32"),
    (("pools", "web", "threds"), 4, "unknown field threds", "threads"),
    (("pools", "web", "kind"), "udp", "'udp'", "http, tcp"),
    (("pools", "ssh", "listen_port"), ..., "listen_port is missing", "Add it: Port on the public addresses"),
    (("pools", "ssh", "workers"), 2, "unknown field workers", "listen_port"),
    (("queues", "default", "concurrency"), 1.5, "1.5", "an integer"),
    (("schedules", "housekeeping", "cron"), "5 4 * * *", "every_seconds", "either every_seconds or cron"),
    (("schedules", "housekeeping", "every_seconds"), ..., "housekeeping", "either every_seconds or cron"),
    (("schedules", "housekeeping", "missed"), "never", "'never'", "'catch_up' or 'skip'"),
]


@pytest.mark.parametrize(("path", "to", "value", "hint"), BAD, ids=lambda value: str(value)[:40])
def test_invalid_field_is_named_with_its_location_and_hint(
    path: tuple[str | int, ...], to: Any, value: str, hint: str
) -> None:
    _, problems = parse(changed(*path, to=to))
    assert len(problems) == 1, problems
    line = str(problems[0])
    is_of_parent = path[-1] in ("kind", "cron", "every_seconds") or (path == ("wsgi",) and to is ...)
    place = path[:-1] if is_of_parent else path
    assert line.startswith(".".join(map(str, ("application", *place))))
    assert value in line
    assert hint in line
    assert "\n" not in line


TEN_LINES = """
name: shop
source: ../shop
wsgi: shop.wsgi:application
environment: {DJANGO_SETTINGS_MODULE: shop.settings}
secrets: [SECRET_KEY]
build: [[python, manage.py, collectstatic, --noinput]]
migrate: [python, manage.py, migrate, --noinput]
"""


def short(**more: Any) -> Application:
    application, problems = parse({**yaml.safe_load(TEN_LINES), **more})
    assert problems == []
    assert application is not None
    return application


def test_ten_lines_describe_an_application() -> None:
    application = short()
    ((name, pool),) = application.http_pools.items()
    assert (name, pool.port, pool.interface) == ("web", 8001, "wsgi")
    assert [str(route) for route in pool.routes] == ["/"]
    assert application == parse(application.model_dump(mode="json"))[0]


def test_pools_without_a_port_get_free_ones() -> None:
    pools = short(
        pools={"web": None, "api": {"port": 8001}, "admin": {"routes": [{"path": "/admin/"}]}}
    ).pools
    assert {name: pool.port for name, pool in pools.items()} == {"web": 8002, "api": 8001, "admin": 8003}


def test_pool_kind_is_inferred_from_its_fields() -> None:
    ssh = {name: value for name, value in TCP_POOL.items() if name != "kind"}
    assert list(short(pools={"web": {}, "ssh": ssh}).tcp_pools) == ["ssh"]


def test_pool_interface_defaults_to_the_entry_point() -> None:
    assert short(asgi="shop.asgi:application").http_pools["web"].interface == "wsgi"
    assert short(wsgi=None, asgi="shop.asgi:application").http_pools["web"].interface == "asgi"


@pytest.mark.parametrize(
    ("stated", "times"),
    [
        ({}, (30, 35, 60)),
        ({"timeout_seconds": 120}, (120, 125, 150)),
        ({"timeout_seconds": 5}, (5, 35, 60)),
        ({"drain_deadline_seconds": 20}, (18, 19, 20)),
        ({"timeout_seconds": 30, "drain_deadline_seconds": 32}, (30, 31, 32)),
        ({"server_timeout_seconds": 100}, (30, 100, 125)),
    ],
)
def test_timeouts_follow_the_configured_ones(stated: dict[str, int], times: tuple[int, ...]) -> None:
    pool = short(pools={"web": stated}).http_pools["web"]
    assert (pool.timeout_seconds, pool.server_timeout_seconds, pool.drain_deadline_seconds) == times


def test_a_setting_may_have_several_lines_or_none() -> None:
    environment = {"KEY": "-----BEGIN\n\tMII\n", "EMAIL_HOST_USER": ""}
    assert short(environment=environment).environment == environment


def test_the_origin_of_the_nearest_known_value_is_named() -> None:
    application = changed("pools", "web", "port", to=70000)
    lines = {id(application): "application.yml:3", id(application["pools"]["web"]): "application.yml:40"}
    _, problems = parse(application, lambda value: lines.get(id(value)))
    assert problems[0].where == "application.pools.web.port (application.yml:40)"


def test_valid_pools_survive_a_broken_one() -> None:
    application, problems = parse(changed("pools", "web", "port", to=70000))
    assert len(problems) == 1
    assert application is not None
    assert list(application.pools) == ["api", "ssh"]


def test_invalid_top_level_yields_no_application() -> None:
    application, problems = parse(changed("name"))
    assert application is None
    assert [problem.value for problem in problems] == ["name"]
    assert parse(None)[0] is None
    assert parse(["forge"])[1][0].value == "['forge']"


def test_description_is_immutable() -> None:
    application = Application.model_validate(changed())
    with pytest.raises(ValueError, match="frozen"):
        application.name = "other"


def test_the_reference_in_the_documentation_is_current() -> None:
    process = subprocess.run(
        [sys.executable, "scripts/application_reference.py", "--check"],
        cwd=ROOT,
        capture_output=True,
        text=True,
        check=False,
    )
    assert process.returncode == 0, process.stderr


@pytest.mark.parametrize(
    ("fields", "pool", "megabytes"),
    [
        ({}, {}, 100),
        ({}, {"buffered": False}, 100),
        ({}, {"max_body_megabytes": None}, None),
        ({}, {"buffered": False, "buffer_chunked": False}, None),
        ({"storage": ["repositories"]}, {}, 100),
        ({"storage": ["repositories"]}, {"buffered": False}, None),
    ],
)
def test_request_bodies_are_limited_unless_they_stream(fields, pool, megabytes):
    description = {"name": "shop", "source": "shop", "wsgi": "shop:app", "pools": {"web": pool}, **fields}
    assert Application.model_validate(description).http_pools["web"].max_body_megabytes == megabytes
