"""Volumes that two hosts back up in turn.

A second host backs up the uploads while the first is down, and has a mirror only for that long. In a pair of
filers, the primary takes the backups.
"""

from __future__ import annotations

import contextlib
import shutil
import socket

from bulkhead.node.volume_backup import state
from bulkhead.node.volume_backup.restic import Restic, ResticError
from bulkhead.node.volume_backup.settings import MEDIA, Settings, Volume

_PROXY_PORT = 3902  # of each member of the object store
_CONNECT_SECONDS = 10


def is_idle(volume: Volume) -> bool:
    """Whether the backups are the other host's job."""
    if volume.paired:
        return not volume.path.is_mount()
    if not volume.standby_for:
        return False
    try:
        socket.create_connection((volume.standby_for, _PROXY_PORT), _CONNECT_SECONDS).close()
    except OSError:
        return False
    return True


def take_turn(settings: Settings, volume: Volume) -> bool:
    """Returns whether the backups are this standby's job now. If not, it deletes its mirror and its state."""
    if is_idle(volume):
        if not volume.paired:
            shutil.rmtree(volume.path / MEDIA, ignore_errors=True)
        (state.DIRECTORY / f"{volume.id}.json").unlink(missing_ok=True)
        return False
    if not state.read(volume.id).get("stores"):
        stores = {}
        for store in volume.stores:
            with contextlib.suppress(ResticError):  # then a backup is due, which reports the error
                for snapshot in Restic(volume, store, settings.ca_file, state.CACHE).snapshots()[-1:]:
                    stores[store.name] = {
                        "last": snapshot.at,
                        "files": snapshot.files,
                        "bytes": snapshot.size,
                    }
        state.note(volume.id, stores=stores)
    return True
