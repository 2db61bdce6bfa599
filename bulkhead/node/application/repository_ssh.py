"""The helper program of the repositories' sshd. It is owned by root and is not part of a release.

    repository-ssh keys FINGERPRINT    AuthorizedKeysCommand: prints the key's line, if it is registered
    repository-ssh command KEY         the forced command of such a line: one session
    repository-ssh session             the server side: systemd starts one per session, as the application

The first runs as a user that may look up keys, the second as the one that clients log in as. Neither can read
the application's files. The second passes the client's three streams over a socket to the third, which asks
the application what may run, and starts it.
"""

from __future__ import annotations

import array
import contextlib
import fcntl
import json
import os
import pathlib
import pwd
import re
import select
import signal
import socket
import struct
import sys
import syslog
from collections.abc import Callable, Iterator, Sequence
from typing import Any, NoReturn

from bulkhead.node.errors import Refusal
from bulkhead.node.waiting import attempts

SETTINGS_FILE = "/etc/bulkhead/repository-ssh/settings.json"
PROGRAM = "/usr/local/lib/bulkhead/repository-ssh"
FINGERPRINT = re.compile(r"SHA256:[A-Za-z0-9+/]{43}")
# Strict, because this becomes a line of an authorized_keys file.
ALGORITHM = re.compile(r"[a-z0-9@.-]{1,40}")
BLOB = re.compile(r"[A-Za-z0-9+/]{40,8192}={0,2}")
PROTOCOL = re.compile(r"[a-z0-9=.:-]{1,64}")
LONGEST_COMMAND = 4096
MAX_RESPONSE_BYTES = 64 * 1024
# The socket disappears briefly while a release's service restarts.
SOCKET_SECONDS = 10
# Response timeout. Recording a push may have to wait for a database failover.
RESPONSE_SECONDS = 40
# For an unresponsive filer, or a repository that is being moved.
WAIT_SECONDS = 25
# A push names each reference that it changes.
LONGEST_HOOK = 4 * 1024 * 1024
STREAMS = 3


def settings() -> dict[str, Any]:
    config: dict[str, Any] = json.loads(pathlib.Path(SETTINGS_FILE).read_text())
    return config


def dial(path: str, kind: socket.SocketKind) -> socket.socket:
    for _ in attempts(seconds=SOCKET_SECONDS, poll_seconds=0.1):
        link = socket.socket(socket.AF_UNIX, kind)
        link.settimeout(SOCKET_SECONDS)
        try:
            link.connect(path)
            return link
        except (FileNotFoundError, ConnectionRefusedError, BlockingIOError):
            link.close()
    raise Refusal("This server is temporarily unavailable. Try again shortly.")


def ask(path: str, **question: Any) -> dict[str, Any]:
    """Sends one line of JSON and returns the one-line response."""
    try:
        with dial(path, socket.SOCK_STREAM) as link:
            link.settimeout(RESPONSE_SECONDS)
            link.sendall(json.dumps(question).encode() + b"\n")
            response = b""
            while not response.endswith(b"\n") and len(response) < MAX_RESPONSE_BYTES:
                chunk = link.recv(4096)
                if not chunk:
                    break
                response += chunk
        result: dict[str, Any] = json.loads(response)
    except (OSError, ValueError):
        raise Refusal("The application did not respond. Try again shortly.") from None
    if "error" in result:
        raise Refusal(f"The request failed: {result['error']}. Try again shortly.")
    return result


# --- keys ---------------------------------------------------------------------------------------------------


def keys(fingerprint: str) -> None:
    if not FINGERPRINT.fullmatch(fingerprint):
        return
    try:
        line = key_line(ask(settings()["lookup_socket"], ask="key", fingerprint=fingerprint))
    except Refusal as refusal:
        # sshd discards this program's output, and treats a failure as an unknown key.
        syslog.openlog("repository-ssh", syslog.LOG_PID, syslog.LOG_AUTH)
        syslog.syslog(syslog.LOG_ERR, f"cannot look up {fingerprint}: {refusal}")
        raise
    if line:
        print(line)


def key_line(data: dict[str, Any]) -> str:
    """The authorized_keys line of the stored key. sshd compares it with the offered key."""
    if not data:
        return ""
    number, algorithm, blob = data["id"], data["algorithm"], data["blob"]
    if type(number) is not int or not ALGORITHM.fullmatch(algorithm) or not BLOB.fullmatch(blob):
        raise Refusal("The application returned an invalid key.")
    return f'restrict,command="{PROGRAM} command {number}" {algorithm} {blob}'


# --- command ------------------------------------------------------------------------------------------------


def command(key: str) -> int:
    """Hands this process's streams to a session, and returns the session's exit code."""
    command_line = os.environ.get("SSH_ORIGINAL_COMMAND", "")
    if len(command_line.encode("utf-8", "surrogateescape")) > LONGEST_COMMAND:
        raise Refusal("Only git and hg may be run here: clone, fetch and push.")
    request = {
        "key": int(key),
        "command": command_line.encode("utf-8", "replace").decode(),
        "protocol": os.environ.get("GIT_PROTOCOL", ""),
    }
    message = json.dumps(request).encode()
    with dial(settings()["session_socket"], socket.SOCK_SEQPACKET) as link:
        try:
            socket.send_fds(link, [message], range(STREAMS))
            link.settimeout(None)  # a session may take hours; its unit has the limits
            response = link.recv(MAX_RESPONSE_BYTES)
        except OSError:
            response = b""
    if not response:
        # systemd rejected it at the session limit, or killed it at a memory or time limit.
        raise Refusal("This server has too many sessions, or this one exceeded a memory or time limit.")
    return int(json.loads(response)["exit"])


# --- session ------------------------------------------------------------------------------------------------


def session() -> None:
    # The connection that systemd accepted.
    link = socket.socket(fileno=os.dup(0))
    link.settimeout(SOCKET_SECONDS)
    config = settings()
    login = user_of(link)
    if login not in {pwd.getpwnam(name).pw_uid for name in config["logins"]}:
        raise Refusal(f"user {login} may not start a session")
    message, streams = receive(link)
    request = json.loads(message)
    try:
        code = run(config, request, streams)
    except Refusal as refusal:
        with contextlib.suppress(OSError):  # the client may be gone
            os.write(streams[2], f"{refusal}\n".encode())
        code = 1
    with contextlib.suppress(OSError):
        link.sendall(json.dumps({"exit": code}).encode())


def user_of(link: socket.socket) -> int:
    size = struct.calcsize("3i")
    return int(struct.unpack("3i", link.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, size))[1])


def receive(link: socket.socket) -> tuple[bytes, list[int]]:
    buffer_size = socket.CMSG_SPACE(STREAMS * array.array("i").itemsize)
    message, ancillary, flags, _ = link.recvmsg(4 * LONGEST_COMMAND, buffer_size, socket.MSG_CMSG_CLOEXEC)
    streams = array.array("i")
    for level, kind, data in ancillary:
        if (level, kind) == (socket.SOL_SOCKET, socket.SCM_RIGHTS):
            streams.frombytes(data[: len(data) - len(data) % streams.itemsize])
    if len(streams) != STREAMS or flags & (socket.MSG_TRUNC | socket.MSG_CTRUNC):
        raise Refusal("expected a request with three streams")
    return message, list(streams)


def run(here: dict[str, Any], request: dict[str, Any], streams: Sequence[int]) -> int:
    """Runs a session. Its process is forked first and waits at a gate, so that the application knows the
    processes of a push before they can write."""
    program = Program(streams)
    try:
        job = allowed(here, request, [os.getpid(), program.pid])
        try:
            with place(here, job["volume"]), hooks(here, job) as (listener, environment):
                program.start(job["arguments"], {**protocol(request), **job["environment"], **environment})
                # A stream that stays open keeps the other side waiting for EOF.
                for stream in streams[:2]:
                    os.close(stream)
                program.serve(listener, lambda line: pass_on(here, job, line))
        finally:
            code = program.end()
            if job["push"] is not None:
                # A recorded push stays valid if this call fails. The next push cleans up an unrecorded one,
                # because this process has exited by then.
                with contextlib.suppress(Refusal):
                    ask(here["lookup_socket"], ask="ended", push=job["push"], code=code)
    finally:
        program.end()
    # As a shell reports it.
    return 128 - code if code < 0 else code


def protocol(request: dict[str, Any]) -> dict[str, str]:
    """The client's Git protocol version. Without it, both sides use version 0, in which a partial clone
    fails."""
    version = request.get("protocol", "")
    return {"GIT_PROTOCOL": version} if PROTOCOL.fullmatch(version) else {}


def allowed(here: dict[str, Any], request: dict[str, Any], processes: Sequence[int]) -> dict[str, Any]:
    """Asks the application what to run. Retries for a while if a filer is down or a move is in progress."""
    for _ in attempts(seconds=WAIT_SECONDS, poll_seconds=0.5):
        response = ask(
            here["lookup_socket"],
            ask="run",
            key=request["key"],
            command=request["command"],
            processes=processes,
        )
        if "run" in response:
            job: dict[str, Any] = response["run"]
            return job
        if "refused" in response:
            raise Refusal(response["refused"])
    raise Refusal(response["wait"])


class Program:
    """A forked process that waits for a command line, and then executes it."""

    def __init__(self, streams: Sequence[int]) -> None:
        gate, write_end = os.pipe2(os.O_CLOEXEC)
        self.gate: int | None = write_end
        self.code: int | None = None
        self.pid = os.fork()
        if self.pid == 0:
            os.close(write_end)
            become(gate, streams)
        os.close(gate)

    def start(self, arguments: Sequence[str], environment: dict[str, str]) -> None:
        assert self.gate is not None  # it is started once
        with os.fdopen(self.gate, "wb") as gate:
            gate.write(json.dumps([arguments, environment]).encode())
        self.gate = None

    def serve(self, listener: Sequence[socket.socket], answer: Callable[[bytes], bytes]) -> None:
        """Serves requests from the program's hooks until it exits."""
        pidfd = os.pidfd_open(self.pid)
        try:
            while True:
                ready, _, _ = select.select([pidfd, *(server.fileno() for server in listener)], [], [])
                if pidfd in ready:
                    return
                link, _ = listener[0].accept()
                link.settimeout(SOCKET_SECONDS)
                # A hook that has disconnected has aborted its push, and git reports why.
                with contextlib.suppress(OSError), link, link.makefile("rwb") as lines:
                    lines.write(answer(lines.readline(LONGEST_HOOK)))
        finally:
            os.close(pidfd)

    def end(self) -> int:
        """Returns the exit code. If the program never started, closing the gate makes the process exit."""
        if self.gate is not None:
            os.close(self.gate)
            self.gate = None
        if self.code is None:
            self.code = os.waitstatus_to_exitcode(os.waitpid(self.pid, 0)[1])
        return self.code


def become(gate: int, streams: Sequence[int]) -> NoReturn:
    """Runs in the child process."""
    try:
        with os.fdopen(gate, "rb") as file:
            text = file.read()
        if text:
            arguments, environment = json.loads(text)
            for number, stream in enumerate(streams):
                os.dup2(stream, number)
            signal.signal(signal.SIGPIPE, signal.SIG_DFL)  # Python ignores it, git relies on it
            # S606: the arguments come from the application, and must not pass through a shell.
            os.execve(arguments[0], arguments, environment)  # noqa: S606
    finally:
        os._exit(127)


@contextlib.contextmanager
def hooks(
    here: dict[str, Any], grant: dict[str, Any]
) -> Iterator[tuple[tuple[socket.socket, ...], dict[str, str]]]:
    """Opens the socket for the hooks of a push. It survives a restart of the release's service."""
    if grant["push"] is None:
        yield (), {}
        return
    path = pathlib.Path(here["places_directory"]) / f"push.{os.getpid()}"
    path.unlink(missing_ok=True)  # of an earlier process with this PID
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as listener:
        listener.bind(str(path))
        listener.listen()
        try:
            yield (listener,), {"FORGE_PUSH": str(path)}
        finally:
            path.unlink(missing_ok=True)


def pass_on(here: dict[str, Any], grant: dict[str, Any], line: bytes) -> bytes:
    try:
        question = json.loads(line)
        response = ask(
            here["lookup_socket"],
            ask="pushed",
            push=grant["push"],
            event=question["event"],
            changes=question["changes"],
        )
        # One session of hg may push twice, and each push is recorded separately.
        grant["push"] = response.get("push", grant["push"])
    except (Refusal, ValueError, KeyError, TypeError):
        response = {"ok": False, "words": "The server failed during the push. Push again."}
    return json.dumps(response).encode() + b"\n"


@contextlib.contextmanager
def place(here: dict[str, Any], volume: str | None) -> Iterator[None]:
    """Takes one of a volume's session slots on this host, so that a dead filer cannot block other volumes. A
    slot is a file lock, which is released however the session ends."""
    for number in range(here["places_per_volume"]):
        path = pathlib.Path(here["places_directory"]) / f"{volume or 'none'}.{number}"
        descriptor = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            os.close(descriptor)
            continue
        try:
            yield
        finally:
            os.close(descriptor)
        return
    raise Refusal(f"Too many sessions are waiting for volume {volume}. Try again shortly.")


def main(arguments: list[str]) -> int:
    try:
        return act(arguments)
    except Refusal as refusal:
        print(refusal, file=sys.stderr)
        return 1


def act(arguments: list[str]) -> int:
    match arguments:
        case ["keys", fingerprint]:
            keys(fingerprint)
        case ["command", key] if key.isdecimal():
            return command(key)
        case ["session"]:
            session()
        case _:
            raise Refusal("Only git and hg may be run here: clone, fetch and push.")
    return 0
