"""The decisions of the ACME program: backoff, the self-check, and what it takes from lego."""

import json
import os
import socket
import threading
from collections.abc import Iterator
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.serialization import Encoding, load_pem_private_key

from bulkhead.config import secrets
from bulkhead.node.acme import certificate as certificates
from bulkhead.node.acme import install, lego, self_check
from bulkhead.node.acme import settings as paths
from bulkhead.node.acme.attempts import CHECK_SECONDS, HOUR, History
from bulkhead.node.acme.certificate import Certificate
from bulkhead.node.acme.settings import Settings
from bulkhead.node.load_balancers import haproxy_socket

SETTINGS = Settings(["shop.example"], "https://ca.example/dir", "key", "print", "production", 3)
START, DAY, TIMER_SECONDS = 1_800_000_000, 24 * HOUR, 900
INVALID = lego.LegoError("invalid authorization", validated=True)
RATE_LIMIT = (
    "2027/01/15 08:00:00 [WARN] retry: acme: error: 429 :: urn:ietf:params:acme:error:rateLimited :: "
    "too many certificates (5) already issued for this exact set of identifiers in the last 168h0m0s, "
    "retry after 2027-01-16 18:00:00 UTC: see https://letsencrypt.org/docs/rate-limits/"
)


def failed_validations(load_balancers: int, seconds: int, step: int, *, requested: bool) -> list[int]:
    """The times of all load balancers' attempts, if every one fails."""
    history, times = History(), []
    for now in range(START, START + seconds, step):
        if history.is_due(now, now if requested else 0, load_balancers):
            history = history.after_failure(now, INVALID, load_balancers)
            times += [now] * load_balancers
    return times


@pytest.mark.parametrize("load_balancers", [1, 2, 3, 4, 5])
def test_converging_every_minute_stays_within_the_hourly_limit(load_balancers: int) -> None:
    times = failed_validations(load_balancers, 6 * HOUR, 60, requested=True)
    busiest = max(sum(start <= at < start + HOUR for at in times) for start in times)
    assert load_balancers <= busiest <= 5


def test_a_year_of_failures_does_not_pause_the_account() -> None:
    times = failed_validations(3, 365 * DAY, TIMER_SECONDS, requested=False)
    assert 3 * 365 <= len(times) < 1152


@pytest.mark.parametrize("load_balancers", [1, 2, 3, 4, 5])
def test_silent_address_keeps_the_delay_short_within_both_limits(load_balancers: int) -> None:
    history, times = History(), []
    for now in range(START, START + 180 * DAY, TIMER_SECONDS):
        if history.is_due(now, 0, load_balancers):
            history = history.after_silence(now, INVALID, load_balancers, ["192.0.2.3"])
            times.append(now)
    assert times[12] - START <= 12 * (1200 * load_balancers + TIMER_SECONDS)
    assert max(sum(start <= at < start + HOUR for at in times) for start in times) * load_balancers <= 5
    assert len(times) * load_balancers < 1152
    assert "192.0.2.3" in history.error


@pytest.mark.parametrize(
    ("retry_in", "wait"), [(600, 600), (34 * HOUR, 34 * HOUR), (400 * DAY, 7 * DAY), (-1, -1)]
)
def test_rate_limit_sets_the_next_attempt(retry_in: int, wait: int) -> None:
    error = lego.LegoError("rateLimited", retry_at=START + retry_in)
    assert History(failures=3).after_failure(START, error, 3).next_attempt == START + wait


def test_lego_is_stopped_when_it_sleeps_at_a_rate_limit(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "lego").write_text(f"#!/bin/sh\necho '{RATE_LIMIT}' >&2\nexec sleep 60\n")
    (tmp_path / "lego").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
    monkeypatch.setattr(paths, "STATE", tmp_path)
    with pytest.raises(lego.LegoError, match="rateLimited") as raised:
        lego.obtain(SETTINGS, "shop.example")
    assert (raised.value.retry_at, raised.value.validated) == (START + 34 * HOUR, False)


def test_impossible_retry_time_is_ignored() -> None:
    assert lego.retry_time(RATE_LIMIT.replace("-01-16", "-13-16")) == 0


def test_rate_limit_is_not_hidden_by_the_nonce_of_legos_retry() -> None:
    log = f"{RATE_LIMIT}\n2027/01/15 08:00:30 urn:ietf:params:acme:error:badNonce :: invalid nonce\n"
    assert lego.last_error(log).startswith("the CA reports rateLimited")


def test_request_skips_the_backoff_after_an_error_without_validation() -> None:
    history = History().after_failure(START, lego.LegoError("wrong token"), 3)
    assert not history.is_due(START + 60, START - 1, 3)
    assert history.is_due(START + 60, START + 30, 3)


def test_failed_self_check_is_repeated_by_the_next_run_and_keeps_the_first_time() -> None:
    history = History().after_self_check(START, "DNS").after_self_check(START + TIMER_SECONDS, "DNS")
    assert history.is_due(START + 2 * TIMER_SECONDS, 0, 3)
    assert history.failing_since == START


@pytest.mark.parametrize(
    ("renew_in", "wait"), [(60 * DAY, CHECK_SECONDS), (HOUR, HOUR), (-HOUR, CHECK_SECONDS)]
)
def test_next_check_after_a_success(renew_in: int, wait: int) -> None:
    history = History().after_failure(START, INVALID, 3).after_success(START, START + renew_in)
    assert history == History(START, START + wait)


def test_attempt_in_the_future_does_not_block_renewals() -> None:
    assert History().after_success(START + 365 * DAY, 0).is_due(START, 0, 3)


def test_another_ca_or_account_has_another_state() -> None:
    others = [replace(SETTINGS, directory_url="https://other.example/dir"), replace(SETTINGS, thumbprint="x")]
    assert len({settings.state_of("a.example") for settings in (SETTINGS, *others)}) == 3
    assert replace(SETTINGS, email="a@b").state_of("a.example") == SETTINGS.state_of("a.example")


@pytest.mark.parametrize(
    ("responses", "blocks"),
    [
        ({"a": "", "b": None}, False),
        ({"a": "", "b": "is not this cluster"}, True),
        ({"a": None, "b": None}, True),
        ({}, False),  # only loopback
    ],
)
def test_self_check_tolerates_a_dead_address_but_not_a_foreign_one(
    responses: dict[str, str | None], blocks: bool
) -> None:
    assert bool(self_check.verdict(responses)) == blocks


@pytest.mark.parametrize(
    ("responses", "silent"),
    [
        ({"192.0.2.1": "", "192.0.2.2": None}, ["192.0.2.2"]),
        ({"192.0.2.1": "", "2001:db8::1": None}, []),
        ({"2001:db8::1": "", "2001:db8::2": None}, ["2001:db8::2"]),
    ],
)
def test_silent_ipv6_address_counts_only_without_ipv4(
    responses: dict[str, str | None], silent: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    records = [(0, 0, 0, "", (address, 80)) for address in responses]
    monkeypatch.setattr(socket, "getaddrinfo", lambda *_, **__: records)
    monkeypatch.setattr(self_check, "request", lambda _settings, _name, address: responses[address])
    assert self_check.silent_addresses(SETTINGS, "shop.example") == silent


@pytest.fixture
def responder(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_response(200)
            self.send_header(self_check.ENVIRONMENT_HEADER, "production")
            self.end_headers()
            self.wfile.write(f"{self.path.rpartition('/')[2]}.print".encode())

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        monkeypatch.setattr(self_check, "HTTP_PORT", server.server_port)
        yield
        server.shutdown()


@pytest.mark.usefixtures("responder")
def test_self_check_rejects_a_response_from_another_environment() -> None:
    def request(**changes: str) -> str | None:
        return self_check.request(replace(SETTINGS, **changes), "shop.example", "127.0.0.1")

    assert request() == ""
    assert "another environment" in str(request(environment="staging"))
    assert "acme_account_key" in str(request(thumbprint="other"))


def test_error_is_one_line_with_the_explanation_of_the_ca() -> None:
    log = (
        "2026/01/02 03:04:05 [INFO] [a.example] acme: Obtaining\n"
        "2026/01/02 03:04:06 Could not obtain certificates:\n\tacme: error: 429 :: POST :: /order :: "
        "urn:ietf:params:acme:error:rateLimited :: too many\x1b[2J\ncertificates\n"
    )
    assert lego.last_error(log) == "the CA reports rateLimited: too many [2J certificates"
    assert not lego.FAILED_VALIDATION.search(log)


def test_only_pem_blocks_with_a_matching_key_are_a_certificate() -> None:
    key = secrets.authority_key()
    chain = secrets.authority_certificate(key, "example")
    certificate = Certificate.parse(f"{key}\n\nshutdown frontend public\n{chain}")
    assert certificate is not None
    assert certificate.pem == chain + key
    assert certificate.verification_error("shop.example")
    for text in ("", chain, key, chain + secrets.authority_key()):
        assert Certificate.parse(text) is None


def self_signed(days_left: int) -> str:
    key, now = secrets.authority_key(), datetime.now(UTC)
    private = load_pem_private_key(key.encode(), None)
    subject = x509.Name.from_rfc4514_string(f"CN=shop.example,O={days_left}")
    start, expiry = now - timedelta(days=90), now + timedelta(days=days_left)
    builder = x509.CertificateBuilder(subject, subject, private.public_key(), 1, start, expiry)
    return builder.sign(private, hashes.SHA256()).public_bytes(Encoding.PEM).decode() + key


@pytest.mark.parametrize(
    ("problem", "actions"),
    [
        ("accountDoesNotExist :: no such account", ["renew", "run"]),
        ("malformed :: could not find an order for the given certificate", ["renew", "run"]),
        ("badNonce :: JWS has an invalid anti-replay nonce", ["renew", "run"]),
        ("connection :: timeout during connect", ["renew"]),
        ("rateLimited :: too many certificates", ["renew"]),
    ],
)
def test_certificate_that_the_ca_cannot_renew_is_ordered_again_and_kept_meanwhile(
    problem: str, actions: list[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    commands: list[list[str]] = []

    def fail(command: list[str], _environment: object) -> tuple[int, str]:
        commands.append(command)
        return 1, f"2027/01/15 08:00:00 urn:ietf:params:acme:error:{problem}\n"

    monkeypatch.setattr(lego, "_execute", fail)
    monkeypatch.setattr(paths, "STATE", tmp_path)
    settings, pem = replace(SETTINGS, account_key=secrets.authority_key()), self_signed(10)
    directory = settings.state_of("shop.example") / "lego/certificates"
    directory.mkdir(parents=True)
    (directory / "shop.example.pem").write_text(pem)
    (directory / "shop.example.crt").write_text(pem.partition("-----END")[0])
    with pytest.raises(lego.LegoError, match=problem.partition(" ")[0]):
        lego.obtain(settings, "shop.example")
    assert [word for command in commands for word in command if word in ("renew", "run")] == actions
    assert lego.issued(settings, "shop.example") == Certificate.parse(pem)


@pytest.mark.parametrize(
    ("own", "peer", "result"),
    [(None, 80, 80), (-1, 80, 80), (30, 80, 30), (-1, -2, -1), (None, -2, None), (None, None, None)],
)
def test_only_a_missing_or_expired_certificate_is_replaced_by_a_peers_valid_one(
    own: int | None, peer: int | None, result: int | None, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    pems = {days: self_signed(days) for days in (own, peer) if days}
    served, file = tmp_path / "served", tmp_path / "served/shop.example.pem"
    served.mkdir()
    (tmp_path / "ca.crt").write_text("".join(pems.values()))
    monkeypatch.setattr(certificates, "CA_FILE", tmp_path / "ca.crt")
    monkeypatch.setattr(paths, "STATE", tmp_path / "state")
    monkeypatch.setattr(paths, "SERVED", served)
    monkeypatch.setattr(install, "SERVED", served)
    monkeypatch.setattr(install, "REPORT", tmp_path / "report.json")
    monkeypatch.setattr(install, "ADMIN_SOCKET", str(tmp_path / "admin.sock"))
    monkeypatch.setattr(haproxy_socket, "LOCK_FILE", tmp_path / "lock")
    if own:
        file.write_text(pems[own])
    install.borrow(SETTINGS, {"shop.example": pems[peer]} if peer else {})
    assert (file.read_text() if file.exists() else None) == pems.get(result)
    is_valid = (result or 0) > 0
    assert install.missing(SETTINGS) == ([] if is_valid else ["shop.example"])
    report = json.loads(install.REPORT.read_text())
    assert (report["names"]["shop.example"]["not_after"] > report["written_at"]) == is_valid
