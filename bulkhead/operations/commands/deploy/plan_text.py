"""The plan of a deploy or rollback, for the screen."""

from collections.abc import Iterator, Mapping, Sequence

from bulkhead.config.problem import listed
from bulkhead.node.schema.plan import LIVE, PAUSE, READY, UNKNOWN, SchemaPlan
from bulkhead.operations.commands.deploy.plan import DEPLOY, ROLLBACK, DeployPlan, parts_of
from bulkhead.operations.commands.deploy.settings import Settings
from bulkhead.operations.releases.migrations import MAX_LISTED, by_app, counted
from bulkhead.operations.tiers.app_servers.pools import ServerPool
from bulkhead.operations.tiers.load_balancers.site_hold import HOLD_SECONDS
from bulkhead.terminal.text import plural

SAFE_SECONDS = HOLD_SECONDS / 2  # of estimated work. The rest of the hold is for the switch, and for error


def lines(
    plan: DeployPlan,
    settings: Settings,
    pools: Sequence[ServerPool] = (),
    queues: Mapping[str, int] | None = None,
) -> list[str]:
    """Returns the plan as it is shown before anything changes."""
    return [
        *_releases(plan),
        *_schema(plan),
        *_batches(plan),
        *_deadlines(plan, pools, queues or {}),
        *_skipped(plan),
        *(_failure_policy(plan, settings) if plan.operation == DEPLOY else ()),
    ]


def _releases(plan: DeployPlan) -> Iterator[str]:
    target = plan.target
    heading = "Roll back to" if plan.operation == ROLLBACK else "Restart" if plan.keeps_release else "Deploy"
    yield f"{heading} {target.id}" + (f" ({target.description})" if target.description else "")
    by_release: dict[str, list[str]] = {}
    for node in plan.nodes.values():
        release = node.current or ("a stale release" if node.missed else "no release")
        by_release.setdefault(release, []).append(node.host)
    for release, hosts in by_release.items():
        yield f"  current: {release} on {listed(hosts)}"
    if changed := sorted({name for node in plan.nodes.values() for name in node.changed_settings}):
        yield f"  changed settings: {', '.join(changed)}"
    if plan.to_stage:
        yield f"  upload to {listed(plan.to_stage)}"


def _batches(plan: DeployPlan) -> Iterator[str]:
    if len(plan.waves) > 1:
        at_once = max(len(parts_of(wave)) for wave in plan.waves)
        yield f"  {plural(at_once, 'host')} at a time can run both releases (deploy_at_once)"
    for batch in plan.batches:
        yield f"  {batch.name}: {listed(batch.hosts)}"
    for host in plan.hosts:
        if note := _exception(plan, host):
            yield f"    {host}: {note}"
    if plan.after:
        yield f"  then run on {plan.after_on}: {' '.join(plan.after)}"
        yield "    a failure of this command rolls nothing back"


def _deadlines(plan: DeployPlan, pools: Sequence[ServerPool], queues: Mapping[str, int]) -> Iterator[str]:
    is_serving = any(plan.nodes[host].current for host in plan.hosts)
    if any(batch.pools for batch in plan.batches) and is_serving and not plan.pauses:
        for pool in pools:
            if pool.paths:
                yield f"  pool {pool.name}: open requests have up to {pool.drain_seconds} s to finish"
    if any(plan.nodes[host].has_queues for host in plan.hosts):
        for name, seconds in queues.items():
            yield f"  queue {name}: tasks have up to {seconds} s to finish"


def _skipped(plan: DeployPlan) -> Iterator[str]:
    for host, reason in plan.lost.items():
        yield f"  SKIPPED {host}: unreachable ({reason})"
    for host in plan.skipped:
        yield f"  SKIPPED {host}: it catches up when it reaches the others"


def _failure_policy(plan: DeployPlan, settings: Settings) -> Iterator[str]:
    bake = settings.bake_seconds
    seconds = f"up to {bake}" if settings.bake_ends_early else bake
    yield f"  bake: watch each batch for {seconds} s" if bake else "  bake: none"
    yield f"  If {_too_many_fail(settings.max_failed)}, {_ON_FAILURE[settings.on_failure]}"
    rollback_targets: dict[str, list[str]] = {}
    for host, node in plan.nodes.items():
        if (release := plan.before[host]) and release not in (node.current, node.missed):
            rollback_targets.setdefault(release, []).append(host)
    for release, hosts in rollback_targets.items():
        yield f"  {listed(hosts)} would roll back to {release}, the release before the interrupted deploy."


_ON_FAILURE = {
    "rollback": "all hosts roll back.",
    "hold": "the deploy stops. Switched hosts keep the new release.",
}


def _too_many_fail(max_failed: int) -> str:
    if not max_failed:
        return "any host fails"
    return f"more than {plural(max_failed, 'host')} {'fails' if max_failed == 1 else 'fail'}"


def _exception(plan: DeployPlan, host: str) -> str:
    """Returns how this host's switch differs from the others', or ""."""
    if host in plan.drained:
        return "drained by an operator; switches, but stays drained"
    if plan.nodes[host].missed:
        return "out of service since it missed a deploy; returns with this release"
    if release := plan.nodes[host].unfinished:
        return f"first ends its unfinished switch to {release}"
    if plan.nodes[host].workers_drained:
        return "its workers are drained and stay stopped"
    return ""


# --- the schema ---------------------------------------------------------------------------------------------


def _schema(plan: DeployPlan) -> list[str]:
    schema, shown = plan.schema, []
    if plan.migrate:
        shown.append(f"  migrate on {plan.migrate_on}, before any host switches: {' '.join(plan.migrate)}")
        shown += _migrations(schema)
    if schema.reversals:
        shown += ["  change the schema back:", *indented(schema.reversals)]
    if plan.operation == ROLLBACK and plan.later_migrations and not schema.reversals:
        fit = (
            "the release fits the schema" if schema.way == READY else "it is unknown whether the release fits"
        )
        shown += [f"  {fit}; these later migrations stay applied:", *indented(counted(plan.later_migrations))]
    if (plan.changes_schema and plan.running) or consents(schema):
        shown += schema_impact(schema)
    if plan.has_own_database and (plan.changes_schema or (plan.migrate and schema.way == UNKNOWN)):
        shown.append("  no restore point: the database is outside the cluster")
    fate = "is stopped by the pause" if plan.pauses else "continues in its own release"
    for host, node in plan.nodes.items():
        shown += [f"  the detached run {run} on {host} {fate}" for run in node.runs]
    return shown


def _migrations(schema: SchemaPlan) -> list[str]:
    if schema.way == UNKNOWN:
        return [
            f"    not analysed: {'; '.join(schema.reasons)}. The running release must tolerate its changes"
        ]
    if len(schema.migrations) > MAX_LISTED:
        return [f"    new: {by_app([name.partition('.')[0] for name in schema.migrations])}"]
    return [f"    new: {name}" for name in schema.migrations] or ["    no new migrations"]


def schema_impact(schema: SchemaPlan) -> list[str]:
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
