"""The plan of a deploy or rollback, for the screen."""

from collections.abc import Mapping, Sequence

from bulkhead.config.problem import listed
from bulkhead.operations.commands.deploy import schema_text
from bulkhead.operations.commands.deploy.plan import DEPLOY, ROLLBACK, DeployPlan, parts_of
from bulkhead.operations.commands.deploy.settings import Settings
from bulkhead.operations.tiers.app_servers.pools import ServerPool
from bulkhead.terminal.text import plural


def lines(
    plan: DeployPlan,
    settings: Settings,
    pools: Sequence[ServerPool] = (),
    queues: Mapping[str, int] | None = None,
) -> list[str]:
    """Returns the plan as it is shown before anything changes."""
    target = plan.target
    heading = "Roll back to" if plan.operation == ROLLBACK else "Restart" if plan.keeps_release else "Deploy"
    shown = [f"{heading} {target.id}" + (f" ({target.description})" if target.description else "")]
    by_release: dict[str, list[str]] = {}
    for node in plan.nodes.values():
        by_release.setdefault(
            node.current or ("a stale release" if node.missed else "no release"), []
        ).append(node.host)
    shown += [f"  current: {release} on {listed(hosts)}" for release, hosts in by_release.items()]
    if changed := sorted({name for node in plan.nodes.values() for name in node.changed_settings}):
        shown.append(f"  changed settings: {', '.join(changed)}")
    if plan.to_stage:
        shown.append(f"  upload to {listed(plan.to_stage)}")
    shown += schema_text.lines(plan)
    if len(plan.waves) > 1:
        at_once = max(len(parts_of(wave)) for wave in plan.waves)
        shown.append(f"  {plural(at_once, 'host')} at a time can run both releases (deploy_at_once)")
    shown += [f"  {batch.name}: {listed(batch.hosts)}" for batch in plan.batches]
    shown += [f"    {host}: {note}" for host in plan.hosts if (note := _exception(plan, host))]
    if plan.after:
        shown.append(f"  then run on {plan.after_on}: {' '.join(plan.after)}")
        shown.append("    a failure of this command rolls nothing back")
    is_serving = any(plan.nodes[host].current for host in plan.hosts)
    if any(batch.pools for batch in plan.batches) and is_serving and not plan.pauses:
        shown += [
            f"  pool {pool.name}: open requests have up to {pool.drain_seconds} s to finish"
            for pool in pools
            if pool.paths
        ]
    if any(plan.nodes[host].has_queues for host in plan.hosts):
        shown += [
            f"  queue {name}: tasks have up to {seconds} s to finish"
            for name, seconds in (queues or {}).items()
        ]
    shown += [f"  SKIPPED {host}: unreachable ({reason})" for host, reason in plan.lost.items()]
    shown += [f"  SKIPPED {host}: it catches up when it reaches the others" for host in plan.skipped]
    if plan.operation == DEPLOY:
        bake = settings.bake_seconds
        seconds = f"up to {bake}" if settings.bake_ends_early else bake
        shown.append(f"  bake: watch each batch for {seconds} s" if bake else "  bake: none")
        shown.append(f"  If {_too_many_fail(settings.max_failed)}, {_ON_FAILURE[settings.on_failure]}")
        rollback_targets: dict[str, list[str]] = {}
        for host, node in plan.nodes.items():
            if (release := plan.before[host]) and release not in (node.current, node.missed):
                rollback_targets.setdefault(release, []).append(host)
        shown += [
            f"  {listed(hosts)} would roll back to {release}, the release before the interrupted deploy."
            for release, hosts in rollback_targets.items()
        ]
    return shown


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
    if host in plan.held:
        return "drained by an operator; switches, but stays drained"
    if plan.nodes[host].missed:
        return "out of service since it missed a deploy; returns with this release"
    if release := plan.nodes[host].unfinished:
        return f"first ends its unfinished switch to {release}"
    if plan.nodes[host].workers_drained:
        return "its workers are drained and stay stopped"
    return ""
