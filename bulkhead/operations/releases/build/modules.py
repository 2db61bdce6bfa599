"""Bulkhead's own modules, which the builder installs in the virtual environment of every release."""

import posixpath
from collections.abc import Iterable

from bulkhead.config.places import FILES
from bulkhead.errors import SettingsError

STARTUP_FILE = "bulkhead.pth"  # Python runs its imports when it starts
_STORAGE = "bulkhead_storage.py"


def files() -> dict[str, str]:
    """Returns their texts by file name."""
    names = ("bulkhead_startup.py", "bulkhead_celery.py", "bulkhead_links.py", _STORAGE)
    texts = {name: (FILES / "templates" / name).read_text() for name in names}
    return {**texts, STARTUP_FILE: "import bulkhead_startup\n"}


def refuse_copies(paths: Iterable[str], place: str) -> None:
    """A copy would hide Bulkhead's module, and miss its fixes. `place`: where the paths are, for messages."""
    for path in paths:
        if posixpath.basename(path) == _STORAGE:
            raise SettingsError(
                f"{path} in {place} is a copy of Bulkhead's storage class, which every release already has.",
                hint="Delete the file. If you have edited it, move your changes to a subclass of "
                "bulkhead_storage.Storage in another module, and name that in STORAGES (docs/files.md).",
            )
