"""Files with secrets."""

import os
import tempfile
from pathlib import Path


def replace_private(path: Path, text: str) -> None:
    """Replaces the file atomically. Only its owner may read it."""
    # Temporary files have mode 0600.
    with tempfile.NamedTemporaryFile(
        "w", dir=path.parent, prefix=f".{path.name}.", delete=False, encoding="utf-8", newline=""
    ) as file:
        temporary = Path(file.name)
        try:
            file.write(text)
            file.flush()
            os.fsync(file.fileno())
            temporary.replace(path)
        except BaseException:
            temporary.unlink(missing_ok=True)
            raise
