"""How operations reach hosts: Ansible's settings, enforced host keys, one typed error for every failure."""

import socket
import threading
import time
from pathlib import Path
from typing import Any

import paramiko
import pytest

from bulkhead.cluster import ssh
from bulkhead.cluster.connections import Connections, map_hosts
from bulkhead.cluster.known_hosts import records_of
from bulkhead.cluster.ssh import connect
from bulkhead.cluster.ssh_settings import route_to, ssh_command, ssh_settings
from bulkhead.config.inventory import Host
from bulkhead.errors import CutOffError, Error, SettingsError, UnreachableError, UntrustedHostError


def host(name: str = "app1", address: str = "127.0.0.1", **variables: Any) -> Host:
    return Host(name, address, address, variables)


# --- settings ----------------------------------------


def test_settings_come_from_the_inventory(tmp_path: Path) -> None:
    file = tmp_path / "ssh_config"
    file.write_text("Host *\n  User other\n")
    settings = ssh_settings(
        host(ansible_ssh_common_args=f"-F {file}", ansible_user="bulkhead", ansible_port=2222)
    )
    assert (settings.configuration, settings.user, settings.port, settings.key) == (
        file,
        "bulkhead",
        2222,
        None,
    )


@pytest.mark.parametrize(("configured", "user"), [("bulkhead", "bulkhead"), (None, "ann")])
def test_null_user_selects_the_personal_account(tmp_path: Path, configured: str | None, user: str) -> None:
    file = tmp_path / "ssh_config"
    file.write_text("User ann\n")
    assert route_to(host(ansible_ssh_common_args=f"-F {file}", ansible_user=configured)).user == user


def test_user_ssh_config_applies_without_settings() -> None:
    settings = ssh_settings(host())
    assert (settings.configuration, settings.user, settings.port, settings.key) == (None, None, None, None)


@pytest.mark.parametrize(
    ("variables", "expected"),
    [
        ({"ansible_port": "ssh"}, ["ansible_port", "app1", "'ssh'", "number"]),
        ({"ansible_ssh_extra_args": "-o 'User"}, ["ansible_ssh_extra_args", "app1", "quote"]),
        ({"ansible_ssh_common_args": "-o NoSuchOption=1"}, ["127.0.0.1", "nosuchoption"]),
        ({"ansible_ssh_common_args": "-F /no/such/file"}, ["/no/such/file", "app1", "does not exist"]),
        ({"ansible_user": "{{ me }}"}, ["ansible_user", "app1", "{{ me }}"]),
    ],
)
def test_invalid_settings_are_refused(variables: dict[str, Any], expected: list[str]) -> None:
    with pytest.raises(SettingsError) as caught:
        route_to(host(**variables))
    assert all(word in str(caught.value) for word in expected)


def test_legacy_variables_win_as_in_ansible() -> None:
    new = {"ansible_user": "new", "ansible_port": 22, "ansible_private_key_file": "/new"}
    settings = ssh_settings(host(**new))
    assert (settings.user, settings.port, settings.key) == ("new", 22, Path("/new"))
    old = {"ansible_ssh_user": "old", "ansible_ssh_port": "23", "ansible_ssh_private_key_file": "/old"}
    settings = ssh_settings(host(**new, **old))
    assert (settings.user, settings.port, settings.key) == ("old", 23, Path("/old"))


def test_ssh_options_are_resolved_by_openssh() -> None:
    options = {
        "ansible_ssh_common_args": "-o HostKeyAlias=Shown -o 'ProxyCommand=nc -X 5 %h %p'",
        "ansible_ssh_extra_args": "-o UserKnownHostsFile=/one",
    }
    route = route_to(host(**options, ansible_port=2222))
    assert (route.names, route.known_hosts[0]) == (("shown",), Path("/one"))
    assert route.proxy == "nc -X 5 127.0.0.1 2222"


def test_the_files_of_an_ssh_configuration_are_found(tmp_path: Path) -> None:
    (tmp_path / "more").write_text(
        f"Match host 127.0.0.1\n  IdentityFile {tmp_path}/key_%r\n"
        f'  UserKnownHostsFile "{tmp_path}/a b" /two\n'
    )
    (tmp_path / "config").write_text(f"Include {tmp_path}/mor*\nHost *\n  User included\n")
    route = route_to(host(ansible_ssh_common_args=f"-F {tmp_path}/config"))
    assert route.user == "included"
    assert route.keys == (tmp_path / "key_included",)
    assert route.known_hosts[:2] == (tmp_path / "a b", Path("/two"))


@pytest.mark.parametrize(
    "config",
    ["Host *\n  ProxyJump bastion\n", "Host b\n  ProxyJump bastion\nHost *\n  ProxyJump b\n"],
    ids=["itself", "another"],
)
def test_jump_host_loop_is_reported(tmp_path: Path, config: str) -> None:
    (tmp_path / "config").write_text(config)
    with pytest.raises(SettingsError, match=r"jumphost loop via bastion|from b back to itself"):
        route_to(host(ansible_ssh_common_args=f"-F {tmp_path}/config"))


def test_ssh_command_for_the_operator(tmp_path: Path) -> None:
    file = tmp_path / "ssh_config"
    file.write_text("Host app1\n  HostName 127.0.0.1\n")
    lab = f"-F {file}"
    assert ssh_command(host(ansible_ssh_common_args=lab)) == f"ssh -F {file} app1"
    # The configuration does not know this host by its name.
    assert ssh_command(host("app2", ansible_ssh_common_args=lab)) == f"ssh -F {file} 127.0.0.1"
    assert ssh_command(host(ansible_user="bulkhead")) == "ssh bulkhead@127.0.0.1"
    assert ssh_command(host(ansible_user="b", ansible_port=22022)) == "ssh -p 22022 b@127.0.0.1"


# --- host keys ----------------------------------------


class Server(paramiko.ServerInterface):
    """An SSH server that accepts every client that reaches authentication."""

    def __init__(self) -> None:
        self.logins = 0

    def get_allowed_auths(self, _username: str) -> str:
        return "publickey"

    def check_auth_publickey(self, _username: str, _key: paramiko.PKey) -> int:
        self.logins += 1
        return int(paramiko.AUTH_SUCCESSFUL)


class Listening:
    """A server on a separate port that presents a given key to one client."""

    def __init__(self, key: paramiko.PKey, server: Server | None = None) -> None:
        self.server = server or Server()
        self._socket = socket.create_server(("127.0.0.1", 0))
        self.port: int = self._socket.getsockname()[1]
        self._key = key
        threading.Thread(target=self._serve, daemon=True).start()

    def _serve(self) -> None:
        client, _ = self._socket.accept()
        transport = paramiko.Transport(client)
        transport.add_server_key(self._key)
        transport.start_server(server=self.server)

    def close(self) -> None:
        self._socket.close()


@pytest.fixture(scope="module")
def keys() -> tuple[paramiko.PKey, paramiko.PKey]:
    return paramiko.ECDSAKey.generate(), paramiko.ECDSAKey.generate()


def target_of(tmp_path: Path, listening: Listening, known: paramiko.PKey | None) -> Any:
    """The server as a host of the inventory, with a key on record or none."""
    identity = tmp_path / "identity"
    paramiko.ECDSAKey.generate().write_private_key_file(str(identity))
    record = f"[127.0.0.1]:{listening.port} {known.get_name()} {known.get_base64()}\n" if known else ""
    (tmp_path / "known_hosts").write_text(record)
    (tmp_path / "ssh_config").write_text(
        f"Host *\n  IdentityFile {identity}\n  IdentitiesOnly yes\n"
        f"  UserKnownHostsFile {tmp_path}/known_hosts\n  GlobalKnownHostsFile /dev/null\n"
    )
    return host(
        ansible_ssh_common_args=f"-F {tmp_path}/ssh_config",
        ansible_user="bulkhead",
        ansible_port=listening.port,
    )


def reach(tmp_path: Path, shown: paramiko.PKey, known: paramiko.PKey | None) -> tuple[Server, Any]:
    """Connects to a server that shows one key while known_hosts has another, or none."""
    listening = Listening(shown)
    target = target_of(tmp_path, listening, known)
    try:
        connection = connect(target)
        connection.close()
        return listening.server, None
    except Error as error:
        return listening.server, error
    finally:
        listening.close()


def test_known_host_key_is_accepted(tmp_path: Path, keys: tuple[Any, Any]) -> None:
    server, error = reach(tmp_path, shown=keys[0], known=keys[0])
    assert error is None
    assert server.logins > 0


@pytest.mark.parametrize(("known", "expected"), [(None, "not on record"), (1, "not the one on record")])
def test_changed_host_key_is_refused(
    tmp_path: Path, keys: tuple[Any, Any], known: int | None, expected: str
) -> None:
    server, error = reach(tmp_path, shown=keys[0], known=None if known is None else keys[known])
    assert isinstance(error, UntrustedHostError)
    assert expected in error.message
    assert f"{tmp_path}/known_hosts" in error.message
    assert keys[0].fingerprint in error.hint
    assert "ssh-keygen -lf" in error.hint
    assert server.logins == 0, "it must not even see which key we would log in with"


def test_login_that_times_out_is_not_reported_as_rejected(tmp_path, keys, monkeypatch):
    monkeypatch.setattr(ssh, "HANDSHAKE_TIMEOUT_SECONDS", 3)
    server, finished = Server(), threading.Event()
    server.check_auth_publickey = lambda *_: finished.wait(30)
    listening = Listening(keys[0], server)
    try:
        with pytest.raises(UnreachableError, match=r"no SSH session .*\(timed out\)"):
            connect(target_of(tmp_path, listening, keys[0]))
    finally:
        finished.set()
        listening.close()


def test_private_key_is_loaded_again_only_after_a_change(tmp_path):
    file = tmp_path / "id_ecdsa"
    paramiko.ECDSAKey.generate().write_private_key_file(file)
    first, second = ssh._private_keys([file, tmp_path / "missing", file])
    assert first is second

    replacement = paramiko.ECDSAKey.generate()
    replacement.write_private_key_file(file)
    assert list(ssh._private_keys([file])) == [replacement]


def test_known_hosts_is_read_as_openssh_does(tmp_path: Path, keys: tuple[Any, Any]) -> None:
    one, two = (f"{key.get_name()} {key.get_base64()}" for key in keys)
    hashed = paramiko.HostKeys.hash_host("web1.example.org")
    file = tmp_path / "known_hosts"
    file.write_text(
        f"# web1.example.org {two}\n\nnonsense\nweb1.example.org ssh-ed25519 ###\n"
        f"@cert-authority *.example.org {two} the office's authority\n"
        f"*.example.org,!web?.example.org {two}\n{hashed} {one} a comment\n"
        f"@revoked * {two}\n"
    )

    def recorded(*names: str) -> list[tuple[str, bool]]:
        return [(record.marker, record.key == keys[0].asbytes()) for record in records_of(names, [file])]

    assert recorded("web1.example.org") == [("@cert-authority", False), ("", True), ("@revoked", False)]
    assert recorded("db1.example.org") == [("@cert-authority", False), ("", False), ("@revoked", False)]
    assert recorded("elsewhere") == [("@revoked", False)]
    # A record without a port serves for all of them.
    assert ("", True) in recorded("[web1.example.org]:2222", "web1.example.org")


class Dying(Server):
    """Disconnects as soon as it receives a command."""

    def check_channel_request(self, _kind: str, _number: int) -> int:
        return int(paramiko.OPEN_SUCCEEDED)

    def check_channel_exec_request(self, channel: paramiko.Channel, _command: bytes) -> bool:
        channel.get_transport().close()
        return True


def test_session_lost_during_a_command_has_its_own_error(tmp_path: Path, keys: tuple[Any, Any]) -> None:
    listening = Listening(keys[0], Dying())
    target = target_of(tmp_path, listening, keys[0])
    with Connections() as connections, pytest.raises(CutOffError, match="may still be running"):
        connections.run(target, "true", timeout_seconds=20)
    listening.close()


def test_refused_connection_is_one_clear_error() -> None:
    with socket.create_server(("127.0.0.1", 0)) as closed:
        port = closed.getsockname()[1]
    with pytest.raises(UnreachableError, match=r"app1: no SSH session with .*connection refused") as caught:
        connect(host(ansible_port=port, ansible_user="bulkhead"))
    assert "ssh -p" in caught.value.hint


def test_concurrent_connections_are_independent(tmp_path: Path) -> None:
    (tmp_path / "ssh_config").write_text("Host *\n  User bulkhead\n")
    with socket.create_server(("127.0.0.1", 0)) as closed:
        port = closed.getsockname()[1]
    shared = {"ansible_ssh_common_args": f"-F {tmp_path}/ssh_config", "ansible_port": port}
    settings = map_hosts([host(f"app{number}", **shared) for number in range(100)], connect)
    assert {type(outcome) for outcome in settings.values()} == {UnreachableError}


def test_silent_host_times_out(monkeypatch: pytest.MonkeyPatch) -> None:
    """A frozen host behaves like this: its kernel still accepts connections."""
    monkeypatch.setattr(ssh, "HANDSHAKE_TIMEOUT_SECONDS", 0.5)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        started = time.monotonic()
        with pytest.raises(UnreachableError):
            connect(host(ansible_port=silent.getsockname()[1], ansible_user="bulkhead"), timeout_seconds=0.5)
        assert time.monotonic() - started < 14, "paramiko gives it up after 15 s by itself"
