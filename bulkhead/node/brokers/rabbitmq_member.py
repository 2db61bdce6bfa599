"""Manages this host's broker as a member of its cluster. Run it as root.

    rabbitmq-member status             this broker's view of the cluster, as JSON
    rabbitmq-member restart [--wait S] restart it without any queue losing quorum
    rabbitmq-member drain              take it out of service before a restart of the host
    rabbitmq-member revive [--wait S]  bring back one that was stopped or left drained
    rabbitmq-member enable-flags       enable stable feature flags, if all members run one version
    rabbitmq-member watch              as a service: keep clients away while it has no quorum

A restart waits until all members are running and no queue would lose quorum. It transfers queue leaders to
other brokers, restarts this one, and waits until it has caught up. If the others still need this broker, the
program refuses and changes nothing: exit code 3. Exit code 4: the broker did not come back.

A restart continues if the caller's connection breaks. If it is stopped between the drain and the restart, it
puts the broker back into service, because a drained broker has no clients.

Without quorum a broker confirms nothing but still accepts clients, which then hang. `watch` follows the
broker's log for members that leave or join. When quorum is lost, it closes the listeners and all connections,
so that clients try another broker. When quorum returns, it reopens the listeners unless the broker is
drained.
"""

from __future__ import annotations

import argparse
import contextlib
import itertools
import json
import re
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterable
from operator import not_
from pathlib import Path
from typing import Any

from bulkhead.node.errors import Refusal
from bulkhead.node.processes import capture
from bulkhead.node.waiting import poll_until

UNIT = "rabbitmq-server.service"
ENVIRONMENT = Path("/etc/rabbitmq/rabbitmq-env.conf")
ATTEND_SECONDS = 60  # for a broker that is busy after a membership change
# What cluster_status calls a member that was not drained.
IN_SERVICE = "not under maintenance"
KHEPRI = "khepri_db"
START_SECONDS = 600  # the unit's minimum TimeoutStartSec
STOP_SECONDS = 120
# RabbitMQ's drain only stops the leaders of queues. The other replicas can then split the vote, and
# publishers wait for seconds. A transfer has one candidate. If it fails, the drain still forces an election.
# During an upgrade, older brokers may not vote for a newer one, so the candidate must have this version.
TRANSFER_LEADERS = (
    "Peers = [Peer || Peer <- nodes(),"
    " rpc:call(Peer, rabbit_misc, version, [], 2000) =:= rabbit_misc:version()], "
    "[ra:transfer_leadership(Leader, lists:nth(rand:uniform(length(Others)), Others))"
    " || Queue <- rabbit_amqqueue:list_by_type(rabbit_quorum_queue),"
    " {ok, Members, {_, Node} = Leader} <- [ra:members(amqqueue:get_pid(Queue))], Node =:= node(),"
    " [_ | _] = Others <- [[Member || {_, Peer} = Member <- Members, lists:member(Peer, Peers)]]]."
)

Done = subprocess.CompletedProcess[str]


class FailedError(Exception):
    """The broker did not return to a healthy state."""


def run(*command: str, seconds: float = 120) -> Done:
    try:
        return capture(command, stdin=subprocess.DEVNULL, timeout=seconds)
    except subprocess.TimeoutExpired as error:
        return subprocess.CompletedProcess(
            command, 124, "", f"{' '.join(command)}: timed out after {error.timeout} s"
        )


def say(text: str) -> None:
    # Continue if the operator's connection is gone.
    with contextlib.suppress(BrokenPipeError):
        print(text, flush=True)


def status() -> dict[str, Any] | None:
    """The cluster as this broker sees it. None if it does not respond."""
    result = run("rabbitmqctl", "--silent", "cluster_status", "--formatter", "json", seconds=60)
    if result.returncode != 0:
        return None
    report = json.loads(result.stdout)
    flags = {flag["name"] for flag in report["feature_flags"] if flag["state"] == "enabled"}
    members = sorted(report["disk_nodes"] + report.get("ram_nodes", []))  # 4.3 has no RAM nodes
    versions = {name: parts["rabbitmq_version"] for name, parts in report["versions"].items()}
    uniform = sorted(versions) == members and len(set(versions.values())) == 1
    stable = {flag["name"] for flag in report["feature_flags"] if flag["stability"] == "stable"}
    return {
        "members": members,
        "running": sorted(report["running_nodes"]),
        "alarms": report["alarms"],
        "drained": sorted(
            name for name, state in report["maintenance_status"].items() if state != IN_SERVICE
        ),
        "metadata": "khepri" if KHEPRI in flags else "mnesia",
        "versions": versions,
        "pending_flags": sorted(stable - flags) if uniform else [],
    }


def enable_flags() -> None:
    """Prints the flags that it has enabled. That cannot be undone, and the next version requires it."""
    cluster = status()
    if cluster is None:
        raise FailedError("the feature flags were not enabled: this broker does not respond to rabbitmqctl")
    if cluster["pending_flags"]:
        result = run("rabbitmqctl", "--silent", "enable_feature_flag", "all", seconds=START_SECONDS)
        if result.returncode != 0:
            raise FailedError(f"the feature flags were not enabled: {last(result)}")
        say(f"enabled {', '.join(cluster['pending_flags'])}")


def missing() -> str:
    """Why this broker must not stop now. Empty if it may."""
    cluster = status()
    if cluster is None:
        return "this broker does not respond to rabbitmqctl"
    stopped = sorted(set(cluster["members"]) - set(cluster["running"]))
    if stopped:
        return f"{', '.join(stopped)} is not running"
    critical = run("rabbitmq-diagnostics", "--silent", "check_if_node_is_quorum_critical")
    if critical.returncode != 0:
        return "a queue would lose quorum without it (rabbitmq-queues check_if_node_is_quorum_critical)"
    return ""


def wait_for(condition: Callable[[], str], until: float, pause: float = 2) -> str:
    """Polls until the condition returns no problem. Returns the last problem at the deadline."""
    return poll_until(condition, not_, seconds=until - time.monotonic(), poll_seconds=pause)


def restart(seconds: int) -> None:
    if run("systemctl", "is-active", UNIT).stdout.strip() == "active":
        say("waiting until this broker can stop without loss of quorum")
        drain(seconds)
    say("restarting")
    run("systemctl", "daemon-reload")
    start("restart", seconds)


def drain(seconds: int = 0) -> None:
    if reason := wait_for(missing, time.monotonic() + seconds):
        raise Refusal(f"the broker was not restarted: {reason}. Fix that, then try again.")
    say("transferring queue leaders and closing client connections")
    run("rabbitmqctl", "--silent", "eval", TRANSFER_LEADERS)
    try:
        drained = run("rabbitmq-upgrade", "--silent", "drain")
        if drained.returncode != 0:
            raise Refusal(f"the broker was not restarted: it could not be drained: {last(drained)}")
        # Drained members see each other, so two concurrent restarts both abort.
        cluster = status()
        if cluster is None or len(cluster["drained"]) > 1:
            others = ", ".join(cluster["drained"]) if cluster else "rabbitmqctl gets no response"
            raise Refusal(f"the broker was not restarted: it is not the only drained member: {others}")
    except BaseException:
        run("rabbitmq-upgrade", "--silent", "revive")
        raise


def start(how: str, seconds: int) -> None:
    started = run("systemctl", how, UNIT, seconds=max(seconds, START_SECONDS) + STOP_SECONDS)
    if started.returncode != 0:
        raise FailedError(f"the broker did not start: see `journalctl --unit {UNIT}`. {last(started)}")
    # A drain stops this broker's replicas, and without a restart they would never catch up.
    if (cluster := status()) and is_drained(cluster):
        run("rabbitmq-upgrade", "--silent", "revive")
    say("waiting until it has caught up")
    deadline = time.monotonic() + seconds
    reason = wait_for(behind, deadline)
    revived = run("rabbitmq-upgrade", "--silent", "revive")
    if reason or revived.returncode != 0:
        raise FailedError(f"the broker has started but is not healthy: {reason or last(revived)}.")
    say("done")


def node_name() -> str:
    """This broker's name. It comes from the inventory, and rarely matches the hostname."""
    setting = re.search(r"^NODENAME=(\S+)", ENVIRONMENT.read_text(), re.MULTILINE)
    if setting is None:
        raise FailedError(f"{ENVIRONMENT} does not set NODENAME. Run `bulkhead converge brokers`.")
    return setting[1]


def is_drained(seen: dict[str, Any]) -> bool:
    return node_name() in seen["drained"]


def is_open() -> bool:
    """Whether the broker listens for clients. On a shared host, HAProxy has this port on another address."""
    sockets = run("ss", "--no-header", "--listening", "--tcp", "--extended", "sport = :5671").stdout
    return f"uid:{run('id', '--user', 'rabbitmq').stdout.strip()}" in sockets.split()


def attend() -> str:
    """Opens the listeners if this broker has quorum, and closes them otherwise. Returns any error."""
    seen = status()
    if seen is None:
        return "this broker does not respond to rabbitmqctl"
    running, members = seen["running"], seen["members"]
    # With exactly half, no other broker is better for clients. That also happens while a second broker joins.
    if 2 * len(running) >= len(members):
        if is_open() or is_drained(seen):
            return ""
        return order(f"enough members run ({', '.join(running)}): accepting clients", "resume_listeners")
    if is_open() and (trouble := order(f"only {', '.join(running)} runs: no clients", "suspend_listeners")):
        return trouble
    # Even if the listeners are already closed: the last attempt may have left connections open.
    return order("", "close_all_connections", "--global", "this broker has no quorum")


def order(news: str, *arguments: str) -> str:
    """Runs rabbitmqctl and prints `news` if it succeeds. Returns any error."""
    result = run("rabbitmqctl", "--silent", *arguments)
    if result.returncode != 0:
        return last(result)
    if news:
        say(news)
    return ""


def watch(lines: Iterable[str]) -> None:
    """Runs attend() now, and whenever the broker logs that a member left or joined."""
    for _ in itertools.chain(["the start"], lines):
        wait_for(attend, time.monotonic() + ATTEND_SECONDS)


def changes_of_members() -> Iterable[str]:
    command = ["journalctl", "--follow", "--lines=0", "--output=cat", f"--unit={UNIT}"]
    journal = subprocess.Popen(
        [*command, "--grep=node rabbit@[^ ]+ (up|down)"], stdout=subprocess.PIPE, text=True
    )
    assert journal.stdout is not None  # it is a pipe
    return journal.stdout


def behind() -> str:
    cluster = status()
    if cluster is None or set(cluster["members"]) - set(cluster["running"]):
        return "not all members are running"
    online = run("rabbitmq-upgrade", "--silent", "await_online_quorum_plus_one", "--timeout", "30")
    return "" if online.returncode == 0 else "a queue has no spare replica"


def last(done: Done) -> str:
    lines = (done.stderr + done.stdout).strip().splitlines()
    return lines[-1] if lines else f"exit code {done.returncode}"


def main(arguments: list[str]) -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    actions = parser.add_subparsers(dest="action", required=True)
    actions.add_parser("status")
    actions.add_parser("drain")
    actions.add_parser("watch")
    actions.add_parser("enable-flags")
    for action in ("restart", "revive"):
        actions.add_parser(action).add_argument("--wait", type=int, default=180, metavar="SECONDS")
    options = parser.parse_args(arguments)
    try:
        if options.action == "restart":
            # Raise an exception on SIGTERM, so that cleanup revives a drained broker.
            signal.signal(signal.SIGTERM, lambda *_: sys.exit("stopped by a signal"))
            signal.signal(signal.SIGHUP, signal.SIG_IGN)
            restart(options.wait)
        elif options.action == "drain":
            drain()
        elif options.action == "revive":
            start("start", options.wait)
        elif options.action == "enable-flags":
            enable_flags()
        elif options.action == "watch":
            watch(changes_of_members())
            raise FailedError("the journal cannot be followed any more")  # systemd starts the watch again
        else:
            print(json.dumps(status()))
    except Refusal as error:
        print(error, file=sys.stderr)
        return 3
    except FailedError as error:
        print(error, file=sys.stderr)
        return 4
    return 0
