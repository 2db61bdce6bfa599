"""Programs from conda-forge, for versions that Debian does not have (adr/0035)."""

from __future__ import annotations

import hashlib
import shutil
import sys
from collections.abc import Callable, Mapping
from pathlib import Path

from bulkhead.node.build_release import tools
from bulkhead.node.build_release.steps import run, timed

REQUIREMENTS = Path("/usr/local/lib/bulkhead/conda-requirements.txt")  # role builder
CHANNEL = "https://conda.anaconda.org/conda-forge"
# py-rattler checks each package against the SHA-256 in the channel's index, and runs no install script.
INSTALL = """\
import asyncio, os, sys
from rattler import Gateway, VirtualPackage, install, solve

async def main(wanted, target, cache):
    channels, gateway = [os.environ["CONDA_CHANNEL"]], Gateway(cache_dir=cache)
    records = await solve(channels, [wanted], gateway=gateway, virtual_packages=VirtualPackage.detect())
    await install(records, target, cache_dir=cache, execute_link_scripts=False, show_progress=False)

asyncio.run(main(*sys.argv[1:]))
os._exit(0)
"""


def program(
    home: Path,
    package: str,
    version: str,
    environment: Mapping[str, str],
    build: str = "*",
    prepare: Callable[[Path], None] = lambda _prefix: None,
) -> Path:
    """The directory with the package. A builder installs the newest matching version once, and keeps it."""
    prefix = home / "conda" / f"{package}-{version}"
    prefix.parent.mkdir(exist_ok=True)
    if (prefix / "complete").exists():
        return prefix
    with timed(f"{package} {version} from conda-forge"), tools.alone(home / "conda.lock"):
        if (prefix / "complete").exists():  # another build has installed it meanwhile
            return prefix
        cache, installer = prefix.with_name("cache"), _installer(home, environment)
        for leftover in (prefix, cache):
            shutil.rmtree(leftover, ignore_errors=True)
        run(
            package,
            [
                sys.executable,
                str(installer / "install.py"),
                f"{package} {version}.* {build}",
                str(prefix),
                str(cache),
            ],
            {"CONDA_CHANNEL": CHANNEL, **environment},
            home,
            _hint,
            f"install {package} {version} from conda-forge",
        )
        shutil.rmtree(cache)
        prepare(prefix)
        (prefix / "complete").touch()
    return prefix


def _installer(home: Path, environment: Mapping[str, str]) -> Path:
    target = home / "conda" / f"installer-{hashlib.sha256(REQUIREMENTS.read_bytes()).hexdigest()[:12]}"
    if not (target / "complete").exists():
        options = ["--quiet", "--upgrade", "--require-hashes", "--only-binary=:all:", f"--target={target}"]
        command = [*tools.pip(home), "install", *options, f"--requirement={REQUIREMENTS}"]
        run("conda-forge", command, environment, home, name="pip install py-rattler")
        (target / "complete").touch()
    (target / "install.py").write_text(INSTALL)
    return target


def _hint(output: str) -> str:
    if "No candidates were found" in output:
        return "\n  conda-forge does not have this version. Correct it in the application's description."
    return "\n  The builder must reach conda-forge, or the mirror CONDA_CHANNEL of `builder_secrets`."
