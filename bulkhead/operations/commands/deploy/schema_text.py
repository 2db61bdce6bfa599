"""The part of a plan that is about the database's schema, for the screen."""

from collections.abc import Sequence

from bulkhead.node.schema.plan import LIVE, PAUSE, READY, UNKNOWN, SchemaPlan
from bulkhead.operations.commands.deploy.plan import ROLLBACK, DeployPlan
from bulkhead.operations.releases.migrations import MAX_LISTED, by_app, counted
from bulkhead.operations.tiers.load_balancers.site_hold import HOLD_SECONDS

SAFE_SECONDS = HOLD_SECONDS / 2  # of estimated work. The rest of the hold is for the switch, and for error


def lines(plan: DeployPlan) -> list[str]:
    schema, shown = plan.schema, []
    if plan.migrate:
        shown.append(f"  migrate on {plan.migrate_on}, before any host switches: {' '.join(plan.migrate)}")
        shown += _migrations(schema)
    if schema.reversals:
        shown += ["  change the schema back:", *indented(schema.reversals)]
    if plan.operation == ROLLBACK and plan.ran and not schema.reversals:
        fit = (
            "the release fits the schema" if schema.way == READY else "it is unknown whether the release fits"
        )
        shown += [f"  {fit}; these later migrations stay applied:", *indented(counted(plan.ran))]
    if (plan.changes_schema and plan.running) or consents(schema):
        shown += way(schema)
    if plan.has_own_database and (plan.changes_schema or (plan.migrate and schema.way == UNKNOWN)):
        shown.append("  no restore point: the database is outside the cluster")
    return shown


def _migrations(schema: SchemaPlan) -> list[str]:
    if schema.way == UNKNOWN:
        return [
            f"    not analysed: {'; '.join(schema.reasons)}. The running release must tolerate its changes"
        ]
    if len(schema.migrations) > MAX_LISTED:
        return [f"    new: {by_app([name.partition('.')[0] for name in schema.migrations])}"]
    return [f"    new: {name}" for name in schema.migrations] or ["    no new migrations"]


def way(schema: SchemaPlan) -> list[str]:
    """Returns how the schema changes beside the running release, and what that costs."""
    shown = []
    if schema.way == LIVE:
        shown.append("  no pause: both releases work with the new schema")
    if schema.way == PAUSE:
        shown.append("  PAUSE: background work stops, and requests wait while the schema changes, because:")
        shown += indented(schema.reasons)
    if schema.kept:
        shown += ["  keep for a rollback, until the next deploy:", *indented(schema.kept)]
    if schema.seconds > SAFE_SECONDS:
        shown.append(
            f"  DOWNTIME: this may take {schema.seconds:.0f} s, and requests wait {HOLD_SECONDS} s at most:"
        )
        shown += indented(schema.slow)
    if schema.losses:
        shown += ["  DATA LOSS:", *(f"    {line}" for line in schema.losses)]
    return shown


def indented(items: Sequence[str]) -> list[str]:
    rest = len(items) - MAX_LISTED
    return [f"    {line}" for line in (*items[:MAX_LISTED], *([f"and {rest} more"] if rest > 0 else []))]


def consents(schema: SchemaPlan) -> list[str]:
    """Returns the options without which this change is refused."""
    needs = {"--accept-downtime": schema.seconds > SAFE_SECONDS, "--accept-data-loss": bool(schema.losses)}
    return [option for option, is_needed in needs.items() if is_needed]
