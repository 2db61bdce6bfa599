"""Finds the environment variables that settings read, directly or through the common libraries."""

import ast
import re
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

UNKNOWN = object()  # a value that only the running project knows

_NAME = re.compile(r"[A-Z][A-Z0-9_]*")
# os.getenv, env.bool, decouple.config, get_list_from_env.
_READER = re.compile(r"(?:.*[._])?(?:env|environ|getenv)(?:\.\w+)?|(?:decouple\.)?config")
# These return None or their own default if the variable is unset.
_LENIENT = re.compile(r".*(?:getenv|\.(?:get|optional|pop|setdefault))|dj_database_url\.config")
_TYPES = {"bool", "int", "float", "str", "list", "tuple", "dict"}
# Readers with a default variable name.
_DEFAULT_NAMES = {
    **dict.fromkeys(("env.db", "env.db_url", "env.dj_db_url", "dj_database_url.config"), "DATABASE_URL"),
    **dict.fromkeys(("env.cache", "env.cache_url", "CacheURLValue"), "CACHE_URL"),
    **dict.fromkeys(("env.email", "env.email_url", "EmailURLValue"), "EMAIL_URL"),
    "DatabaseURLValue": "DATABASE_URL",
}


class Variable(NamedTuple):
    name: str
    default: Any  # None without one
    is_required: bool  # the settings do not load without it
    kind: str  # the value's type, from the reader's name: `bool` for `env.bool`


def constant(node: ast.AST | None) -> Any:
    try:
        return ast.literal_eval(node) if isinstance(node, ast.expr) else None
    except ValueError, TypeError, SyntaxError, MemoryError, RecursionError:
        return UNKNOWN


class Reader:
    """Learns the functions and objects with which a project reads variables."""

    def __init__(self) -> None:
        self.helpers: dict[str, bool] = {}  # its own functions, and whether they require the variable
        self.objects: set[str] = set()  # `config` of `config = Config(os.environ)`
        self.prefixes: dict[str, str] = {}  # of these objects' variables
        self.defaults: dict[str, Any] = {}  # those of `environ.Env(DEBUG=(bool, False))`

    def learn_function(self, node: ast.FunctionDef) -> None:
        text = ast.unparse(node)
        if re.search(r"environ|getenv|config\(", text):
            self.helpers[node.name] = not node.args.defaults and "raise" in text

    def learn_object(self, name: str, value: ast.expr) -> None:
        if not isinstance(value, ast.Call):
            return
        if ast.unparse(value.func).endswith(("Env", "AutoConfig")) or any(map(_is_environ, value.args)):
            self.objects.add(name)
            for keyword in value.keywords:
                match keyword.value:
                    case ast.Constant(str(prefix)) if keyword.arg == "prefix":
                        self.prefixes[name] = prefix
                    case ast.Tuple(elts=[_, default]) if keyword.arg:
                        self.defaults[keyword.arg] = constant(default)

    def variable(self, node: ast.AST, setting: str) -> Variable | None:
        """The variable that an expression reads. `setting`: what it is assigned to."""
        match node:
            case ast.Subscript(value=owner, slice=ast.Constant(str(name))) if _is_environ(owner):
                return Variable(name, None, True, "str")
            case ast.Compare(
                left=ast.Constant(str(name)), ops=[ast.In() | ast.NotIn()], comparators=[owner]
            ) if _is_environ(owner):
                return Variable(name, None, False, "bool")
            case ast.Call(func=function, args=arguments, keywords=keywords):
                named = {keyword.arg: keyword.value for keyword in keywords if keyword.arg}
                kind = ast.unparse(function)
                if setting and kind.endswith("Value"):
                    return _configured(kind.rpartition(".")[2], setting, arguments, named)
                return self._called(kind, arguments, named)
        return None

    def _called(
        self, function: str, arguments: list[ast.expr], named: Mapping[str, ast.expr]
    ) -> Variable | None:
        kind = function.rpartition(".")[2]
        is_own = kind in self.helpers or function.partition(".")[0] in self.objects
        if not is_own and function not in _DEFAULT_NAMES and not _READER.fullmatch(function):
            return None
        names = [named[key] for key in ("env", "var", "name", "key") if key in named] or arguments[:1]
        name = constant(names[0]) if names else None
        name = name if isinstance(name, str) else _DEFAULT_NAMES.get(function)
        if name is None or not _NAME.fullmatch(name):
            return None
        defaults = [named["default"]] if "default" in named else [*filter(_is_default, arguments[1:])][:1]
        schema, name = (
            self.defaults.get(name, UNKNOWN),
            self.prefixes.get(function.partition(".")[0], "") + name,
        )
        if not defaults and schema is not UNKNOWN:
            return Variable(name, schema, False, kind)
        is_required = self.helpers.get(kind, not _LENIENT.fullmatch(function))
        return Variable(name, constant(defaults[0]) if defaults else None, is_required and not defaults, kind)


def _is_default(argument: ast.expr) -> bool:
    """`env("X", bool)` and `env("X", [int])` pass a type, and a set of choices is not a default either."""
    names = {node.id for node in ast.walk(argument) if isinstance(node, ast.Name)}
    is_type = names and names <= _TYPES and not isinstance(argument, ast.Call)
    return not is_type and not isinstance(argument, ast.Set)


def required_fields(node: ast.ClassDef) -> Iterator[ast.expr]:
    """For a class of pydantic-settings: calls of `env` that read the fields without a default."""
    if not any(ast.unparse(base).endswith("BaseSettings") for base in node.bases):
        return
    prefix = re.search(r"env_prefix'?\s*[=:]\s*'(\w*)'", ast.unparse(node))
    for field in node.body:
        if isinstance(field, ast.AnnAssign) and isinstance(field.target, ast.Name):
            value = ast.unparse(field.value) if field.value else "Field()"
            if re.fullmatch(r"(\w+\.)?Field\((\.\.\.,? ?)?((?!default)\w+=(?!.*default).*)?\)", value):
                alias = re.search(r"(?:alias|env)='(\w+)'", value)
                name = alias[1] if alias else (prefix[1] if prefix else "") + field.target.id
                annotation = ast.unparse(field.annotation).lower()
                kind = "json" if annotation.startswith(("list", "dict", "set", "tuple")) else annotation
                reader = ast.Attribute(ast.Name("env"), kind if kind in {"json", *_TYPES} else "str")
                yield ast.Call(reader, [ast.Constant(name.upper())], [])


def _is_environ(node: ast.expr) -> bool:
    return ast.unparse(node) in ("os.environ", "environ")


def _configured(
    kind: str, setting: str, arguments: list[ast.expr], named: Mapping[str, ast.expr]
) -> Variable | None:
    """django-configurations: `SECRET_KEY = values.SecretValue()` reads DJANGO_SECRET_KEY."""
    name = constant(named.get("environ_name")) or _DEFAULT_NAMES.get(kind) or setting
    prefix = "" if kind in _DEFAULT_NAMES else "DJANGO"
    if "environ_prefix" in named:
        prefix = constant(named["environ_prefix"]) or ""
    if not isinstance(name, str) or not isinstance(prefix, str):
        return None
    default = constant(named.get("default", next(iter(arguments), None)))
    return Variable(f"{prefix}_{name}".strip("_"), default, kind == "SecretValue", kind)
