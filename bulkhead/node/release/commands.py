"""Releases on this host: receive an archive, switch the services to it, keep it running, remove old ones.

Every step can be repeated: if this program was interrupted, run it again with the same arguments, and it
continues. It never stops the serving instance before another has taken over.

Services are the pools of an application server and the program behind its sshd, and the background work
of a worker host: queues, scheduler and long-running commands. Each has one systemd instance for each release
that runs. Background work can be drained: then no boot, converge or deploy starts it until `undrain`.

    release receive --id ID --sha256 DIGEST --archive FILE    check and unpack
    release configure ID < SETTINGS                           stage the settings for ID's next switch
    release check ID MODULE:APPLICATION [< REQUEST]           list the problems of ID's Django settings
    release migrate ID                                        run the application's migrations once
    release after ID COMMAND                                  run a post-deploy command
    release start ID                                          start ID beside the serving release
    release switch ID                                         let ID take over in every service
    release switch ID --later beat singles                    leave these kinds until the next switch
    release switch ID --revert                                revert the last change of ID's settings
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
from typing import Any

from bulkhead.node.errors import Refusal
from bulkhead.node.release import host, marks, settings
from bulkhead.node.release.application import after, check, migrate, run
from bulkhead.node.release.listing import listing
from bulkhead.node.release.services import KINDS

RELEASE_ID = re.compile(r"[0-9a-f]{12}")


class LastingOutput:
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
    sys.stdout, sys.stderr = LastingOutput(sys.stdout), LastingOutput(sys.stderr)
    try:
        return run_action(parsed(arguments), " ".join(arguments[:2]))
    except Refusal as refusal:
        print(f"release: {refusal}", file=sys.stderr)
        return refusal.code


def parsed(arguments: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="release", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    actions = parser.add_subparsers(dest="action", required=True)
    action = actions.add_parser("receive")
    action.add_argument("--id", type=release_id, required=True)
    action.add_argument("--sha256", required=True)
    action.add_argument("--archive", required=True)
    action.add_argument("--head-sha256", default="", help="FILE lacks the packages, which this host has")
    action = actions.add_parser("configure")
    action.add_argument("id", type=release_id)
    action = actions.add_parser("check")
    action.add_argument("id", type=release_id)
    action.add_argument("entry", metavar="MODULE:APPLICATION")
    actions.add_parser("settings")
    action = actions.add_parser("migrate")
    action.add_argument("id", type=release_id)
    action = actions.add_parser("after")
    action.add_argument("id", type=release_id)
    action.add_argument("command", nargs=argparse.REMAINDER, metavar="COMMAND")
    action = actions.add_parser("start")
    action.add_argument("id", type=release_id)
    action = actions.add_parser("switch")
    action.add_argument("id", type=release_id)
    action.add_argument("--sha256", help="refuse unless the release came from this archive")
    action.add_argument(
        "--later", nargs="+", choices=KINDS, default=[], help="kinds that stay on their release for now"
    )
    action.add_argument("--revert", action="store_true", help="revert the last change of its settings")
    action.add_argument("--drained", action="store_true", help=argparse.SUPPRESS)  # of callers before 0.2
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
    action.add_argument("command", nargs=argparse.REMAINDER, metavar="COMMAND")
    action = actions.add_parser("prune")
    action.add_argument("--keep", type=int, required=True)
    action.add_argument(
        "--spare", nargs="+", type=release_id, default=[], help="releases that other hosts may roll back to"
    )
    action = actions.add_parser("retire")
    action.add_argument("pools", nargs="*", metavar="POOL", help="a pool to keep")
    action.add_argument("--dry-run", action="store_true", help="only list the pools to remove")
    return parser.parse_args(arguments)


def run_action(args: argparse.Namespace, action: str) -> int:
    if os.geteuid():
        raise Refusal("this needs root: sudo release ...")
    node = host.load()
    if args.action == "list":
        print(json.dumps(listing(node), indent=2, sort_keys=True))
        return 0
    if args.action == "verify":
        from bulkhead.node.release.verify import verify  # as in change()

        verify(node)
        return 0
    if args.action == "logins":
        from bulkhead.node.release.logins import require_current  # as in change()

        require_current(node, args.user, args.wait)
        return 0
    if args.action in ("run", "check", "migrate", "after"):
        from bulkhead.node.release.slices import enter  # as in change()

        enter(node)
    if args.action == "run":
        return run(node, args.command)
    with host.locked(action):
        settings.install(node)
        change(node, args)
        if args.action in ("receive", "configure", "settings", "prune"):
            settings.install(node)
    return 0


def change(node: host.ApplicationHost, args: argparse.Namespace) -> None:
    # Imported here, because `bulkhead status` waits for `release list`.
    from bulkhead.node.release.drain import drain, undrain
    from bulkhead.node.release.receive import receive
    from bulkhead.node.release.reload import reload, restart
    from bulkhead.node.release.remove import prune, retire
    from bulkhead.node.release.switch import ensure, start, switch

    match args.action:
        case "receive":
            os.nice(19)  # a release is thousands of files, and this host is serving requests meanwhile
            receive(node, args.id, args.sha256, args.archive, args.head_sha256)
        case "configure":
            settings.stage(node, args.id, json.load(sys.stdin))
        case "settings":
            settings.discard_staged(node)
        case "check":
            request = "" if sys.stdin.isatty() else sys.stdin.read()
            check(node, args.id, args.entry, json.loads(request or "null"))
        case "migrate":
            migrate(node, args.id)
        case "after":
            after(node, args.id, args.command)
        case "start":
            start(node, args.id)
        case "switch":
            switch(node, args.id, args.sha256, args.later, revert=args.revert)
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
            # Deploys pass --spare. An operator prunes to free space, and needs it when this returns.
            prune(node, args.keep, args.spare, wait=not args.spare)
        case "retire":
            retire(node, args.pools, args.dry_run)
