"""Replaces settings as soon as the project assigns them, so that those derived from them are right too.

`bulkhead app.inspect` adds this file if the project has no variable for such a setting. Do not edit it.
"""

import contextlib
import inspect
import logging
import os
import pathlib
import sys
from collections.abc import Iterator
from types import FrameType
from typing import Any

ROOT = os.path.dirname(os.path.abspath(__file__))


class Off(str):
    """False, for settings that read DEBUG as text and convert it in a later line."""

    def __bool__(self) -> bool:
        return False


@contextlib.contextmanager
def overriding(**settings: Any) -> Iterator[None]:
    """Applies to the modules and classes of the project that are loaded during the block."""

    def trace(frame: FrameType, _event: str, _argument: object) -> Any:
        code, names = frame.f_code, frame.f_locals
        is_own = code.co_filename.startswith((ROOT, "<string>")) and "site-packages" not in code.co_filename
        if not is_own or code.co_flags & inspect.CO_OPTIMIZED or type(names) is not dict:
            return None
        for name in settings.keys() & names.keys():
            if name == "DEBUG" and isinstance(names[name], str):
                names[name] = Off("0")
            elif isinstance(names[name], pathlib.PurePath):
                names[name] = pathlib.Path(settings[name])
            elif names[name] is not logging.DEBUG:
                names[name] = settings[name]
        return trace

    previous = sys.gettrace()
    sys.settrace(trace)
    try:
        yield
    finally:
        sys.settrace(previous)
