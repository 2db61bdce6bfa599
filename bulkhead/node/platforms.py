"""Identifies the platform that a release's archive runs on."""

from __future__ import annotations

import platform
import sysconfig


def this_platform() -> dict[str, str]:
    """The interpreter's binary interface and the system, as written in a release's manifest."""
    system = platform.freedesktop_os_release()
    return {
        "python_abi": str(sysconfig.get_config_var("SOABI")),
        "system": f"{system['ID']}-{system['VERSION_ID']}-{platform.machine()}",
    }
