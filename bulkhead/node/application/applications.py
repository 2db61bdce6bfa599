"""Additional applications on this host: reserves their names, stops removed ones, and deletes their data."""

from __future__ import annotations

import argparse
import contextlib
import glob
import json
import pwd
import re
import sys
from pathlib import Path
from typing import Any

from bulkhead.node.errors import REFUSED, Refusal
from bulkhead.node.etcd_gateway import EtcdError, Gateway, encode, end_of
from bulkhead.node.files import PKI, replace
from bulkhead.node.object_stores import setup
from bulkhead.node.object_stores.garage import Garage
from bulkhead.node.probing import LIMIT, output

SLOTS = Path("/var/lib/bulkhead/applications")  # a file for each application, with its slot
SYSTEMD = "/etc/systemd/system"
# In these patterns, {} is the application's name, which has no hyphen.
DIRECTORIES = ("/etc/{}", "/srv/{}", "/var/lib/{}", "/run/{}")
USERS = ("{}", "{}-www", "{}-build")
# In the order in which they stop.
UNITS = (
    *("bulkhead-rollout-{}.timer", "bulkhead-rollout-{}.service", "bulkhead-catch-up-{}.service"),
    *("bulkhead-metrics-{}.service", "{}-*.timer", "{}-*"),
    *("request-*-{}.service", "valkey-server@{}.service", "valkey-watch-{}.service"),
    *("system-applications-{}.slice", "bulkhead-egress-{}.service"),
)
PROGRAMS = ("release", "catch-up", "process", "timer", "metrics", "*-member", "haproxy-ma*")
FILES = (
    *DIRECTORIES,
    "/run/systemd/system/{}-*@*.service.d",
    *(f"{SYSTEMD}/{unit}" for unit in (*UNITS, "valkey-server@{}.service.d", "bulkhead-build-{}-.service.d")),
    *(f"/usr/local/lib/bulkhead/{program}-{{}}" for program in PROGRAMS),
    *("/usr/local/lib/bulkhead/queue_worker-{}.py", "/etc/tmpfiles.d/bulkhead-{}.conf"),
    *("/etc/bulkhead/release-{}.*", "/etc/bulkhead/release-peers-{}.json", "/etc/bulkhead/requests-{}"),
    *("/etc/bulkhead/egress-{}.nft", f"{SYSTEMD}/nftables.service.d/bulkhead-egress-{{}}.conf"),
    *("/etc/bulkhead/build-{}.nft", "/etc/bulkhead/*/collectors-{}.json", "/etc/garage/member-{}.json"),
    *("/etc/haproxy/maintenance-{}.html", "/etc/haproxy/maps/maintenance-{}.map", "/etc/valkey/*-{}.*"),
    *("/var/lib/bulkhead/drained-{}", "/var/lib/bulkhead-build-{}", "/var/lib/request-buffer-{}"),
    *("/var/lib/valkey/data-{}", "/var/lib/bulkhead-volume-backup/{}_uploads.*"),
)
COMMAND_SECONDS = 86400  # units stop within their own drain deadlines


def paths(patterns: tuple[str, ...], name: str) -> list[str]:
    return [path for pattern in patterns for path in glob.glob(pattern.format(name))]


def users(name: str) -> list[str]:
    existing = {user.pw_name for user in pwd.getpwall()}
    return [user for pattern in USERS if (user := pattern.format(name)) in existing]


def reserve(name: str, slot: str, *, dry_run: bool) -> None:
    """Refuses a name or slot whose files are somebody else's, because `delete` would remove them."""
    slots = {file.name: file.read_text() for file in SLOTS.glob("[a-z]*")}
    if slots.get(name) == slot:
        return
    for other, taken in slots.items():
        if other == name or taken == slot:
            raise Refusal(
                f"{name} cannot have slot {slot}: this host has the data of {other} in slot {taken}. "
                "Correct `applications` in the inventory"
            )
    units = (f"{SYSTEMD}/{{}}-*", "/usr/lib/systemd/system/{}-*")
    if used := [*paths((*DIRECTORIES, *units), name), *(f"the user {user}" for user in users(name))]:
        raise Refusal(f"this host already has {used[0]}. Give the application {name} another name")
    print(f"reserved slot {slot}")
    if not dry_run:
        SLOTS.mkdir(parents=True, exist_ok=True)
        replace(SLOTS / name, slot)


def stop(name: str, *, dry_run: bool = False) -> None:
    if not (SLOTS / name).exists():
        return
    for pattern in (unit.format(name) for unit in UNITS):
        links = glob.glob(f"{SYSTEMD}/*.wants/{pattern}")
        if not links and not json.loads(output("systemctl", "list-units", "--output=json", pattern)):
            continue
        print(f"stopped {pattern}")
        if not dry_run:
            output("rm", "-f", *links)
            output("systemctl", "stop", pattern)
            with contextlib.suppress(RuntimeError):  # a stopped unit is no longer loaded
                output("systemctl", "reset-failed", pattern)


def delete_files(name: str, _request: dict[str, Any]) -> None:
    if not (SLOTS / name).exists():
        return
    stop(name)
    mirror = f"/var/lib/bulkhead-uploads-{name.replace('_', '-')}"
    output("rm", "-rf", "--one-file-system", mirror, *paths(FILES, name))
    for user in users(name):
        output("userdel", user)
    output("systemctl", "daemon-reload")
    (SLOTS / name).unlink()


def delete_database(name: str, request: dict[str, Any]) -> None:
    """On the primary. Also removes the scheduler's keys and users in etcd."""
    etcd = Gateway(f"{request['address']}:2379", PKI + "ca.crt")
    etcd.sign_in("root", request["password"])
    psql = ("runuser", "-u", "postgres", "--", "psql", "-XAtqc")
    output(*psql, f'DROP DATABASE IF EXISTS "{name}" WITH (FORCE)')
    output(*psql, f"DROP TABLE IF EXISTS bulkhead.releases_{name}")
    for role in _logins(name, output(*psql, "SELECT rolname FROM pg_roles").splitlines()):
        output(*psql, f'DROP ROLE "{role}"')
    prefix = f"/scheduler-{name}/"
    etcd.call("kv/deleterange", key=encode(prefix), range_end=encode(end_of(prefix)))
    for kind, field in (("user", "name"), ("role", "role")):
        for login in _logins(f"scheduler-{name}", etcd.call(f"auth/{kind}/list")[f"{kind}s"]):
            etcd.call(f"auth/{kind}/delete", **{field: login})


def delete_queues(name: str, _request: dict[str, Any]) -> None:
    if name in output("rabbitmqctl", "--silent", "list_vhosts").splitlines():
        output("rabbitmqctl", "delete_vhost", name)
    for user in _logins(name, output("rabbitmqctl", "--silent", "list_users").split()):
        output("rabbitmqctl", "delete_user", user)


def delete_uploads(_name: str, request: dict[str, Any]) -> None:
    garage = Garage()
    garage.key, garage.bucket = request["key"], request["key"]["bucket"]
    setup.retry(lambda: setup.delete_bucket(garage))


def _logins(user: str, names: list[str]) -> list[str]:
    """The user, and those that rotations have added."""
    return [name for name in names if re.fullmatch(rf"{user}(_\d+)?", name)]


DELETIONS = {
    "database": delete_database,
    "queues": delete_queues,
    "uploads": delete_uploads,
    "files": delete_files,
}


def main(arguments: list[str]) -> int:
    parser = argparse.ArgumentParser(prog="applications", description=__doc__)
    parser.add_argument("name")
    add = parser.add_subparsers(dest="command", required=True).add_parser
    reserving, stopping = add("reserve"), add("stop")
    reserving.add_argument("slot")
    for command in (reserving, stopping):
        command.add_argument("--dry-run", action="store_true")
    add("delete", help="with logins as JSON on standard input").add_argument("part", choices=DELETIONS)
    args = parser.parse_args(arguments)
    if not re.fullmatch(r"[a-z][a-z0-9_]*", args.name):
        parser.error(f"{args.name!r} is not the name of an application")
    LIMIT.seconds = COMMAND_SECONDS
    try:
        if args.command == "reserve":
            reserve(args.name, args.slot, dry_run=args.dry_run)
        elif args.command == "stop":
            stop(args.name, dry_run=args.dry_run)
        else:
            DELETIONS[args.part](args.name, json.load(sys.stdin))
    except (Refusal, EtcdError, OSError, RuntimeError) as error:
        print(f"applications: {error}", file=sys.stderr)
        return REFUSED
    return 0
