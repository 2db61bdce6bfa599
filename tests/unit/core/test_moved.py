"""Released names can still be imported, and take the same arguments.

`released_names/` has a list for each release, from scripts/released-names. To move or rename one of them, add
a row to bulkhead/moved.py.
"""

import functools
import importlib
import inspect
import os
import re
import subprocess
import sys
import warnings
from importlib.abc import Loader
from importlib.machinery import ModuleSpec
from pathlib import Path

import pytest

from bulkhead import moved

# These run when they are imported, so nobody could use their names.
SCRIPTS = ("probes.owned", "probes.pinned", "probes.runtime_api")
# Internals of two probes of 86baed9, which 2ec356bf no longer had.
WITHDRAWN = {"bulkhead.probes.etcd.post", "bulkhead.probes.node.PARTS"}
# Constants that listed every tier. Releases promise only functions and classes.
WITHDRAWN |= {"bulkhead.status.facts.PARTS", "bulkhead.operations.tiers.catalog.NOTICES"}
# Programs on hosts import these, and the controller does not have them.
HOST_LIBRARIES = ("gunicorn", "psycopg2", "uvicorn", "uvicorn_worker")


def test_released_names_still_work():
    """In a process of its own, so that the stand-ins for HOST_LIBRARIES reach no other test."""
    result = subprocess.run([sys.executable, __file__], capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stderr


class Permissive(type):
    """Gunicorn's workers check for the hooks of their base classes when they are imported."""

    def __getattr__(cls, name):
        if name.startswith("__"):
            raise AttributeError(name)


class HostLibraries(Loader):
    """Imports HOST_LIBRARIES as modules in which every name is a class."""

    def find_spec(self, name, *_):
        return ModuleSpec(name, self, is_package=True) if name.split(".")[0] in HOST_LIBRARIES else None

    def exec_module(self, module):
        module.__version__ = "99"
        module.__getattr__ = lambda name: Permissive(name, (Exception,), {})


def lost_names():
    for (module, name), (home, new) in moved.ALIASES.items():
        if getattr(importlib.import_module(module), name) is not getattr(importlib.import_module(home), new):
            yield f"{module} defines {name}, so its row in moved.NAMES has no effect"
    for file in sorted(Path(__file__).with_name("released_names").iterdir()):
        for module, *entries in map(str.split, file.read_text().splitlines()):
            if module.endswith(SCRIPTS):
                continue
            parent, _, child = module.rpartition(".")
            if parent and not hasattr(__import__(parent, fromlist=[child]), child):
                yield f"`from {parent} import {child}` fails"
            imported = importlib.import_module(module)
            for entry in entries:
                name, is_callable, arguments = entry.removesuffix(")").partition("(")
                if f"{module}.{name}" in WITHDRAWN:
                    continue
                try:
                    value = functools.reduce(getattr, name.split("."), imported)
                except AttributeError:
                    yield f"{module}.{name} is missing"
                    continue
                if is_callable and not accepts(value, arguments.split(",") if arguments else []):
                    yield f"{module}.{entry} is now {inspect.signature(value)}"


def accepts(function, arguments):
    """Whether every call that was valid with the released arguments is still valid."""
    signature = inspect.signature(function)
    new_names = getattr(function.__init__ if inspect.isclass(function) else function, "new_names", {})
    arguments = [re.sub(r"\w+", lambda name: new_names.get(name[0], name[0]), text) for text in arguments]
    parameters = [parameter for parameter in signature.parameters.values() if parameter.name != "self"]
    positional = [argument.rstrip("=") for argument in arguments if not argument.startswith("*")]
    current = [p.name for p in parameters if p.kind is p.POSITIONAL_OR_KEYWORD]
    try:
        for given in (arguments, [argument for argument in arguments if not argument.endswith("=")]):
            signature.replace(parameters=parameters).bind(**{name.strip("*="): None for name in given})
    except TypeError:
        return False
    return current[: len(positional)] == positional


@pytest.mark.parametrize(
    ("parameters", "expected"),
    [
        ("host, port=1, *, wait=0, new=0", True),
        ("host, port, *, wait=0", False),
        ("host, port=1, *, wait=0, new", False),
        ("host, new=0, port=1, *, wait=0", False),
        ("host, port=1", False),
    ],
)
def test_incompatible_signatures_are_detected(parameters, expected):
    function = eval(f"lambda {parameters}: None")  # noqa: S307  # the text is a constant of this test
    assert accepts(function, ["host", "port=", "*wait="]) is expected


def test_renamed_object_of_a_current_module_warns():
    from bulkhead.cluster import patroni

    with pytest.warns(DeprecationWarning, match=r"patroni\.Cluster is now .*\.PostgresCluster"):
        assert patroni.Cluster is patroni.PostgresCluster
    assert not hasattr(patroni, "Unknown")


@pytest.mark.filterwarnings("ignore::DeprecationWarning")
def test_released_keyword_and_attribute_still_work():
    from bulkhead.config.problem import Problem
    from bulkhead.errors import UnreachableError

    error = UnreachableError("db1", "no route", mend="Start it.")
    assert (error.hint, error.mend) == ("Start it.", "Start it.")
    error.mend = "Wait."
    assert str(error) == "db1: no route\n  Wait."
    assert Problem("here", "wrong", "1", mend="Fix it.") == Problem("here", "wrong", "1", hint="Fix it.")


def test_old_module_still_runs_as_a_program():
    assert b"--rotate" in subprocess.check_output([sys.executable, "-m", "bulkhead.secrets", "--help"])


def test_no_file_names_an_old_module():
    """mypy finds old names in the source, and pytest's filter those that a test runs. This finds the rest."""
    pattern = r"bulkhead(\.\w+)+( import \w+)?|from bulkhead import \w+"
    others = [
        ":!bulkhead/moved.py",
        ":!tests/unit/core/released_names",
        ":!CHANGELOG.md",
        ":!*/test_moved.py",
    ]
    command = ["git", "grep", "--only-matching", "-IE", pattern, "--", ".", *others]
    lines = subprocess.check_output(command, cwd=Path(moved.__file__).parents[1], text=True).splitlines()
    names = {line: re.sub(" import ", ".", line.partition(":")[2].removeprefix("from ")) for line in lines}
    assert len(names) > 1000
    assert [line for line, name in names.items() if moved.moved(name)] == []


def test_old_module_name_is_the_same_module_and_warns():
    from bulkhead.cluster import lock

    sys.modules.pop("bulkhead.lock", None)
    with pytest.warns(DeprecationWarning, match=r"bulkhead\.lock is now bulkhead\.cluster\.lock"):
        assert importlib.import_module("bulkhead.lock") is lock


if __name__ == "__main__":
    sys.meta_path.append(HostLibraries())
    os.environ.update(RUNTIME_DIRECTORY="/nonexistent", RELEASE_ID="none")  # as in a service
    warnings.simplefilter("ignore", DeprecationWarning)
    sys.exit("\n".join(lost_names()) or 0)
