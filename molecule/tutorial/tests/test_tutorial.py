"""Runs the commands of docs/tutorial.md with an installed Bulkhead, against empty hosts of 4 GB.

Only the hosts' addresses and their SSH user differ from the page, and pebble replaces Let's Encrypt.
"""

import json
import subprocess

from bulkhead.errors import FailedError
from bulkhead.node.waiting import poll_until
from tests.pebble import shell
from tests.tutorial import DOMAIN, ROOT, SERVERS, Reader, commands, rebootable_servers

ONLY_THE_USER_HAS = {"monitor_no_heartbeat"}  # a heartbeat URL
WEBHOOK = """
    printf '[Service]\\nExecStart=python3 -u /usr/local/sbin/webhook\\n' >/etc/systemd/system/webhook.service
    systemctl add-wants multi-user.target webhook && systemctl start webhook
    for _ in $(seq 100); do ss -Hltn 'sport = 9099' | grep -q . && break; sleep 0.1; done"""
# Proportional set sizes count shared pages once, and leave out the page cache.
MEMORY = (
    "cat /proc/[0-9]*/smaps_rollup 2>/dev/null | awk '/^Pss:/ { sum += $2 } END { print int(sum / 1024) }'"
)


def test_tutorial_ends_with_a_trusted_site(reader: Reader) -> None:
    for server in SERVERS:
        subprocess.run(["podman", "cp", ROOT / "lab/webhook", f"{server}:/usr/local/sbin"], check=True)
        shell(server, WEBHOOK)
    logins = [f"bulkhead@{address}" for address in SERVERS.values()]
    new, *others, acceptance = commands(logins, notify="http://127.0.0.1:9099/alerts")
    refusal = reader.run(new.replace("/alerts", "/refuse"), capture=True)
    assert (refusal.returncode, "403" in refusal.stderr) == (FailedError.exit_code, True)
    reader.follow([new, *others])

    for server, address in SERVERS.items():
        request = f"curl -q --fail --cacert {reader.home}/root.crt --resolve {DOMAIN}:443:{address}"
        assert reader.run(f"{request} https://{DOMAIN}/readyz?strict=1", capture=True).returncode == 0, server
        megabytes = subprocess.check_output(["podman", "exec", "--privileged", server, "sh", "-c", MEMORY])
        print(f"{server}: {int(megabytes)} MB in use")

    with rebootable_servers():
        reader.follow([acceptance])


def test_notices_ask_only_for_what_the_user_has(reader: Reader) -> None:
    def codes() -> set[str]:
        report = json.loads(reader.run("bulkhead status --json", capture=True).stdout)
        return {finding["code"] for finding in (*report["findings"], *report["notices"])}

    assert poll_until(codes, ONLY_THE_USER_HAS.issuperset, seconds=120, poll_seconds=5) <= ONLY_THE_USER_HAS
