"""A load balancer's report to monitoring: real replies in a separate network namespace, and the output."""

import json
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from bulkhead.node.load_balancers import lb_invariants as look

ROOT = Path(__file__).resolve().parents[3]
STATE: dict[str, Any] = {
    "missing": [],
    "certificates": {"/etc/haproxy/certificates/a.pem": 7},
    "configuration": {"/etc/haproxy/haproxy.cfg": "a", "/etc/haproxy/users.cfg": "b"},
}
ONE_OWNER = {("public1", "192.0.2.101"): 1}


def value(text: str, name: str) -> list[str]:
    return re.findall(rf"^{name}(?:{{.*}})? (\S+)$", text, re.MULTILINE)


def test_healthy_host_exports_valid_metrics() -> None:
    text = look.metrics(ONE_OWNER, STATE, 1_790_000_000.4)
    assert 'bulkhead_virtual_address_owners{name="public1",address="192.0.2.101"} 1\n' in text
    assert value(text, "bulkhead_load_balancer_broken") == ["0"]
    assert value(text, "bulkhead_load_balancer_looked_seconds") == ["1790000000"]
    for line in text.splitlines():
        assert re.fullmatch(r"# (HELP|TYPE) \w+ .+|\w+(\{.+\})? -?\d+", line), line


@pytest.mark.parametrize(
    ("counts", "changes"),
    [
        ({("public1", "192.0.2.101"): 2}, {}),
        ({("public1", "192.0.2.101"): 0}, {}),
        (ONE_OWNER, {"missing": ["ip_forward is 0, not 1"]}),
        (ONE_OWNER, {"certificates": {"a.pem": 0}}),
        (ONE_OWNER, {"certificates": {"a.pem": -1}}),
    ],
)
def test_violations_are_counted(counts: dict[tuple[str, str], int], changes: dict[str, Any]) -> None:
    assert value(look.metrics(counts, {**STATE, **changes}, 0), "bulkhead_load_balancer_broken") == ["1"]


def test_configuration_digest_excludes_passwords() -> None:
    def digest(**files: str) -> str:
        configuration = {f"/etc/haproxy/{name}.cfg": checksum for name, checksum in files.items()}
        text = look.metrics(ONE_OWNER, {**STATE, "configuration": configuration}, 0)
        return re.findall(r'digest="(\w+)"', text)[0]

    assert digest(haproxy="a", users="b") == digest(haproxy="a", users="c")
    assert digest(haproxy="a", users="b") != digest(haproxy="x", users="b")


def test_a_name_cannot_break_out_of_its_label() -> None:
    assert look.labels({"file": 'a"} 5\\'}) == '{file="a\\"} 5\\\\"}'


# Two linked network namespaces, to test which side replies for an address.
NEIGHBOURS = """
import json, subprocess, sys, time
sys.path.insert(0, sys.argv[1])

from bulkhead.node.load_balancers import lb_invariants as look



def ip(*words):
    subprocess.run(["ip", *words], check=True)


other = subprocess.Popen(["unshare", "--net", "sh", "-c", "echo; exec sleep 60"], stdout=subprocess.PIPE)
other.stdout.readline()
there = ["nsenter", "--target", str(other.pid), "--net"]
try:
    ip("link", "add", "eth0", "type", "veth", "peer", "name", "eth1", "netns", str(other.pid))
    ip("link", "set", "lo", "up")
    ip("link", "set", "eth0", "up")
    for words in ("link set lo up", "link set eth1 up"):
        subprocess.run([*there, "ip", *words.split()], check=True)
    for setting in ("arp_ignore=1", "arp_announce=2"):
        name, number = setting.split("=")
        write = f"echo {number} > /proc/sys/net/ipv4/conf/all/{name}"
        subprocess.run([*there, "sh", "-c", write], check=True)
    settings = {"addresses": [{"name": "v", "address": "192.0.2.101/24", "interface": "eth0"},
                              {"name": "six", "address": "2001:db8::101/64", "interface": "eth0"}]}
    found = [look.owners(settings)]
    subprocess.run([*there, "ip", "address", "add", "192.0.2.101/32", "dev", "lo"], check=True)
    found.append(look.owners(settings))
    subprocess.run([*there, "ip", "address", "add", "192.0.2.101/24", "dev", "eth1"], check=True)
    found.append(look.owners(settings))
    ip("address", "add", "192.0.2.101/24", "dev", "eth0")
    found.append(look.owners(settings))
    subprocess.run([*there, "ip", "address", "delete", "192.0.2.101/24", "dev", "eth1"], check=True)
    found.append(look.owners(settings))
    print(json.dumps([list(each.items()) for each in found]))
finally:
    other.kill()
"""


def test_arp_replies_are_counted_as_owners() -> None:
    """Cases: no host, a former owner that keeps it on lo, the other host, both hosts, this host."""
    result = subprocess.run(
        [
            "unshare",
            "--map-root-user",
            "--net",
            sys.executable,
            "-c",
            NEIGHBOURS,
            str(ROOT),
        ],
        capture_output=True,
        text=True,
        check=False,
    )
    assert result.returncode == 0, result.stderr
    name = ["v", "192.0.2.101"]
    assert json.loads(result.stdout) == [[[name, count]] for count in (0, 0, 1, 2, 1)]
