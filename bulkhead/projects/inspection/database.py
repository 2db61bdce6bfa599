"""Points the overlay at the cluster's database, and maps the variables that the project's settings read."""

import ast
import re
from collections.abc import Iterable

from bulkhead.config.description.derived_settings import PROVIDED
from bulkhead.projects.inspection.description import Description, Line
from bulkhead.projects.inspection.environment import constant
from bulkhead.projects.inspection.settings import Settings

_FIELDS = ("HOST", "PORT", "NAME", "USER", "PASSWORD")
_URL = re.compile(r"(?!.*(REPLICA|READ|SLAVE|TEST)).*(URL|URI|DSN)")

# Settings that know only the older name of the scheme, as Heroku writes it.
_SHORT = re.compile(r"\.startswith\('postgres:")
_SHORTENED = 'os.environ["DATABASE_URL"] = os.environ["DATABASE_URL"].replace("postgresql:", "postgres:", 1)'
_DATABASE = """\
_database = globals().setdefault("DATABASES", {{}}).get("default") or {{}}
if "postg" not in _database.get("ENGINE", ""):
    _database = {{**_database, "ENGINE": "{engine}", "OPTIONS": {{}}}}
_options = _database.get("OPTIONS") or {{}}
_url = urlsplit(os.environ["DATABASE_URL"])  # the cluster's, unless the description sets it
DATABASES["default"] = {{
    **_database,
    "HOST": _url.hostname,
    "PORT": str(_url.port or ""),
    "NAME": unquote(_url.path[1:]),
    "USER": unquote(_url.username or ""),
    "PASSWORD": unquote(_url.password or ""),
    "OPTIONS": _options | dict(parse_qsl(_url.query)),
    "CONN_MAX_AGE": {age},
    "CONN_HEALTH_CHECKS": True,
}}
if "DATABASE_POOLING" in os.environ:
    DATABASES["default"]["DISABLE_SERVER_SIDE_CURSORS"] = True
"""
_SEARCH = """\
if not any(app.startswith("django.contrib.postgres") for app in INSTALLED_APPS):
    INSTALLED_APPS = [*INSTALLED_APPS, "django.contrib.postgres"]  # the search index needs it on PostgreSQL
"""


def decide(settings: Settings, description: Description) -> None:
    if any(_SHORT.search(ast.unparse(statement.value)) for statement in settings.statements):
        description.preparations.append(_SHORTENED)
    engine = (
        "django.contrib.gis.db.backends.postgis" if is_spatial(settings) else "django.db.backends.postgresql"
    )
    # Django's connections belong to threads, and under ASGI each request has a new one.
    age = "0" if "asgi" in description.application else '0 if _options.get("pool") else 300'
    description.state(_DATABASE.format(engine=engine, age=age))
    if settings.has_app("wagtail.search") or settings.has_app("modelsearch"):
        description.state(_SEARCH)
    _aliases(settings, description)
    engines = {
        text for text in settings.texts("DATABASES") if re.fullmatch(r"[\w.]*(backend|mysql)[\w.]*\b", text)
    }
    if not re.search("postg", " ".join(engines)) and (
        others := sorted(engine for engine in engines if "lite" not in engine)
    ):
        description.remark(f"The overlay replaces the database engine {', '.join(others)} with PostgreSQL.")
    if any("DATABASE_STANDBY_PORT" in ast.unparse(statement.value) for statement in settings.statements):
        description.application["hold_reads"] = Line(False, "the settings use the standbys")
    for statement in settings.current("DATABASES"):
        if isinstance(statement.value, ast.Dict):
            for alias in map(constant, statement.value.keys):
                if isinstance(alias, str) and alias != "default":
                    description.remark(
                        f"The cluster has one database. Set or remove DATABASES[{alias!r}] in the overlay."
                    )


def is_spatial(settings: Settings) -> bool:
    texts = settings.texts("DATABASES") | settings.texts("INSTALLED_APPS")
    return any(re.search(r"contrib\.gis\.db|postgis", text) for text in texts)


def of_other_databases(settings: Settings) -> set[str]:
    """The variables that only other databases than `default` read. They must not point to the cluster's."""
    own: set[str] = set()
    others: set[str] = set()
    for statement in settings.current("DATABASES"):
        entries: Iterable[tuple[object, ast.expr]] = [("default", statement.value)]
        if isinstance(statement.value, ast.Dict):
            entries = zip(map(constant, statement.value.keys), statement.value.values, strict=True)
        for alias, value in entries:
            variables = map(settings.read, settings.parts(statement._replace(value=value)))
            is_other = isinstance(alias, str) and alias != "default" and not alias.isupper()
            (others if is_other else own).update(variable.name for variable in variables if variable)
    return others - own


def _aliases(settings: Settings, description: Description) -> None:
    """Adds an alias for each variable that is the URL or one field. The settings may not load without it."""
    sources: dict[str, str] = {}
    others = of_other_databases(settings)
    for part in settings.parts_of("DATABASES"):
        if (
            (variable := settings.read(part))
            and _URL.fullmatch(variable.name)
            and variable.name not in others
        ):
            sources.setdefault("DATABASE_URL", variable.name)
        elif isinstance(part.node, ast.Dict):
            for key, value in zip(map(constant, part.node.keys), part.node.values, strict=True):
                variable = settings.direct(value, part.statement) if key in _FIELDS else None
                if variable and variable.is_required and variable.name not in others:
                    sources.setdefault(f"DATABASE_{key}", variable.name)
    for source, name in sources.items():
        if name not in PROVIDED:
            description.aliases[name] = Line(source)
