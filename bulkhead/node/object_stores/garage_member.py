"""Manages this host's member of the object store (role garage)."""

from __future__ import annotations

import argparse
import contextlib
import json
import os
import subprocess
import sys
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

from bulkhead.node.errors import REFUSED, Refusal
from bulkhead.node.files import replace
from bulkhead.node.instance import command_line
from bulkhead.node.object_stores import setup, watch
from bulkhead.node.object_stores.bucket import Bucket
from bulkhead.node.object_stores.garage import ALONE, Garage, GarageError
from bulkhead.node.object_stores.probe import state_of

IMPORTED = Path("/var/lib/bulkhead/uploads-imported")
SETTLE_SECONDS = 3
_HOLD_SECONDS = 20  # less than the timeouts of S3 clients and of pools
_CONFIG = Path("/etc/garage.toml")
_ALONE_CONFIG = Path("/etc/garage/alone.toml")


def main(arguments: list[str]) -> int:
    parser = argparse.ArgumentParser(prog="garage-member", description=__doc__)
    add = parser.add_subparsers(dest="command", required=True).add_parser
    add("status", help="print this member's view of the cluster, as JSON")
    add("size", help="print the number of files and their bytes")
    add("watch", help="run garage-watch.service")
    add("identity", help="print this member's name, id and layout version")
    apply = add("apply", help="set up the layout, bucket and key, from the identities on standard input")
    apply.add_argument("--accept-lost-members", action="store_true")
    add("create-bucket", help="set up only the bucket and key")
    add("verify", help="fail if `apply` has work to do")
    add("wait", help="wait until this member accepts the application's key")
    add("revoke", help="revoke the application's old keys")
    add("hold", help=f"hold requests until `restart --at-once`, for up to {_HOLD_SECONDS} s")
    add("restart", help="restart Garage, if the others can spare it").add_argument(
        "--at-once", action="store_true"
    )
    add("serve-alone", help="serve this member's files after the others are lost; recent ones may be missing")
    add("restore-quorum", help="undo `serve-alone`, if enough members are up")
    copy = add("import", help="copy the files that the bucket lacks")
    copy.add_argument("directory", type=Path)
    copy.add_argument("--live", action="store_true", help="it is in use: also copy changed files")
    add("require-imported", help="fail if a directory has uploads").add_argument("directory", type=Path)
    try:
        run(Garage(), parser.parse_args(arguments))
    except (OSError, Refusal, subprocess.CalledProcessError) as error:
        print(f"garage-member: {error}", file=sys.stderr)
        return REFUSED
    return 0


def run(garage: Garage, args: argparse.Namespace) -> None:
    commands: dict[str, Callable[[], None]] = {
        "status": lambda: print(json.dumps(state_of(garage))),
        "size": lambda: print(
            "{objects} {bytes}".format(**garage.call("GetBucketInfo", globalAlias=garage.bucket))
        ),
        "watch": watch.run,
        "identity": lambda: print(json.dumps(setup.retry(partial(setup.identity, garage)))),
        "apply": lambda: setup.apply(
            garage, [*map(json.loads, sys.stdin)], accept_loss=args.accept_lost_members
        ),
        "create-bucket": lambda: setup.retry(partial(setup.create_bucket, garage)),
        "verify": lambda: verify(garage),
        "wait": lambda: setup.retry(partial(setup.verify, garage)),
        "revoke": lambda: setup.revoke(garage),
        "hold": lambda: _hold_until(int(time.time()) + _HOLD_SECONDS),
        "restart": lambda: restart_at_once(garage) if args.at_once else restart(garage),
        "serve-alone": lambda: _serve_alone(garage),
        "restore-quorum": lambda: _restore_quorum(garage),
        "import": lambda: import_files(garage, args.directory, is_live=args.live),
        "require-imported": lambda: require_imported(args.directory),
    }
    commands[args.command]()


def verify(garage: Garage) -> None:
    setup.verify(garage)
    if garage.is_changing_layout():
        raise GarageError("a change of members has not finished")
    if ALONE.exists() and not _lacks_members(garage):
        raise GarageError("it still serves alone")


def _lacks_members(garage: Garage) -> bool:
    return sum(not peer.is_up for peer in garage.peers()) > 1


def _serve_alone(garage: Garage) -> None:
    """Only operators run this: no program can tell lost hosts from a network partition."""
    if not _lacks_members(garage):
        raise Refusal(f"{garage.name} has not lost two members, so nothing was changed; run: bulkhead status")
    replace(_ALONE_CONFIG, _CONFIG.read_text().replace('"consistent"', '"dangerous"'))
    ALONE.parent.mkdir(exist_ok=True)
    ALONE.parent.chmod(0o755)  # for garage-watch, whatever the operator's umask
    replace(ALONE, f"[Service]\nEnvironment=GARAGE_CONFIG_FILE={_ALONE_CONFIG}\n")
    _systemctl("daemon-reload")
    _systemctl("restart", "garage")
    setup.retry(garage.peers)
    print(f"{garage.name} serves the uploads alone. Recent files may be missing, and new ones have one copy.")
    print("Rebuild the other hosts, then run: bulkhead converge")


def _restore_quorum(garage: Garage) -> None:
    if not ALONE.exists() or _lacks_members(garage):
        return
    time.sleep(SETTLE_SECONDS)  # until the load balancers use the other members
    ALONE.unlink()
    _systemctl("daemon-reload")
    _systemctl("restart", "garage", "garage-proxy")
    _ALONE_CONFIG.unlink(missing_ok=True)
    setup.retry(partial(setup.verify, garage))
    print("restored the quorum")


def _hold_until(timestamp: int) -> None:
    with contextlib.suppress(OSError):  # a proxy that is not running has no requests
        watch.set_proxy_variables(held_until=timestamp)


def restart_at_once(garage: Garage) -> None:
    try:
        garage.peers()  # it has started with the new secret already
    except OSError as error:
        if isinstance(error, GarageError):
            # A clean stop takes up to 10 s, during which no member would serve. Every write is on disk.
            _systemctl("kill", "--signal=KILL", "garage")
        _systemctl("restart", "garage")
        with contextlib.suppress(OSError):  # the role's next tasks wait longer, and report the cause
            setup.retry(partial(_reconnect, garage), seconds=_HOLD_SECONDS)
    _hold_until(0)


def _reconnect(garage: Garage) -> None:
    """Raises OSError until this member has a quorum."""
    for peer in garage.peers():
        if not peer.is_up and peer.name in garage.members:
            with contextlib.suppress(GarageError):  # the third member may be enough
                garage.connect(peer.name, peer.id)
    if not garage.has_quorum():
        raise GarageError(f"{garage.name} has no quorum")


def restart(garage: Garage) -> None:
    def require_all() -> None:
        if down := [peer.name for peer in garage.peers() if not peer.is_up]:
            raise GarageError(
                f"{garage.name} cannot restart safely without {', '.join(down)}; run: bulkhead status"
            )

    _systemctl("daemon-reload")
    try:
        serves = garage.has_quorum()
    except OSError:
        serves = False
    if not serves:
        _systemctl("restart", "garage")
        return
    setup.retry(require_all, seconds=20)
    _systemctl("restart", "garage", "garage-proxy")
    setup.retry(require_all)
    time.sleep(SETTLE_SECONDS)  # the other members and the load balancers poll once a second


def _systemctl(*arguments: str) -> None:
    subprocess.run(["systemctl", *arguments], check=True)


def import_files(garage: Garage, directory: Path, *, is_live: bool) -> None:
    if not directory.is_dir():
        raise Refusal(f"{directory} is not a directory")
    # As its owner: root cannot read an NFS mount, and must not follow a link of the application.
    bucket = Bucket(garage.key, owner=directory.lstat())
    if is_live:
        bucket.add(directory, "--update")
    else:
        bucket.add(directory)
        bucket.compare(directory)


def require_imported(directory: Path) -> None:
    if not IMPORTED.exists() and any(files for _, _, files in os.walk(directory)):
        hint = command_line("uploads.import")
        raise Refusal(f"{directory} has uploads that the object store lacks; run: {hint}")
