"""bulkhead.toml: the settings of a project that belong to no environment."""

import os
import tomllib
from typing import Any

from bulkhead.config.file_limits import require_small
from bulkhead.config.places import project
from bulkhead.errors import SettingsError

NAME = "bulkhead.toml"


def read() -> dict[str, Any]:
    file = project() / NAME
    require_small(file)
    try:
        return tomllib.loads(file.read_text(encoding="utf-8-sig")) if file.is_file() else {}
    except RecursionError:
        raise SettingsError(f"{file} is nested too deeply.", hint="Check its brackets.") from None
    except ValueError as error:
        raise SettingsError(f"{file} is not valid TOML: {error}.", hint="Correct it.") from None


def default_environment() -> str | None:
    """The environment of a command without --environment, unless that is the lab by default."""
    name = os.environ.get("BULKHEAD_ENVIRONMENT") or read().get("environment")
    return str(name) if name else None
