"""bulkhead-catch-up.service: brings this host to the live release after it has missed a deploy (ADR 44).

It polls other hosts for a newer mark, and serves its own mark and releases to them. Only a mark stops the
application: unreachable peers never do. At boot, the application starts after the first poll.
"""

from __future__ import annotations

import contextlib
import io
import json
import random
import time
from pathlib import Path
from typing import NoReturn

from bulkhead.node.errors import Busy, Refusal
from bulkhead.node.instance import SUFFIX
from bulkhead.node.notify import notify
from bulkhead.node.peers import PeerGroup, write_json
from bulkhead.node.release import host, marks, rollout, runs, settings, transfer
from bulkhead.node.release.host import ApplicationHost
from bulkhead.node.release.marks import APPLIED, PENDING, DeployMark
from bulkhead.node.release.switch import settle, switch
from bulkhead.node.waiting import poll_until

PEERS_FILE = Path(f"/etc/bulkhead/release-peers{SUFFIX}.json")
POLL_SECONDS = 2
POLLED_PEERS = 2  # in each round, so that a host's work does not grow with the cluster
POLLED_PEERS_AT_START = 16
# A host that reaches no peer starts anyway, because it may be the last one.
BOOT_SECONDS = 30
RETRY_SECONDS = 15


def peer_group() -> PeerGroup:
    return PeerGroup(**json.loads(PEERS_FILE.read_text()))


def poll(group: PeerGroup, count: int) -> DeployMark:
    """The newest mark of some peers. Empty if none responds."""
    responses = group.poll(random.sample(group.others, min(count, len(group.others))))
    return max(responses.values(), key=lambda mark: mark["serial"], default={})


def changed_settings(node: ApplicationHost, own: settings.Settings, expected: dict[str, str]) -> list[str]:
    return sorted({name for name, _ in marks.fingerprint(node, own).items() ^ expected.items()})


def accept(node: ApplicationHost, name: str, mark: DeployMark) -> None:
    """Stores a newer mark, and stops the application if it is outdated. The caller holds the lock."""
    if not mark or mark["serial"] <= marks.newest(node)["serial"]:
        return
    release, expected = mark["release"], mark["missed"].get(name)
    if expected is None:  # that deploy reached this host
        if not marks.load(node, PENDING):
            marks.save(node, APPLIED, mark)
    elif not mark.get("paused") and _already_runs(node, release, expected):
        marks.save(node, APPLIED, mark)
    else:
        print(f"missed the deploy of {release}: leaving service", flush=True)
        try:
            if mark.get("paused"):
                runs.stop(node)
            marks.save(node, PENDING, mark | {"changed": [], "error": ""})
        finally:  # also if the disk is full
            marks.leave_service(node)


def _already_runs(node: ApplicationHost, release: str, expected: dict[str, str]) -> bool:
    """Whether this host runs only that release, with the expected settings."""
    if marks.load(node, PENDING) or rollout.load(node):
        return False
    in_use = {node.current} | {instance for _, instance in host.enabled(node)}
    return in_use == {release} and not changed_settings(node, settings.of_release(node, release), expected)


def catch_up(node: ApplicationHost, group: PeerGroup, *, is_converged: bool = False) -> None:
    """Switches to the pending mark's release, if this host has its settings. The caller holds the lock.

    `is_converged`: a converge has just written the inventory's settings, which override the mark's.
    """
    if not (mark := marks.load(node, PENDING)) or mark.get("paused"):
        return
    release = mark["release"]
    settle(node)
    if is_converged:
        mark["missed"][group.host] = marks.fingerprint(node, settings.last_applied(node))
    try:
        if not node.record(release):
            transfer.fetch(node, group, release, mark["sha256"])
        expected = mark["missed"][group.host]
        staged = settings.last_applied(node)
        mark["changed"] = changed_settings(node, staged, expected)
        if mark["changed"] and not changed_settings(node, settings.of_release(node, release), expected):
            staged, mark["changed"] = {"secrets": {}}, []  # a rollback: the release has its own settings
        marks.save(node, PENDING, mark)
        if mark["changed"]:
            print(f"waiting for a converge, because these changed: {', '.join(mark['changed'])}", flush=True)
            return
        settings.stage(node, release, staged, discards_others=False)
        settings.install(node)
        switch(node, release)
    except (OSError, Refusal) as error:
        marks.leave_service(node)
        marks.save(node, PENDING, mark | {"error": str(error).partition("\n")[0]})
        raise


def after_converge(node: ApplicationHost) -> bool:
    """Catches up now if this host is behind, and returns whether it was."""
    if not marks.load(node, PENDING):
        return False
    with contextlib.redirect_stdout(io.StringIO()):  # the roles parse the output
        catch_up(node, peer_group(), is_converged=True)
    return True


def respond(request: str, stream: io.BufferedIOBase) -> None:
    if request:
        transfer.respond(host.load(), request, stream)
    else:
        write_json(stream, marks.newest(host.load()))


def check_at_start(node: ApplicationHost, group: PeerGroup) -> None:
    is_booting = bool(node.current and group.others and not host.running(node))
    seconds = BOOT_SECONDS if is_booting else 0
    mark = poll_until(lambda: poll(group, POLLED_PEERS_AT_START), seconds=seconds, poll_seconds=1)
    if not node.current and not marks.load(node, APPLIED):
        # A new machine. A mark with its name is for its predecessor.
        marks.save(node, APPLIED, mark or marks.NO_MARK)
        return
    with host.locked(host.CATCH_UP):
        accept(node, group.host, mark)
        if marks.load(node, PENDING):
            marks.leave_service(node)  # in case of a crash during a catch-up
            if is_booting:
                settle(node)  # the catch-up need not wait for the lease


def main(_arguments: list[str]) -> NoReturn:
    group = peer_group()
    group.serve(respond)
    with contextlib.suppress(Busy):
        check_at_start(host.load(), group)
    notify(READY=1)
    retry_at = 0.0
    while True:
        mark, node = poll(group, POLLED_PEERS), host.load()
        pending = marks.load(node, PENDING)
        is_due = pending and not pending["changed"] and time.monotonic() > retry_at and not rollout.load(node)
        if is_due or mark.get("serial", 0) > marks.newest(node)["serial"]:
            try:
                with host.locked(host.CATCH_UP):
                    accept(node, group.host, mark)
                    catch_up(node, group)
            except Busy:
                pass  # an operation is at work here
            except (OSError, Refusal) as error:
                print(f"<3>{error}", flush=True)
                retry_at = time.monotonic() + RETRY_SECONDS
        time.sleep(POLL_SECONDS)  # polling interval
