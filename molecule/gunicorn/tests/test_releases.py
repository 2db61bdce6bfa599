"""Release switches, failed switches, and recovery after a boot. Needs a disposable host.

The load uses keep-alive connections through HAProxy and never retries, so every lost request counts.
"""

import json
import re
import shlex
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import pytest
from releases import PROGRAM, Cluster

from bulkhead.errors import FailedError
from bulkhead.node.errors import BUSY
from bulkhead.operations.commands.deploy.request import DeployRequest
from bulkhead.operations.commands.deploy.run import operate
from bulkhead.operations.releases.build.run import find_or_build
from bulkhead.operations.releases.manifest import Release
from tests.scenario import SOAK, converge, shortened, wait_until

testinfra_hosts = ["local://"]
DEPLOY = DeployRequest("deploy", options={"bake": 0}, yes=True)
ROUNDS = 5 if SOAK else 1


def test_switch_under_load_loses_no_request_and_completes_a_stream(
    cluster: Cluster, serving: Release, second: Release
) -> None:
    with cluster.load() as seen:
        stream = cluster.stream(8)
        for release in [second, serving] * ROUNDS:
            cluster.program(f"switch {release.id}")
            assert cluster.running() == [release.id]
            assert cluster.listing()["current"] == release.id
        response = stream()
    assert response.endswith("whole\n")
    assert f"x-release: {serving.id}" in response.lower()
    assert seen.failures == []
    assert set(seen.releases) == {serving.id, second.id}


def test_reload_under_load_loses_no_request_and_applies_the_new_environment(
    cluster: Cluster, serving: Release
) -> None:
    before = set(cluster.pids("web", serving.id))
    value = f"set at {time.time()}"
    setting = shlex.quote(f'EXAMPLE_ADDED="{value}"')
    with cluster.load() as seen:
        cluster.node(f"cd /etc/example; sed -i /^EXAMPLE_ADDED/d environment; echo {setting} >> environment")
        cluster.program("reload")
    assert cluster.get("/environment?name=EXAMPLE_ADDED").stdout.endswith(value)
    assert not before & set(cluster.pids("web", serving.id))
    assert seen.failures == []
    assert seen.requests > 0


def test_the_application_finds_the_programs_of_its_release(cluster: Cluster, serving: Release) -> None:
    program = f"/srv/example/releases/{serving.id}/venv/bin/gunicorn"
    assert cluster.get("/which?name=gunicorn").stdout.endswith(program)


def test_a_renewed_certificate_is_served_and_nothing_is_lost(cluster: Cluster, serving: Release) -> None:
    def shown() -> str:
        hello = "openssl s_client -connect 198.18.16.21:8001 </dev/null 2>/dev/null"
        return cluster.node(f"{hello} | openssl x509 -noout -serial").stdout.strip()

    before = shown()
    with cluster.load() as seen:
        cluster.node("rm /etc/bulkhead/pki/node.crt")
        result = converge("gunicorn", "--limit=app1")
    assert result.returncode == 0, result.stdout[-4000:]
    after = shown()
    assert after == cluster.node("openssl x509 -noout -serial -in /etc/bulkhead/pki/node.crt").stdout.strip()
    assert after != before
    assert seen.failures == []


def test_stopping_instance_finishes_requests_until_its_drain_deadline(
    cluster: Cluster, serving: Release
) -> None:
    unit = f"example-web@{serving.id}"
    long, short = cluster.stream(60), cluster.stream(5)
    started = time.monotonic()
    cluster.node(f"systemctl stop {unit}")
    took = time.monotonic() - started
    # 12 s is the pool's drain deadline; at 27 s systemd would have killed it.
    assert took > 10
    assert "timed out" not in cluster.node(f"journalctl -u {unit} -o cat").stdout
    assert short().endswith("whole\n")
    assert not long().endswith("whole\n")
    # Without an instance there is no socket, so a load balancer learns at once to try another server.
    assert " 425 " in cluster.ask("/", 8001).stdout
    assert cluster.program("ensure").stdout.splitlines()[-1] == "changed"
    cluster.wait_serving(serving.id)
    assert cluster.program("ensure").stdout == "unchanged\n"


def test_started_release_gets_no_request_and_the_next_switch_stops_it(
    cluster: Cluster, serving: Release, second: Release
) -> None:
    with cluster.load() as seen:
        cluster.program(f"start {second.id} --fallback {serving.id}")
        assert cluster.running() == sorted([serving.id, second.id])
        cluster.program(f"switch {serving.id}")
    assert cluster.running() == [serving.id]
    assert seen.failures == []
    assert set(seen.releases) == {serving.id}


def test_an_unready_release_never_takes_a_request_and_the_old_one_stays(
    cluster: Cluster, serving: Release
) -> None:
    broken = cluster.release("broken", unready="")
    # Start it before the switch, so that the role's start deadline can be shortened for this run.
    cluster.node("systemctl start " + " ".join(f"example-{pool}@{broken.id}" for pool in ("web", "api")))
    shorter = 's/"start_deadline_seconds": 240/"start_deadline_seconds": 2/'
    cluster.node(f"sed -i.kept '{shorter}' /etc/bulkhead/release.d/gunicorn.json")
    try:
        with cluster.load() as seen:
            refused = cluster.program(f"switch {broken.id}", check=False)
    finally:
        cluster.node("mv /etc/bulkhead/release.d/gunicorn.json.kept /etc/bulkhead/release.d/gunicorn.json")
    assert refused.code == 1
    assert "the release says no" in refused.stderr
    assert f"@{broken.id}.service" in refused.stderr
    assert f"serving {serving.id}" in refused.stdout
    assert seen.failures == []
    assert set(seen.releases) == {serving.id}
    listing = cluster.listing()
    assert listing["current"] == serving.id
    for pool in ("web", "api"):
        assert listing["pools"][pool] == {"running": {serving.id: "active/running"}, "enabled": [serving.id]}


def test_crashing_release_is_refused_before_its_start_deadline(cluster: Cluster, serving: Release) -> None:
    broken = cluster.release("crashing", **{"example.py": "raise SystemError('no such luck')\n"})
    refused = cluster.program(f"switch {broken.id}", check=False)
    assert re.search(r"it exited \d times", refused.stderr)
    assert refused.code == 1
    assert "no such luck" in refused.stderr
    assert cluster.serving() == serving.id


KILLED = {
    "started": "systemctl --quiet is-active example-web@{id}",
    "enabled": "test -e /etc/systemd/system/multi-user.target.wants/example-web@{id}.service",
    "current": 'test "$(readlink /srv/example/current)" = releases/{id}',
}


@pytest.mark.parametrize("moment", shortened(KILLED, ["current"]))
def test_killed_switch_loses_no_request_and_the_next_one_completes_it(
    cluster: Cluster, serving: Release, second: Release, moment: str
) -> None:
    until = KILLED[moment].format(id=second.id)
    with cluster.load() as seen:
        killed = cluster.node(
            f"{PROGRAM} switch {second.id} & until {until}; do sleep 0.05; done; kill -KILL $!; wait $!",
            check=False,
        )
        assert killed.code == 128 + 9
        assert cluster.serving() in (serving.id, second.id)
        cluster.program(f"switch {second.id}")
    assert seen.failures == []
    assert cluster.running() == [second.id]
    assert cluster.listing()["pools"]["web"]["enabled"] == [second.id]


def test_concurrent_switch_is_refused(cluster: Cluster, serving: Release, second: Release) -> None:
    with ThreadPoolExecutor() as pool:
        running = pool.submit(cluster.program, f"switch {second.id}")
        has_lock = f"grep -q 'switch {second.id}' /run/lock/bulkhead-release.lock"
        cluster.node(f"until {has_lock}; do sleep 0.05; done")
        refused = cluster.program(f"switch {serving.id}", check=False)
        running.result()
    assert refused.code == BUSY
    assert "another run holds the lock" in refused.stderr


def test_a_wrong_digest_is_refused_with_both_values(cluster: Cluster, second: Release) -> None:
    fresh = find_or_build(cluster.inventory_of("digest"), cluster.connections, print)
    with pytest.raises(FailedError, match=f"{fresh.manifest.sha256}, expected {'0' * 64}"):
        cluster.receive(replace(fresh, manifest=replace(fresh.manifest, sha256="0" * 64)))
    assert fresh.id not in cluster.listing()["releases"]
    wrong = cluster.program(f"switch {second.id} --sha256 {'0' * 64}", check=False)
    assert wrong.code == 1
    assert second.manifest.sha256 in wrong.stderr


@pytest.mark.parametrize(
    "command",
    [
        "mkdir {id}; touch escaped; tar -cPf - {id} ../hostile/escaped",
        "mkdir {id}; ln -s /etc {id}/etc; tar -cf - {id}",
        "mkdir {id}; mknod {id}/zero c 1 5; tar -cf - {id}",
    ],
    ids=["path", "link", "device"],
)
def test_archive_with_unsafe_members_is_refused(cluster: Cluster, command: str) -> None:
    release = "0123456789ab"
    script = command.format(id=release)
    cluster.node(f"rm -rf /run/hostile; mkdir /run/hostile; cd /run/hostile; ({script}) | zstd -q -o archive")
    digest = cluster.node("sha256sum /run/hostile/archive").stdout.split()[0]
    size = int(cluster.node("stat -c %s /run/hostile/archive").stdout)
    lines = [json.dumps({"sha256": digest, "layers": {}}), json.dumps({"layer": digest, "bytes": size})]
    request = f"printf '%s\\n' {shlex.join(lines)}; cat /run/hostile/archive"
    refused = cluster.node(f"({request}) | {PROGRAM} receive {release}", check=False)
    assert refused.code == 1
    assert "archive" in refused.stderr
    assert release not in cluster.listing()["releases"]
    assert cluster.node("ls -A /srv/example/releases | grep incoming", check=False).stdout == ""


@pytest.mark.usefixtures("serving")
def test_server_requires_a_client_certificate_from_the_cluster_ca(cluster: Cluster) -> None:
    options = "--cacert /etc/bulkhead/pki/ca.crt --resolve app1:8001:198.18.16.21"
    assert "200 OK" in cluster.ask("/", 8001).stdout
    stranger = cluster.get("/", where="https://app1:8001", options=options)
    assert stranger.stdout == ""
    assert "certificate required" in stranger.stderr
    own = "/run/own"
    cluster.connections.run(
        cluster.builder,
        f"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=app1 -days 1 "
        f"-keyout {own}.key -out {own}.crt 2>&1",
    )
    forged = cluster.get(
        "/", where="https://app1:8001", options=f"{options} --cert {own}.crt --key {own}.key"
    )
    assert forged.stdout == ""


def test_environment_values_arrive_unchanged(cluster: Cluster, serving: Release) -> None:
    expected = cluster.inventory.application["environment"]["EXAMPLE_QUOTING"]
    assert cluster.get("/environment?name=EXAMPLE_QUOTING").stdout.endswith(expected)
    by_systemd = cluster.node(
        "systemd-run --quiet --pipe --wait --property=EnvironmentFile=/etc/example/environment"
        " printenv EXAMPLE_QUOTING"
    )
    assert by_systemd.stdout == f"{expected}\n"
    assert cluster.get("/environment?name=RELEASE_ID").stdout.endswith(serving.id)


def test_secrets_are_on_no_command_line_and_their_file_is_private(cluster: Cluster, serving: Release) -> None:
    secret = cluster.node(
        "sed -n 's/^DATABASE_PASSWORD=\"\\(.*\\)\"/\\1/p' /etc/example/environment"
    ).stdout.strip()
    assert secret
    assert secret not in cluster.node("cat /proc/*/cmdline 2>/dev/null | tr '\\0' ' '", check=False).stdout
    assert secret not in cluster.node(f"systemctl show 'example-web@{serving.id}'").stdout
    assert cluster.node("stat -c '%a %U %G' /etc/example/environment").stdout == "640 root example\n"


def test_current_release_serves_after_a_socket_restart_and_a_reboot(
    cluster: Cluster, serving: Release
) -> None:
    cluster.node("systemctl restart example-web.socket")
    cluster.wait_serving(serving.id)
    cluster.program("restart")
    cluster.wait_serving(serving.id)
    name = f"{cluster.inventory.variables['lab_name']}-app1"
    subprocess.run(["podman", "restart", "--time", "20", name], check=True, capture_output=True)
    cluster.connections.close()
    cluster.wait_serving(serving.id, seconds=180)
    cluster.wait_ssh()
    assert cluster.running() == [serving.id]
    assert cluster.running("api") == [serving.id]


def test_killed_gunicorn_restarts_automatically(cluster: Cluster, serving: Release) -> None:
    unit = f"example-web@{serving.id}"
    cluster.node(f"systemctl kill --signal=KILL --kill-whom=all {unit}")
    cluster.wait_serving(serving.id)


def test_reload_starts_an_instance_that_is_waiting_to_restart(cluster: Cluster, serving: Release) -> None:
    unit = f"example-web@{serving.id}.service"
    settings = f"/run/systemd/system/{unit}.d"
    # A long pause, so that systemd does not start it before the reload.
    cluster.node(
        f"mkdir -p {settings}; "
        f"printf '[Service]\\nRestartSec=600\\nRestartSteps=0\\n' > {settings}/pause.conf; "
        "systemctl daemon-reload"
    )
    try:
        cluster.node(f"systemctl kill --signal=KILL --kill-whom=all {unit}")
        state = f"systemctl show --property=SubState --value {unit}"
        wait_until(
            lambda: cluster.node(state).stdout == "auto-restart\n", 60, "the unit is waiting to restart"
        )
        output = cluster.program("reload").stdout
    finally:
        cluster.node(f"rm -r {settings}; systemctl daemon-reload")
    assert f"restarted {unit}" in output
    cluster.wait_serving(serving.id)


@pytest.mark.usefixtures("serving")
def test_a_deploy_builds_once_ships_migrates_and_switches(
    cluster: Cluster, capsys: pytest.CaptureFixture[str]
) -> None:
    inventory = cluster.deployable("deployed")
    operate(inventory, cluster.connections, DEPLOY)
    output = capsys.readouterr().out
    assert "migrate" in output
    expected = find_or_build(inventory, cluster.connections, print)
    cluster.wait_serving(expected.id)
    operate(inventory, cluster.connections, DEPLOY)
    assert "Nothing was changed" in capsys.readouterr().out
    assert cluster.get("/environment?name=RELEASE_ID").stdout.endswith(expected.id)


def test_a_failing_migration_stops_the_deploy_with_nothing_switched(
    cluster: Cluster, serving: Release
) -> None:
    with pytest.raises(FailedError) as failure:
        operate(cluster.deployable("unmigratable", unmigratable=""), cluster.connections, DEPLOY)
    assert "app1" in str(failure.value)
    assert "the migration fails" in str(failure.value)
    assert cluster.serving() == serving.id


def test_builds_are_reproducible(cluster: Cluster, first: Release) -> None:
    manifest = first.store / f"{first.id}.json"
    kept = manifest.rename(manifest.with_suffix(".kept"))
    try:
        again = find_or_build(cluster.inventory_of("first"), cluster.connections, print)
        assert again.manifest.sha256 == first.manifest.sha256
    finally:
        kept.replace(manifest)


def test_prune_keeps_the_current_and_the_previous_release(
    cluster: Cluster, serving: Release, second: Release
) -> None:
    cluster.program(f"switch {second.id}")
    cluster.program("prune --keep 2")
    assert sorted(cluster.listing()["releases"]) == sorted([serving.id, second.id])


def test_exposure_score_is_below_four(cluster: Cluster, serving: Release) -> None:
    for pool in ("web", "api"):
        unit = f"example-{pool}@{serving.id}.service"
        rating = cluster.node(f"systemd-analyze security --no-pager --threshold=39 {unit}", check=False)
        assert rating.code == 0, rating.stdout.splitlines()[-1]
