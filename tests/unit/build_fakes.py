"""A builder on this machine, and packages for it."""

import io
import os
import shutil
import subprocess
import tarfile
from pathlib import Path

from bulkhead.cluster.connections import Result
from bulkhead.config.inventory import Host, Inventory
from bulkhead.errors import CommandError
from tests.sources import package

ROOT = Path(__file__).resolve().parents[2]
PIECE_BYTES = 1000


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
        self.bytes = 0  # to and from the controller
        self.network = lambda output: output  # what arrives of the program's output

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

    def run(self, host, command, **_options):
        output = bytearray()
        self.follow(host, command, output.extend, input=io.BytesIO())
        return Result(output.decode(), "", 0)

    def follow(self, host, command, receive, *, input, **_options):
        self.commands.append(command)
        program = PROGRAM.format(
            root=str(ROOT), applications=str(self.applications), what=command.split()[-1]
        )
        done = subprocess.run(
            ["/usr/bin/python3", "-I", "-c", program],
            input=(request := input.read()),
            env={**os.environ, "HOME": str(self.home)},
            capture_output=True,
        )
        self.output += (done.stdout + done.stderr).decode(errors="replace")
        self.bytes += len(request) + len(done.stdout)
        output = self.network(done.stdout)
        for start in range(0, len(output), PIECE_BYTES):
            receive(output[start : start + PIECE_BYTES])
        if done.returncode:
            raise CommandError(host.name, command, done.returncode, done.stderr.decode())


def unpack(release, tree: Path) -> None:
    tree.mkdir()
    for file in release.manifest.files:
        subprocess.run(["tar", "--extract", "--file", release.store / file], cwd=tree, check=True)


def content(release) -> dict[str, bytes]:
    """The files of a release, by their path in it."""
    command = ["zstd", "-dc", *release.manifest.files]
    tar = subprocess.run(command, cwd=release.store, capture_output=True, check=True).stdout
    with tarfile.open(fileobj=io.BytesIO(tar), ignore_zeros=True) as archive:
        return {entry.name: archive.extractfile(entry).read() for entry in archive if entry.isfile()}
