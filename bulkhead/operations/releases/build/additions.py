"""Adds the packages that every release needs, if the application's lock file lacks them."""

import re
from pathlib import Path

from packaging.utils import canonicalize_name
from packaging.version import Version

from bulkhead.config.places import FILES

# The versions that the lab and the tests run.
PINNED = FILES / "examples/hello/requirements.txt"
FOR_UPLOADS = FILES / "templates/uploads-requirements.txt"
FOR_CACHE = FILES / "templates/cache-requirements.txt"
OLDEST_GUNICORN = Version("27")  # roles/gunicorn extends its worker class
DRIVERS = {"asyncpg", "psycopg", "psycopg-binary", "psycopg2", "psycopg2-binary", "psycopg2cffi"}
OF_DRIVER = ("psycopg", "psycopg-binary", "typing-extensions")
NAME = re.compile(r"([A-Za-z0-9][\w.-]*)(?:\[[^\]]*\])?(?:==(?P<version>[^\s;]+)| ?@ ?)")


def completed(lock: str, *, has_bucket: bool = False, has_cache: bool = False) -> tuple[str, list[str]]:
    """Returns the lock with Gunicorn, a PostgreSQL driver and the clients of a bucket and a cache; and a
    note about each addition."""
    lines = lock.splitlines()
    versions: dict[str, str | None] = {}
    for line in lines:
        if match := NAME.match(line):
            versions[canonicalize_name(match[1])] = match["version"]
    pinned = _pinned(PINNED)
    notes = []
    if "gunicorn" not in versions:
        lines.append(pinned["gunicorn"])
        notes.append(f"Added {_short(pinned['gunicorn'])}, which the requirements do not include.")
    elif (old := versions["gunicorn"]) and Version(old) < OLDEST_GUNICORN:
        lines = [line for line in lines if not re.match(r"(?i)gunicorn\b", line)] + [pinned["gunicorn"]]
        notes.append(
            f"Replaced gunicorn {old} with {_short(pinned['gunicorn'])}: Bulkhead needs "
            f"{OLDEST_GUNICORN} or newer."
        )
    if not DRIVERS & versions.keys():
        lines += [pinned[name] for name in OF_DRIVER if name in pinned and name not in versions]
        notes.append(
            f"Added {_short(pinned['psycopg'])}, because the requirements have no PostgreSQL driver."
        )
    if has_bucket and not {"django-storages", "boto3"} <= versions.keys():
        added = [line for name, line in _pinned(FOR_UPLOADS).items() if name not in versions]
        lines += added
        notes.append(f"Added {', '.join(map(_short, added))}, to store uploads in the bucket.")
    if has_cache and not {"redis", "valkey"} & versions.keys():
        lines.append(_pinned(FOR_CACHE)["redis"])
        notes.append(f"Added {_short(lines[-1])}, to use the cache.")
    return "".join(f"{line}\n" for line in lines), notes


def _pinned(file: Path) -> dict[str, str]:
    text = file.read_text().replace("\\\n", "")
    lines = [" ".join(line.split()) for line in text.splitlines() if line[:1].isalnum()]
    return {line.partition("==")[0]: line for line in lines}


def _short(line: str) -> str:
    return line.partition(" ")[0].replace("==", " ")
