"""Patches Ansible so that it compiles each template once."""

import functools
from collections.abc import Hashable
from typing import Any

from ansible._internal._templating import _jinja_bits
from ansible._internal._templating._jinja_bits import AnsibleEnvironment
from jinja2.environment import TemplateExpression


class _Compiled:
    """Replaces the source of a template that is already compiled."""

    def __init__(self, code: Any) -> None:
        self.code = code


@functools.cache  # patches only once
def templates_once() -> None:
    """Ansible compiles a template each time that it renders it: a variable of group_vars for each host and
    task. Here the controller's process keeps the result, and the processes of tasks inherit it."""
    template, expression = AnsibleEnvironment.compile, AnsibleEnvironment.compile_expression
    cache: dict[Hashable, Any] = {}

    def key(environment: Any, source: str) -> tuple[Hashable, ...]:
        options = _jinja_bits._TemplateCompileContext.current(optional=True)
        fields = _jinja_bits._TEMPLATE_OVERRIDE_FIELD_NAMES
        return (
            str(source),
            options and options.escape_backslashes,
            *(getattr(environment, name) for name in fields),
        )

    def compile_(self: Any, source: Any, *args: Any, **options: Any) -> Any:
        if isinstance(source, _Compiled):
            return source.code
        if not isinstance(source, str) or any(args) or any(options.values()):
            self.latest_code = template(self, source, *args, **options)
            return self.latest_code
        name = key(self, source)
        if name not in cache:
            cache[name] = template(self, source)
        return cache[name]

    def compile_expression(self: Any, source: str, undefined_to_none: bool = True) -> Any:
        name = ("expression", *key(self, source))
        if name in cache:
            return TemplateExpression(self.from_string(_Compiled(cache[name])), undefined_to_none)
        compiled = expression(self, source, undefined_to_none)
        cache[name] = self.latest_code
        return compiled

    AnsibleEnvironment.compile = compile_
    AnsibleEnvironment.compile_expression = compile_expression
