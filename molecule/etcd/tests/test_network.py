"""A provider's firewall between the members."""

import subprocess

from tests.provider_firewall import filtered
from tests.scenario import converge, only_long


@only_long
def test_member_without_a_quorum_names_the_blocked_port() -> None:
    try:
        with (
            filtered("bulkhead-etcd-etcd1", "tcp dport 2380 drop"),
            filtered("bulkhead-etcd-etcd2", "ip saddr 198.18.14.41 tcp dport 2380 drop"),
            filtered("bulkhead-etcd-etcd3", "ip saddr 198.18.14.41 tcp dport 2380 drop"),
        ):
            subprocess.run(["podman", "exec", "bulkhead-etcd-etcd1", "systemctl", "stop", "etcd"], check=True)
            result = converge("etcd", "--limit=etcd1", '--extra-vars={"etcd_wait_seconds": 15}')
    finally:
        repair = converge("etcd")
    print(result.stdout)
    assert result.returncode != 0
    assert "198.18.14.42:2380" in result.stdout
    assert "198.18.14.43:2380" in result.stdout
    assert "198.18.14.42:2379" not in result.stdout
    assert repair.returncode == 0, repair.stdout
