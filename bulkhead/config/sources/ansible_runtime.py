"""Runs Ansible's Python API in this process.

Ansible reads its configuration once, when it is imported. So a module that imports it is itself imported
inside `running()`. Nothing may import `ansible.cli`, which exits unless the locale is UTF-8 and the standard
streams block.
"""

import contextlib
import functools
import io
import os
import tempfile
import threading
from collections.abc import Iterator, Mapping
from typing import Any

from bulkhead.config.places import ansible_environment, project
from bulkhead.errors import SettingsError

_LOCK = threading.RLock()


@contextlib.contextmanager
def running(*, quiet: bool = True) -> Iterator[None]:
    """Gives Ansible the environment and working directory of its own programs. Other threads see them too.

    `quiet` hides Ansible's warnings, which quote lines of the inventory."""
    with (
        _LOCK,
        tempfile.TemporaryDirectory(prefix="bulkhead-") as scratch,
        _environment({**ansible_environment(), "ANSIBLE_LOCAL_TEMP": scratch}),
        contextlib.chdir(project()),
    ):
        constants, display = _imported()
        with (
            # Filters cache their results there, which must not outlive an edit of the inventory.
            replaced(constants, "DEFAULT_LOCAL_TMP", scratch),
            replaced(display, "display", (lambda *_, **__: None) if quiet else display.display),
        ):
            yield


@contextlib.contextmanager
def replaced(owner: Any, name: str, value: Any) -> Iterator[None]:
    """Sets one of Ansible's global values temporarily."""
    original = getattr(owner, name)
    setattr(owner, name, value)
    try:
        yield
    finally:
        setattr(owner, name, original)


def setting(name: str) -> Any:
    """The current value of one of Ansible's settings. `ansible.constants` has that of the import."""
    from ansible import constants

    return constants.config.get_config_value(name)


@contextlib.contextmanager
def _environment(variables: Mapping[str, str]) -> Iterator[None]:
    original = {name: os.environ.get(name) for name in variables if os.environ.get(name) != variables[name]}
    os.environ.update({name: variables[name] for name in original})
    try:
        yield
    finally:
        for name, value in original.items():
            if value is None:
                os.environ.pop(name, None)
            else:
                os.environ[name] = value


@functools.cache
def _imported() -> tuple[Any, Any]:
    """Ansible's constants and its Display."""
    from ansible.errors import AnsibleError

    try:
        from ansible import constants
    except AnsibleError as error:
        raise SettingsError(
            f"Ansible's configuration is not valid: {error}",
            hint="Correct the variable ANSIBLE_..., or the file that ANSIBLE_CONFIG names.",
        ) from None
    import ansible.utils.color  # noqa: F401 - detects the terminal, so before the streams are replaced

    # Display reconfigures the streams that it finds when it is created.
    decoy = io.TextIOWrapper(io.BytesIO())
    with contextlib.redirect_stdout(decoy), contextlib.redirect_stderr(decoy):
        from ansible.utils.display import Display

        display = Display()
    from ansible.plugins.loader import init_plugin_loader
    from ansible.utils.collection_loader import AnsibleCollectionConfig

    from bulkhead.config.sources.compiled_templates import templates_once
    from bulkhead.config.sources.secret_masking import limit_masking

    if not AnsibleCollectionConfig.collection_finder:
        init_plugin_loader()
    templates_once()
    limit_masking()
    return constants, display
