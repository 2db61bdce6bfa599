"""Generates the settings module that applies Bulkhead's settings. It is added to the source at build time
(`application.overlay`), so the project itself is not modified."""

import re
from pathlib import PurePosixPath

from bulkhead.config.places import FILES
from bulkhead.projects.inspection.description import Description, Line
from bulkhead.projects.inspection.layout import Layout

DIRECTORY = "overlay"
MODULE = "bulkhead_settings"
ENTRY = "bulkhead_entry"
_FORCED = re.compile(
    r"""DJANGO_SETTINGS_MODULE["']\s*\]\s*=[^=]|(update|putenv)\([^)]*DJANGO_SETTINGS_MODULE"""
)
_EARLY = re.compile(
    r"^(?![\s#])(?!.*lambda).*(\bsettings\.[A-Z]|django\.setup\(|getattr\(settings)", re.MULTILINE
)

OVERRIDES = FILES / "templates/bulkhead_overrides.py"
_HEADER = (
    '"""Production settings: the project\'s own, then those of the cluster. Add your changes at the end."""'
)
_ROOT = "_ROOT = os.path.dirname(os.path.abspath(__file__))"
_COOKIES = "SESSION_COOKIE_SECURE = CSRF_COOKIE_SECURE = True"

# Its importer turns the class into the module's variables, and then looks for the class here too.
_CONFIGURATIONS_BEFORE = """\
import configurations.importer

configurations.importer.install()
os.environ["DJANGO_SETTINGS_MODULE"] = "{module}\""""
_CONFIGURATIONS_AFTER = '''\
os.environ["DJANGO_SETTINGS_MODULE"] = __name__


class {name}:
    """django-configurations expects this class. The project's has already been applied."""

    pre_setup = setup = post_setup = staticmethod(lambda: None)

'''

_ENTRY = '''\
"""Entry points that use the overlay, even if the project picks or reads its settings on import."""

import os
import pkgutil
import runpy

import django.conf

django.conf.ENVIRONMENT_VARIABLE = "BULKHEAD_SETTINGS_MODULE"
os.environ["BULKHEAD_SETTINGS_MODULE"] = "bulkhead_settings"
_ENTRIES = {entries}


def __getattr__(name):
    if name not in _ENTRIES:
        raise AttributeError(name)
    return pkgutil.resolve_name(_ENTRIES[name])


if __name__ == "__main__":
{first}    runpy.run_path(os.path.join(os.path.dirname(__file__), "manage.py"), run_name="__main__")
'''


def decide(layout: Layout, module: str, description: Description) -> None:
    """`module`: the project's settings."""
    _write_settings(layout, module, description)
    _write_entry(layout, module.partition(".")[0] if "." in module else "", description)


def _write_settings(layout: Layout, module: str, description: Description) -> None:
    before, after = description.preparations, description.statements
    if configuration := description.settings.get("DJANGO_CONFIGURATION"):
        before = [*before, _CONFIGURATIONS_BEFORE.format(module=module)]
        after = [_CONFIGURATIONS_AFTER.format(name=configuration.value), *after]
    managed, load = description.managed, f"from {module} import *"
    if traced := [name for name in managed if name in description.traced]:
        description.files[path_of(layout, OVERRIDES.stem)] = OVERRIDES.read_text()
        before = [f"from {OVERRIDES.stem} import overriding", *before]
        arguments = "".join(f"    {name}={managed[name]},\n" for name in traced)
        load = (
            f"# The project derives other settings from these.\nwith overriding(\n{arguments}):\n    {load}"
        )
    assignments = "\n".join([*(f"{name} = {value}" for name, value in managed.items()), _COOKIES])
    imports = "import os"
    if "pathlib." in assignments:
        imports += "\nimport pathlib"
    if any("re.search" in statement for statement in after):
        imports += "\nimport re"
    if any("urlsplit(" in statement for statement in after):
        imports += "\nfrom urllib.parse import parse_qsl, unquote, urlsplit"
    root = [_ROOT] if "(_ROOT" in assignments else []
    text = "\n\n".join([_HEADER, imports, *before, *root, load, assignments, "\n".join(after)])
    description.application["overlay"] = Line(DIRECTORY)
    description.files[path_of(layout, MODULE)] = text.rstrip() + "\n"


def _write_entry(layout: Layout, package: str, description: Description) -> None:
    """If the project would skip the overlay, its entry points and commands go through another module.
    `package` has the project's settings."""
    application = description.application
    entries = {kind: application[kind].value for kind in ("wsgi", "asgi", "celery") if kind in application}
    modules = [entry.partition(":")[0] for entry in entries.values()]
    modules += [*(module.partition(".")[0] for module in modules), "manage"]
    paths = dict.fromkeys(layout.tree.find(module, layout.bases) for module in modules)
    forcing = [str(path) for path in paths if path and _FORCED.search(layout.tree.text(path))]
    # Such a package would read the settings while the overlay is still importing it.
    if package and (initial := layout.tree.find(package, layout.bases)):
        imported = re.findall(rf"from (?:{package})?\.(\w+) import", layout.tree.text(initial))
        for path in (initial, *(initial.with_name(f"{name}.py") for name in imported)):
            forcing += [str(path)] if _EARLY.search(layout.tree.text(path)) else []
    if not forcing:
        return
    replaced = {entry: f"{ENTRY}:{kind}" for kind, entry in entries.items()}
    replaced[layout.manage[1]] = layout.manage[1].replace("manage.py", f"{ENTRY}.py")
    for name, line in application.items():
        application[name] = Line(_with_replaced(line.value, replaced), line.note, line.is_open)
    description.files[path_of(layout, ENTRY)] = _ENTRY.format(
        entries=repr(entries).replace("'", '"'), first=f"    import {package}\n\n" if package else ""
    )
    description.remark(
        f"{', '.join(dict.fromkeys(forcing))} would skip the overlay, so everything starts through "
        f"{ENTRY}.py. Use it instead of manage.py with `bulkhead app.run`."
    )


def _with_replaced(value: object, replaced: dict[str, str]) -> object:
    match value:
        case str():
            return " ".join(replaced.get(word, word) for word in value.split(" "))
        case list():
            return [_with_replaced(item, replaced) for item in value]
        case dict():
            return {key: _with_replaced(item, replaced) for key, item in value.items()}
    return value


def path_of(layout: Layout, module: str) -> str:
    return str(PurePosixPath(DIRECTORY) / layout.home.relative_to(layout.base) / f"{module}.py")
