"""Renews the hosts' certificates after a deploy or a patch, for teams that rarely converge."""

import contextlib
from collections.abc import Callable, Collection, Mapping
from datetime import UTC, datetime

from cryptography import x509

from bulkhead.cluster.connections import Connections
from bulkhead.config.inventory import Host, Inventory
from bulkhead.config.problem import listed
from bulkhead.errors import FailedError, PartialError
from bulkhead.node.probes.node import CERTIFICATE
from bulkhead.operations.skeleton import playbooks
from bulkhead.status.certificates import renewal_period
from bulkhead.status.facts import probe_hosts


def renew(
    inventory: Inventory, connections: Connections, skipped: Collection[str], say: Callable[[str], None]
) -> bool:
    """Returns whether no certificate is due any more."""
    hosts = [host for name, host in inventory.everyone.items() if name not in skipped]
    nodes = probe_hosts(inventory, connections, hosts, only=("certificates",))
    due = {
        host.name: names for host in hosts if (names := _names_if_due(host, nodes[host.name].certificates))
    }
    if not due:
        return True
    if not all(_has_same_authorities(inventory.host(name), nodes[name].certificates) for name in due):
        say("Certificates are due, but the inventory has other CAs than the hosts. See: bulkhead status")
        return False
    say(f"Renewing the certificates of {listed(due)}.")
    # The same names, because this inventory may be older or newer than the last converge.
    variables = {
        "renewed_names": due,
        "renewed_public_names": {name: _public_names(nodes[name].certificates) for name in due},
        "pki_names": "{{ renewed_names[inventory_hostname] }}",
        "additional_public_names": "{{ renewed_public_names[inventory_hostname] }}",
    }
    try:
        playbooks.run_playbook(
            "certificates", ["--limit", ",".join(due)], variables, again="converge", to_stderr=True
        )
    except FailedError:
        return False
    return True


def not_renewed() -> PartialError:
    return PartialError(
        "The release is live, but certificates that are due were not renewed.",
        hint="Fix the cause above, then run: bulkhead converge",
    )


def _names_if_due(host: Host, files: Mapping[str, str]) -> list[str]:
    """The certificate's names, the host's own first. `status` reports one that is missing or unreadable."""
    if not host.variables.get("pki_certificate"):
        with contextlib.suppress(KeyError, ValueError):
            certificate = x509.load_pem_x509_certificate(files["node.crt"].encode())
            is_due = certificate.not_valid_after_utc < datetime.now(UTC) + renewal_period(host, certificate)
            if is_due or "node.crt.previous" in files:  # a service has not loaded it
                return _names(certificate)
    return []


def _public_names(files: Mapping[str, str]) -> list[str]:
    """The names in a load balancer's second certificate, if it has one."""
    with contextlib.suppress(KeyError, ValueError):
        return _names(x509.load_pem_x509_certificate(files["public/node.crt"].encode()))
    return []


def _names(certificate: x509.Certificate) -> list[str]:
    subject = certificate.subject.get_attributes_for_oid(x509.NameOID.COMMON_NAME)
    others = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    return list(dict.fromkeys(str(name.value) for name in (*subject, *others)))


def _has_same_authorities(host: Host, files: Mapping[str, str]) -> bool:
    """An outdated secrets file must not bring back a CA that was replaced."""
    variables = host.variables
    texts = [variables.get("pki_ca_certificate", ""), *(variables.get("pki_trusted_certificates") or ())]
    wanted, installed = (
        {"".join(block.split()) for block in CERTIFICATE.findall(text)}
        for text in ("\n".join(map(str, texts)), files.get("ca.crt", ""))
    )
    return wanted == installed and not variables.get("pki_second_ca_certificate")
