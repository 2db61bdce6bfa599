"""Locates a project's manage.py, settings module and entry points."""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import PurePosixPath

from bulkhead.errors import SettingsError
from bulkhead.projects.inspection import dockerfile
from bulkhead.projects.inspection.tree import Tree

HERE = PurePosixPath(".")
# Directories that hold tests or samples, not the repository's main project.
ASIDE = {"tests", "test", "docs", "doc", "documentation", "examples", "example", "demo", "templates"}
# In the order in which a build looks for them (`application.requirements`).
LOCKED = ("uv.lock", "poetry.lock", "requirements.txt", "pyproject.toml")
PRODUCTION = ("production", "prod", "live", "deploy", "deployment")
DEVELOPMENT = {"dev", "develop", "development", "local", "test", "tests", "testing", "ci", "debug", "base"}
_PLATFORMS = ("docker", "heroku", "server")
_MODULE = re.compile(
    r"""(?:ENV DJANGO_SETTINGS_MODULE |DJANGO_SETTINGS_MODULE["'\]\s]*[=:,])"""
    r"""\s*["']?([A-Za-z_]\w*(?:\.\w+)*)"""
)
# Files that start the application on other platforms.
_START_FILES = ("Procfile", "Dockerfile*", "*.sh", "*.ini", "*.yml", "*.yaml", "*.service")


@dataclass(frozen=True)
class Layout:
    tree: Tree
    home: PurePosixPath  # of manage.py
    base: PurePosixPath  # contains everything that a release needs; commands run here
    inner: PurePosixPath | None = None  # contains the requirements, if a front end beside it widened `base`

    @property
    def packages(self) -> PurePosixPath:
        return self.inner or self.base

    @property
    def bases(self) -> tuple[PurePosixPath, ...]:
        """Directories from which modules are imported."""
        return tuple(dict.fromkeys((self.home, self.packages, self.base)))

    @property
    def manage(self) -> list[str]:
        return ["python", str((self.home / "manage.py").relative_to(self.base))]

    @property
    def is_untranslated(self) -> bool:
        """Whether translations still have to be compiled."""
        sources = self.tree.below(self.base, "LC_MESSAGES/*.po")
        return any(path.with_suffix(".mo") not in self.tree.files for path in sources)

    def module_of(self, path: PurePosixPath) -> str:
        """The name by which Python imports a file; empty if it cannot."""
        for base in self.bases:
            if path.is_relative_to(base):
                parts = [part for part in path.relative_to(base).with_suffix("").parts if part != "__init__"]
                if parts and all(part.isidentifier() for part in parts):
                    return ".".join(parts)
        return ""

    def images(self) -> Iterator[str]:
        """The resolved Dockerfiles for production, the most likely one first; or else all others."""
        patterns = ("Dockerfile*", "*.[Dd]ockerfile", "Containerfile")
        paths = [path for pattern in patterns for path in self.tree.below(HERE, pattern)]
        words = {path: set(re.split("[/._-]", str(path).lower())) for path in paths}
        aside = {*ASIDE, *DEVELOPMENT, "devcontainer", "github", "dockerignore"} - {"base"}

        def rank(path: PurePosixPath) -> tuple[bool | int, ...]:
            is_other = not re.search("python|pip|uv |poetry", self.tree.text(path))
            return is_other, words[path].isdisjoint(PRODUCTION), "base" in words[path], len(path.parts)

        for path in sorted([path for path in paths if words[path].isdisjoint(aside)] or paths, key=rank):
            yield dockerfile.resolved(self.tree.text(path))

    def start_files(self) -> Iterator[str]:
        return map(self.tree.text, self.start_paths())

    def start_paths(self) -> Iterator[PurePosixPath]:
        for pattern in _START_FILES:
            for path in self.tree.below(HERE, pattern):
                if len(path.parts) <= 5 and not ASIDE & {*path.parts}:
                    yield path


def find(tree: Tree, directory: str | None) -> Layout:
    """`directory` selects the project if the source has several."""
    scripts = tree.below(PurePosixPath(directory or "."), "manage.py")
    scripts = [path for path in scripts if not ASIDE & {*path.parts}] or scripts
    if not scripts:
        raise SettingsError(
            f"{tree.root / (directory or '')} has no manage.py, so it is not a Django project.",
            hint="Pass the project's directory, or write the description by hand (docs/application.md).",
        )
    nearest = [path for path in scripts if len(path.parts) == len(scripts[0].parts)]
    if len(nearest) > 1:
        raise SettingsError(
            f"{tree.root} has several projects: {', '.join(map(str, nearest))}.",
            hint=f"Choose one, for example: --directory {nearest[0].parent}",
        )
    home = scripts[0].parent
    for folder in (home, *home.parents):
        if any(folder / name in tree.files for name in (*LOCKED, "Pipfile.lock")) or lists(tree, folder):
            return Layout(tree, home, folder)
    return Layout(tree, home, home)


def lists(tree: Tree, base: PurePosixPath) -> list[str]:
    """Returns the names of the files in `requirements/`, such as production.txt."""
    return [
        path.name
        for path in tree.below(base / "requirements", "*.txt")
        if path.parent == base / "requirements"
    ]


def settings_module(layout: Layout) -> str:
    """Returns the production settings module, as far as the files show it; empty if there is none."""
    return next(iter(settings_candidates(layout)), "")


def settings_candidates(layout: Layout) -> dict[str, str]:
    """Settings modules with the reason for each, the most likely one for production first."""
    tree = layout.tree
    named: dict[str, str] = {}
    for name, path in _named(layout):
        if tree.find(name, layout.bases):
            named.setdefault(name, f"{path} names it")
    for pattern in () if named else ("settings.py", "settings/*.py"):
        for path in tree.below(layout.base, pattern):
            if not ASIDE & {*path.parts} and "INSTALLED_APPS" in tree.text(path) and layout.module_of(path):
                named[layout.module_of(path)] = "it has INSTALLED_APPS"
    candidates = dict(named)
    for name in named:
        parent, _, last = name.rpartition(".")
        package = parent if last in DEVELOPMENT else name
        for module in (f"{package}.{suffix}" for suffix in (*PRODUCTION, *_PLATFORMS)):
            if tree.find(module, layout.bases):
                candidates.setdefault(module, "its name suggests production")
    if all(map(is_development, candidates)):
        for module in _without_debug(layout, next(iter(candidates), "")):
            candidates.setdefault(module, "it turns DEBUG off")

    def rank(name: str) -> tuple[bool, ...]:
        is_package = any(other.startswith(f"{name}.") for other in candidates)
        return name.rpartition(".")[2] not in PRODUCTION, is_development(name), is_package

    return {name: candidates[name] for name in sorted(candidates, key=rank)}


def _without_debug(layout: Layout, module: str) -> list[str]:
    """The modules beside this one that turn DEBUG off and name hosts, the largest first."""
    tree, path = layout.tree, layout.tree.find(module, layout.bases)
    paths = (
        [other for other in tree.below(path.parent, "*.py") if other.parent == path.parent] if path else []
    )
    return [
        layout.module_of(other)
        for other in sorted(paths, key=lambda other: -len(tree.text(other)))
        if re.search(r"(?m)^DEBUG = (\w+ = )?False", tree.text(other))
        and "ALLOWED_HOSTS" in tree.text(other)
        and not is_development(other.stem)
    ]


def is_development(module: str) -> bool:
    return not DEVELOPMENT.isdisjoint(module.rpartition(".")[2].split("_"))


def lacking(layout: Layout, module: str) -> str:
    """Returns an example file beside the settings whose real counterpart is missing from the source."""
    path = layout.tree.find(module, layout.bases)
    examples = layout.tree.below(path.parent, "*example*") if path else []
    for example in sorted(examples, key=lambda path: not any(word in path.name for word in PRODUCTION)):
        name = re.split(r"[._-]?example|\.py", example.name)[0]
        is_local = name.partition("_")[0] in DEVELOPMENT
        is_beside = path is not None and example.parent == path.parent and ".py" in example.name
        if is_beside and name and not is_local and example.with_name(f"{name}.py") not in layout.tree.files:
            return str(example.relative_to(layout.base))
    return ""


def _named(layout: Layout) -> Iterator[tuple[str, PurePosixPath]]:
    """Values of DJANGO_SETTINGS_MODULE, with their files. An image's ENV wins over the default in wsgi.py."""
    tree = layout.tree
    entries = [path for name in ("wsgi.py", "asgi.py") for path in tree.below(layout.base, name)]
    others = [path for path in layout.start_paths() if not any(part.startswith(".") for part in path.parts)]
    images = [path for path in others if path.name == "Dockerfile" and DEVELOPMENT.isdisjoint(path.parts)]
    for path in (*images, *entries, layout.home / "manage.py", *others):
        text = re.sub(r"(?m)^\s*(#|RUN ).*", "", tree.text(path).replace("\\\n", " "))
        yield from ((name, path) for name in _MODULE.findall(text))


def entry(layout: Layout, kind: str) -> str:
    """`module:application` of WSGI or ASGI, preferably in the package of the settings; or empty."""
    paths = [path for name in (".py", "/__init__.py") for path in layout.tree.below(layout.base, kind + name)]
    package = settings_module(layout).partition(".")[0]
    for path in sorted(paths, key=lambda path: layout.module_of(path).partition(".")[0] != package):
        name = layout.module_of(path)
        if name and not ASIDE & {*path.parts} and re.search(r"\bapplication\b", layout.tree.text(path)):
            return f"{name}:application"
    return ""
