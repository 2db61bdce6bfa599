"""Decides what `db.load` loads, leaves out or refuses, by loading the dump's schema into a scratch server."""

import re
import shlex
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field

from bulkhead.errors import RefusedError
from bulkhead.operations.commands.restore import statements
from bulkhead.operations.commands.restore.fill_hosts import Database, TargetEnvironment
from bulkhead.operations.commands.restore.plain_dump import Part

# Providers add these to their databases, and they have no data of the application. Wrappers of foreign data
# are useless without their servers.
_DISPENSABLE = re.compile(
    r"pg_stat_(statements|kcache|monitor)|google_(vacuum_mgmt|columnar_engine|db_advisor|insights)"
    r"|aiven_extras|rds_tools|neon(_utils)?|azure|pgaadauth|pg_graphql|\w+_fdw"
)
# Only a superuser could create them, or they connect to other systems.
_UNSUPPORTED = (
    *("event trigger", "publication", "subscription"),
    *("server", "user mapping", "foreign table", "foreign data wrapper"),
)
_REPORTED_ELSEWHERE = re.compile(
    rf"(?:CREATE|ALTER|COMMENT ON) (?:{'|'.join(_UNSUPPORTED).upper()}|DATABASE) ".encode()
    + rb"|COMMENT ON EXTENSION |SET default_tablespace = '';"
)
_TABLESPACE = re.compile(rb"SET default_tablespace = (.*);")
_HEROKU = re.compile(rb"""[A-Z ]+ (?:"?\w+"? ON )?"?_heroku"?[. ;]|SELECT '"?_heroku"?\.""")
_MISSING = re.compile(
    r'(relation|type|function|schema|role|collation) "?(.+?)"?(?:\(.*\)| for .*)? does not exist'
)
_WITHOUT_DATA = ("view", "materialized view", "function")
_SHOWN = 10


@dataclass
class Trial:
    omitted: set[bytes] = field(default_factory=set)  # statements, in their form without rows
    left_out: dict[str, None] = field(default_factory=dict)  # for the plan
    tables: Mapping[str, Sequence[str]] = field(default_factory=dict)  # by schema


def needed_extensions(extensions: Mapping[str, str], old: Database) -> dict[str, str]:
    return {
        name: schema
        for name, schema in extensions.items()
        if name != "plpgsql" and (name in old.privileged or not _DISPENSABLE.fullmatch(name))
    }


def run(
    definitions: Sequence[Part], target: TargetEnvironment, extensions: Mapping[str, str], collation: str
) -> Trial:
    """`extensions`: those that the superuser creates. Raises RefusedError for whatever else cannot load."""
    trial, kept, absent = Trial(), [], {"_heroku"}
    for statement in (part.text for part in definitions):
        reason = _omission(statement, extensions)
        if reason is None:
            kept.append(statement)
            continue
        trial.omitted.add(statement)
        trial.left_out[reason] = None
        if reason and (created := statements.created(statement)):
            absent.add(created.name)
    report = target.try_schema(kept, extensions, collation)
    failures = [(kept[index], message) for index, message in report["failures"]]
    problems = _problems(failures, trial, absent, target)
    for table, roles in () if problems else report["hidden"].items():  # a refused policy is missing too
        problem = f"table {table}: row security is forced, and no policy lets the application read"
        problems[problem] = (
            _on_primary(target, f'GRANT "{roles[0]}" TO "{target.database}"')
            if roles
            else "Add a policy in the old database, or use NO FORCE ROW LEVEL SECURITY there."
        )
    if problems:
        more = [f"and {len(problems) - _SHOWN} more"] if len(problems) > _SHOWN else []
        raise RefusedError(
            "\n  ".join(["The dump cannot be loaded. Nothing was changed.", *list(problems)[:_SHOWN], *more]),
            hint="\n  ".join(dict.fromkeys(problems.values())),
        )
    trial.left_out.pop("", None)
    trial.tables = report["tables"]
    return trial


def _omission(statement: bytes, extensions: Mapping[str, str]) -> str | None:
    """None for a statement that is loaded. Otherwise what the plan reports, which may be nothing."""
    if created := statements.created(statement):
        if created.kind in _UNSUPPORTED or created == ("schema", "_heroku"):
            return str(created)
        if created.kind == "extension" and created.name not in extensions:
            return str(created) if _DISPENSABLE.fullmatch(created.name) else None
        if created.kind == "schema" and created.name in ("public", *extensions.values()):
            return ""
    if setting := statements.setting(statement):
        role = f" of the role {setting.role}" if setting.role else ""
        return "" if setting.name == "search_path" else f"setting {setting.name}{role}"
    if _REPORTED_ELSEWHERE.match(statement) or _HEROKU.match(statement):
        return ""
    if tablespace := _TABLESPACE.match(statement):
        return f"tablespace {tablespace[1].decode(errors='replace')} (its contents are loaded)"
    return "security labels" if statement.startswith(b"SECURITY LABEL ") else None


def _problems(
    failures: Sequence[tuple[bytes, str]], trial: Trial, absent: set[str], target: TargetEnvironment
) -> dict[str, str]:
    """Each with its hint. Leaves out what only depends on `absent` objects, and has no data or rules."""
    problems: dict[str, str] = {}
    refused: set[str] = set()
    for statement, message in failures:
        created = statements.created(statement)
        kind, missing = match.groups() if (match := _MISSING.match(message)) else ("", "")
        missing = statements.unquoted(missing)
        is_absent = _is_among(missing, absent)
        is_detail = kind == "relation" and (not created or created.kind in ("index", "trigger"))
        if is_absent and created and created.kind in _WITHOUT_DATA:
            trial.omitted.add(statement)
            trial.left_out[f"{created}, which needs {missing}"] = None
            absent.add(created.name)
        elif (is_absent and is_detail) or statement.startswith(b"COMMENT "):
            trial.omitted.add(statement)
        else:
            if missing not in refused:  # or else it only follows from an earlier problem
                subject = created or statement.decode(errors="replace").partition("\n")[0][:60].strip()
                problems[f"{subject}: {message}"] = _hint(kind, missing, is_absent, target)
            refused.add(created.name if created else missing or message)
    return problems


def _is_among(name: str, absent: Collection[str]) -> bool:
    """An extension's objects have names that start with its own."""
    bare = name.rpartition(".")[2]
    return name in absent or any(bare.startswith(other) for other in absent if _DISPENSABLE.fullmatch(other))


def _hint(kind: str, name: str, is_absent: bool, target: TargetEnvironment) -> str:
    if is_absent:
        return f"db.load leaves out {name}. Remove what needs it from the old database, and dump again."
    if kind == "role":
        return _on_primary(target, f'CREATE ROLE "{name}"')
    if kind == "collation":
        return (
            f"The cluster has no locale {name.removeprefix('pg_catalog.')}. In the old database or in a "
            'plain dump, remove that COLLATE, or use one of ICU, such as "en-US-x-icu".'
        )
    if kind in ("relation", "type", "function") and "." not in name:  # pg_dump itself names every schema
        return (
            f"A function uses {name} without its schema, and a dump loads with an empty search_path. In the "
            "old database, run `ALTER FUNCTION NAME SET search_path FROM CURRENT`, and dump again."
        )
    if kind in ("relation", "type", "function", "schema"):
        return "Dump the whole database, without --table or --schema."
    return "Change or remove this in the old database or in a plain dump."


def _on_primary(target: TargetEnvironment, statement: str) -> str:
    return f"For the policy, run on {target.primary.name}: sudo -u postgres psql -c {shlex.quote(statement)}"
