"""Finds the application's requirements file, its Python version, and the Debian packages that it needs."""

import re
import tomllib
from pathlib import PurePosixPath

from bulkhead.errors import SettingsError
from bulkhead.operations.releases.build import requirements
from bulkhead.operations.releases.build.poetry import allows
from bulkhead.operations.releases.build.source import Source
from bulkhead.projects.inspection import image_packages
from bulkhead.projects.inspection.description import Description, Line
from bulkhead.projects.inspection.layout import DEVELOPMENT, HERE, LOCKED, PRODUCTION, Layout, lists

# Debian packages for hosts, and for the builder, which has a C compiler and the headers of PostgreSQL.
NEEDED: dict[str, tuple[str, str]] = {
    "pygraphviz": ("graphviz", "libgraphviz-dev"),
    "python-ldap": ("libldap2", "libldap-dev libsasl2-dev"),
    "django-auth-ldap": ("libldap2", "libldap-dev libsasl2-dev"),
    "python-magic": ("libmagic1t64", ""),
    "mysqlclient": ("", "default-libmysqlclient-dev pkg-config"),
    "weasyprint": ("libpangoft2-1.0-0 libharfbuzz-subset0", ""),
}
PYTHONS = ("3.13", "3.14", "3.15", "3.12", "3.11")  # Debian's first


def decide(layout: Layout, description: Description) -> None:
    python = _python(layout, description)
    text = _listed(layout, python, description).lower().replace("_", "-")
    names = set(re.findall(r"""(?:^|["'])([a-z0-9][a-z0-9.-]*)""", text, re.MULTILINE))
    needed = [NEEDED[name] for name in sorted(names & NEEDED.keys())]
    hosts = [package for entry in needed for package in entry[0].split()]
    builder = [package for entry in needed for package in entry[1].split()]
    if layout.is_untranslated:
        builder.append("gettext")
    for field, packages in (("packages", hosts), ("build_packages", builder)):
        description.application |= {field: Line([*dict.fromkeys(packages)])} if packages else {}
    description.packages = names


def _listed(layout: Layout, python: str, description: Description) -> str:
    """Returns the requirements as a deploy reads them. Sets `requirements` if a deploy would not find the
    file."""
    tree, folder = layout.tree, layout.packages
    files = [name for name in LOCKED if folder / name in tree.files]
    usual = [f"requirements{part}{name}.txt" for name in PRODUCTION for part in "/-_."]
    usual = [name for name in usual if folder / name in tree.files]
    if usual and not {"uv.lock", "poetry.lock"}.intersection(files):
        files = usual
    extras, installed = _extras(layout), _installed_files(layout)
    if not {"uv.lock", "poetry.lock"}.intersection(files):
        files = [*(installed if len(installed) == 1 else ["pyproject.toml"] if extras else []), *files]
    others = sorted(lists(tree, folder), key=lambda name: name not in ("base.txt", "requirements.txt"))
    for file in [*files, *(f"requirements/{name}" for name in others)]:
        relative = str((folder / file).relative_to(layout.base))
        relative += f"[{','.join(extras)}]" if extras and not file.endswith(".txt") else ""
        try:
            read = requirements.read(Source(tree.root, str(layout.base), "", tree.root.name), relative)
            text = read.lock(f"{python}.0") if read.lock else read.wanted
            requirements.require_locked_sources(read)
        except SettingsError as error:
            if "(application.requirements)" in error.message:
                continue  # a pyproject.toml without packages
            description.remark(f"{error.message} {error.hint}".replace(f"{tree.root}/", ""))
            text = tree.text(folder / file)
        else:
            paths = [*read.files, *(f"{directory}/pyproject.toml" for directory in read.directories)]
            text += "\n".join(tree.text(PurePosixPath(path)) for path in paths)
        _name_other_files(layout, folder / file, description)
        if relative != next((name for name in LOCKED if layout.base / name in tree.files), None):
            is_guess = file not in files and not re.search("/(base|requirements).txt", file)
            description.application["requirements"] = Line(relative, "a guess" if is_guess else "")
        return text
    export = "pipenv requirements" if folder / "Pipfile.lock" in tree.files else "pip freeze"
    if table := re.search(r"(?ms)^\[dependency-groups\](.*?)(^\[|\Z)", tree.text(folder / "pyproject.toml")):
        groups = re.findall(r"(?m)^([\w-]+) *=", table[1])
        export = f"uv pip compile --group {'|'.join(groups)}"
    note = f"no file lists the packages: {export} > requirements.txt"
    description.application["requirements"] = Line("requirements.txt", note, is_open=True)
    return ""


def _extras(layout: Layout) -> list[str]:
    try:
        pyproject = tomllib.loads(layout.tree.text(layout.packages / "pyproject.toml"))
        return image_packages.python_extras(layout, pyproject)
    except ValueError, AttributeError, TypeError:  # reading the requirements reports an invalid file
        return []


def _installed_files(layout: Layout) -> list[str]:
    """The source's requirements files that its image installs, other than those for development."""
    folder = layout.packages
    files = [str(file.relative_to(folder)) for file in layout.tree.below(folder, "*.txt")]
    matches = (
        [file for file in files if f"/{path}".endswith(f"/{file}")][-1:]
        for path in image_packages.requirements_files(layout)
    )
    names = dict.fromkeys(file for match in matches for file in match)
    return [name for name in names if (DEVELOPMENT - {"base"}).isdisjoint(re.split("[/._-]", name))]


def _name_other_files(layout: Layout, chosen: PurePosixPath, description: Description) -> None:
    """Images may install a second file on top of the project's own packages."""
    if chosen.suffix == ".txt":
        return
    paths = re.findall(r"\bpip3? install .*?-r +(\S+\.txt)", "\n".join(layout.images()))
    files = [str(file) for file in layout.tree.below(HERE, "*.txt")]
    if others := [file for file in files if any(f"/{path}".endswith(f"/{file}") for path in paths)]:
        description.remark(
            f"A build installs only {chosen}, but an image also installs {', '.join(others)}. If the site "
            "needs both, list them in a requirements.txt: `-e .` and `-r FILE`."
        )


def _python(layout: Layout, description: Description) -> str:
    """Returns the version that the project pins, or else one that it allows."""
    tree = layout.tree
    folders = (layout.packages, *layout.packages.parents)
    project = tree.text(layout.packages / "pyproject.toml")
    limits = re.search(r"""^(?:requires-)?python\s*=\s*["']([^"']+)""", project, re.MULTILINE)
    allowed = [
        version
        for version in PYTHONS
        if not limits or any(allows(limits[1], f"{version}.{patch}") for patch in range(30))
    ]
    texts = [tree.text(folder / name) for folder in folders for name in (".python-version", "runtime.txt")]
    texts += re.findall(r"""python_(?:full_)?version = ["'](.+)""", tree.text(layout.packages / "Pipfile"))
    texts += re.findall(r"FROM (?:\S+ )?(?:\S+/)?python:(\S+)", "\n".join(layout.images()))
    pinned = [pin[0] for text in texts if (pin := re.search(r"\b3\.\d+", re.sub("#.*", "", text)))]
    wanted = next(iter(pinned), "")
    note = ""
    if wanted in allowed:
        version = wanted
    elif allowed and (not wanted or wanted in PYTHONS):
        version = allowed[0]
    else:
        is_newer = bool(re.search(r"3\.1[5-9]", wanted or (limits[1] if limits else "")))
        version = (max if is_newer else min)(allowed or PYTHONS)
        note = (
            f"the project asks for {wanted or (limits and limits[1])}; this is the nearest supported version"
        )
    if version != PYTHONS[0] or note:
        description.application["python"] = Line(version, note)
    return version
