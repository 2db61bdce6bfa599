"""What only the operator has: a bucket for the backups, a receiver of alerts, and a token for DNS failover.

Each needs an answer, which may be `none`, and is tested before the project is written.
"""

import contextlib
import os
import re
import subprocess
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from bulkhead.cluster.bucket import verify_backup_bucket
from bulkhead.cluster.connections import Connections
from bulkhead.cluster.programs import Probe, last_line
from bulkhead.config.backups import BackupBucket
from bulkhead.config.inventory import Host
from bulkhead.config.monitoring import RECEIVERS, SECRETS
from bulkhead.config.places import FILES
from bulkhead.config.problem import listed
from bulkhead.config.receivers import Receivers
from bulkhead.errors import FailedError, SettingsError
from bulkhead.preflight import dns_failover
from bulkhead.projects.new import options
from bulkhead.terminal.text import printable

NONE = "none"
RECEIVER = "team"
PROBE = Probe("receiver")
SECONDS = 90
DRIVERS = FILES / "roles/dns_failover/files"
DNS_PROVIDERS = ("cloudflare", "hetzner")  # those that need only a token
# By option: what `none` risks, and the question.
QUESTIONS = {
    "backups": (
        "Without a bucket, the backups stay on the hosts and are lost with them.",
        "Bucket for the backups, as https://ENDPOINT/BUCKET",
    ),
    "notify": (
        "Without a receiver, nobody is notified of a dead host or a failed backup.",
        "Receiver of alerts: an email address, slack, webhook, pagerduty",
    ),
    "dns": (
        "Without DNS failover, a dead host gets a third of new connections. More providers: docs/network.md",
        f"DNS provider: {', '.join(DNS_PROVIDERS)}",
    ),
}


@dataclass(frozen=True)
class Offsite:
    """None stands for the answer `none`."""

    bucket: Mapping[str, Any] | None = None
    receiver: Mapping[str, Any] | None = None
    dns_provider: str | None = None
    needs_versioning: bool = True
    secrets: Mapping[str, Any] = field(default_factory=dict, repr=False)


def ask(given: Mapping[str, str | None], smtp: str | None) -> Offsite:
    """`given` has the options that apply. Prompts for those without a value, and for their secrets."""
    if not sys.stdin.isatty() and (missing := [name for name, value in given.items() if value is None]):
        raise SettingsError(
            f"There is no terminal to ask for {listed(f'--{name}' for name in missing)}.",
            hint="\n  ".join(f"{QUESTIONS[name][0]} Add --{name}, or --{name} {NONE}." for name in missing),
        )

    def answer(name: str) -> str | None:
        value = given.get(name, NONE)
        if value is None:
            print(f"\n{QUESTIONS[name][0]}")
            value = _prompt(f"{QUESTIONS[name][1]}, or {NONE}")
        return None if value.lower() == NONE else value

    bucket = receiver = None
    secrets: dict[str, Any] = {}
    if (url := answer("backups")) is not None:
        bucket = options.bucket(url, "--backups", options.BACKUP_KEYS)
        secrets |= options.bucket_keys("--backups", options.BACKUP_KEYS)
    if (notify := answer("notify")) is not None:
        if smtp is None and "@" in notify and "://" not in notify and sys.stdin.isatty():
            smtp = _prompt("Mail server, as [USER@]HOST[:PORT]")
        receiver, secret = options.receiver(notify, smtp)
        secrets |= {SECRETS: {RECEIVER: secret}} if secret else {}
    elif smtp is not None:
        raise SettingsError("--smtp needs an email address in --notify.", hint="Omit --smtp.")
    if (provider := answer("dns")) is not None:
        secrets[dns_failover.SECRETS] = _dns_token(provider)
    return Offsite(bucket, receiver, provider, not re.search(rf"[?&]versioning={NONE}\b", url or ""), secrets)


def _prompt(question: str) -> str:
    with contextlib.suppress(EOFError):
        while not (reply := input(f"{question}: ").strip()):
            pass
        return reply
    raise SettingsError("There was no answer. Nothing was created.")


def _dns_token(provider: str) -> dict[str, str]:
    if provider not in DNS_PROVIDERS:
        raise SettingsError(
            f"--dns must be {', '.join(DNS_PROVIDERS)} or {NONE}.",
            hint=f"For another provider, choose {NONE}, and then follow docs/network.md#dns-failover.",
        )
    (variable,) = dns_failover.DRIVERS[provider]
    token = options.read_secret(variable, variable)
    if not re.fullmatch(options.KEY, token):
        raise SettingsError("--dns needs a valid token.", hint=f"Enter it at the prompt, or set {variable}.")
    return {variable: token}


def verify_bucket(offsite: Offsite, environment: str) -> None:
    if not offsite.bucket:
        return
    bucket = BackupBucket.model_validate(offsite.bucket)
    keys = [offsite.secrets[name] for name in options.BACKUP_KEYS]
    is_protected = verify_backup_bucket(bucket, keys, environment, needs_versioning=offsite.needs_versioning)
    print(f"The key can write, read, list and delete in {bucket.bucket}.")
    if not is_protected:
        print("Warning: it can also destroy backups for good, and so can root on a host (docs/backups.md).")


def verify_dns(offsite: Offsite, domains: Sequence[str]) -> None:
    """Only reads: the records may belong to a live site."""
    if not offsite.dns_provider:
        return
    for domain in domains:
        result = subprocess.run(
            [sys.executable, "-I", DRIVERS / f"{offsite.dns_provider}.py", "list", domain, "A"],
            env={**os.environ, **offsite.secrets[dns_failover.SECRETS]},
            capture_output=True,
            text=True,
            check=False,
        )
        if result.returncode:
            raise FailedError(
                f"Cannot read the DNS records of {domain}: {printable(last_line(result.stderr))}",
                hint="The token must read the zone and edit its records (docs/network.md). "
                "Nothing was created.",
            )
    print(f"The token can read the DNS records of {listed(domains)}.")


def verify_receiver(offsite: Offsite, monitor: Host, connections: Connections, environment: str) -> None:
    """Sends from the monitor's host, because many providers block mail ports."""
    receivers = Receivers.model_validate({RECEIVERS: {RECEIVER: offsite.receiver}}).monitor_receivers
    request = {
        "receiver": receivers[RECEIVER].model_dump(mode="json"),
        "secret": offsite.secrets.get(SECRETS, {}).get(RECEIVER, ""),
        "text": f"Bulkhead will send the alerts of {environment} here. No action is needed.",
    }
    if reason := PROBE.run(connections, monitor, secrets=request, seconds=SECONDS).stdout.strip():
        raise FailedError(
            f"{monitor.name} cannot send a test notification: {printable(reason)}",
            hint="Check the receiver and its secret, and that your provider allows the port. "
            "Nothing was created.",
        )
    print(f"{monitor.name} sent a test notification. Check that it has arrived.")
