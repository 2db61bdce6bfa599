"""Entries of `bulkhead_files` that install programs of bulkhead/node on a host."""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

from ansible.errors import AnsibleFilterError

import bulkhead.node
from bulkhead.node.probes import imported

SOURCES = Path(bulkhead.node.__file__).parent
PROGRAMS = "/usr/local/lib/bulkhead"
PACKAGE = "bulkhead/node"
SENT_ONLY = "probes"  # operations send these over SSH
ALSO_INSTALLED = ("__init__.py", "busy.py", "logins.py", "node.py")  # the probes that node/metrics imports

# Installing any program replaces the entire package. A service must restart only if a module that it loads
# has changed, so its launcher contains a digest of those modules.
LAUNCHER = """\
#!/usr/bin/python3 -I
# Managed by Ansible. Digest of what it loads: {digest}
import sys

sys.path.insert(0, "{programs}/python")
{select}from bulkhead.node.{module} import main

sys.exit(main(sys.argv[1:]))
"""
SELECT = "from bulkhead.node import instance\n\ninstance.SUFFIX = {!r}\n"


def node_programs(names: Sequence[str] | Mapping[str, Any], suffix: str = "") -> list[dict[str, Any]]:
    """Entries for the package and a launcher for each name; a mapping gives the handlers of each as well.

    With an application's `suffix`, the launchers have it in their names and work for that application.
    """
    handlers = names if isinstance(names, Mapping) else {}
    return [
        *(
            {"path": f"{PROGRAMS}/python/{PACKAGE}/{name}", "directory": True, "mode": "0755"}
            for name in sorted({name.partition("/")[0] for name in modules() if "/" in name})
        ),
        # Ahead of any other package of this name: an application may itself depend on Bulkhead.
        {"path": f"{PROGRAMS}/python/bulkhead/__init__.py", "content": "", "mode": "0644"},
        *(
            {
                "path": f"{PROGRAMS}/python/{PACKAGE}/{name}",
                "source": str(SOURCES / name),
                "mode": "0644",
                "once": True,
            }
            for name in modules()
        ),
        *(
            {
                "path": f"{PROGRAMS}/{Path(name).stem}{suffix}{Path(name).suffix}",
                "content": launcher(name, suffix),
                "mode": "0755",
                "notify": handlers.get(name) or [],
            }
            for name in names
        ),
    ]


def modules() -> list[str]:
    """The files of the package, by their path in it."""
    files = (path.relative_to(SOURCES) for path in SOURCES.rglob("*.py"))
    return sorted(str(file) for file in files if file.parts[0] != SENT_ONLY or file.name in ALSO_INSTALLED)


def launcher(name: str, suffix: str = "") -> str:
    stem = name.removesuffix(".py").replace("-", "_")
    files = [*SOURCES.glob(f"{stem}/commands.py"), *SOURCES.glob(f"*/{stem}.py")]
    if not files:
        raise AnsibleFilterError(f"node_programs: bulkhead/node has no program {name}")
    module = ".".join(files[0].relative_to(SOURCES).with_suffix("").parts)
    digest = hashlib.sha256()
    loaded = dict(imported(files[0].read_text(), SOURCES, set()))
    for file in sorted({files[0], *loaded.values()}):
        digest.update(file.read_bytes())
    select = SELECT.format(str(suffix)) if suffix else ""
    return LAUNCHER.format(select=select, digest=digest.hexdigest()[:16], programs=PROGRAMS, module=module)


class FilterModule:
    def filters(self) -> dict[str, Callable[..., Any]]:
        return {"node_programs": node_programs}
