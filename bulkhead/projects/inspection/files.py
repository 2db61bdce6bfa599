"""Static files, uploads, and other directories that the application writes to."""

import ast
import os
import re
from collections.abc import Iterator, Sequence
from pathlib import PurePosixPath

from bulkhead.config.description.derived_settings import PROVIDED
from bulkhead.config.filers import path_of
from bulkhead.config.uploads import needs_directory
from bulkhead.projects.inspection.description import Description, Line
from bulkhead.projects.inspection.layout import Layout
from bulkhead.projects.inspection.paths import directories_of, directory
from bulkhead.projects.inspection.settings import Settings, Statement

# Files that an application writes to while it runs.
_WRITTEN = (".sqlite3", ".sqlite", ".db", ".log")
_PLAIN = re.compile(r"[\w.~/-]+", re.ASCII)
_FILE_FIELD = re.compile(r"\b(\w+) = [\w.]*(?:File|Image)Field\(")
_NOT_SERVING = re.compile(r"(^|/)(tests?|testing|conftest|migrations|docs|settings)[/_.]|_tests?\.py")
MAX_USES = 5
_NEEDS_VOLUME = "Uploads need a volume, because this code uses their directory: "
UPLOADS = "uploads"
VOLUMES = "inventories/shared/group_vars/all/volumes.yml"
VOLUMES_TEXT = f"""\
---
# All application servers and workers share it. Outside of the lab, mount it at {path_of(UPLOADS)}
# on each of them, unless the environment has an object store, a bucket or only one host (docs/files.md).
volumes:
  - {{id: {UPLOADS}, quota_gigabytes: 1000, state: active}}
"""
_REMOTE = ("storages.", "cloudinary", "minio_storage.", "django_minio_backend.", "django_s3_storage.")
_OWN_REMOTE = """\
# The project's remote storage is preferred to the object store, but not to `uploads_s3` (docs/move.md).
KEEP_REMOTE_STORAGE = True
UPLOADS_REPLACE_STORAGE = not (KEEP_REMOTE_STORAGE and "UPLOADS_URL" in os.environ)
"""
_SIGNED_LINKS = "UPLOADS_SIGNED_LINKS = True  # on a volume, `file.url` is a signed link (docs/files.md)\n"
_LOCAL_STATIC = """\
if globals().get("STORAGES", {}).get("staticfiles", {}).get("BACKEND", "").startswith(REMOTE):
    STORAGES["staticfiles"] = {"BACKEND": "django.contrib.staticfiles.storage.StaticFilesStorage"}
"""
# Libraries for protected downloads: their directory, their setting for X-Accel-Redirect, and its default.
_PROTECTED = (
    ("SENDFILE_ROOT", "SENDFILE_URL", "/protected/"),
    ("PRIVATE_STORAGE_ROOT", "PRIVATE_STORAGE_INTERNAL_URL", "/private-x-accel-redirect/"),
)


def static(settings: Settings, description: Description) -> None:
    """The overlay sets both settings, so that they cannot differ from the description."""
    layout = settings.layout
    if not settings.has_app("django.contrib.staticfiles") and not settings.current("STATIC_ROOT"):
        return
    path = directory(settings, "STATIC_ROOT")
    if path is None or not _PLAIN.fullmatch(str(path)):
        is_source = any("staticfiles" in text for text in settings.texts("STATICFILES_DIRS"))
        is_taken = is_source or layout.tree.below(layout.base / "staticfiles", "*")
        path = PurePosixPath("collected_static" if is_taken else "staticfiles")
    relative = os.path.relpath(layout.base / path, layout.home)
    description.managed["STATIC_ROOT"] = _typed(
        settings, "STATIC_ROOT", f'os.path.normpath(os.path.join(_ROOT, "{relative}"))'
    )
    configured = settings.value("STATIC_URL")
    url = _url(configured, "/static/")
    if isinstance(configured, str) and "//" in configured:
        description.remark(f"The cluster serves the static files at {url} instead of {configured}.")
    description.managed["STATIC_URL"] = f'"{url}"'
    if remote := _remote_storages(settings, "STORAGES"):
        description.state(_LOCAL_STATIC.replace("REMOTE)", f"{_tuple(remote)})"))
    description.application["static"] = Line({"url": url, "directory": str(path)})


def _typed(settings: Settings, name: str, expression: str) -> str:
    """Keeps a setting a Path if it is one, because the project's code may use `/` on it."""
    return f"pathlib.Path({expression})" if _is_path(settings, ast.Name(name), None) else expression


def _is_path(settings: Settings, value: ast.expr, at: Statement | None) -> bool:
    match value:
        case ast.Name(id=name):
            return any(_is_path(settings, source.value, source) for source in settings.current(name, at)[:1])
        case ast.Call(func=function):
            return bool(
                re.fullmatch(r"(pathlib\.)?Path|.*\.(joinpath|resolve|absolute)", ast.unparse(function))
            )
    return isinstance(value, ast.BinOp) and isinstance(value.op, ast.Div)


def has_collected_static(settings: Settings) -> bool:
    path, layout = directory(settings, "STATIC_ROOT"), settings.layout
    return path is not None and layout.base / path / "staticfiles.json" in layout.tree.files


def uploads(settings: Settings, description: Description) -> None:
    """All servers share a volume, or the environment's bucket. Uploads are never published."""
    layout = settings.layout
    migrations = map(layout.tree.text, layout.tree.below(layout.base, "migrations/*.py"))
    has_files = any(re.search(r"(File|Image)Field\(", text) for text in migrations)
    if not has_files and not settings.current("MEDIA_ROOT"):
        return
    media: dict[str, object] = {"volume": UPLOADS}
    description.managed["MEDIA_ROOT"] = _typed(settings, "MEDIA_ROOT", 'os.environ["MEDIA_ROOT"]')
    if (variable := settings.direct(ast.Name("MEDIA_ROOT"))) and variable.name not in PROVIDED:
        description.aliases[variable.name] = Line("MEDIA_ROOT")
    for root, url, default in _PROTECTED:
        if statements := settings.current(root):
            media["internal_url"] = _url(settings.value(url), default)
            place = directory(settings, root)
            if "MEDIA_ROOT" in ast.unparse(statements[0].value) or place == directory(settings, "MEDIA_ROOT"):
                description.managed[root] = description.managed["MEDIA_ROOT"]
            else:
                media["internal_path"] = f"{path_of(UPLOADS)}/private"
                description.managed[root] = f'"{media["internal_path"]}"'
    uses = list(_directory_uses(layout))
    if commands := [use for use in uses if "management/commands/" in use]:
        description.remark(f"These commands need a volume for uploads: {', '.join(commands[:MAX_USES])}.")
    if uses := [use for use in uses if use not in commands]:
        media["needs_directory"] = True
        more = f", and {len(uses) - MAX_USES} more" if len(uses) > MAX_USES else ""
        description.remark(
            f"{_NEEDS_VOLUME}{', '.join(uses[:MAX_USES])}{more}. "
            "If it does not run in production, remove `needs_directory` to allow the object store."
        )
    description.application["media"] = Line(media, "unless the environment has an object store or a bucket")
    if settings.current("AWS_LOCATION"):
        description.remark(
            "Uploads ignore AWS_LOCATION. If this cluster already has files below it, add "
            "UPLOADS_INHERIT_AWS_SETTINGS = True to the overlay."
        )
    if remote := _remote_storages(settings, "STORAGES", "DEFAULT_FILE_STORAGE"):
        description.remark(
            f"The settings can use {', '.join(remote)}. As the default storage it is kept, unless the "
            "environment has `uploads_s3`. Bulkhead does not back it up (docs/move.md)."
        )
        description.state(_OWN_REMOTE)
    description.files[VOLUMES] = VOLUMES_TEXT
    # Code that uses the directory may also derive paths from `file.url`.
    is_signed = not needs_directory(media) and description.state(_SIGNED_LINKS)
    paths = [text for text in settings.texts("MEDIA_URL") if text.endswith("/")]  # as Django requires
    urls = (settings.value("MEDIA_URL"), *sorted(paths))
    if url := next(filter(None, (_url(text, "") for text in urls)), ""):
        link = "is a signed link" if is_signed else "on a volume is NOT FOUND unless a view serves it"
        description.remark(
            f"Uploads are private: `file.url` {link}. "
            f"To let ANYBODY read all of them, add `url: {url}` to `media`."
        )


def directory_uses(text: str) -> str:
    """The code that needs a directory for uploads, according to the comments of a new description."""
    match = re.search(rf"{_NEEDS_VOLUME}(.+?)\. If it", text.replace("\n# ", " "))
    return match[1] if match else ""


def allow_object_store(description: Description) -> None:
    if "media" in description.application:
        description.application["media"].value.pop("needs_directory", None)
    description.remarks = [text for text in description.remarks if not text.startswith(_NEEDS_VOLUME)]


def _remote_storages(settings: Settings, *names: str) -> list[str]:
    """The storage classes in these settings that keep files elsewhere, including the project's subclasses."""
    tree, bases = settings.layout.tree, settings.layout.bases

    def is_remote(backend: str) -> bool:
        path = tree.find(backend.rpartition(".")[0], bases)
        modules = re.findall(r"(?m)^(?:from|import) ([\w.]+)", tree.text(path)) if path else [backend]
        return any(module.startswith(_REMOTE) for module in modules)

    texts = {text for name in names for text in settings.texts(name)}
    return sorted(text for text in texts if re.fullmatch(r"(\w+\.)+[A-Z]\w*", text) and is_remote(text))


def _tuple(names: Sequence[str]) -> str:
    return repr(tuple(names)).replace("'", '"')


def _directory_uses(layout: Layout) -> Iterator[str]:
    """Code that bypasses Django's storage API, each with its place."""
    tree = layout.tree
    paths = [path for path in tree.below(layout.base, "*.py") if not _NOT_SERVING.search(str(path))]
    fields = {"file", "image", "storage", "default_storage"}
    fields.update(name for path in paths for name in _FILE_FIELD.findall(tree.text(path)))
    use = re.compile(
        rf"\b({'|'.join(fields)})\.path\b|X-Accel-Redirect|X-Sendfile|\bFileSystemStorage[()]|settings\.MEDIA_ROOT"
    )
    for path in paths:
        for number, line in enumerate(tree.text(path).splitlines(), start=1):
            # Django's view for development is not needed: `file.url` points elsewhere.
            if (match := use.search(line.partition("#")[0])) and "document_root" not in line:
                yield f"`{match[0].rstrip('()')}` in {path}:{number}"


def writable(settings: Settings, description: Description) -> None:
    paths = [str(path) for path in directories_of(settings, _WRITTEN) if _PLAIN.fullmatch(str(path))]
    static_files = description.application.get("static", Line({"directory": "/"})).value["directory"]
    if paths := sorted(path for path in paths if not f"{static_files}/".startswith(f"{path}/")):
        description.application["writable"] = Line(paths, "not shared between hosts")


def _url(url: object, default: str) -> str:
    is_path = isinstance(url, str) and url.strip("/.") and "//" not in url and _PLAIN.fullmatch(url)
    return f"/{str(url).strip('/')}/" if is_path else default
