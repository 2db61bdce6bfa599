"""The search path with which the application finds the tables of a dump.

pg_dump keeps the names of schemas, but not the role that `$user` stood for, and not always the path.
"""

from collections import Counter
from collections.abc import Mapping, Sequence

from bulkhead.config.problem import listed
from bulkhead.errors import RefusedError, SettingsError
from bulkhead.operations.commands.restore import statements
from bulkhead.operations.commands.restore.plain_dump import Part

MIGRATIONS = "django_migrations"
Tables = Mapping[str, Sequence[str]]  # by schema; a schema may have none


def choose(tables: Tables, definitions: Sequence[Part], requested: Sequence[str] = ()) -> list[str]:
    """Raises RefusedError if the dump does not show which schema the application used."""
    homes = [schema for schema, names in tables.items() if MIGRATIONS in names]
    if requested:
        _require_usable(requested, tables, homes)
        return list(dict.fromkeys([*requested, "public"]))
    login = _login(definitions)
    declared = _declared(definitions, login)
    path = [login if schema == "$user" else schema for schema in declared or ("$user", "public")]
    path = [schema for schema in path if schema in tables]
    candidates = homes or [schema for schema, names in tables.items() if names]
    is_reached = any(schema in path for schema in candidates)
    # The path may have been a setting of the role or of Django, and the tables in public obsolete.
    if len(candidates) > 1 and not (is_reached and (declared or not homes)):
        raise RefusedError(
            f"The dump has {MIGRATIONS if homes else 'tables'} in the schemas {listed(candidates)}, and does "
            "not show which one the application uses.",
            hint="Run `SHOW search_path` as the old application's role, and name those schemas. Example: "
            f"--search-path {candidates[0]}",
        )
    counts = Counter(name for names in tables.values() for name in names)
    # At the end of the path, a schema whose names are unique cannot be mistaken for another.
    others = [schema for schema, names in tables.items() if names and all(counts[n] == 1 for n in names)]
    first = [] if is_reached else candidates
    return list(dict.fromkeys([*first, *path, "public", *([] if declared else others)]))


def _require_usable(requested: Sequence[str], tables: Tables, homes: Sequence[str]) -> None:
    if unknown := [schema for schema in requested if schema not in tables]:
        raise SettingsError(
            f"--search-path names {listed(map(repr, unknown))}, which the dump does not have.",
            hint=f"Its schemas: {listed(tables)}.",
        )
    if homes and not {*requested, "public"}.intersection(homes):
        raise SettingsError(
            f"With --search-path {','.join(requested)}, the application would not find {MIGRATIONS}.",
            hint=f"That table is in {listed(homes)}.",
        )


def _login(definitions: Sequence[Part]) -> str:
    """The old application's role: the owner of its tables. Empty if that is unclear."""
    owners = {
        created.name: part.owner
        for part in definitions
        if (created := statements.created(part.text)) and created.kind == "table"
    }
    of_django = {owner for name, owner in owners.items() if name.endswith(f".{MIGRATIONS}")}
    candidates = of_django or set(owners.values())
    return candidates.pop() if len(candidates) == 1 else ""


def _declared(definitions: Sequence[Part], login: str) -> list[str]:
    settings = filter(None, (statements.setting(part.text) for part in definitions))
    paths = {setting.role: setting.values for setting in settings if setting.name == "search_path"}
    return paths.get(login) or paths.get("", [])
