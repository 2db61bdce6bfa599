"""Names the operations of a Django migration that break the running release, or lock a table for long.

It reads the file, because the plan is shown before any host has the release. Linters such as Squawk and
django-migration-linter need the SQL, and so the release and a database.
"""

from __future__ import annotations

import ast
import re
import warnings
from collections.abc import Iterator

BREAKS, LOCKS = "BREAKS the running release", "LOCKS the table"
RISKS = {
    "RemoveField": f"{BREAKS} if it uses the dropped column {{}}",
    "DeleteModel": f"{BREAKS} if it uses the dropped table {{}}",
    "RenameField": f"{BREAKS}: renames the column {{}}",
    "RenameModel": f"{BREAKS}: renames the table {{}}",
    "AlterModelTable": f"{BREAKS}: renames the table {{}}",
    "AddIndex": f"{LOCKS} while it indexes {{}}; AddIndexConcurrently does not",
    "AddConstraint": f"{LOCKS} while it validates {{}}",
    "AlterUniqueTogether": f"{LOCKS} while it indexes {{}}",
    "AlterField": f"{LOCKS} if it changes the type, null or index of {{}}",
}
SQL_RISKS = {
    r"\bDROP\s+(TABLE|COLUMN)\b|\bALTER\s+TABLE\b[^;]*\bRENAME\b": f"{BREAKS} if it uses what RunSQL removes",
    r"\bCREATE\s+(UNIQUE\s+)?INDEX\s++(?!CONCURRENTLY)|\bSET\s+NOT\s+NULL"
    r"|\bCOLUMN\s+\S+\s+(SET\s+DATA\s+)?TYPE\b": (f"{LOCKS} while RunSQL indexes, validates or rewrites it"),
}


def risks(source: bytes) -> list[str]:
    try:
        with warnings.catch_warnings(action="ignore"):
            calls = list(_operations(ast.parse(source)))
    except (SyntaxError, ValueError, RecursionError):
        return ["not checked: this Python cannot parse it"]
    # A table of the same migration is empty, and the running release does not know it.
    created = {_model(call) for call in calls if _kind(call) == "CreateModel"}
    return [risk for call in calls if _model(call) not in created for risk in _risks(call)]


def _operations(node: ast.AST) -> Iterator[ast.Call]:
    if isinstance(node, ast.Call):
        yield node
    for child in ast.iter_child_nodes(node):
        if not (isinstance(child, ast.keyword) and child.arg in ("state_operations", "fields")):
            yield from _operations(child)


def _kind(call: ast.Call) -> str:
    return str(getattr(call.func, "attr", None) or getattr(call.func, "id", ""))


def _argument(call: ast.Call, position: int, *names: str) -> ast.expr | None:
    keywords = {keyword.arg: keyword.value for keyword in call.keywords}
    return next(iter([*call.args[position:], *(keywords[name] for name in names if name in keywords)]), None)


def _text(node: ast.expr | None) -> str:
    return (
        " ".join(str(part.value) for part in ast.walk(node) if isinstance(part, ast.Constant)) if node else ""
    )


def _model(call: ast.Call) -> str:
    return _text(_argument(call, 0, "model_name", "name", "old_name")).lower()


def _risks(call: ast.Call) -> Iterator[str]:
    kind = _kind(call)
    subject = _model(call) + (
        f".{_text(_argument(call, 1, 'name', 'old_name'))}" if kind.endswith("Field") else ""
    )
    if kind in RISKS:
        yield RISKS[kind].format(subject)
    elif kind == "RunSQL":
        sql = _text(_argument(call, 0, "sql"))
        yield from (risk for pattern, risk in SQL_RISKS.items() if re.search(pattern, sql, re.IGNORECASE))
    elif kind == "AddField" and isinstance(field := _argument(call, 2, "field"), ast.Call):
        options = {keyword.arg: _text(keyword.value) for keyword in field.keywords}
        if re.search("ManyToMany|Manager|Relation", _kind(field)):
            return  # it has no column
        if _kind(field) == "GeneratedField":
            yield f"{LOCKS} while it computes {subject}"
        elif options.get("null") != "True" and "db_default" not in options:
            yield f"{BREAKS}: its inserts lack the new column {subject}; add db_default"
        is_indexed = _kind(field) in ("ForeignKey", "OneToOneField", "SlugField")
        if "True" in (options.get("unique"), options.get("db_index", str(is_indexed))):
            yield f"{LOCKS} while it indexes {subject}"
