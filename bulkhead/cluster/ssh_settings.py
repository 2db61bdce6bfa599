"""The SSH settings of a host, from the inventory's variables, as Ansible reads them, and from the user's
OpenSSH configuration (`ssh -G`)."""

import functools
import getpass
import os
import re
import shlex
import socket
import subprocess
import threading
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from bulkhead.cluster import ssh_patterns
from bulkhead.config.inventory import Host
from bulkhead.config.places import project
from bulkhead.config.role import ACCOUNT, is_restricted
from bulkhead.errors import SettingsError

# Ansible's order: the first variable that is set counts.
USER = ("ansible_ssh_user", "ansible_user")
PORT = ("ansible_ssh_port", "ansible_port")
KEY = ("ansible_ssh_private_key_file", "ansible_private_key_file")
ARGUMENTS = ("ansible_ssh_args", "ansible_ssh_common_args", "ansible_ssh_extra_args")
_OPTIONS = {"ansible_user": "remote_user", "ansible_private_key_file": "private_key_file"}

# Without a configured IdentityFile, ssh tries at least these.
_DEFAULT_KEYS = {"~/.ssh/id_rsa", "~/.ssh/id_ecdsa", "~/.ssh/id_ed25519"}
# Jump hosts follow the same rules as hosts: known keys only, and no prompts.
_STRICT = ("-o", "BatchMode=yes", "-o", "StrictHostKeyChecking=yes")
_LOOKUP_SECONDS = 10


@dataclass(frozen=True)
class SshSettings:
    """SSH settings from the inventory."""

    configuration: Path | None  # None: the user's file
    user: str | None
    port: int | None
    key: Path | None
    options: tuple[str, ...] = ()  # other arguments of ssh

    @property
    def file_arguments(self) -> tuple[str, ...]:
        return ("-F", str(self.configuration)) if self.configuration is not None else ()

    @property
    def arguments(self) -> tuple[str, ...]:
        user = ("-l", self.user) if self.user else ()
        port = ("-p", str(self.port)) if self.port else ()
        key = ("-i", str(self.key)) if self.key else ()
        return (*self.file_arguments, *user, *port, *key, *self.options)


@dataclass(frozen=True)
class Route:
    """Everything needed to connect to a host."""

    address: str
    port: int
    user: str
    names: tuple[str, ...]  # possible names of the host in known_hosts
    known_hosts: tuple[Path, ...]
    keys: tuple[Path, ...]
    default_keys: bool  # `keys` are ssh's defaults
    only_these_keys: bool
    agent: str | None  # None: the one of SSH_AUTH_SOCK
    proxy: str | None  # shell command whose standard input and output connect to the host


def ssh_settings(host: Host) -> SshSettings:
    """The host's SSH settings from Ansible's variables."""
    configuration, options = None, []
    arguments = iter([argument for name in ARGUMENTS for argument in _arguments(host, name)])
    for argument in arguments:
        if argument.startswith("-F"):
            configuration = _configuration(host, argument[2:] or next(arguments, ""))
        else:
            options.append(argument)
    user, port, key = (_first(host, names) for names in (USER, PORT, KEY))
    if is_restricted():
        user = ACCOUNT
    return SshSettings(
        configuration=configuration,
        user=str(user) if user else None,
        port=_port(host, port) if port else None,
        key=project() / Path(str(key)).expanduser() if key else None,
        options=tuple(options),
    )


def ansible_host(name: str, variables: Mapping[str, Any], options: Mapping[str, Any]) -> Host:
    """A host of a playbook, with only what a connection needs. `options` are Ansible's command line."""
    address = str(variables.get("ansible_ssh_host") or variables.get("ansible_host", name))
    settings = {variable: options.get(option) for variable, option in _OPTIONS.items()}
    settings |= {key: variables[key] for key in (*USER, *PORT, *KEY, *ARGUMENTS) if key in variables}
    return Host(name, address, str(variables.get("node_address", address)), settings)


def _first(host: Host, names: Sequence[str]) -> Any:
    return next((value for name in names if (value := host.literal(name)) is not None), None)


def _arguments(host: Host, name: str) -> list[str]:
    try:
        return shlex.split(str(host.literal(name) or ""))
    except ValueError as error:
        raise SettingsError(
            f"{name} of host {host.name} has an unclosed quote ({error}).", hint="Close it."
        ) from None


def _configuration(host: Host, name: str) -> Path:
    file = project() / Path(name).expanduser()
    if not file.is_file():
        raise SettingsError(
            f"The SSH configuration {name or 'after -F'} of host {host.name} does not exist "
            "(ansible_ssh_common_args).",
            hint="In the lab, run `bulkhead lab.up`. Elsewhere, correct the path.",
        )
    return file


def _port(host: Host, value: Any) -> int:
    if not re.fullmatch(r"\d{1,5}", str(value)):
        raise SettingsError(
            f"The SSH port of host {host.name} must be a number, not {value!r}.",
            hint="Correct ansible_port in the inventory.",
        )
    return int(value)


def route_to(host: Host) -> Route:
    """How ssh would connect to the host."""
    settings = ssh_settings(host)
    config = _shared_settings(settings.arguments, host.address)
    address, port, user = config["hostname"][0], int(config["port"][0]), config["user"][0]
    alias = config.get("hostkeyalias", [""])[0]
    name = (alias or address).lower()
    # TOKENS in ssh_config(5).
    tokens = {
        "%": "%",
        "d": str(Path.home()),
        "h": address,
        "i": str(os.getuid()),
        "k": name,
        "L": socket.gethostname().partition(".")[0],
        "l": socket.gethostname(),
        "n": host.address,
        "p": str(port),
        "r": user,
        "u": getpass.getuser(),
    }
    identities = config.get("identityfile", [])
    agent = config.get("identityagent", ["SSH_AUTH_SOCK"])[0]
    proxy = _proxy(config, settings.file_arguments)
    return Route(
        address=address,
        port=port,
        user=user,
        # A record without a port is valid for all ports.
        names=(name,) if alias or port == 22 else (f"[{name}]:{port}", name),
        known_hosts=_paths(config.get("userknownhostsfile"), config.get("globalknownhostsfile")),
        keys=tuple(_path(key, tokens) for key in identities if key != "none"),
        default_keys=set(identities) >= _DEFAULT_KEYS,
        only_these_keys=config.get("identitiesonly") == ["yes"],
        agent=None if agent == "SSH_AUTH_SOCK" else str(_path(agent, tokens)),
        proxy=_expanded(proxy, tokens) if proxy else None,
    )


# Hosts behind the same jump host share its lookup.
_looking_up = threading.RLock()
# By ssh's arguments and the Host patterns that match: the destination that is looked up for all of them.
_representatives: dict[tuple[tuple[str, ...], frozenset[str]], str] = {}


def _shared_settings(arguments: tuple[str, ...], destination: str) -> Mapping[str, list[str]]:
    """Like client_settings(), with one lookup for all similar hosts: each costs as much as a handshake."""
    with _looking_up:
        blocks = _host_blocks(arguments)
        patterns = ssh_patterns.matched_patterns(blocks, destination) if blocks else None
        if patterns is not None:
            representative = _representatives.setdefault((arguments, patterns), destination)
            shared = client_settings(arguments, representative)
            return {**shared, "host": [destination], "hostname": [destination]}
    return client_settings(arguments, destination)


@functools.cache
def _host_blocks(arguments: tuple[str, ...]) -> list[ssh_patterns.Block] | None:
    """The Host blocks of all files that ssh reads. None if each destination needs its own lookup."""
    if re.search("%|hostname", " ".join(arguments), re.IGNORECASE):
        return None
    try:
        log = subprocess.run(
            ["ssh", "-G", "-v", *arguments, "--", "localhost"],
            cwd=project(),
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=_LOOKUP_SECONDS,
            check=True,
        ).stderr
        files = re.findall(r"^debug1: Reading configuration data (.+)$", log, re.MULTILINE)
        return ssh_patterns.blocks_of((project() / file).read_text() for file in files)
    except OSError, ValueError, subprocess.SubprocessError:
        return None  # client_settings() reports the cause


@functools.cache
def client_settings(arguments: tuple[str, ...], destination: str) -> Mapping[str, list[str]]:
    """ssh's settings for a destination, by lower-case name."""
    command = ["ssh", "-G", *arguments, "--", destination]
    try:
        process = subprocess.run(
            command,
            cwd=project(),
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            errors="replace",
            timeout=_LOOKUP_SECONDS,
            check=False,
        )
    except FileNotFoundError:
        raise SettingsError("ssh is not installed.", hint="Run `make env`.") from None
    except subprocess.TimeoutExpired:
        raise SettingsError(
            f"`{shlex.join(command)}` did not finish within {_LOOKUP_SECONDS} s.",
            hint="A `Match exec` in the SSH configuration may be waiting.",
        ) from None
    if process.returncode != 0:
        reason = "; ".join(line for line in process.stderr.splitlines() if "Pseudo-terminal" not in line)
        raise SettingsError(
            f"ssh cannot read its settings for {destination}: {reason}", hint=f"Try `{shlex.join(command)}`."
        )
    config: dict[str, list[str]] = {}
    for line in process.stdout.splitlines():
        name, _, value = line.partition(" ")
        config.setdefault(name, []).append(value)
    return config


def _proxy(
    config: Mapping[str, list[str]], file: tuple[str, ...], behind: tuple[str, ...] = ()
) -> str | None:
    """The proxy command for a host with these settings, with ssh's tokens for the host's address."""
    configured = config.get("proxycommand", ["none"])[0]
    if configured != "none":
        return configured
    jumps = [jump for jump in config.get("proxyjump", ["none"])[0].split(",") if jump != "none"]
    if not jumps:
        return None
    first = jumps[0] if jumps[0].startswith("ssh://") else f"ssh://{jumps[0]}"
    if first in behind:
        raise SettingsError(
            f"ProxyJump loops from {jumps[0]} back to itself.",
            hint=f"Give that host `ProxyJump none` in the SSH configuration, before other entries. "
            f"Try `{shlex.join(['ssh', *file, '-G', first])}`.",
        )
    with _looking_up:
        command = _proxy(client_settings(file, first), file, (*behind, first))
    for jump in jumps:
        through = ("-o", f"ProxyCommand={command.replace('%', '%%')}") if command else ()
        destination = jump if jump.startswith("ssh://") else f"ssh://{jump}"
        command = shlex.join(["ssh", *file, *_STRICT, *through, "-W", "[%h]:%p", destination])
    return command


def _expanded(text: str, tokens: Mapping[str, str]) -> str:
    return re.sub("%(.)", lambda match: tokens.get(match[1], match[0]), text)


def _path(text: str, tokens: Mapping[str, str]) -> Path:
    return project() / Path(os.path.expandvars(_expanded(text, tokens))).expanduser()


def _paths(*lists: list[str] | None) -> tuple[Path, ...]:
    """The files in ssh's lists. ssh prints paths without quotes, so a word that does not start a path belongs
    to the path before it."""
    names: list[str] = []
    for line in (line for values in lists for line in values or [] if line != "none"):
        first, *parts = line.split(" ")
        names.append(first)
        for part in parts:
            if part.startswith(("/", "~")):
                names.append(part)
            else:
                names[-1] += f" {part}"
    return tuple(project() / Path(name).expanduser() for name in names if name != "/dev/null")


def ssh_command(host: Host) -> str:
    """The command that opens a shell on the host."""
    settings = ssh_settings(host)
    target = f"{settings.user}@{host.address}" if settings.user else host.address
    port = ["-p", str(settings.port)] if settings.port else []
    key = ["-i", str(settings.key)] if settings.key else []
    if settings.configuration is None:
        return shlex.join(["ssh", *settings.options, *port, *key, target])
    file = shlex.quote(near(settings.configuration))
    by_name = client_settings(settings.file_arguments, host.name)
    name = host.name if by_name["hostname"] == [host.address] else host.address
    if settings.user and by_name["user"] != [settings.user]:
        name = f"{settings.user}@{name}"
    port = port if by_name["port"] != [str(settings.port)] else []
    return " ".join(["ssh", "-F", file, shlex.join([*settings.options, *port, *key, name])])


def near(file: Path) -> str:
    """The path relative to the project's root."""
    return str(file.relative_to(project()) if file.is_relative_to(project()) else file)
