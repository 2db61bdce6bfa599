"""Runs `deploy`, `rollback` and `settings.apply` against a model of the hosts' release program."""

from __future__ import annotations

import argparse
import json
import re
import shlex
from collections.abc import Callable
from contextlib import nullcontext
from dataclasses import asdict, dataclass, field
from functools import cache
from pathlib import Path
from typing import Any

import pytest
from cluster_fakes import inventory
from rollout_fakes import APPLICATION, NEW, OLD, QUEUE, balancers

from bulkhead.cluster import history, ledger
from bulkhead.cluster.archive import interpreter
from bulkhead.cluster.connections import Result
from bulkhead.errors import Error, UnreachableError
from bulkhead.node.access import deploys
from bulkhead.node.application.service_environment import digests
from bulkhead.node.release.commands import parse_args
from bulkhead.node.schema.plan import LIVE, PAUSE, READY, SchemaPlan
from bulkhead.operations.commands.deploy import examine, migrate, run, settings, target
from bulkhead.operations.commands.deploy.request import DeployRequest
from bulkhead.operations.releases.manifest import PROGRAM, Manifest, Release
from bulkhead.operations.tiers import certificates
from bulkhead.operations.tiers.app_servers import drain
from bulkhead.operations.tiers.application import cluster, facts, live_settings
from bulkhead.operations.tiers.load_balancers.site_hold import SiteHold

FIX = "c" * 12
THREE = ("host1", "host2", "host3")
SHA256 = "a" * 64
STEPS = ("start", "flip", "stop-old", "finish", "revert")


@cache
def _parsed(command: str) -> argparse.Namespace:
    return parse_args(shlex.split(command)[len(interpreter()) + 1 :])


class Killed(BaseException):
    """SIGKILL: the controller does nothing after it."""


class Deferred:
    """A call in the background, which runs when its result is needed. That keeps the order of calls fixed."""

    def __init__(self, call: Callable[..., Any], *arguments: Any) -> None:
        self._results: list[Any] = []
        self._call = lambda: call(*arguments)

    def done(self) -> bool:
        return bool(self._results)

    def result(self) -> Any:
        self._results = self._results or [self._call()]
        return self._results[0]


@dataclass
class Database:
    """Every release but OLD has one migration."""

    migration: SchemaPlan = field(default_factory=lambda: SchemaPlan(LIVE, migrations=["shop.0002_more"]))
    reversal: SchemaPlan = field(default_factory=lambda: SchemaPlan(PAUSE, reversals=["rename a column"]))
    state: str = "old"  # or "new", or "halfway"
    fails_at: str = ""  # the state in which the next migration fails
    leftovers: list[str] = field(default_factory=list)

    def fits(self, release: str | None) -> bool:
        return self.migration.way != PAUSE or self.state == ("old" if release == OLD else "new")

    def analyse(self, release: str) -> SchemaPlan:
        if release == OLD:
            return SchemaPlan(READY) if self.fits(OLD) else self.reversal
        return SchemaPlan(READY, leftovers=self.leftovers) if self.state == "new" else self.migration

    def migrate(self, release: str) -> Result:
        failure, self.fails_at = self.fails_at, ""
        is_due = self.analyse(release).way != READY
        self.state = failure or ("old" if release == OLD else "new")
        output = "Restore point: 2027-01-05T10:00:00Z\n  Applying shop.0002_more... OK\n"
        return Result(
            output if is_due else "No migrations to apply.\n", "it failed" * bool(failure), int(bool(failure))
        )


@dataclass
class Host:
    """Follows node/release/switch.py, whose own tests run the real one."""

    kinds: dict[str, str]  # the name of each kind of service
    current: str | None
    releases: set[str]
    consumer: str | None  # the release whose workers take tasks
    previous: str | None = None
    rollout: dict[str, Any] | None = None
    has_lease: bool = False
    settings: dict[str, str] = field(default_factory=dict)
    staged: dict[str, str] | None = None
    mark: dict[str, Any] = field(default_factory=lambda: {"serial": 0, "missed": {}})
    behind: str | None = None
    is_closed: bool = False  # its pools, in a pause
    database: Database = field(default_factory=Database)

    def listing(self) -> dict[str, Any]:
        running = dict.fromkeys(filter(None, [self.current]), "active/running")
        return {
            **{
                kind: {name: {"running": running, "enabled": [*running]}} for kind, name in self.kinds.items()
            },
            **{name: getattr(self, name) for name in ("current", "previous", "rollout", "mark")},
            **dict.fromkeys(("drained", "free_bytes")),
            "behind": self.behind and {"release": self.behind},
            "reserve_bytes": 0,
            "settings": {"running": self.settings},
            "description": {},
            "releases": {release: {"sha256": SHA256} for release in self.releases},
        }

    def run(self, args: argparse.Namespace, request: Any) -> object:
        match args.action:
            case "list":
                return self.listing()
            case "check":
                return {"problems": []}
            case "configure":
                self.settle()
                self.staged = digests(request) if "values" in request else None
            case "mark":
                self.mark = request
            case "lease":
                self.has_lease &= args.change == "renew"
            case "start" if not self.rollout:
                self.rollout = {"release": args.id, "before": self.current, "fallback": args.fallback}
                self.has_lease = True
            case "flip":
                assert self.rollout
                self.flip(args.id, args.only)
            case "pause":
                if not (args.is_return and self.rollout):
                    self.rollout = {"release": args.id, "before": self.current, "fallback": None}
                self.rollout["paused"], self.consumer, self.has_lease = args.entry, None, True
            case "close":
                self.is_closed = True
            case "reopen":
                self.flip(args.id, ["pools"])
            case "finish":
                self.finish(args.id)
            case "revert":
                self.revert(args.id, args.only)
        return ""

    def flip(self, release: str | None, parts: Any = ("workers", "pools")) -> None:
        if "workers" in parts:
            self.consumer = release
        if "pools" in parts or "pools" not in self.kinds:
            self.current, self.is_closed = release, False

    def finish(self, release: str) -> None:
        assert self.rollout
        self.flip(release)
        if self.rollout["before"] != release:
            self.previous = self.rollout["before"]
        self.settings = self.settings if self.staged is None else self.staged
        self.rollout = self.behind = None

    def revert(self, release: str | None, parts: Any = ("workers", "pools")) -> None:
        if release in self.releases:
            self.flip(release, parts)
        if "workers" in parts:
            self.consumer, self.rollout = self.current, None

    def settle(self) -> None:
        if self.rollout and self.rollout.get("paused"):
            if self.database.fits(self.rollout["release"]):
                self.finish(self.rollout["release"])
            elif self.database.fits(self.rollout["before"]):
                self.revert(self.rollout["before"])
        elif self.rollout and self.rollout["fallback"]:
            self.revert(self.rollout["fallback"])
        elif self.rollout:
            self.finish(self.rollout["release"])


class Verifier:
    """Finds what the test has put into `Cluster.worse`, `broken` and `failing`."""

    def __init__(self, hosts: Cluster, release: str) -> None:
        self._hosts, self._release = hosts, release
        self.summaries: dict[str, str] = {}

    def verdict(self, hosts: list[str], *, is_last: bool) -> dict[str, str]:
        self._hosts.event(f"verdict {' '.join(hosts)}{' last' * is_last}")
        failed = [host for host in hosts if (host, self._release) in self._hosts.worse]
        return dict.fromkeys([*failed, *self._hosts.dead.intersection(hosts)], "too many errors")

    def verify(self, _servers: list[str]) -> list[str]:
        self._hosts.event("verify")
        return ["/login/ returns 404"] * (self._release in self._hosts.broken)

    def still_failing(self) -> list[str]:
        return ["pool web: 9 of 9 failed"] * bool(self._hosts.serving() & self._hosts.failing)

    def following(self, _say: Any, _report: Any, stopping: Any) -> Any:
        self._hosts.interrupt = stopping.set
        return nullcontext()

    def summary(self) -> str:
        return "No request failed."

    def __getattr__(self, _name: str) -> Callable[..., list[Any]]:
        return lambda *_, **__: []


class Cluster:
    """Stands in for the connections. `calls` has lines such as "host1 flip pools" and "verdict host1"."""

    def __init__(
        self,
        store: Path,
        monkeypatch: pytest.MonkeyPatch,
        servers: tuple[str, ...] = THREE,
        workers: tuple[str, ...] = THREE,
        release: str | None = OLD,
        at_once: str = "100%",
        **described: Any,
    ) -> None:
        application = {**APPLICATION, "celery": "shop:app", "queues": {"default": QUEUE}, **described}
        self.inventory = inventory(
            {"app_servers": [*servers], "workers": [*workers], "load_balancers": ["lb1"]},
            application=application,
            release_store=str(store),
            deploy_at_once=at_once,
        )
        self.database = Database()
        self.requests = "pass"  # on the load balancers. Or "held", or "maintenance"
        self._migrated = Result("", "aborted", 1)
        self._waiting = ""  # the release whose migration waits at the gate
        self.hosts = {
            name: Host(
                ({"pools": "web"} if name in servers else {})
                | ({"queues": "default"} if name in workers else {}),
                release,
                {release} if release else set(),
                release,
                database=self.database,
            )
            for name in (*servers, *workers)
        }
        self.calls: list[str] = []
        self.output: list[str] = []
        self.on: dict[str | int, Callable[[], object]] = {}  # before a call, by its text or number; once
        self.refused: set[str] = set()  # calls that fail
        self.dead: set[str] = set()
        self.drained: list[str] = []
        self.worse: set[tuple[str, str]] = set()  # host and release that the canary analysis rejects
        self.broken: set[str] = set()  # releases that fail the check from outside
        self.failing: set[str] = set()  # releases that fail in service
        self.work_tree = NEW
        self.interrupt: Callable[[], None]  # Ctrl-C
        self._is_killed = False

        def built(release: str) -> Release:
            return Release(Manifest(release, "shop", "abi", "debian-13", SHA256, 7, 10, "b", "today"), store)

        def read_balancers(*_: Any) -> Any:
            down = [name for name in servers if name in self.dead or not self.hosts[name].current]
            return balancers(servers, down=down, drained=self.drained, lbs=["lb1"]), {}

        write = ledger.write
        for module, name, value in (
            (target, "find_or_build", lambda *_, **__: built(self.work_tree)),
            (target, "stored", lambda _store, release: built(release) if release == self.work_tree else None),
            (cluster, "stage", self._stage),
            (examine, "in_background", Deferred),
            (migrate, "in_background", Deferred),
            (SiteHold, "start", lambda _: self._hold("held")),
            (SiteHold, "give_up", lambda _: self._hold("maintenance")),
            (SiteHold, "release", lambda _: self._hold("pass")),
            (facts, "read_balancers", read_balancers),
            (drain, "read_balancers", read_balancers),
            (drain, "UP_SECONDS", 0),
            (drain, "SHARED_SECONDS", 0),
            (run, "Verifier", lambda *arguments, **_: Verifier(self, arguments[4].target.id)),
            (run, "wait_counted", lambda _: None),
            (run, "probe_hosts", lambda *_, **__: {}),
            (settings, "_require", lambda *_: None),  # slow, and test_deploy_plan.py covers it
            (certificates, "renew", lambda *_: True),
            (live_settings, "require_accepted", lambda *_: None),
            (ledger, "write", lambda *args, **fields: self._is_killed or write(*args, **fields)),
        ):
            monkeypatch.setattr(module, name, value)

    # --- what an operator does and sees ---

    def bulkhead(self, command: str, **request: Any) -> Error | None:
        """Runs a command line, with or without the program's name. Returns its error."""
        parser = argparse.ArgumentParser()
        parser.add_argument("name")
        parser.add_argument("release", nargs="?")
        for flag in ("--resume", "--accept-downtime", "--accept-data-loss"):
            parser.add_argument(flag, action="store_true")
        for option in ("--skip", "--max-failed", "--on-failure", "--bake", "--batches"):
            parser.add_argument(option)
        options = vars(parser.parse_args(command.removeprefix("bulkhead ").split()))
        name = options.pop("name")
        fields = ("release", "resume", "skip", "accept_downtime", "accept_data_loss")
        request = {"yes": True, **{key: options.pop(key) for key in fields}, **request}
        operation = "rollback" if name == "rollback" else "deploy"
        arguments = DeployRequest(
            operation, options=options, keeps_release=name == "settings.apply", **request
        )
        self.calls, self.output, self._is_killed = [], [], False
        try:
            run.operate(self.inventory, self, arguments, self.output.append)  # type: ignore[arg-type]  # a fake
        except Error as error:
            return error
        except Killed:
            return Error("killed")
        return None

    def succeeds(self, command: str, **request: Any) -> None:
        if error := self.bulkhead(command, **request):
            raise error

    def fails(self, command: str, code: int, **request: Any) -> Error:
        error = self.bulkhead(command, **request)
        assert error
        assert error.exit_code == code, error
        return error

    def kill(self) -> None:
        self._is_killed = True

    def wait(self) -> None:
        """Leases expire, and hosts that are marked catch up."""
        alive = {name: host for name, host in self.hosts.items() if name not in self.dead}
        mark = max((host.mark for host in alive.values()), key=lambda mark: mark["serial"])
        for name, host in alive.items():
            if host.has_lease:
                host.settle()
            if name in mark["missed"] and not mark["paused"]:
                host.releases.add(mark["release"])
                host.revert(mark["release"])

    def serving(self) -> set[str | None]:
        """The releases that get requests or tasks."""
        alive = [host for name, host in self.hosts.items() if name not in self.dead]
        return {release for host in alive for release in (host.current, host.consumer)}

    def runs_only(self, release: str | None) -> bool:
        is_switching = any(host.rollout for name, host in self.hosts.items() if name not in self.dead)
        return self.serving() == {release} and not is_switching

    def steps(self) -> list[str]:
        return [call for call in self.calls if re.search("|".join((*STEPS, "verdict", "migrate")), call)]

    def status_hint(self) -> str:
        """What `status` advises, if it reports the last deploy."""
        left = history.last_rollout(history.past_operations(self.inventory, self))  # type: ignore[arg-type]  # a fake
        return left.again(*(f"--skip {name}" for name in self.dead)) if left and left.waits else ""

    # --- what the controller calls ---

    def event(self, call: str) -> None:
        for key in (call, len(self.calls)):
            self.on.pop(key, lambda: None)()
        if self._is_killed:
            raise Killed
        self.calls.append(call)

    def _hold(self, state: str) -> dict[str, str]:
        self.event(f"requests {state}")
        if self.calls[-1] in self.refused:
            return {"lb1": "no response"}
        self.requests = state
        return {}

    def _on_schema(self, args: argparse.Namespace) -> Result:
        if args.action == "analyse":
            return Result(json.dumps(asdict(self.database.analyse(args.id))), "", 0)
        if args.action == "clean-up":
            return Result("\n".join(self.database.leftovers), "", 0)
        if args.action == "migrate":
            return self._migrated if args.paused else self.database.migrate(args.id)
        self._migrated = (
            self.database.migrate(self._waiting) if args.change == "open" else Result("", "aborted", 1)
        )
        return Result("", "", 0)

    def _require_fit(self) -> None:
        """No host that lives runs a release on a schema that it does not fit."""
        for name in self.hosts.keys() - self.dead:
            host = self.hosts[name]
            releases = {host.consumer, None if host.is_closed else host.current} - {None}
            assert all(map(self.database.fits, releases)), (name, self.calls)

    def _reach(self, host: str, call: str) -> None:
        self.event(f"{host} {call}")
        if host in self.dead:
            raise UnreachableError(host, "no SSH session.")

    def _stage(
        self, _connections: Any, _actions: Any, release: Release, hosts: Any, *_: Any, **__: Any
    ) -> Any:
        def receive(host: Any) -> None:
            self._reach(host.name, "receive")
            self.hosts[host.name].releases.add(release.id)

        return self.map_hosts(hosts, receive)

    def run(self, host: Any, command: str, *, input: str | None = None, **_: Any) -> Result:
        if command.startswith("release "):  # from a deployer
            assert command.split()[1] in ("list", *deploys.ACTIONS)
            command = f"{shlex.join([*interpreter(), PROGRAM])} {command.removeprefix('release ')}"
        if not command.startswith(shlex.join([*interpreter(), PROGRAM])):
            return Result("", "", 0)
        args = _parsed(command)
        parts = [args.change] if args.action == "gate" else getattr(args, "only", ())
        self._require_fit()
        self._reach(host.name, " ".join([args.action, *(parts if len(parts) == 1 else ())]))
        if self.calls[-1] in self.refused:
            return Result("", "release: no space left\n", 1)
        if args.action == "pause":
            self._waiting = args.id
        if args.action in ("analyse", "migrate", "gate", "clean-up"):
            return self._on_schema(args)
        return Result(json.dumps(self.hosts[host.name].run(args, json.loads(input or "null"))), "", 0)

    def map_hosts(self, hosts: Any, function: Any, **_: Any) -> dict[str, Any]:
        results = {}
        for host in hosts:
            try:
                results[host.name] = function(host)
            except Error as error:
                results[host.name] = error
        return results

    def outdated(self) -> list[Any]:
        return []


def commands(hint: str) -> list[str]:
    """The deploys and rollbacks that a hint advises."""
    return re.findall(r"bulkhead (?:deploy|rollback|settings\.apply)(?: --resume)?(?: --skip [\w,]+)?", hint)
