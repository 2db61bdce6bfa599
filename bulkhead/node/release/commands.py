"""Releases on this host: receive an archive, switch the services to it, keep it running, remove old ones.

If this program was interrupted, run it again with the same arguments, and it continues. It never
stops the serving instance before another has taken over.

Services are the pools of an application server and the program behind its sshd, and the background work
of a worker host: queues, scheduler and long-running commands. Each has one systemd instance for each release
that runs. Background work can be drained: then no boot, converge or deploy starts it until `undrain`.

    release receive ID < ORDER                                unpack and verify layers; list missing ones
    release configure ID < SETTINGS                           stage the settings for ID's next switch
    release check ID MODULE:APPLICATION < REQUEST             list the problems of ID's Django settings
    release analyse ID MODULE:APPLICATION [< SETTINGS]        what ID needs of the database's schema, as JSON
    release migrate ID MODULE:APPLICATION [--paused]          do that, with the application's own command
    release gate await|open|abort                             a paused migration waits at this gate
    release clean-up ID MODULE:APPLICATION --keep ID...       drop what migrations kept for other releases
    release after ID COMMAND                                  run a post-deploy command
    release switch ID                                         let ID take over in every service
    release start ID [--only PART] [--fallback ID]            its first step: start ID behind closed gates
    release flip ID [--only PART]                             give ID the tasks, or the requests
    release pause ID MODULE:APPLICATION [--return]            or load ID, and stop all background work
    release close ID                                          stop everything else, for the migration
    release reopen ID                                         give ID the requests after it
    release stop-old ID [--only PART]                         stop the old release early
    release finish ID --keep N                                stop it, make the switch final, and prune
    release revert [ID] [--only pools]                        or return to the release before
    release lease renew|end                                   without renewals, a switch is undone
    release settle [--if-expired]                             undo it now, or complete one that cannot be
    release mark < MARK                                       record the hosts that have missed a deploy
    release settings                                          write each release's environment files
    release ensure                                            run the current release, now and at boot
    release verify                                            fail if `settings` or `ensure` has work to do
    release logins USER --wait SECONDS                        fail if anything still uses another login
    release reload [--kinds ...]                              apply the current environment file
    release drain --by WHO                                    stop background work until `undrain`
    release undrain                                           start it again
    release restart                                           for changed sockets: refuses requests meanwhile
    release list                                              releases and services, as JSON
    release detach RUN [--release ID] < ARGUMENTS             start a command in a unit of its own
    release runs [--stop RUN]                                 list those, as JSON, or stop one
    release prune --keep N                                    remove the oldest ones that nothing uses
    release retire [POOL ...]                                 remove all pools but these, or those described
"""

from __future__ import annotations

import argparse
import contextlib
import json
import os
import re
import sys
from dataclasses import asdict
from typing import Any

from bulkhead.node.errors import Refusal
from bulkhead.node.release import host, marks, rollout, runs, settings
from bulkhead.node.release.application import after, check, run
from bulkhead.node.release.listing import listing
from bulkhead.node.release.services import KINDS, PARTS

RELEASE_ID = re.compile(r"[0-9a-f]{12}")
# Actions that run the application's code, and those after which the environment files are outdated.
RUN_APPLICATION = ("run", "check", "analyse", "migrate", "clean-up", "after")
CHANGE_SETTINGS = ("receive", "configure", "settings", "prune", "finish")


class BestEffortOutput:
    """An output stream that ignores write errors, so that the work completes if the reader disconnects."""

    def __init__(self, stream: Any) -> None:
        self.stream = stream

    def write(self, text: str) -> None:
        with contextlib.suppress(OSError):
            self.stream.write(text)

    def flush(self) -> None:
        with contextlib.suppress(OSError):
            self.stream.flush()


def release_id(text: str) -> str:
    if not RELEASE_ID.fullmatch(text):
        raise argparse.ArgumentTypeError(f"{text!r} is not a release id (12 hexadecimal digits)")
    return text


def main(arguments: list[str]) -> int:
    sys.stdout, sys.stderr = BestEffortOutput(sys.stdout), BestEffortOutput(sys.stderr)
    try:
        return run_action(parse_args(arguments), " ".join(arguments[:2]))
    except Refusal as refusal:
        print(f"release: {refusal}", file=sys.stderr)
        return refusal.code


def parse_args(arguments: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="release", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    actions = parser.add_subparsers(dest="action", required=True)
    action = actions.add_parser("receive")
    action.add_argument("id", type=release_id)
    action = actions.add_parser("configure")
    action.add_argument("id", type=release_id)
    action = actions.add_parser("check")
    action.add_argument("id", type=release_id)
    action.add_argument("entry", metavar="MODULE:APPLICATION")
    actions.add_parser("settings")
    _add_schema(actions)
    action = actions.add_parser("after")
    action.add_argument("id", type=release_id)
    action.add_argument("command", nargs=argparse.REMAINDER, metavar="COMMAND")
    _add_steps(actions)
    actions.add_parser("mark")
    actions.add_parser("ensure")
    actions.add_parser("verify")
    action = actions.add_parser("logins")
    action.add_argument("user", help="the database's current user")
    action.add_argument("--wait", type=float, default=0, metavar="SECONDS")
    action = actions.add_parser("reload")
    action.add_argument("--kinds", nargs="+", choices=KINDS, default=KINDS)
    action = actions.add_parser("drain")
    action.add_argument("--by", required=True, help="name of the operator, shown in `bulkhead status`")
    actions.add_parser("undrain")
    actions.add_parser("restart")
    actions.add_parser("list")
    action = actions.add_parser("run")
    action.add_argument("--release", type=release_id, help="a staged release, instead of the current one")
    action.add_argument("command", nargs=argparse.REMAINDER, metavar="COMMAND")
    action = actions.add_parser("detach")
    action.add_argument("run", metavar="RUN", help="8 hexadecimal digits")
    action.add_argument("--release", type=release_id)
    actions.add_parser("runs").add_argument("--stop", metavar="RUN")
    action = actions.add_parser("prune")
    _add_pruning(action)
    action = actions.add_parser("retire")
    action.add_argument("pools", nargs="*", metavar="POOL", help="a pool to keep")
    action.add_argument("--dry-run", action="store_true", help="only list the pools to remove")
    return parser.parse_args(arguments)


def _add_schema(actions: Any) -> None:
    steps = {name: actions.add_parser(name) for name in ("analyse", "migrate", "clean-up")}
    for step in steps.values():
        step.add_argument("id", type=release_id)
        step.add_argument("entry", metavar="MODULE:APPLICATION")
    for step in (steps["analyse"], steps["migrate"]):
        step.add_argument("--running", nargs="*", type=release_id, default=[], help="the releases that serve")
        step.add_argument("--no-command", action="store_true", help="only undo or redo earlier migrations")
    steps["migrate"].add_argument("--paused", action="store_true")
    for step in (steps["migrate"], steps["clean-up"]):
        step.add_argument("--accept-data-loss", action="store_true")
    steps["clean-up"].add_argument("--keep", nargs="+", type=release_id, required=True)
    steps["clean-up"].add_argument("--dry-run", action="store_true")
    actions.add_parser("gate").add_argument("change", choices=("await", "open", "abort"))


def _add_steps(actions: Any) -> None:
    names = ("switch", "start", "flip", "pause", "close", "reopen", "stop-old", "finish")
    steps = {name: actions.add_parser(name) for name in names}
    for step in steps.values():
        step.add_argument("id", type=release_id)
    steps["pause"].add_argument("entry", metavar="MODULE:APPLICATION")
    steps["pause"].add_argument("--return", action="store_true", dest="is_return", help="undo the switch")
    steps["revert"] = actions.add_parser("revert")
    steps["revert"].add_argument("id", type=release_id, nargs="?")
    for name in ("switch", "start"):
        steps[name].add_argument("--sha256", help="refuse unless the release came from this archive")
    for name in ("start", "flip", "stop-old", "revert"):
        steps[name].add_argument("--only", nargs="+", choices=PARTS, default=PARTS)
    steps["start"].add_argument("--fallback", type=release_id, help="the release to return to")
    _add_pruning(steps["finish"])
    actions.add_parser("lease").add_argument("change", choices=("renew", "end"))
    actions.add_parser("settle").add_argument(
        "--if-expired", action="store_true", help="for the lease's timer"
    )


def _add_pruning(action: argparse.ArgumentParser) -> None:
    action.add_argument("--keep", type=int, required=True)
    action.add_argument(
        "--spare", nargs="+", type=release_id, default=[], help="releases that other hosts may roll back to"
    )


def run_action(args: argparse.Namespace, action: str) -> int:
    if os.geteuid():
        raise Refusal("this needs root: sudo release ...")
    node = host.load()
    if args.action in RUN_APPLICATION:
        from bulkhead.node.release.slices import enter  # as in change()

        enter(node)
    match args.action:
        case "list":
            print(json.dumps(listing(node), indent=2, sort_keys=True))
        case "lease":  # without the lock, which a step may hold for minutes
            if args.change == "renew":
                rollout.renew_lease()
            else:
                rollout.release_lease()
        case "verify":
            from bulkhead.node.release.verify import verify  # as in change()

            verify(node)
        case "logins":
            from bulkhead.node.release.logins import require_current  # as in change()

            require_current(node, args.user, args.wait)
        case "run":
            command = args.command[1:] if args.command[:1] == ["--"] else args.command
            return run(node, command, args.release)
        case "runs" if args.stop:
            runs.stop(node, [args.stop])
        case "runs":
            print(json.dumps(runs.records(node)))
        case "analyse" | "migrate" | "gate" | "clean-up":  # the database has the lock for these
            run_schema_action(node, args)
        case _:
            with host.locked(action):
                settings.install(node)
                change(node, args)
                if args.action in CHANGE_SETTINGS:
                    settings.install(node)
    return 0


def _optional_input() -> Any:
    """The JSON on standard input, or None if that is empty or a terminal."""
    text = "" if sys.stdin.isatty() else sys.stdin.read()
    return json.loads(text) if text else None


def run_schema_action(node: host.ApplicationHost, args: argparse.Namespace) -> None:
    from bulkhead.node.release import schema  # as in change()

    match args.action:
        case "analyse":
            own = _optional_input()
            plan = schema.analyse(
                node, args.id, args.entry, running=args.running, migrates=not args.no_command, own=own
            )
            print(json.dumps(asdict(plan)))
        case "migrate":
            schema.migrate(
                node,
                args.id,
                args.entry,
                running=args.running,
                migrates=not args.no_command,
                paused=args.paused,
                accept_loss=args.accept_data_loss,
            )
        case "gate":
            if args.change == "open" and not ((record := rollout.load(node)) and record.paused):
                raise Refusal("this host has left the pause, so the old release may be serving again")
            gates = {"await": schema.await_gate, "open": schema.open_gate, "abort": schema.abort_gate}
            gates[args.change](node)
        case "clean-up":
            options = {"dry_run": args.dry_run, "accept_loss": args.accept_data_loss}
            for line in schema.clean_up(node, args.id, args.entry, keep=args.keep, **options):
                print(line)


def change(node: host.ApplicationHost, args: argparse.Namespace) -> None:
    # Imported here, because `bulkhead status` waits for `release list`.
    from bulkhead.node.release import pause, switch
    from bulkhead.node.release.drain import drain, undrain
    from bulkhead.node.release.ensure import ensure
    from bulkhead.node.release.reload import reload, restart
    from bulkhead.node.release.remove import prune, retire
    from bulkhead.node.release.staging import stage

    match args.action:
        case "receive":
            os.nice(19)  # a release is thousands of files, and this host is serving requests meanwhile
            print(json.dumps(stage(node, args.id, sys.stdin.buffer)))
        case "configure":
            staged = json.load(sys.stdin)
            switch.settle(node)
            settings.stage(node, args.id, staged)
        case "settings":
            switch.settle(node)
            settings.discard_staged(node)
        case "check":
            check(node, args.id, args.entry, json.load(sys.stdin))
        case "after":
            after(node, args.id, args.command)
        case "detach":
            runs.start(node, args.run, json.load(sys.stdin), args.release)
        case "switch":
            switch.switch(node, args.id, args.sha256)
        case "start":
            switch.start(node, args.id, args.sha256, args.only, args.fallback)
        case "flip":
            switch.flip(node, args.id, args.only)
        case "pause":
            pause.prepare(node, args.id, args.entry, is_return=args.is_return)
        case "close":
            pause.close(node, args.id)
        case "reopen":
            pause.reopen(node, args.id)
        case "stop-old":
            switch.stop_old(node, args.id, args.only)
        case "finish":
            switch.finish(node, args.id)
            try:
                prune(node, args.keep, args.spare, wait=False)
            except (OSError, Refusal) as error:  # the release is live anyway
                print(f"could not remove old releases: {error}")
        case "revert":
            switch.revert(node, args.id, args.only)
        case "settle":
            # The timer's service retries while the lock is held, and another switch may start meanwhile.
            if not args.if_expired or rollout.has_expired():
                switch.settle(node)
            if not rollout.load(node):
                rollout.release_lease()
        case "ensure":
            from bulkhead.node.release.catch_up import after_converge  # loads TLS

            ensure(node, changed=after_converge(node))
        case "mark":
            marks.publish(node, json.load(sys.stdin))
        case "reload":
            reload(node, args.kinds)
        case "drain":
            drain(node, args.by)
        case "undrain":
            undrain(node)
        case "restart":
            restart(node)
        case "prune":
            prune(node, args.keep, args.spare)
        case "retire":
            retire(node, args.pools, args.dry_run)
