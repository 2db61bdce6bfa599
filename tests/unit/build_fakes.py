"""A builder on this machine, and packages for it."""

import io
import os
import shlex
import shutil
import subprocess
import tarfile
from pathlib import Path

from bulkhead.cluster.connections import Result
from bulkhead.config.inventory import Host, Inventory
from bulkhead.errors import CommandError
from bulkhead.operations.releases.build.unit import SOURCES
from tests.sources import package

ROOT = Path(__file__).resolve().parents[2]


def sdist(folder, name, version="1.0", requires=(), check="pass"):
    """An archive of the package's source, with no wheel."""
    folder.mkdir(parents=True, exist_ok=True)
    source = package(folder / "source", name, version, requires, check)
    archive = folder / f"{name}-{version}.tar.gz"
    with tarfile.open(archive, "w:gz") as tar:
        tar.add(source, f"{name}-{version}")
    shutil.rmtree(source)
    return archive


PROGRAM = """
import sys
from pathlib import Path
sys.path.insert(0, {root!r})
from bulkhead.node.build_release import commands, conda, release
conda.REQUIREMENTS = Path({root!r}, "roles/builder/files/conda-requirements.txt")
release.APPLICATIONS = Path({applications!r})
sys.exit(commands.main([{what!r}]))
"""


class Builder:
    """Connections to a builder that is this machine: it runs the real build program."""

    def __init__(self, home: Path, place: Path) -> None:
        self.home, self.applications = home, place / "srv"
        (self.applications / "shop/releases").mkdir(parents=True)
        self.place = place
        self.output = ""  # all that the program has printed
        self.commands: list[str] = []

    def inventory(self, application, **variables):
        variables = {
            "builder_directory": str(self.home),
            "release_store": str(self.place / "store"),
            **variables,
        }
        host = Host("builder1", "", "", variables)
        return Inventory(
            "test", "hosts.yml", (), application, {"builder1": host}, {"builders": ("builder1",)}, variables
        )

    def run(self, host, command, *, input=None, check=True, **_options):
        self.commands.append(command)
        sources = str(self.place / "sources")
        command, input = command.replace(SOURCES, sources), input and input.replace(SOURCES, sources)
        if "build-release" not in command:
            subprocess.run(in_unit(command), check=True)
            return Result("", "", 0)
        program = PROGRAM.format(
            root=str(ROOT), applications=str(self.applications), what=command.split()[-1]
        )
        done = subprocess.run(
            ["/usr/bin/python3", "-I", "-c", program],
            input=input,
            env={**os.environ, "HOME": str(self.home)},
            capture_output=True,
            text=True,
        )
        self.output += done.stdout + done.stderr
        if check and done.returncode:
            raise CommandError(host.name, command, done.returncode, done.stderr)
        return Result(done.stdout, done.stderr, done.returncode)

    def put(self, _host, source, target, **_options):
        Path(target.replace(SOURCES, str(self.place / "sources"))).write_bytes(source)

    def follow(self, _host, command, receive, **_options):
        command = command.removeprefix("sudo -n -- ")
        receive(subprocess.run(in_unit(command), capture_output=True, check=True).stdout)


def in_unit(command):
    """The arguments that run a command without its systemd unit."""
    arguments = shlex.split(command)
    return arguments[arguments.index("--") + 1 :] if "systemd-run" in command else ["sh", "-c", command]


def content(release) -> dict[str, bytes]:
    """The files of a release's archive, by their path in it."""
    tar = subprocess.run(["zstd", "-dc", str(release.archive)], capture_output=True, check=True).stdout
    with tarfile.open(fileobj=io.BytesIO(tar)) as archive:
        files = {
            entry.name.partition("/")[2]: archive.extractfile(entry) for entry in archive if entry.isfile()
        }
        return {name: file.read() for name, file in files.items() if file}
