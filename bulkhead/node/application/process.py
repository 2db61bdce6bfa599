"""Runs a long-running command of the application as a service. The command needs no systemd support.

The service is ready after READY_SECONDS, or earlier if the command notifies systemd. For a command with
`single`, every worker host runs this program, and the lease holder runs the command. The unit's status text
(docs/workers.md) names the holder.
"""

from __future__ import annotations

import argparse
import json
import os
import pathlib
import re
import shutil
import signal
import sys
import time
from typing import Any

from bulkhead.node.application import last_runs
from bulkhead.node.application.command import BACKGROUND, Command, describe_exit, program_of
from bulkhead.node.etcd_gateway import EtcdError
from bulkhead.node.instance import SUFFIX
from bulkhead.node.launch import ROOT
from bulkhead.node.lease import RENEW_SECONDS, Lease, LostError, Members, here
from bulkhead.node.notify import notify

SETTINGS_FILE = f"/etc/bulkhead/release{SUFFIX}.d/processes.json"
# Longer than Django needs to start on a busy host, so that a crash at startup fails the deploy.
READY_SECONDS = 10.0
# Counted from the last renewal of the lease, which lasts TTL_SECONDS. The unit's watchdog fires after both.
END_SECONDS = 5.0
KILL_SECONDS = 7.0
# The next release on the same host polls faster, so that it gets the lease before another host.
NEAR_SECONDS = 0.2

# Messages to systemd. A standby names the host that holds the lease, or the other release on this host.
RUNS = "runs the command"
STARTS = "starts the command"
STANDBY = "standby: {who} {does}"
OTHER_RELEASE = "release {release} on this host"


def main(arguments: list[str]) -> int:
    parser = argparse.ArgumentParser(prog="process", description=__doc__)
    parser.add_argument("name", help="a name in application.processes; further copies are NAME.2 and so on")
    name = parser.parse_args(arguments).name
    settings = json.loads(pathlib.Path(SETTINGS_FILE).read_text())
    for kind, runner in (("processes", run), ("singles", run_single)):
        for entry in settings[kind]:
            if entry["name"] == name:
                return runner(entry)
    sys.exit(f"{SETTINGS_FILE} has no process {name!r}: converge this host again")


def run(entry: dict[str, Any]) -> int:
    """Replaces this process with the command, so signals and limits reach it directly."""
    program, environment = program_of(entry["command"], os.environ), os.environ | BACKGROUND
    report_ready_later()
    os.execve(program, [program, *entry["command"][1:]], environment)  # noqa: S606  # must not use a shell


def report_ready_later() -> None:
    """Reports readiness from a detached process, because the command may wait for all of its children."""
    if child := os.fork():
        os.waitpid(child, 0)
        return
    if not os.fork():
        time.sleep(READY_SECONDS)
        notify(READY=1)
        time.sleep(RENEW_SECONDS)  # systemd ignores a message whose sender has exited
    os._exit(0)


def run_single(entry: dict[str, Any]) -> int:
    members = Members(os.environ)
    directory = f"{members.prefix}processes/{entry['name']}/"
    lease = Lease(members, f"{directory}holder")
    os.environ[last_runs.PROGRAMS] = str(ROOT)
    os.environ[last_runs.DIRECTORY] = f"{members.prefix}last-runs/{entry['name']}/"
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    try:
        last = wait_for(lease, members, directory)
        return hold(entry, lease, last)
    finally:
        lease.give_up()


def wait_for(lease: Lease, members: Members, directory: str) -> str:
    """Waits until this process holds the lease. Returns the host that held it before."""
    while True:
        pause = RENEW_SECONDS
        try:
            keys = members.read(directory)
            last = keys.get("last", ("", 0))[0]
            if "holder" not in keys:
                if lease.take({**here(), "ready": False}, puts={f"{directory}last": here()["host"]}):
                    return str(last)
            else:
                holder = keys["holder"][0]
                is_local = holder["host"] == here()["host"]
                pause = NEAR_SECONDS if is_local else RENEW_SECONDS
                owner = OTHER_RELEASE.format(**holder) if is_local else holder["host"]
                activity = RUNS if holder["ready"] else STARTS
                report(STANDBY.format(who=owner, does=activity), ready=holder["ready"])
        except (OSError, EtcdError) as error:
            report(f"etcd does not respond: {error}")
        time.sleep(pause)


def standby_behind(status: str) -> str | None:
    """The release on the same host that such a message names."""
    pattern = STANDBY.format(who=OTHER_RELEASE.format(release=r"(\w+)"), does=".*")
    match = re.fullmatch(pattern, status)
    return match[1] if match else None


def hold(entry: dict[str, Any], lease: Lease, last: str) -> int:
    """Runs the command, and stops it before another host can acquire the lease.

    Without a renewal it gets SIGTERM after END_SECONDS, and an alarm kills it after KILL_SECONDS, even while
    this program waits for etcd. If this program itself hangs, systemd's watchdog kills both.
    """
    environment = {name: value for name, value in os.environ.items() if name != "NOTIFY_SOCKET"}
    prepare_state(environment, is_own=last == here()["host"])
    report(STARTS)
    command = Command(entry["command"], environment)
    ready = False

    def kill(*_: object) -> None:
        command.kill()
        notify(WATCHDOG=1)

    signal.signal(signal.SIGALRM, kill)
    set_alarm(lease)

    def heartbeat(seconds: float) -> None:
        nonlocal ready
        try:
            lease.renew()
            set_alarm(lease)
            notify(WATCHDOG=1)
            if not ready and seconds > READY_SECONDS:
                lease.write({**here(), "ready": True})
                ready = True
                report(RUNS, ready=True)
        except LostError:
            # For example after a pause of the virtual machine, in which its clock stood still.
            print("killing the command, because the lease has expired", flush=True)
            command.kill()
        except (OSError, EtcdError) as error:
            if time.monotonic() - lease.renewed > END_SECONDS:
                print(f"stopping the command, because the lease cannot be renewed: {error}", flush=True)
                command.end()

    code = command.wait(heartbeat)
    print(f"the command {describe_exit(code)}", flush=True)
    return 0 if command.stopped else max(code, 1)  # any other exit is a failure


def set_alarm(lease: Lease) -> None:
    remaining = lease.renewed + KILL_SECONDS - time.monotonic()
    signal.setitimer(signal.ITIMER_REAL, max(remaining, 0.001))


def prepare_state(environment: dict[str, str], *, is_own: bool) -> None:
    """Clears the state directory if another host ran the command last. Its files are stale then."""
    state = pathlib.Path(environment["STATE_DIRECTORY"])
    if not is_own:
        for path in state.iterdir():
            shutil.rmtree(path) if path.is_dir() and not path.is_symlink() else path.unlink()
    # The command line's default of `celery beat --schedule`; otherwise it writes into the release.
    environment.setdefault("CELERY_BEAT_SCHEDULE", str(state / "celerybeat-schedule"))


def report(status: str, *, ready: bool = False) -> None:
    """Sends the status to systemd, which stops this program if it does not report in time."""
    notify(STATUS=status, WATCHDOG=1, **({"READY": 1} if ready else {}))
