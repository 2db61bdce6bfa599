"""Runs lego, the ACME client, for one name."""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import time
from collections.abc import Iterable, Mapping
from contextlib import suppress
from datetime import datetime
from pathlib import Path
from urllib.parse import urlsplit

from bulkhead.node.acme.certificate import Certificate, traditional_key
from bulkhead.node.acme.settings import CA_FILE, Settings, file_stem

TIMEOUT_SECONDS = 1800  # some DNS providers need 20 minutes to publish a record
NO_EMAIL = "noemail@example.com"  # lego's directory for an account without an address
MAX_ERROR_LENGTH = 400
MIN_SECRET_LENGTH = 8  # shorter values are timeouts and regions
LOG_TIME = re.compile(r"^\d{4}/\d\d/\d\d \d\d:\d\d:\d\d ", re.MULTILINE)
# The CA does not know the account, or the certificate that the order replaces. If it says so with status 500,
# lego repeats the request with the same nonce, and reports only that.
UNRENEWABLE = re.compile(r"accountDoesNotExist|replaces|could not find an order|badNonce")
FAILED_VALIDATION = re.compile(
    r"invalid (authorization|challenge)|acme:error:(caa|connection|dns|unauthorized)"
)
RATE_LIMITED = "acme:error:rateLimited"
# lego does not log the header Retry-After. Let's Encrypt repeats it in the message.
RETRY_AFTER = re.compile(rf"{RATE_LIMITED} .*retry after (\d{{4}}-\d\d-\d\d \d\d:\d\d:\d\d) UTC")


class LegoError(Exception):
    def __init__(self, message: str, *, validated: bool = False, retry_at: float = 0) -> None:
        super().__init__(message)
        self.validated = validated  # the CA may have counted a failed validation
        self.retry_at = retry_at  # when a rate limit allows the next order, if the CA has said so

    @property
    def is_connection_failure(self) -> bool:
        """Whether the CA could not connect to an address of the name."""
        return str(self).startswith("the CA reports connection:")


def issued(settings: Settings, name: str) -> Certificate | None:
    """The last certificate that lego has obtained."""
    return Certificate.read(_file(settings, name, ".pem"))


def account_url(settings: Settings) -> str:
    """The account's URL at the CA, or nothing before it is registered."""
    for name in settings.names:
        for file in _directory(settings, name).glob("accounts/*/*/account.json"):
            with suppress(ValueError, KeyError, TypeError):
                if (url := str(json.loads(file.read_text())["registration"]["uri"])).isprintable():
                    return url
    return ""


def obtain(settings: Settings, name: str) -> Certificate:
    """Obtains a certificate, or renews it if it is due or the CA asks for that (ARI, RFC 9773)."""
    directory = _directory(settings, name)
    current = issued(settings, name)
    if current and not _is_renewable(settings, name, current):
        current = None
    if current is None:
        shutil.rmtree(directory, ignore_errors=True)
        action = ["run"]
    else:
        # -1: now. Unlike --dynamic, this also works with Debian 13's own lego.
        action = ["renew", "--no-random-sleep", "--days", "-1" if time.time() >= current.renew_at else "0"]
    _write_account(settings, directory, registered=current is not None)
    try:
        _run(settings, name, action)
    except LegoError as error:
        if current is None or error.validated or not UNRENEWABLE.search(str(error)):
            raise
        # The old certificate stays until this succeeds: after an outage of the CA, a renewal may work again.
        shutil.rmtree(directory / "accounts")
        _write_account(settings, directory, registered=False)
        _run(settings, name, ["run"])
    certificate = issued(settings, name)
    if certificate is None:
        raise LegoError("lego wrote no certificate with a matching key")
    return certificate


def _directory(settings: Settings, name: str) -> Path:
    return settings.state_of(name) / "lego"


def _file(settings: Settings, name: str, suffix: str) -> Path:
    return _directory(settings, name) / "certificates" / f"{file_stem(name)}{suffix}"


def _is_renewable(settings: Settings, name: str, certificate: Certificate) -> bool:
    """lego decides by its .crt file, which a crash can leave different from the .pem file."""
    file = _file(settings, name, ".crt")
    chain = file.read_text(errors="replace").split() if file.exists() else []
    return (
        bool(chain) and certificate.pem.split()[: len(chain)] == chain and time.time() < certificate.not_after
    )


def _write_account(settings: Settings, directory: Path, *, registered: bool) -> None:
    user = settings.email or NO_EMAIL
    account = directory / "accounts" / urlsplit(settings.directory_url).netloc.replace(":", "_") / user
    (account / "keys").mkdir(parents=True, exist_ok=True)
    (account / "keys" / f"{user}.key").write_text(traditional_key(settings.account_key))
    file = account / "account.json"
    if registered and not (file.exists() and file.stat().st_size):
        # lego then looks the account up by its key, so a new email address needs no new certificate.
        file.write_text("{}")


def _run(settings: Settings, name: str, action: list[str]) -> None:
    directory = str(_directory(settings, name))
    command = ["lego", "--accept-tos", "--pem", f"--path={directory}", f"--server={settings.directory_url}"]
    command += [f"--email={settings.email}", f"--domains={name}"]
    # HAProxy computes its response to HTTP-01, and reads nothing from the web root.
    command += [f"--dns={settings.dns_provider}"] if settings.dns_provider else ["--http"]
    command += [f"--http.webroot={directory}", *settings.lego_options, *action]
    # Options of the subcommand. Older versions of lego reject --profile, even an empty one.
    command += [f"--profile={settings.profile}"] if settings.profile else []
    command += [f"--preferred-chain={settings.preferred_chain}"] if settings.preferred_chain else []
    trust = {"LEGO_CA_CERTIFICATES": str(CA_FILE), "LEGO_CA_SYSTEM_CERT_POOL": "true"}
    try:
        exit_code, log = _execute(
            command, {**os.environ, **(trust if CA_FILE.exists() else {}), **settings.lego_environment}
        )
    except OSError as error:
        raise LegoError(f"lego cannot be started: {error.strerror}") from None
    log = redacted(log, settings.lego_environment.values())
    print(LOG_TIME.sub("", log), end="", flush=True)
    if exit_code == 0:
        return
    message = last_error(log) or f"lego exited with code {exit_code}"
    if retry_at := retry_time(log):
        raise LegoError(message, retry_at=retry_at)
    if exit_code is None:
        timeout = f"lego did not finish within {TIMEOUT_SECONDS // 60} min"
        raise LegoError(f"{timeout}: {message}" if log else timeout, validated=True)
    raise LegoError(message, validated=bool(FAILED_VALIDATION.search(log)))


def _execute(command: list[str], environment: Mapping[str, str]) -> tuple[int | None, str]:
    """Returns lego's exit code, or None if it was stopped, and its log.

    At a rate limit lego sleeps for as long as the CA asks, even for days, and the other names would wait.
    """
    deadline = time.monotonic() + TIMEOUT_SECONDS
    with subprocess.Popen(
        command, env=environment, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE
    ) as process:
        while True:
            try:
                log = process.communicate(timeout=1)[1].decode(errors="replace")
            except subprocess.TimeoutExpired as running:
                log = (running.stderr or b"").decode(errors="replace")
                if retry_time(log) or time.monotonic() > deadline:
                    process.kill()
                    return None, log
            else:
                return process.returncode, log


def retry_time(log: str) -> float:
    """When the CA's rate limit allows the next order, or 0 if the log does not say."""
    with suppress(IndexError, ValueError):
        return datetime.fromisoformat(f"{RETRY_AFTER.findall(log)[-1]}Z").timestamp()
    return 0


def redacted(log: str, secrets: Iterable[str]) -> str:
    """Errors of some DNS providers contain a URL with the token."""
    for secret in sorted(secrets, key=len, reverse=True):
        if len(secret) >= MIN_SECRET_LENGTH:
            log = log.replace(secret, "[hidden]")
    return log


def last_error(log: str) -> str:
    """lego's last message as one line. For an ACME error, only its type and the CA's explanation."""
    messages = LOG_TIME.split(log)
    if "acme:error:badNonce" in messages[-1]:  # lego repeats a rate-limited request with the same nonce
        messages = [message for message in messages if RATE_LIMITED in message] or messages
    message = "".join(char if char.isprintable() else " " for char in messages[-1])
    message = " ".join(message.split()).rpartition("one or more domains had a problem: ")[2]
    if problem := re.search(r"urn:ietf:params:acme:error:(\w+) :: (.*)", message):
        message = f"the CA reports {problem[1]}: {problem[2]}"
    return message[:MAX_ERROR_LENGTH]
