"""Settings that an application gets besides its own: URLs of its services, and aliases."""

from collections.abc import Collection, Mapping
from typing import Any
from urllib.parse import quote, urlencode

Settings = Mapping[str, object]

# The roles derive these (inventories/shared/group_vars/all/release.yml). An application cannot set them
# itself: its value would be right on some hosts only.
DERIVED = frozenset(
    f"{service}_{part}"
    for service, parts in {
        "DATABASE": ("HOST", "PORT", "STANDBY_PORT", "NAME", "USER", "PASSWORD", "SSLMODE", "SSLROOTCERT"),
        "BROKER": ("ADDRESSES", "USER", "PASSWORD", "VHOST", "CA_FILE"),
        "ETCD": ("ADDRESSES", "USER", "PASSWORD", "PREFIX", "CA_FILE"),
    }.items()
    for part in parts
)
# Bulkhead's value wins over the application's.
FIXED = DERIVED | {"NODE_NAME", "VOLUMES", "SCHEDULES_FILE"}
# What an application can get without a line in its description (docs/application.md#settings).
PROVIDED = FIXED | {
    *("DATABASE_URL", "DATABASE_DIRECT_URL", "DATABASE_DIRECT_PORT", "DATABASE_POOLING", "CELERY_BROKER_URL"),
    *("CACHE_URL", "CACHE_HOST", "CACHE_PORT", "CACHE_USER", "CACHE_PASSWORD", "JOB_QUEUE_URL"),
    *("RELEASE_ID", "PATH", "TMPDIR", "MEDIA_ROOT", "QUEUES", "UPLOADS_S3_OPTIONS", "UPLOADS_URL"),
}


def derived_settings(
    environment: Settings,
    secrets: Settings,
    aliases: Mapping[str, str],
    *,
    cache: Settings | None = None,
    database_scheme: str = "postgresql",
) -> dict[str, object]:
    """The URLs and aliases, without those that the application sets itself. All of them may be secret.

    `cache` has `address`, `port`, `user` and `password`, and `jobs` if it may hold a job queue.
    """
    own = {**environment, **secrets}
    derived: dict[str, object] = {}
    if "DATABASE_HOST" in own:
        derived["DATABASE_URL"] = database_url(own, database_scheme)
        if "DATABASE_DIRECT_PORT" in own:
            direct = {**own, "DATABASE_PORT": own["DATABASE_DIRECT_PORT"]}
            derived["DATABASE_DIRECT_URL"] = database_url(direct, database_scheme)
    if "BROKER_ADDRESSES" in own:
        derived["CELERY_BROKER_URL"] = broker_url(own)
    if cache:
        parts = {"HOST": "address", "PORT": "port", "USER": "user", "PASSWORD": "password"}
        derived["CACHE_URL"] = cache_url(cache)
        derived |= {f"CACHE_{part}": cache[name] for part, name in parts.items()}
        if cache.get("jobs"):
            # Another database, because Django's cache.clear() empties its own. Celery requires the option.
            derived["JOB_QUEUE_URL"] = f"{cache_url(cache).removesuffix('/0')}/1?ssl_cert_reqs=required"
    known = {**derived, **own}
    derived |= {alias: known[name] for alias, name in aliases.items() if name in known}
    return {name: value for name, value in derived.items() if name not in own}


def has_own_database(application: Mapping[str, Any], varying: Collection[str] | None) -> bool:
    """Whether the description sets DATABASE_URL. `varying`: the names of `application_environment`."""
    parts = (application.get("environment"), application.get("secrets"), varying)
    return any("DATABASE_URL" in (names or ()) for names in parts)


def direct_settings(
    environment: Settings,
    secrets: Settings,
    aliases: Mapping[str, str],
    ports: Settings,
    *,
    database_scheme: str = "postgresql",
) -> dict[str, object]:
    """Settings that differ for commands that connect to PostgreSQL directly, without PgBouncer. `ports` has
    their DATABASE_PORT and DATABASE_STANDBY_PORT."""
    pooled, direct = (
        variant | derived_settings(variant, secrets, aliases, database_scheme=database_scheme)
        for variant in (dict(environment), {**environment, **ports})
    )
    return {name: value for name, value in direct.items() if value != pooled[name]}


def database_url(settings: Settings, scheme: str = "postgresql") -> str:
    """For django-environ, dj-database-url, SQLAlchemy and libpq."""
    options = {"sslmode": settings["DATABASE_SSLMODE"], "sslrootcert": settings["DATABASE_SSLROOTCERT"]}
    login = _login(settings["DATABASE_USER"], settings["DATABASE_PASSWORD"])
    server = f"{_host(settings['DATABASE_HOST'])}:{settings['DATABASE_PORT']}"
    return f"{scheme}://{login}@{server}/{_quoted(settings['DATABASE_NAME'])}?{urlencode(options, safe='/')}"


def broker_url(settings: Settings) -> str:
    """Every broker, separated by semicolons, as Kombu takes them. It has no option for a CA's file, so the
    system has to trust the brokers' CA (role release)."""
    login = _login(settings["BROKER_USER"], settings["BROKER_PASSWORD"])
    servers = (address.rpartition(":") for address in str(settings["BROKER_ADDRESSES"]).split(","))
    return ";".join(
        f"amqps://{login}@{_host(host)}:{port}/{_quoted(settings['BROKER_VHOST'])}"
        for host, _, port in servers
    )


def cache_url(cache: Settings) -> str:
    """For Django, django-redis and django-environ. They disagree about TLS options, so it has none, and the
    system has to trust the cache's CA as well."""
    return f"rediss://{_login(cache['user'], cache['password'])}@{_host(cache['address'])}:{cache['port']}/0"


def _login(user: object, password: object) -> str:
    return f"{_quoted(user)}:{_quoted(password)}"


def _quoted(value: object) -> str:
    return quote(str(value), safe="")


def _host(address: object) -> str:
    name = str(address).strip("[]")
    return f"[{name}]" if ":" in name else name
