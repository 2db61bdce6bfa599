"""Points the project's uses of Redis at the cluster's Valkey, and Celery's broker at RabbitMQ."""

import ast
import re

from bulkhead.config.description.derived_settings import PROVIDED
from bulkhead.projects.inspection.description import Description, Line
from bulkhead.projects.inspection.environment import Variable, constant
from bulkhead.projects.inspection.settings import Settings

CACHE, JOBS = "CACHE_URL", "JOB_QUEUE_URL"
_URL = re.compile(r".*(REDIS|VALKEY|CACHE|CELERY_BACKEND|RESULT_BACKEND)(_?(URL|URI|LOCATION|DSN))?")
_BROKERS = ("CELERY_BROKER_URL", "BROKER_URL")
_RESULTS = "CELERY_RESULT_BACKEND"

# For each setting: the URL that it needs, and the overlay's statement.
_USES = {
    "CACHES": (
        CACHE,
        """\
for _alias, _cache in globals().get("CACHES", {}).items():
    if re.search("redis|valkey", _cache["BACKEND"], re.IGNORECASE):
        _cache["LOCATION"] = os.environ["CACHE_URL"]
        _cache.setdefault("KEY_PREFIX", _alias)  # they share one database
        for _name in ("PASSWORD", "USERNAME", "DB", "CONNECTION_POOL_KWARGS", "password", "username", "db"):
            _cache.get("OPTIONS", {}).pop(_name, None)""",
    ),
    "CHANNEL_LAYERS": (
        CACHE,
        """\
_layer = globals().setdefault("CHANNEL_LAYERS", {}).setdefault("default", {})
if "redis" not in _layer.get("BACKEND", ""):
    _layer.update(BACKEND="channels_redis.core.RedisChannelLayer", CONFIG={})
_layer["CONFIG"] = {**_layer.get("CONFIG", {}), "hosts": [os.environ["CACHE_URL"]]}""",
    ),
    "RQ_QUEUES": (
        JOBS,
        """\
RQ_QUEUES = {
    name: {key: queue[key] for key in queue if key.startswith(("DEFAULT_", "SERIAL"))}
    | {"URL": os.environ["JOB_QUEUE_URL"]}
    for name, queue in RQ_QUEUES.items()
}""",
    ),
    "HUEY": (
        JOBS,
        """\
HUEY = {**globals().get("HUEY", {}), "connection": {"url": os.environ["JOB_QUEUE_URL"]}, "immediate": False}
HUEY.pop("url", None)
if re.search("(Sqlite|File)Huey$", HUEY.get("huey_class", "")):  # hosts do not share the file
    _kept = "name connection consumer immediate results store_none utc serializer compression use_zlib"
    HUEY = {_name: HUEY[_name] for _name in HUEY if _name in _kept.split()}
    HUEY["huey_class"] = "huey.PriorityRedisHuey"  # a file has priorities too""",
    ),
    "Q_CLUSTER": (JOBS, 'Q_CLUSTER = {**Q_CLUSTER, "redis": os.environ["JOB_QUEUE_URL"]}'),
    _RESULTS: (JOBS, f'{_RESULTS} = os.environ["JOB_QUEUE_URL"]\nCELERY_REDIS_BACKEND_USE_SSL = None'),
}


def decide(settings: Settings, description: Description) -> None:
    used = [name for name in _USES if _uses_redis(settings, name, description)]
    # Jobs first: a variable that both read must not point to the database that the cache clears.
    for name in sorted(used, key=lambda name: _USES[name][0] == CACHE):
        url, statement = _USES[name]
        description.state(f"{statement}\n")
        _provide(url, description)
        for variable in settings.variables(name):
            if _URL.fullmatch(variable.name) and variable.name not in PROVIDED:
                description.aliases.setdefault(variable.name, Line(url))
    if "CACHES" in used:
        for variable in _of_cache(settings, "BACKEND"):
            description.settings[variable.name] = Line(cache_backend(description))
        for variable in _of_cache(settings, "LOCATION"):
            if variable.name not in PROVIDED:
                description.aliases.setdefault(variable.name, Line(CACHE))
    _own_clients(settings, description)
    if "celery" in description.application:
        _broker(settings, description)


def is_cache(settings: Settings) -> bool:
    """Whether CACHES can name Redis, or needs a variable for its backend."""
    return _names_redis(settings, "CACHES") or bool(_of_cache(settings, "BACKEND"))


def cache_backend(description: Description) -> str:
    """A project with django-redis may call its additional methods."""
    has_library = "django-redis" in description.packages
    return "django_redis.cache.RedisCache" if has_library else "django.core.cache.backends.redis.RedisCache"


def _of_cache(settings: Settings, key: str) -> list[Variable]:
    """The variables with this part of a cache that the settings require in any case."""
    return [
        variable
        for part in settings.parts_of("CACHES")
        if isinstance(part.node, ast.Dict) and not part.statement.tests
        for name, value in zip(part.node.keys, part.node.values, strict=True)
        if constant(name) == key
        and (variable := settings.direct(value, part.statement))
        and variable.default is None
    ]


def _own_clients(settings: Settings, description: Description) -> None:
    """A setting such as REDIS_URL, with which the project's code connects by itself."""
    tree, base = settings.layout.tree, settings.layout.base
    for name in filter(re.compile(r"(\w+_)?(REDIS|VALKEY)_(URL|URI|DSN)").fullmatch, settings.names):
        variable = settings.direct(ast.Name(name))
        if not variable or variable.name in PROVIDED | description.names():
            continue
        is_needed = variable.is_required or "://" in str(variable.default)
        if is_needed and any(f"settings.{name}" in tree.text(path) for path in tree.below(base, "*.py")):
            description.aliases[variable.name] = Line(CACHE)
            _provide(CACHE, description)


def _names_redis(settings: Settings, name: str) -> bool:
    return bool(re.search("redis|valkey", " ".join(settings.texts(name)).lower())) or any(
        _URL.fullmatch(variable.name) and variable.is_required for variable in settings.variables(name)
    )


def _provide(url: str, description: Description) -> None:
    if url == JOBS:
        note = "needs the group caches; a failover can lose the last jobs (docs/workers.md#job-queues)"
        description.application["job_queue"] = Line(True, note)
    else:
        description.application["cache"] = Line(True, "needs hosts in the group caches; the lab adds them")


def _uses_redis(settings: Settings, name: str, description: Description) -> bool:
    texts = " ".join(settings.texts(name)).lower()
    is_named = is_cache(settings) if name == "CACHES" else _names_redis(settings, name)
    if name == "CHANNEL_LAYERS" and "inmemory" in texts and not is_named:
        if "channels-redis" not in description.packages:
            description.remark(
                "InMemoryChannelLayer reaches no other process. Add channels-redis to the packages, "
                "and run app.inspect again."
            )
        return "channels-redis" in description.packages
    if name == "HUEY":
        values = [statement.value for statement in settings.current(name) if not statement.adds]
        if any(isinstance(value, ast.Call) and ast.unparse(value.func) != "dict" for value in values):
            _provide(JOBS, description)
            description.remark('Set HUEY = RedisHuey(NAME, url=os.environ["JOB_QUEUE_URL"]) in the overlay.')
            return False
        is_installed = "huey.contrib.djhuey" in settings.texts("INSTALLED_APPS")
        return bool(values or is_installed) and not re.search("(memory|sql|postgres)huey", texts)
    if name == "Q_CLUSTER":
        return bool(settings.current(name)) and not re.search(r"\b(orm|sqs|mongo)\b", texts)
    return bool(settings.current(name)) if name == "RQ_QUEUES" else is_named


def _broker(settings: Settings, description: Description) -> None:
    """Celery prefers the variable CELERY_BROKER_URL to its settings, but not their options for Redis."""
    for name in ("CELERY_TASK_ALWAYS_EAGER", "CELERY_ALWAYS_EAGER"):
        if settings.value(name) not in (None, False):
            description.state(f"{name} = False  # the cluster has workers\n")
    variables = [variable for name in _BROKERS for variable in settings.variables(name)]
    for variable in variables:
        if variable.is_required and variable.name not in PROVIDED | description.names():
            description.aliases[variable.name] = Line("CELERY_BROKER_URL")
    texts = [
        *(text for name in _BROKERS for text in settings.texts(name)),
        *(variable.name for variable in variables),
    ]
    if re.search("redis|valkey", " ".join(texts), re.IGNORECASE):
        description.remark("Celery uses the cluster's RabbitMQ instead of Redis (docs/workers.md).")
        description.state(
            'CELERY_BROKER_URL = os.environ["CELERY_BROKER_URL"]\n'
            'for _name in ("BROKER_USE_SSL", "BROKER_TRANSPORT", "BROKER_TRANSPORT_OPTIONS"):\n'
            "    globals().pop(_name, None)\n"
            '    globals().pop(f"CELERY_{_name}", None)\n'
        )
