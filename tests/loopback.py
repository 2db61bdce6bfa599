"""Real servers as processes on loopback. They are unpacked, not installed, so no system service starts."""

import contextlib
import hashlib
import io
import os
import re
import signal
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request
import zipfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import yaml

from bulkhead.config.places import FILES

START_SECONDS = 180


def run(*command: object, **options: Any) -> str:
    process = subprocess.run(list(map(str, command)), capture_output=True, text=True, **options)
    assert process.returncode == 0, process.stdout + process.stderr
    return process.stdout


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


def virtualenv(directory: Path, *requirements: str, base: Path | str = sys.executable) -> Path:
    """Returns its Python. `requirements`: files of the repository."""
    uv, python = Path(sys.executable).with_name("uv"), directory / "bin/python"
    run(uv, "venv", "--python", base, directory)
    for file in requirements:
        run(uv, "pip", "install", "--no-deps", "--python", python, "-r", FILES / file)
    return python


@contextlib.contextmanager
def server(port: int, *command: object, **options: Any) -> Iterator[subprocess.Popen]:
    with subprocess.Popen(list(map(str, command)), start_new_session=True, **options) as process:
        try:
            deadline = time.monotonic() + START_SECONDS
            while True:
                with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port)):
                    break
                assert process.poll() is None
                assert time.monotonic() < deadline
                time.sleep(0.05)  # a refused connection returns at once, so the loop would spin
            yield process
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)


@contextlib.contextmanager
def debian(*packages: str) -> Iterator[tuple[Path, dict[str, str]]]:
    """A directory with these packages and the dependencies that this machine lacks, and its environment."""
    with tempfile.TemporaryDirectory() as name:
        root = Path(name)
        plan = run("apt-get", "install", "--simulate", "--no-install-recommends", *packages)
        run("apt-get", "download", *{*packages, *re.findall(r"(?m)^Inst (\S+)", plan)}, cwd=root)
        for package in root.glob("*.deb"):
            run("dpkg-deb", "--extract", package, root)
        root.chmod(0o755)
        libraries = ":".join(map(str, root.glob("usr/lib/*-linux-gnu")))
        yield root, {"PATH": os.defpath, "LD_LIBRARY_PATH": libraries, "LANG": "C.UTF-8"}


@contextlib.contextmanager
def garage(directory: Path, key: dict[str, str]) -> Iterator[str]:
    """The endpoint of the role's build of Garage, with the bucket `uploads`."""
    role = yaml.safe_load((FILES / "roles/garage/defaults/main.yml").read_text())
    with urllib.request.urlopen(role["garage_package_url"], timeout=60) as response:
        package = response.read()
    assert hashlib.sha256(package).hexdigest() == role["garage_package_sha256"]
    zipfile.ZipFile(io.BytesIO(package)).extractall(directory)
    run("tar", "--extract", "--file", *directory.glob("pkg-*.tar.zst"), "bin/garage", cwd=directory)
    port, rpc = free_port(), f"127.0.0.1:{free_port()}"
    (directory / "garage.toml").write_text(
        f'replication_factor = 1\nmetadata_dir = "{directory}/meta"\ndata_dir = "{directory}/data"\n'
        f'rpc_bind_addr = "{rpc}"\nrpc_public_addr = "{rpc}"\nrpc_secret = "{os.urandom(32).hex()}"\n'
        f'[s3_api]\napi_bind_addr = "127.0.0.1:{port}"\ns3_region = "garage"\n'
    )
    program = (directory / "bin/garage", "--config", directory / "garage.toml")
    with server(port, *program, "server", env={"RUST_LOG": "error"}):
        run(*program, "layout", "assign", "-z", "a", "-c", "1G", run(*program, "node", "id", "-q")[:16])
        run(*program, "layout", "apply", "--version", "1")
        run(*program, "key", "import", "--yes", key["id"], key["secret"])
        run(*program, "bucket", "create", "uploads")
        run(*program, "bucket", "allow", "--read", "--write", "--key", key["id"], "uploads")
        yield f"http://127.0.0.1:{port}"


@contextlib.contextmanager
def postgres(*packages: str) -> Iterator[tuple[Path, dict[str, Any]]]:
    """The directory of the packages, and the options with which to run PostgreSQL's clients as `postgres`."""
    package = re.findall(r"postgresql-\d+", run("apt-cache", "depends", "postgresql"))[0]
    with debian(package, package.replace("-", "-client-"), *packages) as (root, environment):
        programs, home, port = next(root.glob("usr/lib/postgresql/*/bin")), root / "home", free_port()
        home.mkdir()
        home.chmod(0o1777)
        environment |= {"PATH": f"{programs}:{os.defpath}", "PGPORT": str(port)}
        environment |= {"PGHOST": "127.0.0.1", "PGUSER": "postgres"}
        options = {"env": environment, "cwd": home, "user": None if os.getuid() else "nobody"}
        run("initdb", "--no-sync", "--auth=trust", "--username=postgres", "data", **options)
        with server(port, "postgres", "-D", "data", "-F", "-k", home, "--jit=off", **options) as process:
            try:
                run(
                    "sh",
                    "-c",
                    "for _ in $(seq 300); do pg_isready && exit; sleep .1; done; exit 1",
                    **options,
                )
                yield root, options
            finally:
                process.send_signal(signal.SIGINT)  # SIGKILL would leak its shared memory
                process.wait()


@contextlib.contextmanager
def pooled_postgres() -> Iterator[int]:
    """The port of a PgBouncer in transaction mode, with a single connection to the database `postgres`."""
    with postgres("pgbouncer") as (root, options):
        direct, pooled = options["env"]["PGPORT"], free_port()
        (options["cwd"] / "pgbouncer.ini").write_text(
            f"[databases]\npostgres = host=127.0.0.1 port={direct} user=postgres\n[pgbouncer]\n"
            f"listen_addr = 127.0.0.1\nlisten_port = {pooled}\nunix_socket_dir =\nauth_type = any\n"
            "pool_mode = transaction\ndefault_pool_size = 1\nserver_login_retry = 1\n"
        )
        with server(pooled, root / "usr/sbin/pgbouncer", "--quiet", "pgbouncer.ini", **options):
            yield pooled
