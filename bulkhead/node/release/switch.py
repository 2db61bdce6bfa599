"""Lets a release take over from the one that serves: start, flip and finish, or else revert (ADR 5).

A deploy takes each step on many hosts, and can limit it to their `workers` or their `pools`. Until `finish`,
the old release keeps running, and the host returns to it by itself if the controller falls silent.

New settings for the current release take the same steps. Its pools cannot run twice under one name, so a
second instance serves until the first has restarted. Its workers restart at their flip.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import replace

from bulkhead.node.application.gates import NEXT
from bulkhead.node.errors import Busy, Refusal
from bulkhead.node.instance import command_line
from bulkhead.node.release import instances, marks, rollout, settings, slices, systemd
from bulkhead.node.release.host import ApplicationHost
from bulkhead.node.release.rollout import Rollout
from bulkhead.node.release.services import PARTS, POOLS, WORKERS, Pool, Service, Single
from bulkhead.node.schema.plan import BUSY, READY


def switch(node: ApplicationHost, release: str, sha256: str | None = None) -> None:
    """Takes all steps. If the release does not become ready, the host keeps what it has."""
    begin(node, release, sha256)
    before = node.current
    try:
        start(node, release, sha256)
        flip(node, release)
        stop_old(node, release)
    except (Refusal, KeyboardInterrupt):
        _revert_quietly(node, before)
        raise
    finish(node, release)


def start(
    node: ApplicationHost,
    release: str,
    sha256: str | None = None,
    parts: Collection[str] = PARTS,
    fallback: str | None = None,
) -> None:
    """Starts the release behind closed gates, and waits until it is ready."""
    record = begin(node, release, sha256, fallback)
    if node.drained:
        print("drained: background work stays stopped until `release undrain`", flush=True)
    outdated = _outdated(node, record, parts)  # not waited for: the old settings may be broken
    others = [service for service in _services(node, parts) if service not in outdated]
    instances.start(node, others, release, wait=False)
    if _pools(outdated):
        instances.start(node, node.pools, instances.link_next(node, release))
    instances.wait_ready(node, others, release)


def flip(node: ApplicationHost, release: str, parts: Collection[str] = PARTS) -> None:
    """Gives the release the tasks, or the requests. The old one keeps running, behind its closed gates."""
    record = _require(node, release)
    if WORKERS in parts:
        instances.restart(_outdated(node, record, [WORKERS]), release)
        _flip_workers(node, release)
    if POOLS in parts or not node.pools:
        is_outdated = _pools(_outdated(node, record, [POOLS]))
        flip_pools(node, instances.link_next(node, release) if is_outdated else release)
    if WORKERS in parts:
        instances.pause_timers(node, is_paused=False)


def stop_old(node: ApplicationHost, release: str, parts: Collection[str] = PARTS) -> None:
    """Stops the old release, once it has finished its work."""
    _restart_gracefully(node, _outdated(node, _require(node, release), parts), release)
    if POOLS in parts:
        _ensure_serving(node, release)
    _stop_others(node, release, parts)


def finish(node: ApplicationHost, release: str) -> None:
    """Makes the switch final, even if the caller is gone."""
    rollout.save(node, replace(_require(node, release), fallback=None))
    marks.complete(node)
    stop_old(node, release)
    _close(node)
    print(f"serving {release}", flush=True)


def revert(node: ApplicationHost, release: str | None = None, parts: Collection[str] = PARTS) -> None:
    """Returns to a release, by default the one before the switch, with the settings that it had.

    If that release is no longer ready, the host keeps the one that serves, and this raises Refusal.
    """
    record = rollout.load(node)
    release = release or (record and record.before) or node.current
    if release is None or marks.load(node, marks.PENDING):
        _leave(node)
        return
    # From here on, an expired lease continues the revert.
    if not record or record.fallback != release:
        record = replace(record or Rollout(release, node.current, None), fallback=release)
        rollout.save(node, record)
    rollout.start_lease()
    if record.release == record.before:
        settings.discard(node, record.release)
    try:
        _return_to(node, record, release, parts)
    except Refusal:
        if not record.paused:  # or the current release may not fit the schema, and the lease tries again
            _keep_current(node)
        raise
    if WORKERS in parts:
        _stop_others(node, release, PARTS)
        _close(node)
        print(f"serving {release}", flush=True)


def settle(node: ApplicationHost) -> None:
    """Ends an unfinished switch, as when its lease expires. A failure is only printed, because it must not
    block the deploy of a fix."""
    if not (record := rollout.load(node)):
        return
    print(f"the switch to {record.release} was not finished", flush=True)
    is_behind = marks.load(node, marks.PENDING)
    try:
        if record.paused and not is_behind:
            _settle_pause(node, record)
        elif record.fallback or is_behind:
            revert(node, record.fallback)
        else:
            switch(node, record.release)
    except Busy:
        raise
    except Refusal as refusal:
        print(refusal, flush=True)
        if record.paused and rollout.load(node):  # for another try
            rollout.start_lease()


def _settle_pause(node: ApplicationHost, record: Rollout) -> None:
    """Serves the release that fits the schema, the new one first. All hosts come to the same result."""
    from bulkhead.node.release import schema  # few switches need it

    def fits(release: str, *, migrates: bool) -> bool:
        way = schema.analyse(node, release, record.paused, running=[], migrates=migrates).way
        if way == BUSY:
            raise Busy("a migration is still running")
        return way == READY

    schema.abort_gate(node)
    before = record.before or record.fallback
    if fits(record.release, migrates=True):
        start(node, record.release)
        flip(node, record.release)
        finish(node, record.release)
    elif before and fits(before, migrates=False):
        revert(node, before)
    else:
        raise Refusal(f"neither {record.release} nor {before} fits the database's schema")


def begin(
    node: ApplicationHost, release: str, sha256: str | None = None, fallback: str | None = None
) -> Rollout:
    """Records the switch, and starts its lease."""
    received = node.require(release)["sha256"]
    if sha256 and received != sha256:
        raise Refusal(
            f"release {release} on this host came from sha256 {received}, "
            f"expected {sha256}; run: {command_line('deploy')}"
        )
    record = rollout.load(node)
    if not record or record.release != release:
        settle(node)
        record = Rollout(release, node.current, fallback)
        if node.current == release and settings.would_change(node, release):
            invocations = instances.invocations(node, node.services, release)
            record = replace(record, changes_settings=True, invocations=invocations)
        rollout.start_lease()
        rollout.save(node, record)
    settings.install(node)
    (node.releases / release / marks.STALE).unlink(missing_ok=True)
    systemd.refresh(node.units(release))
    if not instances.consumer(node):
        instances.consume(node, node.current)
    return record


def _require(node: ApplicationHost, release: str) -> Rollout:
    record = rollout.load(node)
    if not record or record.release != release:
        raise Refusal(
            f"release {release} is not started on this host. A host undoes a switch when it has not heard "
            f"from the deploy for {rollout.LEASE_SECONDS} s"
        )
    return record


def _close(node: ApplicationHost) -> None:
    if record := rollout.load(node):
        if node.current == record.release:
            settings.commit(node, record.release, leaving=record.before)
        if node.current:  # or `app.run` needs them, to load the data that a first release lacks
            settings.discard(node, record.release)
        if record.before and record.before != node.current:
            instances.move(node.previous_link, record.before)
    marks.end_pause(node)
    instances.reset_gates(node)
    for link in node.releases.glob(f"*{NEXT}"):
        link.unlink()
    rollout.close(node)
    slices.unpin(node)
    # An instance that failed earlier stays listed until it is reset.
    systemd.systemctl("reset-failed", *node.units("*"), check=False)


def _services(node: ApplicationHost, parts: Collection[str]) -> list[Service]:
    return [service for service in node.wanted if service.part in parts]


def _pools(services: Sequence[Service]) -> list[Service]:
    return [service for service in services if isinstance(service, Pool)]


def _outdated(node: ApplicationHost, record: Rollout, parts: Collection[str]) -> list[Service]:
    """The services that still run with the old settings."""
    return [service for service, is_old in _generations(node, record, parts).items() if is_old]


def _restarted(node: ApplicationHost, record: Rollout, parts: Collection[str]) -> list[Service]:
    """The services that already run with the new settings."""
    return [service for service, is_old in _generations(node, record, parts).items() if not is_old]


def _generations(node: ApplicationHost, record: Rollout, parts: Collection[str]) -> dict[Service, bool]:
    """During a change of settings: whether each running service has the old ones."""
    if not record.changes_settings:
        return {}
    services = {service.unit(record.release): service for service in _services(node, parts)}
    now = instances.invocations(node, services.values(), record.release)
    return {services[unit]: invocation == record.invocations.get(unit) for unit, invocation in now.items()}


def _restart_gracefully(node: ApplicationHost, services: Sequence[Service], release: str) -> None:
    """Restarts them with the release's current settings. The second instance takes the requests meanwhile."""
    if _pools(services) and instances.serving(node) == release:
        second = instances.link_next(node, release)
        instances.restart(node.pools, second)
        flip_pools(node, second)
    instances.restart(services, release)
    instances.wait_ready(node, services, release)


def _flip_workers(node: ApplicationHost, release: str) -> None:
    workers = _services(node, [WORKERS])
    instances.consume(node, release)
    instances.start(node, workers, release)
    instances.hand_over(node, workers, release)


def flip_pools(node: ApplicationHost, instance: str) -> None:
    wanted = node.pools if instance.endswith(NEXT) else _services(node, [POOLS])
    instances.start(node, wanted, instance)
    instances.serve(node, instance)
    instances.hand_over(node, node.pools, instance)


def _ensure_serving(node: ApplicationHost, release: str) -> None:
    """If it serves already, it need not be ready: the host has nothing better."""
    if instances.serving(node) == release:
        instances.start(node, _services(node, [POOLS]), release, wait=False)
        instances.enable_only(node, release)
    else:
        flip_pools(node, release)


def _stop_others(node: ApplicationHost, release: str, parts: Collection[str]) -> None:
    if instances.stop_others(node, [service for service in node.services if service.part in parts], release):
        # A command that runs once in the cluster can start only now.
        singles = [service for service in _services(node, parts) if isinstance(service, Single)]
        instances.wait_ready(node, singles, release)


def _return_to(node: ApplicationHost, record: Rollout, release: str, parts: Collection[str]) -> None:
    node.require(release)
    (node.releases / release / marks.STALE).unlink(missing_ok=True)
    _restore_settings(node, record, POOLS)
    if node.pools or WORKERS in parts:
        _ensure_serving(node, release)
    if WORKERS in parts:
        _restore_settings(node, record, WORKERS)
        if instances.consumer(node) == release:
            instances.start(node, _services(node, [WORKERS]), release, wait=False)
        else:
            _flip_workers(node, release)


def _restore_settings(node: ApplicationHost, record: Rollout, part: str) -> None:
    if restarted := _restarted(node, record, [part]):
        _restart_gracefully(node, restarted, record.release)
        rollout.note_invocations(node, instances.invocations(node, restarted, record.release))


def _keep_current(node: ApplicationHost) -> None:
    """Leaves one release with one set of settings, whether it is ready or not."""
    if (current := node.current) and (record := rollout.load(node)):
        instances.consume(node, current)
        instances.restart(_restarted(node, record, PARTS), current)
        instances.start(node, node.wanted, current, wait=False)
        instances.serve(node, current)
    instances.stop_others(node, node.services, current)
    _close(node)


def _leave(node: ApplicationHost) -> None:
    """For a host that has no release, or must catch up first."""
    marks.leave_service(node)
    instances.stop_others(node, node.services, None)
    if (record := rollout.load(node)) and record.before:  # as in _close, a first release keeps them
        settings.discard(node, record.release)
    _close(node)


def _revert_quietly(node: ApplicationHost, release: str | None) -> None:
    try:
        revert(node, release)
    except Refusal as refusal:
        print(refusal, flush=True)
