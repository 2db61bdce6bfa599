"""Hosts behind real OpenSSH servers on loopback, jump hosts included: reached as ssh itself reaches them."""

import contextlib
import getpass
import json
import os
import socket
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from unittest.mock import Mock

import pytest

from bulkhead.cluster import ssh, ssh_retry
from bulkhead.cluster.connections import PARALLEL_HOSTS, Connections
from bulkhead.config.inventory import Host
from bulkhead.config.places import FILES
from bulkhead.errors import UnreachableError, UntrustedHostError
from bulkhead.node.waiting import poll_until

pytestmark = pytest.mark.real_programs
SSHD = "/usr/sbin/sshd"


def generate(path: Path, kind: str = "ed25519") -> Path:
    subprocess.run(["ssh-keygen", "-q", "-t", kind, "-N", "", "-f", path], check=True)
    return path


def public(key: Path) -> str:
    return " ".join(key.with_name(f"{key.name}.pub").read_text().split()[:2])


@dataclass(frozen=True)
class Server:
    port: int
    host_key: Path

    @property
    def record(self) -> str:
        return f"[127.0.0.1]:{self.port} {public(self.host_key)}\n"


Start = Callable[..., Server]


@pytest.fixture(scope="module")
def key(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The key that every server lets in."""
    return generate(tmp_path_factory.mktemp("user") / "key")


@pytest.fixture
def start(tmp_path: Path, key: Path) -> Iterator[Start]:
    """Starts an sshd with its own host key and extra lines of sshd_config."""
    running: list[subprocess.Popen[bytes]] = []
    if os.getuid() == 0:
        Path("/run/sshd").mkdir(exist_ok=True)  # sshd needs it; normally created at boot

    def run(*settings: str) -> Server:
        with socket.create_server(("127.0.0.1", 0)) as free:
            port: int = free.getsockname()[1]
        server = Server(port, generate(tmp_path / f"host_{port}"))
        config = tmp_path / f"sshd_{port}"
        config.write_text(
            f"ListenAddress 127.0.0.1:{port}\nHostKey {server.host_key}\nPidFile none\nStrictModes no\n"
            f"AuthorizedKeysFile {key}.pub\nPasswordAuthentication no\nPermitRootLogin prohibit-password\n"
            + "".join(f"{line}\n" for line in settings)
        )
        running.append(subprocess.Popen([SSHD, "-D", "-e", "-f", config], stderr=subprocess.DEVNULL))
        deadline = time.monotonic() + 20
        while True:
            try:
                socket.create_connection(("127.0.0.1", port)).close()
                return server
            except ConnectionRefusedError:
                assert running[-1].poll() is None, "sshd did not start"
                assert time.monotonic() < deadline
                time.sleep(0.02)

    yield run
    for process in running:
        process.terminate()
        process.wait()


@pytest.fixture
def client(tmp_path: Path, key: Path, monkeypatch: pytest.MonkeyPatch) -> Callable[..., Host]:
    """A host of the inventory, with the operator's own SSH configuration and known_hosts."""
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)

    def write(config: str, known_hosts: str, identity: Path = key, **variables: object) -> Host:
        (tmp_path / "known_hosts").write_text(known_hosts)
        # ssh is queried only once for each file's settings.
        file = tmp_path / f"config{len(list(tmp_path.iterdir()))}"
        file.write_text(
            f"{config}\nMatch all\n  IdentityFile {identity}\n  UserKnownHostsFile {tmp_path}/known_hosts\n"
            "  GlobalKnownHostsFile none\n"
        )
        given = {"ansible_ssh_common_args": f"-F {file}", "ansible_user": getpass.getuser()}
        return Host("app1", "target", "127.0.0.1", {**given, **variables})

    return write


def says(host: Host) -> str:
    with Connections() as connections:
        return connections.run(host, "echo it works", sudo=False, timeout_seconds=30).stdout


def entry(name: str, server: Server, *lines: str) -> str:
    return "\n  ".join([f"Host {name}", "HostName 127.0.0.1", f"Port {server.port}", *lines]) + "\n"


def test_jump_hosts_are_used_in_order(start: Start, client: Callable[..., Host]) -> None:
    target = start()
    second = start(f"PermitOpen 127.0.0.1:{target.port}")
    first = start(f"PermitOpen 127.0.0.1:{second.port}")
    config = (
        entry("first", first, "ProxyJump none")
        + entry("second", second)
        + entry("target", target, "ProxyJump first,second")
    )
    assert says(client(config, first.record + second.record + target.record)) == "it works\n"


def test_nested_jump_host_is_used_and_verified(start: Start, client: Callable[..., Host]) -> None:
    target = start()
    second = start(f"PermitOpen 127.0.0.1:{target.port}")
    first = start(f"PermitOpen 127.0.0.1:{second.port}")
    lax = "StrictHostKeyChecking no"
    config = (
        entry("first", first, lax)
        + entry("second", second, "ProxyJump first", lax)
        + entry("target", target, "ProxyJump second", lax)
    )
    assert says(client(config, first.record + second.record + target.record)) == "it works\n"
    with pytest.raises(UntrustedHostError, match="Host key verification failed"):
        says(client(config, second.record + target.record))


@pytest.mark.parametrize("record", ["", "[127.0.0.1]:{port} {other}\n"], ids=["no key", "another key"])
def test_unknown_jump_host_key_is_refused(
    start: Start, client: Callable[..., Host], key: Path, record: str
) -> None:
    jump, target = start(), start()
    config = entry("jump", jump) + entry("target", target, "ProxyJump jump")
    known = target.record + record.format(port=jump.port, other=public(key))
    with pytest.raises(UntrustedHostError, match="Host key verification failed") as caught:
        says(client(config, known))
    assert "ssh -F" in caught.value.hint


def test_many_hosts_at_once_do_not_flood_their_jump_host(start: Start, client: Callable[..., Host]) -> None:
    """It refuses all unauthenticated connections beyond ten. Debian's default refuses some of them."""
    target, jump = start("MaxStartups 100"), start("MaxStartups 10:100:10")
    config = entry("jump", jump) + entry("target", target, "ProxyJump jump")
    host = client(config, jump.record + target.record)
    hosts = [replace(host, name=f"app{number}") for number in range(PARALLEL_HOSTS)]
    with Connections() as connections:
        results = connections.map_hosts(hosts, lambda one: connections.run(one, "true", sudo=False).code)
    assert results == {host.name: 0 for host in hosts}


def test_drop_after_a_long_wait_is_retried(monkeypatch: pytest.MonkeyPatch) -> None:
    connect = Mock(side_effect=[ConnectionResetError(), "connected"])
    monkeypatch.setattr(ssh_retry, "time", Mock(monotonic=lambda: 10 * connect.call_count))
    assert ssh_retry.retry_dropped(connect, lambda _: True) == "connected"


@contextlib.contextmanager
def login_queue_full(server: Server, seconds: float) -> Iterator[None]:
    """Takes the only slot of a server with `MaxStartups 1`, for this long."""

    def take_slot() -> socket.socket | None:
        client = socket.create_connection(("127.0.0.1", server.port))
        with contextlib.suppress(ConnectionError):
            if client.recv(4, socket.MSG_WAITALL) == b"SSH-":
                return client
        client.close()
        return None

    client = poll_until(take_slot, seconds=20, poll_seconds=0.05)
    assert client is not None
    timer = threading.Timer(seconds, client.close)
    timer.start()
    with client:
        try:
            yield
        finally:
            timer.cancel()


@pytest.mark.parametrize(("full", "proxy"), [("target", "none"), ("target", "jump"), ("jump", "jump")])
def test_connection_dropped_before_the_banner_is_retried(
    start: Start, client: Callable[..., Host], monkeypatch: pytest.MonkeyPatch, full: str, proxy: str
) -> None:
    servers = {name: start("MaxStartups 1" if name == full else "") for name in ("jump", "target")}
    config = entry("jump", servers["jump"]) + entry("target", servers["target"], f"ProxyJump {proxy}")
    host = client(config, "".join(server.record for server in servers.values()))
    monkeypatch.setattr(ssh_retry, "RETRY_SECONDS", 0.5)
    with login_queue_full(servers[full], 60), pytest.raises(UnreachableError, match="MaxStartups"):
        says(host)
    monkeypatch.setattr(ssh_retry, "RETRY_SECONDS", 30)
    with login_queue_full(servers[full], 1):
        assert says(host) == "it works\n"


def test_ansible_retries_a_dropped_connection(
    start: Start, client: Callable[..., Host], tmp_path: Path
) -> None:
    target = start("MaxStartups 1")
    host = client(entry("target", target), target.record)
    # The first ssh finds the slot taken, and the second one waits until it is free.
    wrapper = tmp_path / "ssh"
    wrapper.write_text(
        f'#!/bin/sh\ncd {tmp_path}\nmkdir first 2>/dev/null && exec ssh "$@"\n'
        'touch second\nwhile [ ! -e free ]; do sleep 0.1; done\nexec ssh "$@"\n'
    )
    wrapper.chmod(0o755)
    variables = {**host.variables, "ansible_ssh_executable": str(wrapper)}
    command = ["ansible", "--inventory=target,", f"--extra-vars={json.dumps(variables)}", "-m", "ping", "all"]
    environment = {"ANSIBLE_CONFIG": str(FILES / "ansible.cfg"), "ANSIBLE_STRATEGY": "mitogen_linear"}
    with login_queue_full(target, 600):
        process = subprocess.Popen(
            command, cwd=tmp_path, env=os.environ | environment, stdin=subprocess.DEVNULL
        )
        assert poll_until(
            lambda: (tmp_path / "second").exists() or process.poll() is not None,
            seconds=120,
            poll_seconds=0.1,
        )
    (tmp_path / "free").touch()
    assert process.wait(120) == 0
    assert (tmp_path / "second").exists()


def test_dead_host_behind_a_jump_host_is_not_retried(start: Start, client: Callable[..., Host]) -> None:
    jump = start()
    with socket.create_server(("127.0.0.1", 0)) as closed:
        target = replace(jump, port=closed.getsockname()[1])
    with pytest.raises(UnreachableError) as caught:
        says(client(entry("jump", jump) + entry("target", target, "ProxyJump jump"), jump.record))
    assert not isinstance(caught.value, ssh.DroppedError)


def test_no_jump_host_for_one_host(start: Start, client: Callable[..., Host]) -> None:
    target = start()
    config = entry("target", target, "ProxyJump none") + "Host *\n  ProxyJump nowhere.invalid\n"
    assert says(client(config, target.record)) == "it works\n"


def test_proxy_command_in_the_inventory_is_used(start: Start, client: Callable[..., Host]) -> None:
    jump, target = start(), start()
    host = client(entry("jump", jump) + entry("target", target), jump.record + target.record)
    arguments = host.variables["ansible_ssh_common_args"]
    proxy = f"{arguments} -o ProxyCommand='ssh {arguments} -W %h:%p -q jump'"
    assert says(replace(host, variables={**host.variables, "ansible_ssh_common_args": proxy})) == "it works\n"


def test_a_jump_host_that_is_down_is_named(start: Start, client: Callable[..., Host]) -> None:
    target = start()
    with socket.create_server(("127.0.0.1", 0)) as closed:
        port = closed.getsockname()[1]
    config = entry("target", target, f"ProxyJump 127.0.0.1:{port}")
    with pytest.raises(UnreachableError, match=f"connect to host 127.0.0.1 port {port}: Connection refused"):
        says(client(config, target.record))


def test_markers_and_comments_do_not_hide_a_hosts_key(
    start: Start, client: Callable[..., Host], key: Path
) -> None:
    target = start()
    known = f"# ours\n\n@cert-authority *.example.org {public(key)} office\n@revoked * {public(key)}\n"
    config = entry("target", target)
    assert says(client(config, known + target.record)) == "it works\n"
    revoked = f"@revoked * {public(target.host_key)}\n"
    with pytest.raises(UntrustedHostError, match="marked as revoked"):
        says(client(config, known + target.record + revoked))
    with pytest.raises(UntrustedHostError, match="not on record"):
        says(client(config, f"@cert-authority * {public(key)}\n"))


def test_host_certificate_from_a_known_ca_is_accepted(
    start: Start, client: Callable[..., Host], tmp_path: Path
) -> None:
    authority, other = generate(tmp_path / "authority"), generate(tmp_path / "other")
    key = generate(tmp_path / "key", "ecdsa")
    record = f"@cert-authority 127.0.0.1,[127.0.0.1]:* {public(authority)}\n"

    def outcome(signer: Path, *options: str) -> str:
        subprocess.run(["ssh-keygen", "-q", "-s", signer, "-I", "x", *options, f"{key}.pub"], check=True)
        target = start(f"HostKey {key}", f"HostCertificate {key}-cert.pub")
        try:
            return says(client(entry("target", target), record))
        except UntrustedHostError as error:
            return error.message

    assert outcome(authority, "-h", "-n", "127.0.0.1") == "it works\n"
    assert outcome(authority, "-h") == "it works\n"
    assert "not for 127.0.0.1" in outcome(authority, "-h", "-n", "db1.example.org")
    assert "from an unknown authority" in outcome(other, "-h", "-n", "127.0.0.1")
    assert "has expired" in outcome(authority, "-h", "-n", "127.0.0.1", "-V", "20200101:20200102")


def test_legacy_variables_reach_the_host(start: Start, client: Callable[..., Host], key: Path) -> None:
    target = start()
    host = client(
        "Host target\n  HostName 127.0.0.1\n  User nobody\n  Port 1\n",
        target.record,
        ansible_ssh_port=str(target.port),
        ansible_ssh_user=getpass.getuser(),
        ansible_private_key_file=str(key),
        ansible_ssh_extra_args="-o IdentitiesOnly=yes",
        ansible_user="nobody",
    )
    assert says(host) == "it works\n"


@pytest.fixture
def agent(tmp_path: Path, key: Path) -> Iterator[str]:
    """An agent with three keys that no host knows, and then the right one."""
    path = f"{tmp_path}/agent"
    process = subprocess.Popen(["ssh-agent", "-D", "-a", path], stdout=subprocess.DEVNULL)
    while not Path(path).exists():
        assert process.poll() is None
        time.sleep(0.02)
    others = [generate(tmp_path / f"other{number}") for number in range(3)]
    subprocess.run(["ssh-add", "-q", *others, key], env={**os.environ, "SSH_AUTH_SOCK": path}, check=True)
    yield path
    process.terminate()
    process.wait()


def test_the_configured_key_of_an_agent_is_offered_first(
    start: Start, client: Callable[..., Host], agent: str, key: Path, tmp_path: Path
) -> None:
    """Its private half need not be on this machine."""
    target = start("MaxAuthTries 2")
    half = tmp_path / "half.pub"
    half.write_text(public(key))
    config = entry("target", target, f"IdentityAgent {agent}")
    assert says(client(config, target.record, identity=half)) == "it works\n"
    with pytest.raises(UnreachableError, match=r"closed the connection after \d keys.*IdentityFile"):
        says(client(config, target.record, identity=tmp_path / "none"))
