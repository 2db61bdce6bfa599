#!/usr/bin/env python3
"""Generates the tables of fields in docs/fields.md from the models in bulkhead/config.

scripts/application_reference.py            writes the tables
scripts/application_reference.py --check    only checks whether they are current
"""

import sys
from pathlib import Path
from typing import Any

from markdown.extensions.toc import slugify

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from bulkhead.config.description.application import Application
from bulkhead.config.environment import Environment, HostVariables, LoadBalancer
from bulkhead.config.places import FILES

DOCUMENT = FILES / "docs/fields.md"
BEGIN = "<!-- fields: written by scripts/application_reference.py -->\n"
END = "<!-- end of fields -->\n"

# Titles of the models, in the order of the page.
TITLES = {
    "Application": "`application`",
    "Health": "`application.health`",
    "Checks": "`application.checks`",
    "Frontend": "A front end",
    "HttpPool": "A pool of kind `http`",
    "Route": "A route",
    "Header": "A route's `header`",
    "TcpPool": "A pool of kind `tcp`",
    "Ssh": "A pool's `ssh`",
    "Queue": "A queue",
    "Schedule": "A schedule",
    "Process": "A process",
    "Timer": "A timer",
    "Static": "`application.static`",
    "Media": "`application.media`",
    "Volume": "A volume",
    "Environment": "Variables of the environment (group_vars/all)",
    "VirtualAddress": "A virtual IP",
    "Cloud": "`cloud`",
    "ExtraPort": "An entry of `cloud.extra_ports`",
    "HostGroup": "A group of hosts of `cloud`",
    "Previews": "`previews`",
    "ProductionData": "`previews.production_data`",
    "SiteLogin": "`site_login`",
    "ReleaseBucket": "`release_s3`",
    "BackupBucket": "`backup_s3`",
    "UploadsBucket": "`uploads_s3`",
    "HostVariables": "Variables of a host (hosts.yml)",
    "LoadBalancer": "Variables of a load balancer",
    "NodeNetwork": "A network of a load balancer",
}


def tables() -> str:
    parts: dict[str, dict[str, Any]] = {}
    for model in (Application, Environment, HostVariables, LoadBalancer):
        schema = model.model_json_schema()
        parts |= schema.pop("$defs", {})
        parts[model.__name__] = schema
    # A model without a title would be missing on the page.
    assert parts.keys() == TITLES.keys(), parts.keys() ^ TITLES.keys()
    return "\n".join(f"## {title}\n\n{_table(parts[name])}" for name, title in TITLES.items())


def _table(schema: dict[str, Any]) -> str:
    required = schema.get("required", [])
    lines = ["| field | value | description |", "| --- | --- | --- |"]
    # Required fields first.
    for name, field in sorted(schema["properties"].items(), key=lambda item: item[0] not in required):
        need = ", **required**" if name in required else _default(field)
        lines.append(f"| `{name}` | {_kind(field)}{need} | {field.get('description', '')} |")
    return "\n".join(lines) + "\n"


def _default(field: dict[str, Any]) -> str:
    """The field's default, if it is one value and the description does not explain it."""
    default = field.get("default")
    if default in (None, []) or "Default:" in field.get("description", ""):
        return ""
    return f", default `{str(default).lower() if isinstance(default, bool) else default}`"


def _kind(field: dict[str, Any]) -> str:
    if "$ref" in field:
        name = field["$ref"].rsplit("/", 1)[-1]
        title = TITLES[name]
        return f"[{title[0].lower()}{title[1:]}](#{slugify(title, '-')})"
    if "anyOf" in field:
        return _kind(next(choice for choice in field["anyOf"] if choice.get("type") != "null"))
    if "oneOf" in field:
        return " or ".join(_kind(choice) for choice in field["oneOf"])
    if "const" in field or "enum" in field:
        return " or ".join(f"`{value}`" for value in field.get("enum", [field.get("const")]))
    match field.get("type"):
        case "array":
            return f"list of {_kind(field['items'])}"
        case "object":
            return f"map of {_kind(field['additionalProperties'])}"
        case "integer":
            low, high = field.get("minimum"), field.get("maximum")
            return f"{low} to {high}" if high else f"integer from {low}" if low > 1 else "integer"
        case "number":
            return "number"
        case "boolean":
            return "boolean"
        case _:
            return "string"


def main() -> int:
    text = DOCUMENT.read_text(encoding="utf-8")
    before, rest = text.split(BEGIN)
    _, after = rest.split(END)
    current = f"{before}{BEGIN}\n{tables()}\n{END}{after}"
    if "--check" in sys.argv[1:]:
        if text != current:
            print("docs/fields.md is not current. Run `make docs`.", file=sys.stderr)
        return int(text != current)
    DOCUMENT.write_text(current, encoding="utf-8")
    return 0


if __name__ == "__main__":
    sys.exit(main())
