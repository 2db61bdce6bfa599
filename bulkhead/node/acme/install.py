"""Loads lego's certificates into HAProxy, and writes the report. Runs as root, and contacts no other host."""

from __future__ import annotations

import fcntl
import json
import os
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from typing import Any

from bulkhead.node.acme import lego
from bulkhead.node.acme.attempts import UNTRUSTED, History
from bulkhead.node.acme.certificate import Certificate
from bulkhead.node.acme.settings import REPORT, SERVED, Settings, served_file
from bulkhead.node.errors import Refusal
from bulkhead.node.files import replace as replace_file
from bulkhead.node.files import sync_directory
from bulkhead.node.load_balancers.haproxy_socket import ADMIN_SOCKET, NotRunningError, locked, send_command


def install(settings: Settings) -> None:
    """Writes the files first, so that a reload or reboot loads them too. Completes an interrupted run."""
    with _exclusive():
        _install(settings)


def missing(settings: Settings) -> list[str]:
    """The names without a certificate that clients accept. That includes an expired one."""
    served = {name: Certificate.read(served_file(name)) for name in settings.names}
    return [
        name
        for name, certificate in served.items()
        if not certificate or certificate.verification_error(name)
    ]


def borrow(settings: Settings, exported: Mapping[str, str]) -> None:
    """Serves another load balancer's certificates for the missing names, until this host gets its own."""
    with _exclusive():
        for name in missing(settings):
            if certificate := Certificate.parse(exported.get(name, "")):
                store(name, certificate)
        _install(settings)


@contextmanager
def _exclusive() -> Iterator[None]:
    """The timer can run during a converge, and _install deletes every file that it has not read."""
    directory = os.open(SERVED, os.O_RDONLY)
    try:
        fcntl.flock(directory, fcntl.LOCK_EX)
        yield
    finally:
        os.close(directory)


def _install(settings: Settings) -> None:
    served: dict[str, Certificate] = {}
    report: dict[str, dict[str, Any]] = {}
    for name in settings.names:
        history, issued = History.read(settings, name), lego.issued(settings, name)
        if issued and (reason := store(name, issued)) and not history.error:
            error = f"the CA's certificate is not served, because this host does not trust it: {reason}"
            history = replace(history, failing_since=issued.not_before, cause=UNTRUSTED, error=error)
        certificate = Certificate.read(served_file(name))
        if certificate:
            served[str(served_file(name))] = certificate
        report[name] = {
            "not_before": certificate.not_before if certificate else 0,
            "not_after": certificate.not_after if certificate else 0,
            "failing_since": history.failing_since,
            "next_attempt": max(history.next_attempt, history.blocked_until(settings.load_balancers)),
            "cause": history.cause,
            "error": history.error,
        }
    # Delete certificates of removed names, and damaged ones, which would keep HAProxy from starting.
    for file in SERVED.iterdir():
        if str(file) not in served:
            file.unlink()
    sync_directory(SERVED)
    replace_file(REPORT, json.dumps({"written_at": time.time(), "names": report}))
    with locked():  # excludes a concurrent reload
        _update_haproxy(served)


def store(name: str, certificate: Certificate) -> str:
    """Writes the file for HAProxy, unless clients would reject the certificate. Returns the reason for that.

    So a staging CA never replaces a working certificate, nor fails the checks of `status` and `deploy`.
    """
    file = served_file(name)
    if file.exists() and file.read_text(errors="replace") == certificate.pem:
        return ""
    reason = certificate.verification_error(name)
    if not reason:
        replace_file(file, certificate.pem, 0o600)
        print(f"{name}: installed a certificate", flush=True)
    return reason


def _update_haproxy(served: dict[str, Certificate]) -> None:
    """Uses the runtime API, because a reload would close long connections at its deadline."""
    try:
        header, *loaded = send_command(ADMIN_SOCKET, f"show ssl crt-list {SERVED}").strip().splitlines()
    except NotRunningError:
        return  # it reads the files when it starts
    if header != f"# {SERVED}":
        return  # a converge has yet to add the directory to its configuration
    for file, certificate in served.items():
        details = send_command(ADMIN_SOCKET, f"show ssl cert {file}")
        if not details.startswith("Filename:"):
            _send(f"new ssl cert {file}", "New empty")
        if certificate.fingerprint not in details:
            _send(f"set ssl cert {file} <<\n{certificate.pem}", "Transaction")
            _send(f"commit ssl cert {file}", "Success!")
        if file not in loaded:
            _send(f"add ssl crt-list {SERVED} {file}", "Success!")
    for file in set(loaded) - set(served):
        _send(f"del ssl crt-list {SERVED} {file}", "deleted")
        _send(f"del ssl cert {file}", "deleted")


def _send(command: str, expected: str) -> None:
    response = send_command(ADMIN_SOCKET, command)
    if expected not in response:
        raise Refusal(f"HAProxy refused `{command.partition(' <<')[0]}`: {' '.join(response.split())}")
