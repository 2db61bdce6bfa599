"""When a certificate is renewed, which inputs are refused, and which certificates peers reject."""

from __future__ import annotations

import datetime
import json
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
import testinfra.host
import yaml
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from tests.scenario import only_long, wait_until

testinfra_hosts = ["ansible://pki1"]
project = Path(__file__).parents[3]
room = "/etc/bulkhead/pki"


class Pair:
    """A key and a certificate, signed by itself or by another pair."""

    def __init__(self, name: str, signer: Pair | None = None, days: int = 30) -> None:
        self.key = ec.generate_private_key(ec.SECP256R1())
        self.name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, name)])
        now = datetime.datetime.now(datetime.UTC)
        authority = x509.BasicConstraints(ca=signer is None, path_length=None)
        builder = (
            x509.CertificateBuilder(self.name if signer is None else signer.name, self.name)
            .public_key(self.key.public_key())
            .serial_number(x509.random_serial_number())
            .not_valid_before(now - datetime.timedelta(days=365))
            .not_valid_after(now + datetime.timedelta(days=days))
            .add_extension(authority, critical=True)
            .add_extension(x509.SubjectAlternativeName([x509.DNSName(name)]), critical=False)
        )
        self.signed = builder.sign((signer or self).key, hashes.SHA256())

    @property
    def certificate(self) -> str:
        return self.signed.public_bytes(serialization.Encoding.PEM).decode()

    @property
    def private(self) -> str:
        form = serialization.PrivateFormat.PKCS8
        return self.key.private_bytes(serialization.Encoding.PEM, form, serialization.NoEncryption()).decode()


class Run:
    """One run of the scenario's playbook on pki1, with some variables set."""

    def __init__(self, directory: Path, *options: str, strategy: str = "", **variables: object) -> None:
        variables_file = directory / "given.json"
        variables_file.write_text(json.dumps(variables))
        self.process = subprocess.run(
            [
                "ansible-playbook",
                project / "molecule/pki/converge.yml",
                f"--extra-vars=@{variables_file}",
                *(f"--inventory={source}" for source in os.environ["ANSIBLE_INVENTORY"].split(",")),
                *(options or ["--limit=pki1"]),
            ],
            env=os.environ | ({"ANSIBLE_STRATEGY": strategy} if strategy else {}),
            cwd=project,
            capture_output=True,
            text=True,
            timeout=600,
        )
        variables_file.unlink()
        self.output = self.process.stdout + self.process.stderr
        self.failed = self.process.returncode != 0
        self.quiet = not self.failed and "changed=0" in self.output


@pytest.fixture(scope="module", autouse=True)
def as_converged(tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    yield
    assert not Run(tmp_path_factory.mktemp("end")).failed


def reloads(host: testinfra.host.Host) -> int:
    return int(host.check_output("wc -l < /run/reloads"))


def serial(host: testinfra.host.Host) -> str:
    return host.check_output(f"openssl x509 -in {room}/node.crt -noout -serial")


def files(host: testinfra.host.Host) -> str:
    return host.check_output(f"cat {room}/node.key {room}/node.crt {room}/ca.crt | sha256sum")


def test_peers_accept_each_other_and_refuse_untrusted_certificates(host: testinfra.host.Host) -> None:
    peer = host.get_host("ansible://pki2")
    port = 18443
    host.check_output(
        f"systemd-run --quiet --collect --unit=try-server openssl s_server -quiet -www -port {port} "
        f"-cert {room}/node.crt -key {room}/node.key -CAfile {room}/ca.crt -Verify 1 -verify_return_error"
    )
    listens = f"ss -Hltn sport = {port} | grep -q ."
    host.check_output(f"timeout 10 bash -c 'until {listens}; do sleep 0.1; done'")
    stranger = Pair("stranger")
    for name, text in (("crt", stranger.certificate), ("key", stranger.private)):
        peer.check_output(f"printf '%s' '{text}' > /run/stranger.{name}")

    def ask(expect: str, certificate: str = f"{room}/node", trust: str = f"{room}/ca.crt") -> str:
        """Requests the server's page and returns openssl's output."""
        kind = "-verify_ip" if expect[0].isdigit() else "-verify_hostname"
        return peer.run(
            f"printf 'GET / HTTP/1.0\\r\\n\\r\\n' | timeout 10 openssl s_client -quiet -ign_eof "
            f"-connect 198.18.11.11:{port} -cert {certificate}.crt -key {certificate}.key "
            f"-CAfile {trust} -no-CApath -no-CAstore -verify_return_error {kind} {expect} 2>&1"
        ).stdout

    served = "HTTP/1.0 200"
    try:
        for name in ("pki1", "198.18.11.11", "198.18.11.101", "198.18.11.103", "forge.example"):
            assert served in ask(name), name
        assert "mismatch" in (output := ask("pki2"))
        assert served not in output
        assert "verify error" in (output := ask("pki1", trust="/run/stranger.crt"))
        assert served not in output
        assert "alert" in (output := ask("pki1", certificate="/run/stranger"))
        assert served not in output
    finally:
        host.check_output("systemctl stop try-server")


def test_expiring_certificate_is_renewed_once_and_services_are_reloaded(
    host: testinfra.host.Host, tmp_path: Path
) -> None:
    host.check_output(f"rm {room}/node.crt")
    assert not Run(tmp_path, pki_validity_days=10, pki_renew_before_days=5).failed
    short, reloads_before = serial(host), reloads(host)
    key = host.check_output(f"sha256sum {room}/node.key")

    assert not Run(tmp_path).failed  # the defaults: 10 days are less than pki_renew_before_days
    assert serial(host) != short
    assert reloads(host) == reloads_before + 1
    assert host.check_output(f"sha256sum {room}/node.key") == key

    renewed = serial(host)
    again = Run(tmp_path, strategy="linear")
    assert again.quiet, again.output
    assert (serial(host), reloads(host)) == (renewed, reloads_before + 1)


def lasts(host: testinfra.host.Host, days: int) -> bool:
    return host.run(f"openssl x509 -in {room}/node.crt -noout -checkend {days * 86400}").rc == 0


@only_long
def test_defaults_leave_two_years_and_explicit_values_keep_their_meaning(
    host: testinfra.host.Host, tmp_path: Path
) -> None:
    host.check_output(f"rm {room}/node.crt")
    assert not Run(tmp_path, pki_validity_days=365).failed
    assert lasts(host, 364)
    assert not lasts(host, 366)
    for explicit in ({"pki_validity_days": 365}, {"pki_renew_before_days": 30}):
        again = Run(tmp_path, **explicit)
        assert again.quiet, again.output

    before = files(host)
    assert not Run(tmp_path, "--limit=pki1", "--check").quiet
    assert files(host) == before
    assert not Run(tmp_path).failed
    assert lasts(host, 819)


@only_long
def test_service_outside_the_play_loads_the_certificate_and_a_failed_reload_is_repeated(
    host: testinfra.host.Host, tmp_path: Path
) -> None:
    """The unit has the name of HAProxy's. Its server reads the certificate only when it starts."""
    serve = f"openssl s_server -quiet -www -port 18444 -cert {room}/node.crt -key {room}/node.key"
    host.check_output(
        "systemd-run --quiet --collect --unit=haproxy --property=Restart=always "
        "--property='ExecReload=test -e /run/reloadable' "
        f"--property='ExecReload=systemctl restart --no-block haproxy' {serve}"
    )

    def served() -> str:
        return host.run(
            "openssl s_client -connect 127.0.0.1:18444 </dev/null | openssl x509 -noout -serial"
        ).stdout

    try:
        wait_until(served, 10, "the server listens")
        old = serial(host)
        run = Run(tmp_path, pki_alternative_names=["198.18.11.113"])
        assert not run.failed
        assert "pki1: haproxy did not load the new certificate" in run.output
        assert served().strip() == old != serial(host)
        assert host.file(f"{room}/node.crt.previous").exists

        host.check_output("touch /run/reloadable")
        assert not Run(tmp_path, pki_alternative_names=["198.18.11.113"]).failed
        wait_until(lambda: served().strip() == serial(host), 10, "the new certificate is served")
        assert not host.file(f"{room}/node.crt.previous").exists
    finally:
        host.check_output("systemctl stop haproxy; rm -f /run/reloadable")


def test_new_alternative_name_reissues_the_certificate(host: testinfra.host.Host, tmp_path: Path) -> None:
    before = serial(host)
    assert not Run(tmp_path, pki_alternative_names=["198.18.11.111", "fd00::1", "Other.Example"]).failed
    text = host.check_output(f"openssl x509 -in {room}/node.crt -noout -ext subjectAltName")
    assert "IP Address:198.18.11.111, IP Address:FD00:0:0:0:0:0:0:1" in text
    assert "DNS:other.example" in text
    assert serial(host) != before


def test_new_ca_reissues_certificates_and_the_old_one_can_stay_trusted(
    host: testinfra.host.Host, tmp_path: Path
) -> None:
    former = host.check_output(f"cat {room}/ca.crt")
    old = host.check_output(f"cat {room}/node.crt")
    other = Pair("Another authority")
    run = Run(
        tmp_path,
        pki_ca_key=other.private,
        pki_ca_certificate=other.certificate,
        pki_trusted_certificates=[former],
        pki_validity_days=20,
        pki_renew_before_days=10,
    )
    assert not run.failed, run.output
    assert "pki_ca_certificate expires" not in run.output  # it outlasts pki_renew_before_days
    host.check_output(f"openssl verify -CAfile {room}/ca.crt {room}/node.crt")
    issuer = host.check_output(f"openssl x509 -in {room}/node.crt -noout -issuer")
    assert "Another authority" in issuer
    # A peer that was not converged yet still shows the former authority's certificate.
    host.run_expect([0], f"printf '%s' '{old}' | openssl verify -CAfile {room}/ca.crt")


def test_ca_without_its_key_is_replaced(host: testinfra.host.Host, tmp_path: Path) -> None:
    assert not Run(tmp_path).failed
    before, former = serial(host), host.check_output(f"cat {room}/ca.crt")
    new = Pair("A recovered authority", days=3650)
    lost = {"pki_ca_key": "", "pki_second_ca_key": new.private, "pki_second_ca_certificate": new.certificate}
    # Due for renewal, which has to wait.
    due = {"pki_validity_days": 900, "pki_renew_before_days": 850}
    run = Run(tmp_path, **lost, **due)
    assert not run.failed, run.output
    assert serial(host) == before
    assert new.certificate.strip() in host.check_output(f"cat {room}/ca.crt")
    assert Run(tmp_path, **lost, **due).quiet
    run = Run(
        tmp_path, pki_ca_key=new.private, pki_ca_certificate=new.certificate, pki_second_ca_certificate=former
    )
    assert not run.failed, run.output
    assert "A recovered authority" in host.check_output(f"openssl x509 -in {room}/node.crt -noout -issuer")


def test_supplied_certificate_and_key_are_installed(host: testinfra.host.Host, tmp_path: Path) -> None:
    authority = Pair("A public authority")
    supplied = Pair("forge.example", authority)
    reloads_before = reloads(host)
    variables = {
        "pki_certificate": supplied.certificate,
        "pki_private_key": supplied.private,
        "pki_trusted_certificates": [authority.certificate],
        "pki_ca_key": "",
    }
    assert not Run(tmp_path, **variables).failed
    assert host.check_output(f"cat {room}/node.crt") == supplied.certificate.strip()
    assert host.file(f"{room}/node.key").mode == 0o640
    assert reloads(host) == reloads_before + 1
    again = Run(tmp_path, **variables)
    assert again.quiet, again.output


def test_invalid_inputs_are_refused_and_nothing_is_written(host: testinfra.host.Host, tmp_path: Path) -> None:
    authority = Pair("A public authority")
    supplied, another = Pair("forge.example", authority), Pair("forge.example", authority)
    expired = Pair("forge.example", authority, days=-1)
    trusted = {"pki_trusted_certificates": [authority.certificate]}
    cases: dict[str, dict[str, object]] = {
        "does not belong to the private key": {
            "pki_certificate": supplied.certificate,
            "pki_private_key": another.private,
        },
        "certificate has expired": {
            "pki_certificate": expired.certificate,
            "pki_private_key": expired.private,
        },
        "must be in PEM format": {"pki_certificate": "no certificate", "pki_private_key": supplied.private},
        "pki_certificate is set without pki_private_key": {"pki_certificate": supplied.certificate},
        "pki_ca_key is empty": {"pki_ca_key": ""},
        "must be less than pki_validity_days": {"pki_validity_days": 30},
    }
    # Each case is pki1 under another name, so that one run tries them all.
    hosts = {
        f"case{number}": {"ansible_host": "198.18.11.11", **trusted, **variables}
        for number, variables in enumerate(cases.values())
    }
    inventory = tmp_path / "cases.yml"
    inventory.write_text(yaml.safe_dump({"load_balancers": {"hosts": hosts}}))
    before = files(host)
    run = Run(tmp_path, "--inventory", str(inventory), "--limit=case*")
    output = " ".join(run.output.split())
    for number, message in enumerate(cases):
        assert f"fatal: [case{number}]: FAILED!" in output, output
        assert message in output, output
    assert supplied.private.splitlines()[1] not in run.output
    assert files(host) == before


def test_request_for_another_hosts_name_is_refused(host: testinfra.host.Host, tmp_path: Path) -> None:
    before = files(host)
    # Simulates a compromised host: its certificate request names another host.
    lie = '#!/bin/bash\\nexec /usr/bin/openssl "${@//DNS:pki1/DNS:pki2}"\\n'
    host.check_output(f"printf '{lie}' > /usr/local/bin/openssl && chmod 0755 /usr/local/bin/openssl")
    try:
        run = Run(tmp_path, pki_alternative_names=["198.18.11.112"])
        assert run.failed
        assert "pki1: refused to sign the certificate. The node requests pki2" in " ".join(
            run.output.split()
        ), run.output
        assert files(host) == before
    finally:
        host.check_output("rm /usr/local/bin/openssl")
