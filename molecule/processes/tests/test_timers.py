"""Scheduled commands: each run is on one host, and no operation interrupts it."""

import re

from nodes import GOOD, NEXT, PATIENCE_SECONDS, Cluster

from tests.scenario import converge, wait_until

testinfra_hosts = ["local://"]


def journal(cluster: Cluster) -> dict[str, str]:
    command = "journalctl --output=cat --unit=example-timer-tick.service"
    return {host.name: cluster.node(host, command).stdout for host in cluster.workers}


def ticks(cluster: Cluster) -> list[tuple[int, str]]:
    """Due times and releases of all runs, of all hosts."""
    text = "\n".join(journal(cluster).values())
    return sorted(
        (int(due), release) for due, release in re.findall(r"^tick (\d+) (\w+)$", text, re.MULTILINE)
    )


def test_each_run_is_on_one_host(cluster: Cluster) -> None:
    before = len(ticks(cluster))
    wait_until(lambda: len(ticks(cluster)) >= before + 4, PATIENCE_SECONDS, "four more runs")
    runs = ticks(cluster)
    print(f"{len(runs)} runs")
    assert len({due for due, _ in runs}) == len(runs)
    known = [cluster.listing(host)["timers"]["tick"] for host in cluster.workers]
    assert all(timer["waits"] and timer["last"]["release"] == GOOD for timer in known)
    assert any(timer["last"].get("code") == 0 for timer in known)


def test_run_uses_the_current_release(cluster: Cluster) -> None:
    cluster.switch(NEXT)
    wait_until(lambda: ticks(cluster)[-1][1] == NEXT, PATIENCE_SECONDS, "the next release runs it")


def test_a_drain_waits_for_a_run_and_a_switch_does_not(cluster: Cluster) -> None:
    def slow_hosts():
        """Reads the command's output, because the unit is also active on a host that skips the run."""
        logs = journal(cluster)
        return [
            host
            for host in cluster.workers
            if logs[host.name].count("slow run started") > logs[host.name].count("slow run finished")
        ]

    for host in cluster.workers:
        cluster.node(host, "touch /srv/example/slow")
    try:
        wait_until(slow_hosts, PATIENCE_SECONDS, "a slow run has started", poll_seconds=0.5)
        (host,) = slow_hosts()
        cluster.program(host, f"switch {NEXT}")
        assert cluster.listing(host)["timers"]["tick"]["runs"]
        assert slow_hosts() == [host]
        output = cluster.program(host, "drain --by test").stdout
        assert "example-timer-tick.service: finished after" in output
        assert host not in slow_hosts()
    finally:
        for worker in cluster.workers:
            cluster.node(worker, "rm -f /srv/example/slow")
            cluster.program(worker, "undrain")


def test_removed_processes_and_timers_are_uninstalled(cluster: Cluster) -> None:
    result = converge(
        "processes", "--limit=worker1", "-e", '{"processes_timers": [], "processes_commands": []}'
    )
    assert result.returncode == 0, result.stdout[-3000:]
    host = cluster.workers[0]
    try:
        listing = cluster.listing(host)
        assert [listing[kind] for kind in ("processes", "singles", "timers")] == [{}, {}, {}]
        units = "systemctl list-units --all --plain --no-legend 'example-*'"
        assert "example-process" not in cluster.node(host, units).stdout
        assert "example-timer" not in cluster.node(host, units).stdout
    finally:
        result = converge("processes", "--limit=worker1")
    assert result.returncode == 0, result.stdout[-3000:]
    wait_until(
        lambda: cluster.listing(host)["timers"]["tick"]["waits"], PATIENCE_SECONDS, "the timer is back"
    )
