"""Receivers, `bulkhead alerts.test` and silences, with an operator's own rules."""

import email
import email.policy
import re
import shlex
import uuid
from collections.abc import Callable, Iterator
from email.message import EmailMessage
from pathlib import Path

import pytest
from monitoring import monitors, variables

from bulkhead.config import inventory
from bulkhead.node.waiting import poll_until
from tests.lab_operator import bulkhead, findings, on, status
from tests.scenario import wait_until
from tests.webhook import Webhook

FILES = Path(__file__).parents[1] / "files"
LAB = "http://127.0.0.1:9099"
MAIL_HOST, MAILDIR = "builder1", "/run/test-mail"
ALARM_FILE = "/var/lib/prometheus/node-exporter/custom.prom"
# A scrape, an evaluation, the wait for the group, and the second monitor's wait for the first.
DELIVERY_SECONDS = 15 + 15 + 60 + 15 + 30
SECRETS = {
    "webhook": f"{LAB}/alerts",
    "heartbeat": f"{LAB}/heartbeat",
    "pager": f"{LAB}/pager",
    "chat": f"{LAB}/slack",
    "mail": 'PRIVATE "mail" $password',
    "closed": "http://127.0.0.1:9/PRIVATE",
}
Alarm = Callable[..., str]


def receivers(**more: dict[str, str]) -> dict[str, dict[str, object]]:
    mail = {
        "kind": "email",
        "to": ["ops@example.com", "dev@example.com"],
        "sender": "alerts@example.com",
        "server": inventory.load().host(MAIL_HOST).node_address,
        "user": "alerts",
        "ca_file": "/etc/bulkhead/pki/ca.crt",
    }
    return {
        "webhook": {"kind": "webhook"},
        "heartbeat": {"kind": "heartbeat"},
        "pager": {"kind": "webhook", "severity": "critical"},
        "chat": {"kind": "slack"},
        "mail": mail,
        **more,
    }


def converge(*options: str, exit_code: int = 0) -> str:
    return bulkhead("converge", "monitors", "--limit", "monitors", *options, exit_code=exit_code)


@pytest.fixture(scope="module", autouse=True)
def configured() -> Iterator[None]:
    address = inventory.load().host(MAIL_HOST).node_address
    server = ["python3", "-c", (FILES / "smtp_server.py").read_text(), address, "587", MAILDIR]
    on(MAIL_HOST, f"systemctl stop test-mail; rm -rf {MAILDIR}")  # of an interrupted run
    on(MAIL_HOST, "apt-get install -qq --no-install-recommends python3-aiosmtpd >/dev/null")
    on(
        MAIL_HOST,
        shlex.join(["systemd-run", "--collect", "--expand-environment=no", "-u", "test-mail", *server]),
    )
    rules = [str(FILES / "rules.yml")]
    try:
        with variables(
            "monitors", monitor_receivers=receivers(), monitor_secrets=SECRETS, monitor_rule_files=rules
        ):
            converge()
            yield
    finally:
        converge()
        on(MAIL_HOST, f"systemctl stop test-mail; rm -rf {MAILDIR}")


@pytest.fixture
def alarm() -> Iterator[Alarm]:
    """Raises a new alert of files/rules.yml, and returns its code, which is unique."""
    hosts = set()

    def raise_alarm(host: str, severity: str = "warning") -> str:
        code = uuid.uuid4().hex[:8]
        sample = f'custom_alarm{{code="{code}",severity="{severity}"}} 1'
        on(host, f"echo {shlex.quote(sample)} >> {ALARM_FILE}")
        hosts.add(host)
        return code

    yield raise_alarm
    for host in hosts:
        on(host, f"rm {ALARM_FILE}")


def mails_about(text: str) -> list[EmailMessage]:
    output = on(MAIL_HOST, f"find {MAILDIR}/new -type f -exec cat {{}} ';' -printf '\\f'")
    mails = (email.message_from_string(raw, policy=email.policy.default) for raw in output.split("\f") if raw)
    return [mail for mail in mails if text in mail.get_body().get_content()]


def states(code: str) -> set[str]:
    """The state of the alert on each monitor."""
    with monitors() as every_monitor:
        alerts = [monitor.alertmanager("alerts", filter=f"code={code}") for monitor in every_monitor]
    return {alert[0]["status"]["state"] if alert else "absent" for alert in alerts}


def monitor_findings() -> set[tuple[str, str]]:
    return {(code, subject) for code, subject in findings() if code.startswith("monitor_")}


def test_every_receiver_gets_the_test_from_every_monitor(webhook: Webhook) -> None:
    output = bulkhead("alerts.test")
    hosts = [host.name for host in inventory.load().hosts("monitors")]
    assert set(re.findall(r"(\w+) -> (\w+): accepted", output)) == {
        (host, receiver) for host in hosts for receiver in receivers()
    }
    for path in ("/alerts", "/pager"):
        tests = [alert for alert in webhook.alerts(path) if alert.labels["alertname"] == "TestNotification"]
        assert {alert.monitor for alert in tests} == set(hosts)
    assert all(mails_about(f"notifications of {host}") for host in hosts)


def test_alert_arrives_once_with_its_command_and_runbook(webhook: Webhook, alarm: Alarm) -> None:
    code = alarm("db1")
    delivery = webhook.wait_for(code, DELIVERY_SECONDS)
    assert delivery.labels["host"] == "db1"
    # The second monitor has decided by the time that it could have sent the next heartbeats.
    wait_until(
        lambda: max(webhook.heartbeats(), default=0) > delivery.time + 30,
        120,
        "a later heartbeat",
        poll_seconds=3,
    )
    assert states(code) == {"active"}
    assert [alert for alert in webhook.alerts() if alert.labels.get("code") == code] == [delivery]
    assert [alert for alert in webhook.alerts("/pager") if alert.labels.get("code") == code] == []

    (mail,) = mails_about(code)
    assert mail["Subject"] == "[monitors] WARNING: CustomWarning on db1"
    assert mail["X-RcptTo"] == "ops@example.com, dev@example.com"
    assert mail.get_body(("html",)) is None
    lines = mail.get_body().get_content().splitlines()
    assert {"Run: bulkhead status", "Runbook: https://example.com/runbook#custom"} <= set(lines)

    attachments = [request["message"]["attachments"][0] for request in webhook.requests("/slack")]
    (attachment,) = (attachment for attachment in attachments if code in attachment["text"])
    assert attachment["title"] == mail["Subject"]
    assert attachment["text"].splitlines()[:2] == [
        f"Alarm {code} &lt;!channel&gt; &amp; more",
        "Run `bulkhead status` <https://example.com/runbook#custom|Runbook>",
    ]


def test_silence_of_a_host_mutes_its_warnings_until_it_is_expired(webhook: Webhook, alarm: Alarm) -> None:
    output = bulkhead("silence", "databases", "--for", "10m", "--reason", "new disks")
    silence = re.findall(r"--expire (\w+)", output)[0]
    try:
        assert "Warning" not in output
        assert re.search(rf"^{silence} .*new disks", bulkhead("silence"), re.MULTILINE)
        assert ("alerts_silenced", silence) in {(n["code"], n["subject"]) for n in status()["notices"]}
        muted, outage, other = alarm("db1"), alarm("db1", "critical"), alarm("builder1")
        webhook.wait_for(outage, DELIVERY_SECONDS)
        webhook.wait_for(other, DELIVERY_SECONDS)
        wait_until(
            lambda: states(muted) == {"suppressed"}, 60, "both monitors mute the warning", poll_seconds=3
        )
        assert muted not in {alert.labels.get("code") for alert in webhook.alerts()}
        assert outage in {alert.labels.get("code") for alert in webhook.alerts("/pager")}
    finally:
        bulkhead("silence", "--expire", silence)
    assert bulkhead("silence").strip() == "No silences."
    webhook.wait_for(muted, DELIVERY_SECONDS)


def test_invalid_rule_is_refused_and_the_old_rules_stay(tmp_path: Path) -> None:
    (tmp_path / "bad.yml").write_text("groups: [{name: bad, rules: [{alert: Bad, expr: 'up =='}]}]")
    with variables("monitors", "override", monitor_rule_files=[str(tmp_path / "bad.yml")]):
        assert "could not parse expression" in converge(exit_code=4)
    assert "CustomOutage" in on("builder1", "cat /etc/bulkhead/monitoring/prometheus/custom-rules.yml")


def test_failing_receiver_is_reported_without_its_url() -> None:
    with variables("monitors", "override", monitor_receivers=receivers(closed={"kind": "webhook"})):
        output = converge("--dry-run") + converge() + bulkhead("alerts.test", exit_code=4)
        assert "alertmanager.yml" in output
        assert re.search(r"builder1 -> closed: FAILED: .*connection refused", output)
        assert "builder1 -> chat: accepted" in output
        expected = {
            ("monitor_notifications_failing", host.name) for host in inventory.load().hosts("monitors")
        }
        assert poll_until(monitor_findings, expected.__eq__, seconds=90, poll_seconds=5) == expected
        # The mail server's own command line has its password.
        traces = on(
            "app2", "journalctl --since=-1h --output=cat | grep -c PRIVAT[E]; pgrep -cf PRIVAT[E]; true"
        )
        assert "PRIVATE" not in output
        assert traces.split() == ["0", "0"]
