"""The settings of a deploy: the inventory's `deploy_*` variables, and options that override them."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from bulkhead.config.environment import Environment
from bulkhead.config.inventory import Inventory
from bulkhead.config.schema import problems_with
from bulkhead.errors import SettingsError
from bulkhead.operations.commands.deploy.verification.verdict import Bounds

PREFIX = "deploy_"
FIELDS = {name: field for name, field in Environment.model_fields.items() if name.startswith(PREFIX)}
# Options of the command, and the variables that they override.
OPTIONS = {
    "batches": "deploy_batches",
    "max_failed": "deploy_max_failed",
    "bake": "deploy_bake_seconds",
    "on_failure": "deploy_on_failure",
}
COMMAND_LINE = "the command line"
NUMBERS = ("canary", "max_failed", "bake")
# Enough for a few hundred requests to an important pool.
LONGEST_BAKE_SECONDS = 30


@dataclass(frozen=True)
class Settings:
    batches: str
    at_once: str
    max_failed: int
    bake_seconds: int
    on_failure: str
    keep_releases: int
    bounds: Bounds
    bake_ends_early: bool = False  # as soon as there is enough evidence


def settings_of(inventory: Inventory, options: Mapping[str, Any]) -> Settings:
    """`options`: from the command line, with None for an omitted one. Raises SettingsError if invalid."""
    options = {name: _number(value) if name in NUMBERS else value for name, value in options.items()}
    canary = options.get("canary")
    if canary is not None and (not isinstance(canary, int) or canary < 1):
        raise SettingsError(f"--canary must be a number of hosts, 1 or more, not {canary!r}.")
    values = {name: inventory.variables.get(name, field.default) for name, field in FIELDS.items()}
    _require(values, f"the inventory ({inventory.sources})")
    overrides = {
        variable: options[name] for name, variable in OPTIONS.items() if options.get(name) is not None
    }
    _require({**values, **overrides}, COMMAND_LINE)
    values |= overrides
    if canary is not None:
        values["deploy_batches"] = f"{canary},{values['deploy_batches']}"
    bake_seconds = values["deploy_bake_seconds"]
    return Settings(
        batches=values["deploy_batches"],
        at_once=values["deploy_at_once"],
        max_failed=values["deploy_max_failed"],
        bake_seconds=LONGEST_BAKE_SECONDS if bake_seconds is None else bake_seconds,
        bake_ends_early=bake_seconds is None,
        on_failure=values["deploy_on_failure"],
        keep_releases=values["deploy_keep_releases"],
        bounds=Bounds(
            error_share=values["deploy_error_share"],
            latency_factor=values["deploy_latency_factor"],
            least_requests=values["deploy_least_requests"],
        ),
    )


def _number(value: Any) -> Any:
    """Options arrive from the command line as strings."""
    return int(value) if isinstance(value, str) and value.isdecimal() else value


def _require(values: Mapping[str, Any], source: str) -> None:
    by_name = {variable: f"--{name.replace('_', '-')}" for name, variable in OPTIONS.items()}
    problems = [
        problem
        for problem in problems_with(Environment, dict(values), "")
        if problem.where.startswith(PREFIX)
    ]
    if problems:
        names = by_name if source == COMMAND_LINE else {}
        lines = "".join(
            f"\n  {names.get(problem.where, problem.where)}: {problem.what}." for problem in problems
        )
        raise SettingsError(f"Invalid deploy settings from {source}:{lines}", hint=problems[0].hint)
