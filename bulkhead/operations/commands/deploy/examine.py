"""Loads the release on a host before the plan is shown, to check its settings and analyse its migrations."""

import contextlib
from collections.abc import Callable
from dataclasses import replace

from bulkhead.config.problem import listed
from bulkhead.errors import FATAL, Error, FailedError, HostError, RefusedError, UnreachableError
from bulkhead.node.schema.plan import BUSY, PAUSE, READY, UNFIT, UNKNOWN, SchemaPlan
from bulkhead.node.waiting import poll_until
from bulkhead.operations.commands.deploy import plan_text, resume
from bulkhead.operations.commands.deploy.plan import DEPLOY, DeployPlan
from bulkhead.operations.commands.deploy.prepare import Preparation
from bulkhead.operations.commands.deploy.request import DeployRequest
from bulkhead.operations.commands.deploy.verification.background import in_background
from bulkhead.operations.tiers.application.cluster import DeployCluster

Say = Callable[[str], None]

POLL_SECONDS = 3


def final_plan(prepared: Preparation, say: Say) -> DeployPlan:
    """Returns the plan with the analysis of the schema. Raises RefusedError if the release cannot serve."""
    plan, cluster = prepared.plan, prepared.cluster
    servers = [host for host in (plan.migrate_on, *plan.hosts) if plan.nodes[host].has_pools]
    checker = servers[:1] if plan.hosts and plan.operation == DEPLOY else []
    try:
        plan = _send_release(prepared, {plan.migrate_on, *checker}, say)
        analysis = in_background(_analyse_schema, plan, cluster, say)
        for host in checker:  # first, because it explains settings that do not load
            cluster.check(host, plan.target.id, say)
        plan = _with_compatible_fallback(plan.with_schema(analysis.result()), cluster)
    except UnreachableError as error:
        skip = ",".join([*prepared.skipped, error.host])
        raise FailedError(
            f"{error.message}\n  No host was switched.",
            hint=f"Restore it, or run: {plan.command_line(plan.name, '--skip', skip)}",
        ) from None
    _require_possible(plan, prepared)
    return plan


def _send_release(prepared: Preparation, needed: set[str], say: Say) -> DeployPlan:
    """The other hosts get the release now if no question follows. The rollout reports their failures."""
    plan, request = prepared.plan, prepared.request
    hosts = [host for host in plan.to_stage if host in needed or (request.yes and not request.dry_run)]
    if not needed.intersection(hosts):
        return plan
    say(f"Sending {plan.target.id} to {listed(hosts)}")
    errors = {host: error for host, error in prepared.cluster.send(hosts, say).items() if error}
    for host, error in errors.items():
        if host in needed or isinstance(error, FATAL):
            raise error
    return replace(
        plan, to_stage=tuple(host for host in plan.to_stage if host not in hosts or host in errors)
    )


def _analyse_schema(plan: DeployPlan, cluster: DeployCluster, say: Say) -> SchemaPlan:
    is_paused = any(node.is_paused for node in plan.nodes.values())
    if not (plan.migrate or is_paused or set(plan.running) - {plan.target.id}):
        return SchemaPlan(READY)

    def analyse() -> SchemaPlan:
        return cluster.schema.analyse(
            plan.migrate_on, plan.target.id, plan.running, migrates=bool(plan.migrate)
        )

    try:
        schema = analyse()
    except (*FATAL, UnreachableError):
        raise
    except HostError as error:
        if plan.operation == DEPLOY or plan.later_migrations or is_paused:
            raise
        return SchemaPlan(UNKNOWN, [error.reason])  # this must not block a rollback across no migration
    if schema.way == BUSY:
        say("Waiting for a migration that is still running")
        for host in (host for host, node in plan.nodes.items() if node.is_paused):
            cluster.schema.gate(host, "abort")  # if it has not started: its deploy is gone
        seconds = cluster.schema.seconds[plan.migrate_on]
        schema = poll_until(analyse, lambda new: new.way != BUSY, seconds=seconds, poll_seconds=POLL_SECONDS)
    if is_paused and schema.way not in (PAUSE, UNFIT, BUSY):
        return replace(schema, way=PAUSE, reasons=["the last pause has not ended"])
    return schema


def _with_compatible_fallback(plan: DeployPlan, cluster: DeployCluster) -> DeployPlan:
    """Hosts return to their release before an unfinished deploy only if that still fits the schema."""
    if not (plan.switched_earlier and plan.previous) or plan.pauses or plan.schema.way == UNKNOWN:
        return plan
    with contextlib.suppress(Error):
        if cluster.schema.analyse(plan.migrate_on, plan.previous, [], migrates=False).way in (READY, UNKNOWN):
            return plan
    return replace(plan, before={host: node.missed or node.current for host, node in plan.nodes.items()})


def _require_possible(plan: DeployPlan, prepared: Preparation) -> None:
    if plan.schema.way == BUSY:
        raise RefusedError("A migration is still running.", hint="To see its session, run: bulkhead status")
    if plan.schema.way == UNFIT:
        unfit = f"Release {plan.target.id} does not fit the database's schema:"
        hint = "Deploy a release that fits."
        if restore_point := resume.restore_point(prepared.state.operations, plan.target.id):
            restore = plan.command_line("db.restore", "--to", restore_point)
            hint += f" Or first discard every write since the migration: {restore}"
        raise RefusedError("\n".join([unfit, *plan_text.indented(plan.schema.reasons)]), hint=hint)
    if plan.pauses and (silent := list(prepared.state.facts.silent)):
        skip = ",".join([*prepared.skipped, *silent])
        raise RefusedError(
            f"The migration needs a pause, but {listed(silent)} cannot be told to hold requests.",
            hint=f"Restore that load balancer, or run: {plan.command_line(plan.name, '--skip', skip)}",
        )


def require_consent(plan: DeployPlan, request: DeployRequest) -> None:
    """Raises RefusedError if the plan has downtime or loses data, and no option accepts that."""
    given = {"--accept-downtime": request.accept_downtime, "--accept-data-loss": request.accept_data_loss}
    needed = plan_text.consents(plan.schema)
    if missing := [option for option in needed if not given[option]]:
        costs = " and ".join(option.removeprefix("--accept-").replace("-", " ") for option in missing)
        raise RefusedError(
            f"This {plan.operation} causes {costs}, as the plan shows. Nothing was changed.",
            hint=f"To accept that, run the command again with {' '.join(needed)}",
        )
