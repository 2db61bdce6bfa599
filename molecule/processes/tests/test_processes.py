"""Long-running commands: copies on each host, and one in the cluster that never runs twice."""

from nodes import BAD, GOOD, NEXT, PATIENCE_SECONDS, Cluster

from bulkhead.node.application.process import RUNS
from tests.scenario import only_long, wait_until

testinfra_hosts = ["local://"]

WELL = {"running": {GOOD: "active/running"}, "enabled": [GOOD]}


def test_copies_run_on_each_host_with_their_own_limits(cluster: Cluster) -> None:
    for host in cluster.workers:
        listing = cluster.listing(host)
        assert listing["processes"] == {"events": WELL, "events.2": WELL}
        assert listing["singles"] == {"bot": WELL}
        for copy in ("events", "events.2"):
            last = next(run for run in reversed(cluster.runs(copy)) if run.host == host.name)
            assert (last.release, last.argument) == (GOOD, 'a "b" $c %i')
            unit = f"example-process-{copy}@{GOOD}.service"
            shown = cluster.node(host, f"systemctl show --property=MainPID,MemoryMax,NRestarts {unit}").stdout
            fields = dict(line.split("=") for line in shown.splitlines())
            assert (fields["MemoryMax"], fields["NRestarts"]) == (str(64 * 1024 * 1024), "0")
            # The command itself is the service's process.
            main = cluster.node(
                host,
                f"tr '\\0' ' ' < /proc/{fields['MainPID']}/cmdline; stat -c %U /proc/{fields['MainPID']}",
            )
            assert "run.py" in main.stdout
            assert main.stdout.split()[-1] == "example"


def test_exposure_score_is_below_four(cluster: Cluster) -> None:
    host = cluster.workers[0]
    for unit in (f"example-process-events@{GOOD}.service", f"example-process-bot@{GOOD}.service"):
        rated = cluster.node(host, f"systemd-analyze security --no-pager --threshold=39 {unit}", check=False)
        assert rated.code == 0, rated.stdout.splitlines()[-1]


def test_one_host_runs_the_command_and_the_other_is_on_standby(cluster: Cluster) -> None:
    holder = cluster.wait_for_holder()
    assert cluster.status(cluster.other(holder)) == f"standby: {holder.name} {RUNS}"


def test_standby_takes_over_when_the_host_dies(cluster: Cluster) -> None:
    old = cluster.wait_for_holder()
    new = cluster.other(old)
    cluster.power.inject(old.name, "kill")
    try:
        wait_until(lambda: cluster.status(new) == RUNS, PATIENCE_SECONDS, f"{new.name} takes over")
    finally:
        cluster.power.inject(old.name, "start")
        cluster.wait_reachable(old)
    before, after = cluster.require_one_at_a_time()[-2:]
    assert (before.host, after.host) == (old.name, new.name)
    print(f"host killed: the command ran again after {after.first - before.last:.1f} s")


def test_watchdog_stops_the_command_when_its_supervisor_hangs(cluster: Cluster) -> None:
    """The frozen supervisor can neither renew the lease nor stop the command."""
    old = cluster.wait_for_holder()
    first_run = cluster.runs()[-1].first
    cluster.node(old, f"kill -STOP $(systemctl show --property=MainPID --value example-process-bot@{GOOD})")
    wait_until(lambda: cluster.runs()[-1].first > first_run, PATIENCE_SECONDS, "it runs again")
    before, after = cluster.require_one_at_a_time()[-2:]
    print(f"program stopped: the command ran again after {after.first - before.last:.1f} s")


def test_single_command_stops_without_etcd(cluster: Cluster) -> None:
    old = cluster.wait_for_holder()
    cluster.node(cluster.database, "systemctl stop etcd")
    try:
        wait_until(
            lambda: all(cluster.status(host).startswith("etcd does not respond") for host in cluster.workers),
            PATIENCE_SECONDS,
            "both hosts report it",
        )
        assert cluster.node(old, "pgrep --full '[r]un.py bot'", check=False).stdout == ""
    finally:
        cluster.node(cluster.database, "systemctl start etcd")
    cluster.wait_for_holder()


def test_single_command_switches_releases_without_running_twice(cluster: Cluster) -> None:
    cluster.wait_for_holder()
    for host in cluster.workers:
        cluster.program(host, f"start {NEXT}")
        cluster.program(host, f"flip {NEXT}")
    cluster.wait_for_holder(GOOD)
    cluster.switch(NEXT)
    cluster.wait_for_holder(NEXT)
    before, after = cluster.require_one_at_a_time()[-2:]
    assert (before.release, after.release) == (GOOD, NEXT)


def test_a_release_whose_command_fails_is_refused_with_its_cause(cluster: Cluster) -> None:
    host = cluster.wait_for_holder()
    refused = cluster.program(host, f"switch {BAD}", check=False)
    assert refused.code == 1
    assert "no such setting" in refused.stderr
    assert cluster.listing(host)["current"] == GOOD


def test_failing_single_command_is_refused_when_it_becomes_active(cluster: Cluster) -> None:
    """Beside the old release it only stands by, so the fault shows when the old one has stopped."""
    host = cluster.wait_for_holder()
    other = cluster.other(host)
    cluster.program(other, "drain --by test")
    cluster.node(host, f"rm /srv/example/releases/{BAD}/app/broken")
    cluster.node(
        host,
        f'sed -i \'2i import sys; sys.argv[1] == "bot" and sys.exit("no bot today")\' '
        f"/srv/example/releases/{BAD}/app/run.py",
    )
    try:
        refused = cluster.program(host, f"switch {BAD}", check=False)
        assert refused.code == 1
        assert "no bot today" in refused.stderr
        cluster.program(host, f"switch {GOOD}")
    finally:
        cluster.program(other, "undrain")
        cluster.write_release(BAD, broken=True)


def test_drain_moves_the_single_command_and_survives_a_switch(cluster: Cluster) -> None:
    host = cluster.wait_for_holder()
    other = cluster.other(host)
    cluster.program(host, "drain --by test")
    try:
        wait_until(lambda: cluster.status(other) == RUNS, PATIENCE_SECONDS, "it moves")
        cluster.program(host, "ensure")
        cluster.program(host, f"switch {NEXT}")
        listing = cluster.listing(host)
        for kind in ("processes", "singles"):
            assert all(service["running"] == {} for service in listing[kind].values())
    finally:
        cluster.program(host, "undrain")
    assert cluster.listing(host)["processes"]["events"]["running"] == {NEXT: "active/running"}


@only_long
def test_processes_and_timers_start_after_a_reboot(cluster: Cluster) -> None:
    host = cluster.workers[0]
    cluster.power.restart(host.name)
    cluster.wait_reachable(host)

    def runs() -> bool:
        listing = cluster.listing(host)
        return [listing["processes"]["events"], listing["singles"]["bot"]] == [WELL, WELL]

    wait_until(runs, PATIENCE_SECONDS, "the services run")
    assert cluster.listing(host)["timers"]["tick"]["waits"]
