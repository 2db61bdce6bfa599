"""Opens SSH connections as OpenSSH would, only to hosts whose key is on record."""

import base64
import contextlib
import functools
import os
import re
import socket
import subprocess
import tempfile
import threading
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import IO, Any

import paramiko
from fabric import Config, Connection
from paramiko.agent import AgentSSH

from bulkhead.cluster.known_hosts import Record, records_of, why_not_certified
from bulkhead.cluster.ssh_retry import reports_drop, retry_dropped
from bulkhead.cluster.ssh_settings import Route, near, route_to, ssh_command
from bulkhead.config.inventory import Host
from bulkhead.errors import UnreachableError, UntrustedHostError

NO_SESSION = "no SSH session"
CONNECT_TIMEOUT_SECONDS = 2.0
# For each step of the SSH handshake. The kernel of a frozen host still accepts connections.
HANDSHAKE_TIMEOUT_SECONDS = 10.0
# A jump host drops connections at random when more than 10 are not logged in yet (MaxStartups in
# sshd_config(5)). PROXY_START_SECONDS limits how long a dead route delays the others.
PROXIES_AT_ONCE = 8
PROXY_START_SECONDS = 3.0
# How often the thread of an idle connection wakes up, to send a keepalive or to exit. With paramiko's 0.1 s,
# a hundred idle connections keep the controller busy.
IDLE_POLL_SECONDS = 1.0


class DroppedError(UnreachableError):
    """The host or a jump host accepted the connection, and closed it before the SSH banner."""


def connect(host: Host, *, timeout_seconds: float = CONNECT_TIMEOUT_SECONDS) -> Connection:
    """Opens a connection to a host whose key is on record."""
    return retry_dropped(
        lambda: _connect(host, timeout_seconds), lambda error: isinstance(error, DroppedError)
    )


def _connect(host: Host, timeout_seconds: float) -> Connection:
    route = route_to(host)
    login = _Login(route)
    connection = Connection(
        route.address,
        user=route.user,
        port=route.port,
        # The route contains OpenSSH's configuration. The user's Fabric settings are ignored, so that
        # operations work the same for everyone.
        config=Config(ssh_config=paramiko.SSHConfig(), lazy=True),
        connect_timeout=HANDSHAKE_TIMEOUT_SECONDS,
        connect_kwargs={
            "banner_timeout": HANDSHAKE_TIMEOUT_SECONDS,
            "auth_timeout": HANDSHAKE_TIMEOUT_SECONDS,
            "auth_strategy": login,
        },
    )
    trust(connection, route.known_hosts, names=route.names)
    proxy = None
    try:
        if route.proxy is not None:
            with _starting:
                proxy = connection.connect_kwargs["sock"] = ProxySocket(route.proxy)
                proxy.settimeout(PROXY_START_SECONDS)
                with contextlib.suppress(TimeoutError):
                    proxy.recv(1, socket.MSG_PEEK)  # the host sends first
        else:
            # paramiko has one timeout for connection and handshake, but a busy host needs more for the
            # latter.
            address = (route.address, route.port)
            direct = socket.create_connection(address, timeout=timeout_seconds)
            # A command is several small packets, and each would wait 40 ms for a delayed acknowledgement.
            direct.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            connection.connect_kwargs["sock"] = direct
        connection.open()
        connection.transport.sock.settimeout(IDLE_POLL_SECONDS)
    except UnknownKeyError as error:
        raise UntrustedHostError(
            host.name, f"{error} Nothing was sent to it.", hint=_check_key(error.key)
        ) from error
    except paramiko.AuthenticationException as error:
        raise UnreachableError(
            host.name,
            f"it rejects the login of {route.user} ({message_of(error)}).",
            hint=f"Try it: `{ssh_command(host)}`.",
        ) from None
    except (paramiko.SSHException, OSError, EOFError, ValueError) as error:
        proxy_error = proxy.last_output() if proxy is not None else ""
        if _closed_before_banner(connection, error) and (not proxy_error or reports_drop(proxy_error)):
            connection.client.close()
            raise DroppedError(
                host.name,
                f"{NO_SESSION} with {route.address}:{route.port} "
                f"({proxy_error or 'closed before the SSH banner'}).",
                hint=f"sshd may be at its limit, MaxStartups. Try it: `{ssh_command(host)}`.",
            ) from None
        reason = proxy_error or message_of(error)
        failure = UntrustedHostError if "Host key verification failed" in reason else UnreachableError
        raise failure(
            host.name,
            f"{NO_SESSION} with {route.address}:{route.port} ({reason}).",
            hint=f"Try it: `{ssh_command(host)}`.",
        ) from None
    return connection


def _closed_before_banner(connection: Connection, error: BaseException) -> bool:
    transport = connection.client.get_transport()
    # paramiko raises the same error for a timeout, which is not worth repeating.
    is_closed = any(isinstance(cause, EOFError | ConnectionError) for cause in (error, error.__context__))
    return is_closed and transport is not None and not transport.remote_version


_starting = threading.Semaphore(PROXIES_AT_ONCE)


class UnknownKeyError(Exception):
    """The host's key is not on record."""

    def __init__(self, key: paramiko.PKey, message: str = "its SSH host key is not on record.") -> None:
        super().__init__(message)
        self.key = key


def trust(connection: Connection, files: Iterable[Path], *, names: Sequence[str] = ()) -> None:
    """Accepts only the host keys in these files. (Fabric's default accepts any key.)"""
    with_port = connection.host if connection.port == 22 else f"[{connection.host}]:{connection.port}"
    known = list(files)
    names = names or (with_port, connection.host)
    policy = _OnRecord(records_of(names, known), known, names[-1])
    connection.client.set_missing_host_key_policy(policy)
    connection.connect_kwargs["transport_factory"] = policy.transport


class _OnRecord:
    """Compares a host's key with the records. paramiko's own check supports one key of each type and no
    markers."""

    def __init__(self, records: Sequence[Record], files: Sequence[Path], name: str) -> None:
        self._records = records
        self._files = files
        self._name = name

    def transport(self, sock: Any, **options: Any) -> paramiko.Transport:
        """Prefers a certificate if an authority is on record, then key types that are on record."""
        transport = paramiko.Transport(sock, **options)
        security = transport.get_security_options()
        certificates = [f"{kind}{_CERTIFICATE}" for kind in security.key_types]
        if not any(record.marker == "@cert-authority" for record in self._records):
            certificates = []
        known = {record.key_type for record in self._records if not record.marker}
        # RSA keys sign with newer algorithms than their name says.
        first = [kind for kind in security.key_types if re.sub("^rsa-sha2-.*", "ssh-rsa", kind) in known]
        others = [kind for kind in security.key_types if kind not in first]
        security.key_types = (*certificates, *first, *others)
        # With other ciphers, paramiko compares each packet's signature byte by byte in Python.
        security.ciphers = sorted(security.ciphers, key=lambda cipher: "-gcm@" not in cipher)
        return transport

    def missing_host_key(self, _client: paramiko.SSHClient, _hostname: str, key: paramiko.PKey) -> None:
        same = [record for record in self._records if record.key == key.asbytes()]
        revoked = next((record for record in same if record.marker == "@revoked"), None)
        if revoked is not None:
            raise UnknownKeyError(key, f"its SSH host key is marked as revoked in {near(revoked.file)}.")
        if any(not record.marker for record in same):
            return
        reason = "its SSH host key is not on record"
        if any(not record.marker for record in self._records):
            reason = "its SSH host key is not the one on record"
        files = ", ".join(near(file) for file in self._files if file.is_file()) or "any known_hosts file"
        reason = f"{reason} in {files}"
        if key.public_blob is not None:
            problem = why_not_certified(key.public_blob.key_blob, self._name, self._records)
            if problem is None:
                return
            reason = f"{reason}, and {problem}"
        raise UnknownKeyError(key, f"{reason}.")


_CERTIFICATE = "-cert-v01@openssh.com"
# Lines of ssh that only follow from an earlier error.
_FOLLOWS = ("kex_exchange_identification:", "Connection closed by UNKNOWN")


class ProxySocket(socket.socket):
    """A connection through a proxy command. Closing it stops the command."""

    def __init__(self, command: str) -> None:
        ours, its = socket.socketpair()
        super().__init__(fileno=ours.detach())
        self._errors: IO[bytes] = tempfile.TemporaryFile()  # noqa: SIM115  # as long as the socket
        with its:
            # In its own session it cannot prompt on the terminal, and Ctrl-C does not reach it.
            self._process = subprocess.Popen(
                ["/bin/sh", "-c", f"exec {command}"],
                stdin=its.fileno(),
                stdout=its.fileno(),
                stderr=self._errors,
                start_new_session=True,
            )

    def close(self) -> None:
        super().close()
        if self._process.poll() is None:
            self._process.terminate()

    def last_output(self) -> str:
        """The cause from the command's error output, without the errors that follow from it."""
        self._errors.seek(0)
        lines = self._errors.read().decode(errors="replace").splitlines()
        causes = [line.strip().rstrip(".") for line in lines if line and not line.startswith(_FOLLOWS)]
        return "; ".join(causes[-2:])


class _Login:
    """Offers the user's keys in OpenSSH's order. Hosts close the connection after a few wrong keys."""

    def __init__(self, route: Route) -> None:
        self._route = route

    def authenticate(self, transport: paramiko.Transport) -> Any:
        offered = set()
        for key in self._keys():
            identity = (
                key.get_name(),
                key.asbytes(),
                key.public_blob is not None,
            )  # with a certificate or without
            if identity in offered:
                continue
            offered.add(identity)
            try:
                return transport.auth_publickey(self._route.user, key)
            except paramiko.AuthenticationException as error:
                if "timeout" in str(error):  # paramiko has no other sign that the host did not respond
                    raise TimeoutError from None
                if not transport.is_active():
                    break
        keys = "1 key" if len(offered) == 1 else f"{len(offered)} keys"
        if not offered:
            reason = "there is no SSH key to offer; add yours to the agent: ssh-add"
        elif transport.is_active():
            reason = f"it accepts none of {keys}"
        else:
            reason = f"it closed the connection after {keys}; set the right one as IdentityFile"
        raise paramiko.AuthenticationException(reason)

    def _keys(self) -> Iterator[paramiko.PKey]:
        route = self._route
        of_agent = _agent_keys(route.agent)
        configured = [blob for file in route.keys if (blob := _public_half(file))]
        yield from (key for key in of_agent if key.asbytes() in configured)
        if not route.default_keys:
            yield from _private_keys(route.keys)
        if not route.only_these_keys:
            yield from of_agent
        if route.default_keys:
            yield from _private_keys(route.keys)


def _agent_keys(path: str | None) -> Sequence[paramiko.PKey]:
    """The keys of the agent at a socket, or none if no agent responds."""
    agent, path = AgentSSH(), path or os.environ.get("SSH_AUTH_SOCK")
    if path and Path(path).is_socket():
        connection = socket.socket(socket.AF_UNIX)
        with contextlib.suppress(OSError, paramiko.SSHException):
            connection.connect(path)
            agent._connect(connection)  # paramiko's Agent supports SSH_AUTH_SOCK only
    keys: Sequence[paramiko.PKey] = agent.get_keys()
    return keys


def _public_half(file: Path) -> bytes | None:
    """The public key of an identity file. The file itself may be public, if the agent has the private key."""
    for path in (file.with_name(f"{file.name}.pub"), file):
        try:
            return base64.b64decode(path.read_text().split()[1], validate=True)
        except OSError, ValueError, IndexError:
            continue
    return None


def _private_keys(files: Iterable[Path]) -> Iterator[paramiko.PKey]:
    """The keys without a passphrase. The agent may have the others."""
    for file in files:
        certificate = file.with_name(f"{file.name}-cert.pub")
        try:
            contents = tuple(path.read_bytes() for path in (file, certificate) if path.exists())
            with _loading:
                key = _load_key(file, contents)
        except OSError, ValueError, TypeError, paramiko.SSHException, paramiko.UnknownKeyType:
            continue
        yield key


_loading = threading.Lock()


@functools.lru_cache(maxsize=16)
def _load_key(file: Path, _contents: tuple[bytes, ...]) -> paramiko.PKey:
    """Loads a key once for all hosts, because validating an RSA key takes up to a second."""
    return paramiko.PKey.from_path(file)


def _check_key(key: paramiko.PKey) -> str:
    return (
        f"Its key is {key.get_name()} {key.fingerprint}. Compare it on the host's console: "
        f"`ssh-keygen -lf /etc/ssh/ssh_host_{_short(key.get_name())}_key.pub`. If they match, "
        "add the key to known_hosts. If not, another machine is using this host's address."
    )


def _short(key_type: str) -> str:
    return {"ssh-ed25519": "ed25519", "ssh-rsa": "rsa"}.get(key_type, "ecdsa")


def message_of(error: BaseException) -> str:
    """The reason in a few words."""
    if isinstance(error, paramiko.ssh_exception.NoValidConnectionsError):
        error = next(iter(error.errors.values()))
    if isinstance(error, TimeoutError):
        return "timed out"
    if isinstance(error, OSError) and error.strerror:
        return error.strerror.lower()
    text = str(error).rstrip(".") or type(error).__name__
    return "timed out" if text == "No existing session" else text  # paramiko's message for a timeout
