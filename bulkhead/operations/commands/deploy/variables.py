"""`bulkhead settings`: the variables that the inventory gives the application. It contacts no host."""

import json
import re
from collections.abc import Mapping
from typing import Any

from bulkhead.config import inventory
from bulkhead.config.description.derived_settings import FIXED
from bulkhead.config.inventory import Select
from bulkhead.config.sources.ansible_values import is_secret
from bulkhead.operations.commands.deploy.environment import ENVIRONMENT
from bulkhead.operations.skeleton.operation import print_line
from bulkhead.operations.tiers.application.facts import application_hosts

PUBLIC, SECRET = "release_environment", "release_secret_environment"


def show(*, as_json: bool, select: Select | None = None) -> None:
    cluster = inventory.load(select)
    host = application_hosts(cluster, cluster.checked_application())[0][0].name
    settings = rows(cluster.application, cluster.evaluated([host], (PUBLIC, SECRET, ENVIRONMENT))[host])
    if as_json:
        print(json.dumps({"host": host, "settings": settings}, indent=2))
        return
    print(f"Variables for {host} of {cluster.environment_name}, as the inventory describes them")
    width = max(len(row["name"]) for row in settings)
    for origin in dict.fromkeys(row["origin"] for row in settings):
        print(f"\nFrom {origin}")
        for row in (row for row in settings if row["origin"] == origin):
            print_line(f"  {row['name']:{width}}  {'(hidden)' if row['value'] is None else row['value']}")


def rows(application: Mapping[str, Any], variables: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Each variable with its origin, the application's own first. A secret's value is None."""
    origins = {
        "the vault": application.get("secrets") or (),
        ENVIRONMENT: variables[ENVIRONMENT],
        "application.environment": application.get("environment") or (),
        "application.aliases": application.get("aliases") or (),
    }
    settings = []
    for name in sorted({*variables[PUBLIC], *variables[SECRET]}):
        origin = next(
            (origin for origin, names in origins.items() if name in names and name not in FIXED), "Bulkhead"
        )
        value = str(variables[PUBLIC].get(name))
        is_hidden = name in variables[SECRET] or is_secret(name) or re.search(r"://\S*@", value)
        settings.append({"name": name, "origin": origin, "value": None if is_hidden else value})
    return sorted(settings, key=lambda row: [*origins, "Bulkhead"].index(row["origin"]))
