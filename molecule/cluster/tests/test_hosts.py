"""One short case of each `bulkhead host.*` command. molecule/hosts has new machines and every tier."""

from breaking import require_nothing_lost, ssh, status, users, wait_for_load, wait_until_healthy

from tests.scenario import only_soak


@only_soak
def test_hosts_leave_the_cluster_and_are_added_again(inventory, token, fab):
    def bulkhead(*arguments):
        result = fab(*arguments, "--yes", timeout=1200)
        print(result.stdout)
        assert result.returncode == 0, result.stderr

    wait_until_healthy(120)
    with users(inventory, token) as load:
        wait_for_load(load)
        bulkhead("host.remove", "app2")
        bulkhead("host.replace", "mq3")
    require_nothing_lost(load)
    assert "rabbit@mq3" not in ssh("mq1", "sudo rabbitmqctl cluster_status --formatter json").stdout
    assert ssh("app2", "systemctl is-enabled request-buffer").stdout == "disabled\n"
    retired = {finding.subject for finding in status().findings if finding.code == "host_retired"}
    assert retired == {"app2", "mq3"}
    print(fab("status").stdout)
    bulkhead("host.add", "app2,mq3")
    wait_until_healthy(120)
