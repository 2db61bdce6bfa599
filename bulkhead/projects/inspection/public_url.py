"""Gives the site's address to the project's own settings for it, whatever their defaults are."""

import ast
import re

from bulkhead.config.description.derived_settings import PROVIDED
from bulkhead.node.app_check.addresses import EXAMPLE, LOCAL, SITE_SETTING
from bulkhead.projects.inspection.description import Description, Line
from bulkhead.projects.inspection.environment import Variable
from bulkhead.projects.inspection.settings import Part, Settings, in_production

_FIRST = "{{ public_hosts | first }}"
_CERTAIN = re.compile(r"(SITE|PUBLIC|CANONICAL|WAGTAILADMIN)(_BASE)?_(URL|URI|DOMAIN)|PRIMARY_HOST")
# These can also be a path, or the address of another service. Only a default tells.
_POSSIBLE = re.compile(r"(BASE|ROOT|APP|EXTERNAL|SERVER|SITE)_(URL|URI|ROOT|DOMAIN)|(MAIN_)?DOMAIN(_NAME)?")
_ADDRESS = re.compile(r"(https?://)?([\w.-]+)(?::\d+)?(/[\w/.-]*)?")


def decide(settings: Settings, description: Description) -> None:
    project = description.application["name"].value
    for statement in settings.statements:
        if statement.scope or not in_production(statement.tests):
            continue
        for node in ast.walk(statement.value):
            variable = settings.read(Part(node, statement))
            if variable and variable.name not in PROVIDED | description.names():
                names = [description.unprefixed(variable.name)]
                names += [statement.name] if node is statement.value else []
                if value := _value(variable, names, project):
                    description.varying[variable.name] = Line(value, "a guess from its name")
    for name in filter(SITE_SETTING.fullmatch, settings.names):
        # From a file that the cluster does not have, for example.
        is_computed = not settings.variables(name) and not isinstance(settings.value(name), str)
        urls = filter(None, map(_ADDRESS.fullmatch, sorted(settings.texts(name))))
        url = next((url for url in urls if url[1] and _is_placeholder(url[2])), None)
        if url and is_computed:
            description.varying[name] = Line(f"https://{_FIRST}{url[3] or ''}", "a guess from its name")
            description.managed[name] = f'os.environ["{name}"]'


def _value(variable: Variable, names: list[str], project: str) -> str:
    """In the form of the default. Empty if the variable means something else."""
    is_certain = any(map(_CERTAIN.fullmatch, names))
    if not isinstance(variable.default, str) or not variable.default:
        return (
            ("https://" * any(name.endswith(("URL", "URI")) for name in names) + _FIRST) if is_certain else ""
        )
    if not (default := _ADDRESS.fullmatch(variable.default)):
        return ""
    scheme, host, path = default.groups()
    is_own = _is_placeholder(host) or host.removeprefix("www.").partition(".")[0] == project
    if is_certain or (is_own and any(map(_POSSIBLE.fullmatch, names))):
        return f"{'https://' if scheme else ''}{_FIRST}{path or ''}"
    return ""


def _is_placeholder(host: str) -> bool:
    return bool(LOCAL.fullmatch(host) or EXAMPLE.fullmatch(host))
