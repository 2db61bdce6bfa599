"""Sets the settings that Bulkhead manages, and the variables that the project's settings require."""

import ast
import re
from collections.abc import Iterable, Iterator

import yaml

from bulkhead.config.description.derived_settings import PROVIDED
from bulkhead.config.sources.ansible_values import is_secret
from bulkhead.node.app_check.addresses import EXAMPLE, LOCAL, SITE_SETTING
from bulkhead.node.app_check.basic import IMPORT_PATH, is_own_key
from bulkhead.node.app_check.variables import DEVELOPMENT, STAGE, SWITCH
from bulkhead.projects.inspection import database, redis
from bulkhead.projects.inspection.description import Description, Line
from bulkhead.projects.inspection.environment import Variable, constant
from bulkhead.projects.inspection.settings import Part, Settings, in_production

_SITE = re.compile(r"((.*_)?SITE|BASE|ROOT|PUBLIC|APP|FRONTEND)_?(URL|ROOT|URI|DOMAIN)")
# With a prefix, such as PAYPAL_, it selects another service's sandbox.
_STAGE = re.compile(r"((APP|DEPLOY|DEPLOYMENT|RUN|SERVER|SITE)_)?[A-Z]+(_NAME|_TYPE)?")
_LOCALHOST = re.compile(r"(https?://)?(localhost|127\.0\.0\.1|0\.0\.0\.0)(:\d+)?(/?)")
# Required variables whose names say what they are.
# With another prefix, such as LEGACY_ or MQTT_, they may be another service's.
_DATABASE = re.compile(r"(?:DJANGO_)?(?:DATABASE|DB|POSTGRES)_(URL|HOST|PORT|NAME|USER|PASSWORD)")
_BROKER = re.compile(r"(DJANGO_)?(\w*CELERY_)?BROKER_URL")
_FIRST = "{{ public_hosts | first }}"
_HOSTS = "{{ public_hosts | join(',') }}"
_JSON_HOSTS = '["{{ public_hosts | join(\'", "\') }}"]'
_PLATFORM_DOMAIN = re.compile(r"\.(herokuapp\.com|fly\.dev|onrender\.com|.*\.app|ngrok.*)")
# Expressions that read the text "False" as False.
_BOOLEAN = re.compile(
    r"(?i)(?!not |bool\()([\w.]*bool\w*\(.*\)|.*cast=bool.*\)|.* == '(true|1)'|.* in [(\[{].*'true'.*)"
)
# Required keys that no other service issues. A random value for any other would only fail later.
_OWN_KEY = re.compile(
    r"SECRET_KEY|(\w+_)?FERNET_KEY|((FIELD|DATA|DB)_)?ENCRYPTION_KEY"
    r"|(SIMPLE_)?JWT_(SECRET|SECRET_KEY|SIGNING_KEY)"
)
_RANDOM = "random, unless you put a value into secrets.yml"


class _Unset:
    """The value of a required setting, which only the operator has. `Line(None)` would be a list's item."""


yaml.SafeDumper.add_representer(_Unset, lambda dumper, _: dumper.represent_none(None))


def secret_key(settings: Settings, description: Description) -> None:
    """The secret has the name that the project reads, if there is one."""
    own = settings.direct(ast.Name("SECRET_KEY"))
    names = [own.name] if own and re.search("(SECRET|KEY)$", own.name) else []
    names += [
        variable.name for variable in settings.variables("SECRET_KEY") if variable.name.endswith("SECRET_KEY")
    ]
    name = next(iter(names), "SECRET_KEY")
    description.secrets[name] = Line(None)
    description.managed["SECRET_KEY"] = f'os.environ["{name}"]'


def debug(settings: Settings, description: Description) -> None:
    """Prefers the project's own variables, which often decide more than DEBUG."""
    stages = (variable for variable in _unconditional(settings) if _is_stage(variable, description))
    for variable in (*stages, *settings.variables("DEBUG")):
        if STAGE.fullmatch(variable.name) and DEVELOPMENT.fullmatch(str(variable.default)):
            description.settings[variable.name] = Line(
                "production", f"a guess; its default is {variable.default}"
            )
    variables, assignments = settings.variables("DEBUG"), settings.current("DEBUG")
    is_parsed = len(assignments) == 1 and _BOOLEAN.fullmatch(ast.unparse(assignments[0].value))
    if is_parsed and len(variables) == 1 and SWITCH.fullmatch(variables[0].name):
        description.settings[variables[0].name] = Line("False")  # the deploy checks the result
        return
    description.managed["DEBUG"] = "False"
    for variable in variables:
        if variable.is_required and SWITCH.fullmatch(variable.name):
            description.settings[variable.name] = Line("0")
        elif variable.is_required:
            description.settings.setdefault(variable.name, Line(_Unset(), "required"))


def _is_stage(variable: Variable, description: Description) -> bool:
    return _STAGE.fullmatch(description.unprefixed(variable.name)) is not None


def traced(settings: Settings, description: Description) -> None:
    """Finds the managed settings that others depend on, and that no variable of the project sets."""
    for name, value in description.managed.items():
        variable = settings.direct(ast.Name(name)) if len(settings.current(name)) == 1 else None
        if settings.may_use(name) and not (variable and value == f'os.environ["{variable.name}"]'):
            description.traced.add(name)


def hosts(settings: Settings, description: Description) -> None:
    text = " ".join({ast.unparse(part.statement.value) for part in settings.parts_of("ALLOWED_HOSTS")})
    for variable in settings.variables("ALLOWED_HOSTS"):
        if re.search("HOST|DOMAIN|SITE|URL", variable.name):
            description.varying[variable.name] = Line(_hosts(variable, text))
    names = [name for name, line in description.varying.items() if line.value == _HOSTS]
    name = next(iter(names), "PUBLIC_HOSTS" if "ALLOWED_HOSTS" in description.varying else "ALLOWED_HOSTS")
    description.varying[name] = Line(_HOSTS)
    description.state(f'ALLOWED_HOSTS = os.environ["{name}"].split(",")\n')
    # A dot before a configurable name, or before a literal one that is not a platform's.
    literals = [host for host in settings.texts("ALLOWED_HOSTS") if not _PLATFORM_DOMAIN.fullmatch(host)]
    has_subdomains = re.search(r"""f['"]\.\{|'\.' \+|'\.(%s|\{\})'""", text) or any(
        re.fullmatch(r"(\.[\w-]+){2,}", host) for host in literals
    )
    if has_subdomains:
        description.state('ALLOWED_HOSTS.append("." + ALLOWED_HOSTS[0])  # its subdomains\n')
    if has_subdomains or settings.current("TENANT_MODEL"):
        description.remark(
            "The project serves subdomains. Add `*.DOMAIN`, and any customers' own domains, to public_names "
            "(docs/certificates.md, Subdomains)."
        )


def _hosts(variable: Variable, text: str) -> str:
    """The public names as the project reads them, because it may derive other settings from them."""
    default = variable.default if isinstance(variable.default, str) else ""
    if variable.name.endswith(("URL", "URI")) or "://" in default:
        return f"https://{_FIRST}" + ("/" if default.endswith("/") else "")
    if (
        variable.name.endswith(("DOMAIN", "NAME"))
        and variable.kind not in ("json", "list")
        and "[" not in default
    ):
        return _FIRST
    if re.search("json|literal_eval", text) or variable.kind == "json":
        return _JSON_HOSTS
    if re.search(r"split\((['\"] ['\"])?\)", text):
        return "{{ public_hosts | join(' ') }}"
    return _HOSTS if re.search("HOSTS|DOMAINS|NAMES", variable.name) or "split" in text else _FIRST


def services(settings: Settings, description: Description) -> None:
    """The cache, the job queues and Celery's broker."""
    redis.decide(settings, description)


def keys(settings: Settings, description: Description) -> None:
    """Replaces the application's other keys whose value or fallback is in the source."""
    names = settings.names
    for name in names:
        if name not in description.managed and is_own_key(name, names):
            variable = settings.direct(ast.Name(name))
            value = variable.default if variable else constant(settings.current(name)[0].value)
            if value and isinstance(value, str) and not IMPORT_PATH.fullmatch(value):
                secret = variable.name if variable else name
                description.secrets.setdefault(secret, Line(None, _RANDOM))
                description.managed[name] = f'os.environ["{secret}"]'


def site(settings: Settings, description: Description) -> None:
    """The site's own address, if it would be localhost or an example domain."""
    for name in filter(SITE_SETTING.fullmatch, settings.names):
        url = re.fullmatch(r"https?://([\w.-]+)(?::\d+)?(/[\w/.-]*)?", str(settings.value(name)))
        if url and not settings.variables(name) and (LOCAL.fullmatch(url[1]) or EXAMPLE.fullmatch(url[1])):
            description.state(f'{name} = f"https://{{ALLOWED_HOSTS[0]}}{url[2] or ""}"\n')
    for variable in _unconditional(settings):
        local = _LOCALHOST.fullmatch(variable.default) if isinstance(variable.default, str) else None
        names = (variable.name, description.unprefixed(variable.name))
        if local and any(map(_SITE.fullmatch, names)) and variable.name not in description.names():
            value = f"{'https://' if local[1] else ''}{_FIRST}{local[4]}"
            description.varying[variable.name] = Line(value, "a guess from its name")


def required(settings: Settings, description: Description) -> None:
    """Other variables without which the settings do not load."""
    variables = list(_unconditional(settings))
    optional = {variable.name for variable in variables if not variable.is_required}
    _provide((variable for variable in variables if variable.name not in optional), settings, description)


def refusals(settings: Settings, description: Description) -> None:
    """Variables without which the settings raise an error: `if not X: raise ImproperlyConfigured`."""
    for refusal in settings.refusals:
        match refusal.value if in_production(refusal.tests) else None:
            case ast.UnaryOp(op=ast.Not(), operand=value) | ast.Compare(left=value, ops=[ast.Is()]):
                variable = settings.direct(value, refusal._replace(tests=()))
                if variable and not variable.default:
                    _provide([variable], settings, description)


def _provide(variables: Iterable[Variable], settings: Settings, description: Description) -> None:
    of_other_databases = database.of_other_databases(settings)
    for variable in variables:
        name = variable.name
        if name in PROVIDED or name in description.names():
            continue
        if (field := _DATABASE.fullmatch(name)) and name not in of_other_databases:
            description.aliases[name] = Line(f"DATABASE_{field[1]}")
        elif _BROKER.fullmatch(name) and "celery" in description.application:
            description.aliases[name] = Line("CELERY_BROKER_URL")
        elif _OWN_KEY.fullmatch(description.unprefixed(name)):
            description.secrets[name] = Line(None, _RANDOM)
        elif is_secret(name) and variable.kind not in ("int", "float", "bool"):
            description.secrets[name] = Line(None)
            supplied = description.application.get("supplied_secrets", Line([])).value
            description.application["supplied_secrets"] = Line([*supplied, name], "never generated")
        elif name.endswith("TRUSTED_ORIGINS") and variable.kind != "json":
            description.varying[name] = Line(f"https://{_FIRST}")
        elif name.endswith("ALLOWED_HOSTS") or SITE_SETTING.fullmatch(name):
            description.varying[name] = Line(_hosts(variable, ""))
        else:
            description.settings[name] = Line(_Unset(), "required")


def _unconditional(settings: Settings) -> Iterator[Variable]:
    """Variables of the statements that always run in production."""
    for statement in settings.statements:
        if not statement.scope and all(_is_debug_off(*test) for test in statement.tests):
            uses = dict(filter(None, map(_strict_use, ast.walk(statement.value))))
            for node in ast.walk(statement.value):
                if variable := settings.read(Part(node, statement)):
                    fails = node in uses and variable.kind in ("get", "getenv") and variable.default is None
                    yield variable._replace(is_required=True, kind=uses[node]) if fails else variable


def _strict_use(node: ast.AST) -> tuple[ast.AST, str] | None:
    """The operand and its type, if None would fail: `int(getenv("A"))`, `getenv("A").split()`."""
    match node:
        case ast.Call(func=ast.Name("int" | "float" as kind), args=[operand]):
            return operand, kind
        case ast.Attribute(value=operand):
            return operand, "str"
    return None


def _is_debug_off(condition: ast.expr, outcome: bool) -> bool:
    return (ast.unparse(condition), outcome) in (("DEBUG", False), ("not DEBUG", True))
