"""What a preview reads from production, with this host's live release and the application's own logins."""

from __future__ import annotations

import json
import shutil
import subprocess
import syslog
from collections.abc import Sequence
from typing import IO, Any

from bulkhead.node.app_check import loader
from bulkhead.node.databases.dumps import DUMP_OPTIONS
from bulkhead.node.errors import Refusal
from bulkhead.node.preview import disk
from bulkhead.node.preview.slots import Slot, settings
from bulkhead.node.probes.database_copy import COLLATION, EXTENSIONS
from bulkhead.node.release import host
from bulkhead.node.release.application import for_command

LOG = "bulkhead-previews"
# If memory runs out, the kernel kills these, and neither production nor the program that reports it.
DISPENSABLE = ("/usr/bin/choom", "-n", "1000", "--", "/usr/bin/nice")
LAYOUT = f"""SELECT json_build_object(
    'collation', ({COLLATION}), 'search_path', current_schemas(false),
    'extensions', (SELECT coalesce(json_agg(ARRAY[extname, nspname]), '[]') FROM ({EXTENSIONS}) AS e))"""  # noqa: S608 - it joins constant queries, and no input


def run_privately(activity: str, command: Sequence[object], **options: Any) -> str:
    """Returns the output. Errors may quote production's rows, so only the journal gets them."""
    options = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE, **options}
    result = subprocess.run([*DISPENSABLE, *map(str, command)], check=False, **options)
    if result.returncode:
        syslog.openlog(LOG)
        syslog.syslog(syslog.LOG_WARNING, f"{activity}: {result.stderr.decode(errors='replace')[-4000:]}")
        raise Refusal(f"{activity} failed; an admin can see why on this host: sudo journalctl -t {LOG} -e")
    return str((result.stdout or b"").decode(errors="replace"))


def live_release() -> str | None:
    return host.load().current


def _as_production() -> dict[str, Any]:
    return for_command(host.load(), None)


def _python(module: str, *arguments: object) -> list[str]:
    return ["python", "-c", loader.program(module, settings()["web"]["entry"], *arguments)]


def require_separate_cookies() -> None:
    """A browser would send production's session cookie to the branch's code."""
    if not live_release():
        return  # its first deploy checks them
    domain = settings()["domain"]
    output = run_privately("loading production's settings", _python("cookies", domain), **_as_production())
    if names := json.loads(output):
        raise Refusal(
            f"production's {names[0]} covers *.{domain}, so previews would get its users' cookies; "
            "set previews.domain to a name in another domain"
        )


def copy_release(slot: Slot) -> str:
    """Replaces a release of the same ID, because the caller could have sent any code under it."""
    node = host.load()
    if not (release := node.current):
        raise Refusal("production has no release to scrub a copy with; deploy one, or add --empty")
    tree = slot.releases / release
    record = (
        (tree if (tree / "received.json").exists() else node.releases / release)
        .joinpath("received.json")
        .read_text()
    )
    shutil.rmtree(tree, ignore_errors=True)
    tree.mkdir()
    sources = [
        path for part in ("app", "venv", "python") if (path := node.releases / release / part).exists()
    ]
    disk.require("cp", "--archive", *sources, tree)
    (tree / "received.json").write_text(record)
    return release


def _database_client() -> dict[str, Any]:
    """Uses the standbys, if there are any."""
    options = _as_production()
    given = options["env"]
    port = "DATABASE_STANDBY_PORT" if settings()["database"]["has_standbys"] else "DATABASE_PORT"
    login = {f"PG{part}": given[f"DATABASE_{part}"] for part in ("HOST", "USER", "PASSWORD", "SSLMODE")}
    login |= {"PGSSLROOTCERT": given["DATABASE_SSLROOTCERT"], "PGDATABASE": given["DATABASE_NAME"]}
    return options | {"env": {**login, "PGPORT": given[port], "PGAPPNAME": "bulkhead preview"}}


def dump(file: IO[bytes]) -> dict[str, Any]:
    """Returns the database's layout."""
    programs, options = settings()["database"]["programs"], _database_client()
    psql = [f"{programs}/psql", "--no-psqlrc", "-qtA", f"--command={LAYOUT}"]
    layout = json.loads(run_privately("connecting to production's database", psql, **options))
    pg_dump = [f"{programs}/pg_dump", *DUMP_OPTIONS.split()]
    run_privately("dumping production's database", pg_dump, stdout=file, **options)
    return dict(layout)


def copy_uploads(slot: Slot) -> None:
    """Production's user reads them, and the slot's user writes them."""
    tar = ["tar", "--extract", f"--directory={slot.own / 'media'}"]
    identity: dict[str, Any] = {"user": slot.user, "group": slot.user, "extra_groups": [], "cwd": "/"}
    with subprocess.Popen(tar, stdin=subprocess.PIPE, stderr=subprocess.DEVNULL, **identity) as unpacking:
        reading = _python("uploads_archive")
        run_privately("copying production's uploads", reading, stdout=unpacking.stdin, **_as_production())
    if unpacking.returncode:
        raise Refusal("production's uploads could not be unpacked")
