"""Trust on first use: shows the SSH host keys that are not on record, and records them if confirmed."""

import contextlib
from base64 import b64encode
from collections.abc import Sequence

import paramiko

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.known_hosts import records_of
from bulkhead.cluster.ssh import UnknownKeyError, connect
from bulkhead.cluster.ssh_settings import Route, route_to
from bulkhead.config.inventory import Host
from bulkhead.errors import Error, SettingsError, UntrustedHostError
from bulkhead.terminal import screen

CONNECT_SECONDS = 10


def confirm(hosts: Sequence[Host], connections: Connections, *, yes: bool) -> None:
    """Raises the error of the first host that is unreachable, or whose key has changed or is revoked."""
    unknown = []
    for host, outcome in zip(hosts, connections.map_hosts(hosts, _unknown_key).values(), strict=True):
        if isinstance(outcome, Error):
            raise outcome
        if outcome:
            unknown.append((host, outcome))
    if not unknown:
        return
    print("These SSH host keys are unknown:")
    for host, key in unknown:
        print(f"  {host.name}  {key.get_name()} {key.fingerprint}")
    print(
        "To verify one, find it in the boot log that the provider shows. Or run on the host's console:",
        "  cat /etc/ssh/ssh_host_*_key.pub | ssh-keygen -lf -",
        "If no account has a password for the console, use the provider's password reset.",
        sep="\n",
        flush=True,
    )
    screen.confirm("Trust them?", yes=yes)
    for host, key in unknown:
        _record(route_to(host), key)


def trusted(hosts: Sequence[Host]) -> str:
    """Their lines for a known_hosts file, from those of this machine."""
    return "".join(
        f"{record.marker} {route.names[0]} {record.key_type} {b64encode(record.key).decode()}\n".lstrip()
        for route in map(route_to, hosts)
        for record in records_of(route.names, route.known_hosts)
    )


def _unknown_key(host: Host) -> paramiko.PKey | None:
    try:
        with contextlib.closing(connect(host, timeout_seconds=CONNECT_SECONDS)):
            return None
    except UntrustedHostError as error:
        if not isinstance(error.__cause__, UnknownKeyError):
            raise  # the key of a jump host
        key, route = error.__cause__.key, route_to(host)
        records = records_of(route.names, route.known_hosts)
        if any(record.marker != "@revoked" or record.key == key.asbytes() for record in records):
            raise
        return key


def _record(route: Route, key: paramiko.PKey) -> None:
    """Appends the key to the file that ssh would use."""
    if not route.known_hosts:
        raise SettingsError(
            f"The SSH configuration has no known_hosts file for {route.address}.",
            hint="Set UserKnownHostsFile to a file.",
        )
    file = route.known_hosts[0]
    try:
        file.parent.mkdir(mode=0o700, exist_ok=True)
        separator = "\n" if file.exists() and file.read_bytes()[-1:] not in (b"", b"\n") else ""
        with file.open("a") as stream:
            stream.write(f"{separator}{route.names[0]} {key.get_name()} {key.get_base64()}\n")
    except OSError as error:
        raise SettingsError(
            f"Cannot record the key of {route.address} in {file} ({error.strerror}).",
            hint="Fix its permissions, or set UserKnownHostsFile in the SSH configuration.",
        ) from None
