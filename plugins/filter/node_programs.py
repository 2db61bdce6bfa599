"""Entries of `bulkhead_files` that install programs of bulkhead/node on a host (ADR 54)."""

import re
import shlex
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

from ansible.errors import AnsibleFilterError

from bulkhead.cluster import archive
from bulkhead.node.launch import module_of
from bulkhead.node.versions import INSTALLED, LAUNCHERS, digest_of

IMPORTS = re.compile(r"^\s*from (bulkhead\.node[\w.]*) import (\([^)]*\)|.*)", re.MULTILINE)

# A service must restart only if a module that it loads has changed, so its launcher contains a digest of
# those modules. It resolves the link once, so that its later imports come from the same version.
LAUNCHER = """\
#!/usr/bin/python3 -I
# Managed by Ansible. Digest of what it loads: {digest}
import os
import sys

sys.path.insert(0, os.path.realpath("{installed}"))
{select}from {module} import main

sys.exit(main(sys.argv[1:]))
"""
SELECT = "from bulkhead.node import instance\n\ninstance.SUFFIX = {!r}\n"


def node_programs(names: Sequence[str] | Mapping[str, Any], suffix: str = "") -> list[dict[str, Any]]:
    """Entries for the archive and a launcher for each name; a mapping gives the handlers of each as well.

    With an application's `suffix`, the launchers have it in their names and work for that application.
    """
    handlers = names if isinstance(names, Mapping) else {}
    return [
        {"path": str(INSTALLED), "programs": True},
        *(
            {
                "path": f"{LAUNCHERS}/{Path(name).stem}{suffix}{Path(name).suffix}",
                "content": launcher(name, suffix),
                "mode": "0755",
                "notify": handlers.get(name) or [],
            }
            for name in names
        ),
    ]


def node_probe(name: str) -> str:
    """A shell command that runs a probe, after a task with `node_programs`. It works in a dry run too."""
    places = shlex.join([archive.directory(), archive.volatile_directory()])
    find = f'for place in {places}; do [ -d "$place" ] && break; done'
    return f'{find}; echo {{}} | {archive.PYTHON} -I "$place" {name}'


def launcher(name: str, suffix: str = "") -> str:
    module = module_of(name)
    if module is None:
        raise AnsibleFilterError(f"node_programs: bulkhead/node has no program {name}")
    select = SELECT.format(str(suffix)) if suffix else ""
    return LAUNCHER.format(
        select=select, digest=digest_of(loaded(module)), installed=INSTALLED, module=module
    )


def loaded(module: str) -> dict[str, str]:
    """The text of a module and of all that it imports, directly or not, by file."""
    files, texts, waiting = archive.files(), dict[str, str](), [module]
    while waiting:
        stem = waiting.pop().replace(".", "/")
        for file in {f"{stem}.py", f"{stem}/__init__.py"} & files.keys() - texts.keys():
            texts[file] = files[file]
            for parent, names in IMPORTS.findall(files[file]):
                waiting += [parent, *(f"{parent}.{name}" for name in re.findall(r"\w+", names))]
    return texts


class FilterModule:
    def filters(self) -> dict[str, Callable[..., Any]]:
        return {"node_programs": node_programs, "node_probe": node_probe}
