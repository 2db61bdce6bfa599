"""`bulkhead secrets.recover`: rebuilds an environment's vault from what its hosts are configured with.

The services' passwords are rotated instead, because the lost vault may be in other hands. No host has the
CA's key, so the new vault is at the start of `secrets.replace-ca`. No host has the passwords that manage
etcd either, so they are reset.
"""

import contextlib
import json
import os
import re
import shutil
import tempfile
from collections import Counter
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from cryptography import x509
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.serialization import Encoding

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.programs import Probe, last_line
from bulkhead.config import places, secrets
from bulkhead.config.applications import SITE_PASSWORD
from bulkhead.config.inventory import Inventory, load
from bulkhead.config.logins import LOGIN_SUFFIX, PREVIOUS
from bulkhead.config.monitoring import RECEIVERS
from bulkhead.config.monitoring import SECRETS as RECEIVER_SECRETS
from bulkhead.config.private_file import replace_private
from bulkhead.config.problem import listed
from bulkhead.config.secrets_file import in_clear
from bulkhead.config.sources.ansible_values import Verbatim, first_template, resolved
from bulkhead.errors import Error, FailedError, RefusedError
from bulkhead.preflight import dns_failover
from bulkhead.projects.authority import CERTIFICATE, KEY, SECOND_CERTIFICATE, SECOND_KEY
from bulkhead.projects.files import secrets_path
from bulkhead.terminal import screen, streams

HELD, ETCD_RESET = Probe("held_secrets"), Probe("etcd_reset")
READ_SECONDS, RESET_SECONDS = 60, 300
BACKUP_KEY = "postgres_backup_key"
# The variables that a host holds as they are.
VARIABLES = (
    *(BACKUP_KEY, "repository_ssh_host_key", "haproxy_certificates", "floating_ip_secrets"),
    *("acme_account_key", "acme_eab_key_id", "acme_eab_hmac_key", "acme_dns_credentials"),
    *(dns_failover.SECRETS, RECEIVER_SECRETS),
)
REFERENCE = re.compile(r"\s*\{\{\s*(\w+)\s*\}\}\s*")

Values = dict[str, Any]


def operate(*, yes: bool = False, dry_run: bool = False) -> None:
    path, in_lab = secrets_path()
    values = _readable(path)
    if values and (values.get(KEY) or not values.get(SECOND_KEY)):
        raise RefusedError(
            f"{path} can be read, so it is not lost.", hint="To rebuild it anyway, move it elsewhere first."
        )
    with _inventory_without(path) as inventory, Connections() as connections:
        is_resumed = bool(values)
        if not is_resumed:
            values = _rebuilt(inventory, _held(inventory, connections))
        print("The CA and the services' passwords will be replaced. One member of etcd restarts twice now.")
        if dry_run:
            print("Dry run: nothing was changed.")
            return
        screen.confirm("Continue the recovery?" if is_resumed else f"Write {path}?", yes=yes)
        if not is_resumed:
            _save(path, values, inventory.environment_name, vault=not in_lab)
        _reset_etcd(inventory, connections, values)
    print("\nAdd the missing secrets. Then apply the new passwords and the new CA:")
    for command in ("check", "secrets.replace-ca"):
        print(streams.typed_again(f"  bulkhead {command}"))


def _has_password() -> bool:
    return any(name.startswith("ANSIBLE_VAULT_") for name in places.ansible_environment())


def _readable(path: Path) -> Values:
    """Empty if the file is missing, or its password."""
    if not path.exists() or (b"$ANSIBLE_VAULT;" in path.read_bytes() and not _has_password()):
        return {}
    try:
        return {name: in_clear(value) for name, value in secrets.read(path).items()}
    except FailedError:
        return {}


@contextlib.contextmanager
def _inventory_without(secrets_file: Path) -> Iterator[Inventory]:
    """Reads a copy of the environment, so that the project stays as it is until the operator confirms."""
    sources, directory = os.environ.get("ANSIBLE_INVENTORY", ""), secrets_file.parents[2]
    with tempfile.TemporaryDirectory(prefix="bulkhead-") as scratch:
        copy = Path(shutil.copytree(directory, Path(scratch, directory.name)))
        (copy / secrets_file.relative_to(directory)).unlink(missing_ok=True)
        others = (sources or places.lab_environment()["ANSIBLE_INVENTORY"]).split(",")[:-1]
        os.environ["ANSIBLE_INVENTORY"] = ",".join([*others, str(copy)])
        try:
            inventory = load()
        except Error as error:
            error.hint = f"If another file of the inventory has the lost password, move it away. {error.hint}"
            raise
        finally:
            os.environ["ANSIBLE_INVENTORY"] = sources
        yield inventory


def _held(inventory: Inventory, connections: Connections) -> Values:
    """What most hosts have for each name."""
    outcomes = connections.map_hosts(
        inventory.everyone.values(),
        lambda host: HELD.json(connections, host, *inventory.application_names, seconds=READ_SECONDS),
        timeout_seconds=READ_SECONDS,
    )
    by_host = {}
    for host, outcome in outcomes.items():
        if isinstance(outcome, Error):
            print(f"Warning: {outcome.message}")
        elif "pki" in outcome:
            by_host[host] = {**outcome, "pki": _issuer(outcome["pki"])}
    if not any(host.name in by_host for host in inventory.hosts("databases")):
        raise RefusedError(
            "No converged database host is reachable, and only those have the backup key.",
            hint="Start one, and check that your SSH key can log in.",
        )
    held = {}
    for name in sorted({name for own in by_host.values() for name in own}):
        texts = {host: json.dumps(own[name], sort_keys=True) for host, own in by_host.items() if name in own}
        ((text, _),) = Counter(texts.values()).most_common(1)
        if others := [host for host in texts if texts[host] != text]:
            print(f"Warning: ignoring a different {name} on {listed(others)}.")
        held[name] = _verbatim(json.loads(text))
    return held


def _issuer(files: Mapping[str, str]) -> str:
    """The trusted CA that has signed the host's certificate, or else the first."""
    leaf = x509.load_pem_x509_certificate(files["node.crt"].encode())
    trusted = x509.load_pem_x509_certificates(files["ca.crt"].encode())
    for authority in trusted:
        with contextlib.suppress(ValueError, TypeError, InvalidSignature):
            leaf.verify_directly_issued_by(authority)
            return authority.public_bytes(Encoding.PEM).decode()
    return trusted[0].public_bytes(Encoding.PEM).decode()


def _verbatim(value: Any) -> Any:
    """Ansible would evaluate a template from a host on this machine."""
    if isinstance(value, dict):
        return {name: _verbatim(child) for name, child in value.items() if not first_template(name)}
    if isinstance(value, list):
        return list(map(_verbatim, value))
    return Verbatim(value) if first_template(value) else value


def _rebuilt(inventory: Inventory, held: Values) -> Values:
    """The new vault. Prints what it has from the hosts, and what it lacks."""
    values: Values = {}
    wanted = {name: held.get(name) for name in VARIABLES} | _bucket_keys(inventory, "backup_s3", held)
    lost = list(_lost_tokens(inventory, held))
    for own in inventory.per_application:
        prefix, parent = f"{own.application_name}/", own.footprint.identifier(secrets.APPLICATION_SECRETS)
        names = own.application.get("secrets") or ()
        wanted[parent] = {name: held[prefix + name] for name in names if prefix + name in held}
        wanted |= _bucket_keys(own, "uploads_s3", held, prefix)
        lost += [f"{parent}.{name}" for name in names if prefix + name not in held]
        lost += [own.footprint.identifier(SITE_PASSWORD)] if own.variables.get("site_login") else []
    for name, value in wanted.items():
        values |= _assigned(name, inventory.variables.get(name), value)
    lost += [name for name, value in wanted.items() if value is None and name not in VARIABLES]
    lost += [] if BACKUP_KEY in held else [BACKUP_KEY]
    print(f"Recovered from the hosts: {', '.join(name for name in values if values[name])}.")
    print("Not recovered:", *lost, "builder_secrets, and other variables of your own", sep="\n  ")

    values[LOGIN_SUFFIX] = f"_{int(held.get(LOGIN_SUFFIX, '_1')[1:]) + 1}"
    values[PREVIOUS] = {
        name.partition(".")[2]: held[name] for name in held if name.startswith(f"{PREVIOUS}.")
    }
    generated: Values = {}
    for own in inventory.per_application:
        generated = secrets.complete(generated, inventory.environment_name, (), own.suffix)
    values |= {SECOND_KEY: generated[KEY], SECOND_CERTIFICATE: generated[CERTIFICATE]}
    for name, value in (generated | {KEY: "", CERTIFICATE: held["pki"]}).items():
        values = _assigned(name, inventory.variables.get(name), value) | values
    return values


def _bucket_keys(inventory: Inventory, variable: str, held: Values, prefix: str = "") -> Values:
    """By the names that the bucket's description gives them."""
    bucket = inventory.variables.get(variable) or {}
    return {
        bucket[part]: held.get(f"{prefix}{variable}.{part}") for part in ("key", "secret") if bucket.get(part)
    }


def _lost_tokens(inventory: Inventory, held: Values) -> Iterator[str]:
    for host in inventory.hosts("monitors")[:1]:
        receivers = host.variables.get(RECEIVERS)
        for name, receiver in receivers.items() if isinstance(receivers, Mapping) else ():
            has_secret = receiver.get("kind") != "email" or receiver.get("user")
            if has_secret and name not in held.get(RECEIVER_SECRETS, ()):
                yield f"{RECEIVER_SECRETS}.{name}"
    if inventory.variables.get("acme_enabled") and "acme_account_key" not in held:
        yield "acme_account_key"
    if inventory.dns_failover_hosts and dns_failover.SECRETS not in held:
        yield dns_failover.SECRETS


def _assigned(name: str, configured: Any, value: Any) -> Values:
    """The vault's variables for a value: its own, or those to which the rest of the inventory refers."""
    if value is None:
        return {}
    if not configured:
        return {name: value} if name else {}
    if isinstance(configured, str) and (reference := REFERENCE.fullmatch(configured)):
        return {reference[1]: value}
    pairs: list[tuple[Any, Any]] = []
    if isinstance(configured, Mapping) and isinstance(value, Mapping):
        pairs = [(child, value.get(key)) for key, child in configured.items()]
    elif isinstance(configured, list) and isinstance(value, list):
        pairs = list(zip(configured, value, strict=False))
    return {key: match for pair in pairs for key, match in _assigned("", *pair).items()}


def _save(path: Path, values: Values, environment: str, *, vault: bool) -> None:
    if path.exists():  # its password may turn up
        kept = places.project() / ".ansible" / f"lost-secrets-{environment}.yml"
        kept.parent.mkdir(exist_ok=True)
        shutil.copy(path, kept)
    own = places.own_vault_password(path)
    password = own or places.project() / places.VAULT_PASSWORD
    is_elsewhere = not own and any(name.startswith("ANSIBLE_VAULT_") for name in os.environ)
    if vault and not password.is_file() and not is_elsewhere:
        replace_private(password, secrets.random_text(43) + "\n")
        shown = password.relative_to(places.project())
        print(f"Generated {shown}. Keep a copy, and give it to the other operators and CI.")
    secrets.write(path, values, vault=vault)
    print(f"Wrote {path}.")


def _reset_etcd(inventory: Inventory, connections: Connections, values: Values) -> None:
    variables = resolved({**inventory.variables, **values})
    passwords = {user: variables[f"etcd_{user}_password"] for user in ("operator", "root")}
    reasons = []
    for host in inventory.hosts("databases"):
        request = {"endpoint": f"{host.node_address}:2379", "passwords": passwords}
        try:
            result = ETCD_RESET.run(connections, host, secrets=request, seconds=RESET_SECONDS, check=False)
        except Error as error:
            reasons.append(error.message)
            continue
        if not result.code:
            print(f"Reset the passwords of etcd, on {host.name}.")
            return
        reasons.append(f"{host.name}: {last_line(result.stderr)}")
    raise FailedError(
        "\n  ".join(["The vault is rebuilt, but etcd does not have its passwords yet:", *reasons]),
        hint="When etcd has a quorum, run again: bulkhead secrets.recover",
    )
