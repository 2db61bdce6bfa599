"""Builds an application's description from its project's files."""

import os
import re
from dataclasses import replace
from pathlib import Path, PurePosixPath

from bulkhead.config.description.derived_settings import PROVIDED
from bulkhead.config.description.extensions import is_known
from bulkhead.preflight.names import is_reserved
from bulkhead.projects.inspection import (
    chores,
    database,
    files,
    frontends,
    limits,
    local_cache,
    overlay,
    packages,
    public_url,
    services,
    variables,
)
from bulkhead.projects.inspection.commands import compose_variables
from bulkhead.projects.inspection.description import Description, Line
from bulkhead.projects.inspection.layout import (
    ASIDE,
    Layout,
    entry,
    find,
    is_development,
    lacking,
    settings_candidates,
    settings_module,
)
from bulkhead.projects.inspection.settings import Settings
from bulkhead.projects.inspection.tree import Tree

# Migration operations whose extension has a different name.
_OPERATIONS = {"crypto": "pgcrypto", "trigram": "pg_trgm", "btreegin": "btree_gin", "btreegist": "btree_gist"}
_CREATED = re.compile(
    r"\b(\w+)Extension\(\)|(?:CreateExtension\(|CREATE\s+EXTENSION\s+(?:IF\s+NOT\s+EXISTS\s+)?)\W*([\w-]+)",
    re.IGNORECASE,
)
# Management commands that a container image may run and a build does not need, or has already.
_NOT_BUILT = {
    "migrate",
    "makemigrations",
    "check",
    "test",
    "tailwind",
    "collectstatic",
    "createsuperuser",
    "loaddata",
}
# Manifests of hosting platforms, by the end of their paths.
_MANIFESTS = (
    *("fly.toml", "fly.*.toml", "app.json", "heroku.yml", "render.yaml", "railway.json", "railway.toml"),
    *("config/deploy.yml", ".do/app.yaml", ".platform.app.yaml", "Dockerrun.aws.json"),
)
# The cluster decides these.
_REPLACED = ("DATABASES", "DEBUG", "SECRET_KEY", "ALLOWED_HOSTS")
# Names that do not identify an application.
_GENERIC = {"app", "application", "backend", "code", "config", "project", "server", "src", "web"}


def describe(root: Path, directory: str | None, name: str) -> Description:
    """Returns the description without `source`. `directory` selects the project if there are several. `name`
    is the source's name."""
    layout = find(Tree(root), directory)
    module = settings_module(layout)
    settings = Settings(layout, module)
    description = Description()
    description.application["name"] = Line(_name(layout.base.name, name, module.partition(".")[0]))
    if outside := frontends.referenced_outside(layout, settings):
        layout = replace(
            layout, base=PurePosixPath(os.path.commonpath([layout.base, *outside])), inner=layout.base
        )
        settings = Settings(layout, module)
    if layout.base != PurePosixPath("."):
        description.application["directory"] = Line(str(layout.base))
    _explain_module(settings, module, description)
    packages.decide(layout, description)
    _entries(layout, settings, description)
    description.settings["DJANGO_SETTINGS_MODULE"] = Line(overlay.MODULE)
    if settings.configuration:
        description.settings["DJANGO_CONFIGURATION"] = Line(settings.configuration)
    if paths := [str(base.relative_to(layout.base)) for base in layout.bases if base != layout.base]:
        description.settings["PYTHONPATH"] = Line(":".join(paths))
    for decide in (
        *(variables.debug, variables.secret_key, variables.hosts, database.decide),
        *(files.static, files.uploads, files.writable, services.decide, variables.services),
        *(
            variables.keys,
            variables.site,
            public_url.decide,
            variables.required,
            variables.refusals,
            frontends.decide,
            _build,
        ),
        *(local_cache.decide, chores.decide, variables.traced, _unset_variables),
    ):
        decide(settings, description)
    if extensions := _extensions(layout, settings):
        description.application["extensions"] = Line(extensions)
    if web := limits.of_requests(layout):
        description.application["pools"] = Line({"web": web})
    _unread(settings, module, description)
    overlay.decide(layout, module or "settings", description)
    return description


def _explain_module(settings: Settings, module: str, description: Description) -> None:
    layout = settings.layout
    if not (candidates := settings_candidates(layout)):
        return
    others = ", ".join(f"{name} ({reason})" for name, reason in candidates.items() if name != module)
    choice = f" Other candidates: {others}. To use one, change the overlay's import." if others else ""
    description.remark(f"The settings are {module}, because {candidates.get(module)}.{choice}")
    if is_development(module) and not module.endswith("base"):
        description.remark("These look like DEVELOPMENT settings. Read them, and run: bulkhead app.check")
    if not settings.current("INSTALLED_APPS"):
        description.remark(
            f"No INSTALLED_APPS was found in {module}, so this description may lack most fields."
        )
    for script in layout.tree.below(PurePosixPath(), "manage.py"):
        if script.parent != layout.home and not ASIDE & {*script.parts}:
            description.remark(
                f"There is another project. To describe that one, add: --directory {script.parent}"
            )


def _unset_variables(settings: Settings, description: Description) -> None:
    """Names the variables that Compose sets and the settings read, whose defaults would apply instead."""
    read = {variable.name for name in settings.names for variable in settings.variables(name)}
    replaced = {variable.name for name in _REPLACED for variable in settings.variables(name)}
    unset = (read & compose_variables(settings.layout)) - replaced - PROVIDED - description.names()
    if unset:
        description.remark(
            f"Compose sets {', '.join(sorted(unset))}. Import those that production needs with "
            "`bulkhead settings.import`, or the settings' defaults apply."
        )


def _unread(settings: Settings, module: str, description: Description) -> None:
    if not module:
        description.remark("No settings module was found. Correct the import in the overlay.")
    if example := lacking(settings.layout, module):
        description.remark(f"The project may expect a copy of {example}. Add it to the overlay's directory.")
    layout = settings.layout
    for pattern in _MANIFESTS:
        for path in layout.tree.below(PurePosixPath(), pattern):
            if path.parents[pattern.count("/")] in (layout.home, *layout.home.parents):
                description.remark(
                    f"{path} was not read. Carry over its workers (`processes`), release steps (`migrate`), "
                    "time limits and variables."
                )
    for path, line in settings.layout.tree.unparsed.items():
        description.remark(
            f"{path}, line {line}: this Python cannot parse it. Variables that it needs may be missing."
        )


def _name(*candidates: str) -> str:
    """Returns the name for the user, the database and the units: the first candidate that is not generic."""
    for candidate in candidates:
        name = re.sub(r"^[^a-z]+|_+$", "", re.sub(r"[^a-z0-9]+", "_", candidate.lower()))[:31]
        if name and name not in _GENERIC and not is_reserved(name):
            return name
    return "site"


def _entries(layout: Layout, settings: Settings, description: Description) -> None:
    """Chooses WSGI, unless the project is designed for ASGI."""
    wsgi, asgi = entry(layout, "wsgi"), entry(layout, "asgi")
    apps = settings.texts("INSTALLED_APPS")
    started = [text for text in layout.start_files() if asgi and asgi.partition(":")[0] in text]
    if asgi and (not wsgi or {"channels", "daphne"} & apps or started):
        description.application["asgi"] = Line(asgi)
    else:
        note = "" if wsgi else "not found: set it"
        description.application["wsgi"] = Line(wsgi or "mysite.wsgi:application", note)


def _build(settings: Settings, description: Description) -> None:
    """Adds the commands that generate files for the release."""
    layout, apps = settings.layout, settings.texts("INSTALLED_APPS")
    steps = [["compilemessages"]] if layout.is_untranslated else []
    if "sass_processor" in apps:
        steps.append(["compilescss"])
    if "django_tailwind_cli" in apps:
        steps.append(["tailwind", "build"])
    if files.has_collected_static(settings):
        description.remark(
            "The source has its collected static files, so `build` lacks collectstatic, which would replace "
            "their manifest. Add it if you do not keep them up to date."
        )
    elif "static" in description.application:
        steps.append(["collectstatic", "--noinput"])
    if "compressor" in apps and settings.value("COMPRESS_OFFLINE") is True:
        steps.append(["compress"])
    if steps:
        description.application["build"] = Line([[*layout.manage, *step] for step in steps])
    images = "\n".join(layout.images()).replace("\\\n", " ")
    for line in re.findall(r"^\s*RUN .*", images, re.MULTILINE):
        if chores.CRON.search(line):
            continue
        if re.search(r"(^\s*RUN|&&|;)\s+(npx|node)\s+[\w./]", line):
            description.remark(
                "The container image builds something with Node.js itself. If pages need that, see "
                "docs/source.md, A build of its own."
            )
        for task in re.findall(r"manage\.py ([\w-]+)", line):
            if task not in {*_NOT_BUILT, *(step[0] for step in steps)}:
                description.remark(
                    f"The container image runs `manage.py {task}`. Add it to `build` if needed."
                )


def _extensions(layout: Layout, settings: Settings) -> list[str]:
    """Returns the PostgreSQL extensions that the migrations create."""
    extensions = {"postgis"} if database.is_spatial(settings) else set()
    for path in layout.tree.below(layout.base, "migrations/*.py"):
        for operation, name in _CREATED.findall(layout.tree.text(path)):
            extensions.add(name or _OPERATIONS.get(operation.lower(), operation.lower()))
    return sorted(name for name in extensions - {"plpgsql"} if is_known(name, {}))
