"""Keeps the released names of arguments and attributes working. moved.py lists them."""

import functools
import warnings
from collections.abc import Callable
from typing import Any, TypeVar, cast

Target = TypeVar("Target", bound=Callable[..., Any])


def renamed(**new_names: str) -> Callable[[Target], Target]:
    """`renamed(old="new")` accepts the keyword `old`. On a class, it also adds the attribute `old`."""

    def decorate(target: Target) -> Target:
        def current(old: str) -> str:
            owner = f"{target.__module__}.{target.__qualname__}"
            warnings.warn(f"{owner}.{old} is now {new_names[old]}", DeprecationWarning, stacklevel=3)
            return new_names[old]

        if isinstance(target, type):
            for old in new_names:
                setattr(target, old, _Alias(functools.partial(current, old)))
            if "__init__" in vars(target) and not getattr(target, "_is_protocol", False):
                cast("Any", target).__init__ = decorate(vars(target)["__init__"])
            return target
        if isinstance(target, classmethod):
            return cast("Target", classmethod(decorate(target.__func__)))

        @functools.wraps(target)
        def call(*arguments: Any, **keywords: Any) -> Any:
            for old in new_names.keys() & keywords:
                keywords[current(old)] = keywords.pop(old)
            return target(*arguments, **keywords)

        vars(call)["new_names"] = new_names
        return cast("Target", call)

    return decorate


class _Alias:
    """An old name of a method or attribute."""

    def __init__(self, current_name: Callable[[], str]) -> None:
        self._current_name = current_name

    def __get__(self, instance: object, owner: type) -> Any:
        return getattr(owner if instance is None else instance, self._current_name())

    def __set__(self, instance: object, value: object) -> None:
        setattr(instance, self._current_name(), value)
