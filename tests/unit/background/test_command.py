"""`bulkhead app.run`: which host runs the command, and what ssh gets."""

import contextlib
import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from cluster_fakes import OLDER, RELEASE, inventory

from bulkhead.cluster.connections import Result
from bulkhead.config.inventory import Host
from bulkhead.errors import NoReleaseError, RefusedError, SettingsError, UnreachableError
from bulkhead.operations.commands import app_run

APPLICATION = {"name": "shop", "source": "../shop", "wsgi": "shop.wsgi:application"}


def listing(current: str | None, *releases: str) -> dict[str, Any]:
    """`releases`: the oldest first."""
    records = {release: {"received": number} for number, release in enumerate(releases)}
    return {"current": current, "releases": records, "behind": None, "drained": None}


@pytest.fixture
def listings() -> dict[str, Any]:
    return dict.fromkeys(("app1", "app2"), listing(RELEASE, RELEASE))


@pytest.fixture
def down(monkeypatch: pytest.MonkeyPatch, tmp_path: Path, listings: dict[str, Any]) -> set[str]:
    """Hosts that are unreachable. `ssh` prints its arguments and exits with 5."""
    silent: set[str] = set()

    class Connections:
        def run(self, host: Host, _command: str, **_options: object) -> Result:
            if host.name in silent:
                raise UnreachableError(host.name, "no answer")
            return Result(json.dumps(listings[host.name]), "", 0)

        def map_hosts(self, hosts, function):
            return {host.name: function(host) for host in hosts}

    @contextlib.contextmanager
    def cluster(_select) -> Iterator[Any]:
        yield inventory(application=APPLICATION), Connections()

    ssh = tmp_path / "ssh"
    ssh.write_text('#!/bin/sh\nprintf "%s\\n" "$@"\nexit 5\n')
    ssh.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:/usr/bin:/bin")
    monkeypatch.setattr(app_run, "cluster", cluster)
    return silent


def test_command_runs_on_first_reachable_host(down: set[str], capfd: pytest.CaptureFixture[str]) -> None:
    down.add("app1")
    assert app_run.operate("python manage.py show 'two words'") == 5
    *_, host, remote_command = capfd.readouterr().out.splitlines()
    assert host == "192.0.2.14"
    assert remote_command == "sudo /usr/local/lib/bulkhead/release run python manage.py show 'two words'"


def test_command_runs_on_named_host(down: set[str], capfd: pytest.CaptureFixture[str]) -> None:
    app_run.operate("env", "app1")
    assert "192.0.2.13" in capfd.readouterr().out.splitlines()
    with pytest.raises(SettingsError, match=r"db1 does not run the application.\n.*app1, app2"):
        app_run.operate("env", "db1")
    down |= {"app1", "app2"}
    with pytest.raises(UnreachableError, match="app1"):
        app_run.operate("env")


@pytest.mark.usefixtures("down")
@pytest.mark.parametrize(
    ("first", "second", "asked", "address", "chosen"),
    [
        (listing(RELEASE, OLDER, RELEASE), listing(RELEASE, RELEASE), OLDER, "192.0.2.13", OLDER),
        (listing(RELEASE, RELEASE), listing(RELEASE, OLDER, RELEASE), OLDER, "192.0.2.14", OLDER),
        (listing(None, OLDER), listing(None, OLDER, RELEASE), None, "192.0.2.14", RELEASE),
        (listing(None, RELEASE), listing(OLDER, OLDER), None, "192.0.2.14", None),
    ],
)
def test_command_runs_where_its_release_is(listings, capfd, first, second, asked, address, chosen) -> None:
    listings |= {"app1": first, "app2": second}
    app_run.operate("env", release=asked)
    output = capfd.readouterr()
    *_, host, remote_command = output.out.splitlines()
    assert host == address
    assert remote_command.endswith(f" run --release {chosen} -- env" if chosen else " run env")
    assert (RELEASE in output.err) == (chosen == RELEASE)


@pytest.mark.usefixtures("down")
def test_missing_release_is_refused(listings) -> None:
    with pytest.raises(RefusedError, match=OLDER):
        app_run.operate("env", release=OLDER)
    listings["app1"] = listing(None, OLDER)
    with pytest.raises(RefusedError, match="app1"):  # another host has the live release
        app_run.operate("env", "app1")
    listings |= dict.fromkeys(listings, listing(None))
    with pytest.raises(NoReleaseError):
        app_run.operate("env")


def test_unclosed_quote_is_rejected() -> None:
    with pytest.raises(SettingsError, match="unclosed quote"):
        app_run.operate("echo 'a")


@pytest.mark.usefixtures("down")
def test_detached_run_avoids_a_drained_host_and_the_command_line(listings, monkeypatch, capsys) -> None:
    calls = []

    def run_when_idle(_program, _connections, host, *arguments, input, seconds):
        calls.append((host.name, arguments, json.loads(input)))
        return Result("", "", 0)

    monkeypatch.setattr(type(app_run.PROGRAM), "run_when_idle", run_when_idle)
    listings["app1"] = listings["app1"] | {"drained": {"by": "ann"}}
    assert app_run.operate("echo '$HOME %i'", detach=True) == 0
    ((host, (action, run), command),) = calls
    assert (host, action, command) == ("app2", "detach", ["echo", "$HOME %i"])
    assert f"--unit shop-run-{run}" in capsys.readouterr().out
    app_run.operate("env", "app1", detach=True)
    assert calls[-1][0] == "app1"
