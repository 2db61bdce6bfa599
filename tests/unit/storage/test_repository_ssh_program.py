"""The program that sshd calls: key lines, and sessions with real sockets, processes and streams.

A thread stands in for the application and returns each test's responses. The rest is the host's real code.
"""

import getpass
import json
import os
import signal
import socket
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from bulkhead.node.application import repository_ssh as ssh

ROOT = Path(__file__).resolve().parents[3]
BLOB = "AAAAC3NzaC1lZDI1NTE5AAAAI" + "A" * 42
GOOD = {"id": 12, "algorithm": "ssh-ed25519", "blob": BLOB}
FINGERPRINT = "SHA256:" + "a" * 43

Answer = Callable[[dict[str, Any]], dict[str, Any]]


class Application:
    """Returns preset responses and records the requests."""

    def __init__(self, path: Path) -> None:
        self.asked: list[dict[str, Any]] = []
        self.answer: Answer = lambda _question: {}
        self.listener = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        self.listener.bind(str(path))
        self.listener.listen()
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self) -> None:
        while True:
            try:
                link, _ = self.listener.accept()
            except OSError:
                return
            with link, link.makefile("rwb") as lines:
                question = json.loads(lines.readline())
                self.asked.append(question)
                lines.write(json.dumps(self.answer(question)).encode() + b"\n")

    def questions(self, kind: str) -> list[dict[str, Any]]:
        return [question for question in self.asked if question["ask"] == kind]


class Node:
    def __init__(self, directory: Path) -> None:
        self.application = Application(directory / "lookup.sock")
        self.settings = {
            "lookup_socket": str(directory / "lookup.sock"),
            "session_socket": str(directory / "session.sock"),
            "logins": [getpass.getuser()],
            "places_directory": str(directory),
            "places_per_volume": 2,
        }
        self.settings_file = directory / "settings.json"

    def write(self) -> None:
        self.settings_file.write_text(json.dumps(self.settings))

    def process(self, *arguments: str, **options: Any) -> subprocess.Popen[bytes]:
        """The program with this node's settings in place of root's."""
        self.write()
        text = (
            "import sys\n"
            f"sys.path.insert(0, {str(ROOT)!r})\n"
            "from tests import system_calls; system_calls.add_missing()\n"
            "from bulkhead.node.application import repository_ssh as module\n"
            f"module.SETTINGS_FILE = {str(self.settings_file)!r}\n"
            "module.WAIT_SECONDS = 1\n"
            "sys.exit(module.main(sys.argv[1:]))\n"
        )
        return subprocess.Popen(
            [sys.executable, "-W", "ignore", "-c", text, *arguments], stderr=subprocess.PIPE, **options
        )

    def session(
        self, stdin: bytes = b"", command: str = "the words", **more: str
    ) -> tuple[dict[str, Any], bytes, bytes]:
        """Runs one session as systemd would. Returns its result, standard output and standard error."""
        client, server = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        process = self.process("session", stdin=server)
        server.close()
        streams = [os.pipe() for _ in range(3)]
        (in_read, in_write), (out_read, out_write), (error_read, error_write) = streams
        message = json.dumps({"key": 12, "command": command, **more}).encode()
        socket.send_fds(client, [message], [in_read, out_write, error_write])
        for descriptor in (in_read, out_write, error_write):
            os.close(descriptor)
        with os.fdopen(in_write, "wb") as writer:
            writer.write(stdin)
        client.settimeout(30)
        response = client.recv(4096)
        with os.fdopen(out_read, "rb") as out, os.fdopen(error_read, "rb") as error:
            outputs = out.read(), error.read()
        client.close()
        _, stderr = process.communicate(timeout=30)
        assert process.returncode == 0, stderr.decode()
        return json.loads(response), *outputs


@pytest.fixture
def node(tmp_path: Path) -> Iterator[Node]:
    node = Node(tmp_path)
    yield node
    node.application.listener.close()


def run(*arguments: str, push: int | None = None, volume: str = "one", **environment: str) -> Answer:
    def answer(question: dict[str, Any]) -> dict[str, Any]:
        if question["ask"] == "run":
            return {
                "run": {
                    "arguments": list(arguments),
                    "environment": {"PATH": "/usr/bin:/bin", **environment},
                    "volume": volume,
                    "push": push,
                }
            }
        return {"ok": True}

    return answer


# --- keys ---------------------------------------------------------------------------------------------------


def test_key_line_is_restricted_to_its_command() -> None:
    line = ssh.key_line(GOOD)
    assert line == f'restrict,command="/usr/local/lib/bulkhead/repository-ssh command 12" ssh-ed25519 {BLOB}'
    assert ssh.key_line({}) == ""


@pytest.mark.parametrize(
    "wrong",
    [
        {"id": "12"},
        {"id": True},
        {"id": '12" ssh-ed25519 AAAA\n'},
        {"algorithm": "ssh-ed25519 AAAA\nssh-ed25519"},
        {"algorithm": 'command="sh" ssh-ed25519'},
        {"algorithm": ""},
        {"blob": BLOB + "\nssh-ed25519 " + BLOB},
        {"blob": BLOB + " comment"},
        {"blob": ""},
    ],
)
def test_injection_into_a_key_line_is_refused(wrong: dict[str, Any]) -> None:
    with pytest.raises(ssh.Refusal):
        ssh.key_line({**GOOD, **wrong})


def test_a_key_is_looked_up_by_its_fingerprint(node: Node) -> None:
    node.application.answer = lambda _question: GOOD
    process = node.process("keys", FINGERPRINT, stdout=subprocess.PIPE)
    out, _ = process.communicate(timeout=30)
    assert process.returncode == 0
    assert out.decode().endswith(f"ssh-ed25519 {BLOB}\n")
    assert node.application.asked == [{"ask": "key", "fingerprint": FINGERPRINT}]


@pytest.mark.parametrize("fingerprint", ["MD5:aa", FINGERPRINT + "\n", "SHA256:short", "", "--help"])
def test_invalid_fingerprint_is_not_looked_up(node: Node, fingerprint: str) -> None:
    process = node.process("keys", fingerprint, stdout=subprocess.PIPE)
    assert process.communicate(timeout=30)[0] == b""
    assert node.application.asked == []


def test_lookup_failure_admits_no_key(node: Node) -> None:
    node.application.answer = lambda _question: {"error": "the database does not answer"}
    process = node.process("keys", FINGERPRINT, stdout=subprocess.PIPE)
    assert process.communicate(timeout=30)[0] == b""
    assert process.returncode == 1


# --- sessions -----------------------------------------------------------------------------------------------


def test_session_runs_the_program_on_the_clients_streams(node: Node) -> None:
    node.application.answer = run("/bin/sh", "-c", "cat; echo $GIVEN >&2; exit 3", GIVEN="a setting")
    result, out, error = node.session(b"through and back", "git-upload-pack 'a/b'")
    assert (result, out, error) == ({"exit": 3}, b"through and back", b"a setting\n")
    (question,) = node.application.asked
    assert (question["key"], question["command"]) == (12, "git-upload-pack 'a/b'")
    # Its own process and the one that executes the program: both pids were known before the program ran.
    assert len(set(question["processes"])) == 2


def test_program_inherits_no_environment_or_descriptors(node: Node) -> None:
    node.application.answer = run("/bin/sh", "-c", "env; ls /proc/self/fd")
    _, out, _ = node.session()
    tokens = out.decode().split()
    assert {token.partition("=")[0] for token in tokens if "=" in token} <= {
        "PATH",
        "PWD",
        "SHLVL",
        "_",
        "OLDPWD",
    }
    # The three streams, and the directory that ls reads.
    assert {token for token in tokens if token.isdecimal()} == {"0", "1", "2", "3"}


@pytest.mark.parametrize(
    ("sent", "gets"), [("version=2", b"version=2\n"), ("version=2\nPATH=/tmp", b""), ("", b"")]
)
def test_git_speaks_the_protocol_that_the_client_asks_for(node: Node, sent: str, gets: bytes) -> None:
    node.application.answer = run("/usr/bin/printenv", "GIT_PROTOCOL")
    assert node.session(protocol=sent)[1] == gets


def test_refusal_is_printed_and_nothing_runs(node: Node) -> None:
    node.application.answer = lambda _question: {"refused": "Only alice may push to alice/project."}
    result, out, error = node.session()
    assert (result, out, error) == ({"exit": 1}, b"", b"Only alice may push to alice/project.\n")


def test_temporary_refusal_is_retried(node: Node) -> None:
    ready = run("/bin/echo", "moved")
    node.application.answer = lambda question: (
        ready(question) if len(node.application.asked) > 1 else {"wait": "alice/project is being moved."}
    )
    assert node.session()[:2] == ({"exit": 0}, b"moved\n")
    node.application.answer = lambda _question: {"wait": "Volume one does not answer."}
    assert node.session() == ({"exit": 1}, b"", b"Volume one does not answer.\n")


def test_killed_program_exits_with_128_plus_the_signal(node: Node) -> None:
    node.application.answer = run("/bin/sh", "-c", "kill -9 $$", push=7)
    assert node.session()[0] == {"exit": 128 + signal.SIGKILL}
    assert node.application.questions("ended") == [{"ask": "ended", "push": 7, "code": -9}]


def test_hooks_of_a_push_are_answered_while_it_runs(node: Node) -> None:
    hook = (
        "import json, os, socket\n"
        "for event in ('prepare', 'done'):\n"
        "    link = socket.socket(socket.AF_UNIX)\n"
        "    link.connect(os.environ['FORGE_PUSH'])\n"
        "    question = {'push': 8, 'event': event, 'changes': [['main', '0', '1']]}\n"
        "    link.sendall(json.dumps(question).encode() + b'\\n')\n"
        "    print(link.makefile().readline().strip())\n"
    )
    node.application.answer = run(sys.executable, "-c", hook, push=7)
    result, out, error = node.session()
    assert (result, error) == ({"exit": 0}, b"")
    assert [json.loads(line) for line in out.splitlines()] == [{"ok": True}] * 2
    events = node.application.questions("pushed")
    # A hook reports only for the push that started it.
    assert [(question["push"], question["event"]) for question in events] == [(7, "prepare"), (7, "done")]
    assert node.application.asked[-1] == {"ask": "ended", "push": 7, "code": 0}


def test_hook_is_refused_when_the_application_fails(node: Node) -> None:
    start = run("/bin/true")

    def answer(question: dict[str, Any]) -> dict[str, Any]:
        return start(question) if question["ask"] == "run" else {"error": "the database does not answer"}

    node.application.answer = answer
    line = json.dumps({"event": "done", "changes": []}).encode()
    for sent in (line, b"no json\n", b"[]\n", b""):
        response = json.loads(ssh.pass_on(node.settings, {"push": 7}, sent))
        assert response["ok"] is False


def test_one_volume_cannot_use_every_slot(node: Node) -> None:
    with ssh.place(node.settings, "dead"), ssh.place(node.settings, "dead"):
        with pytest.raises(ssh.Refusal, match="volume dead"), ssh.place(node.settings, "dead"):
            pass
        with ssh.place(node.settings, "alive"):
            pass
    with ssh.place(node.settings, "dead"):
        pass


def test_unknown_user_cannot_start_a_session(node: Node) -> None:
    node.settings["logins"] = []
    node.write()
    client, server = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    process = node.process("session", stdin=server)
    server.close()
    with client:
        _, stderr = process.communicate(timeout=30)
    assert process.returncode == 1
    assert "may not start a session" in stderr.decode()
    assert node.application.asked == []


@pytest.mark.parametrize("streams", [0, 1, 2, 4])
def test_request_needs_three_streams(streams: int) -> None:
    client, server = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    with client, server:
        socket.send_fds(client, [b"{}"], [0] * streams)
        with pytest.raises(ssh.Refusal, match="three streams"):
            ssh.receive(server)


# --- both ends together -------------------------------------------------------------------------------------


def accept_one(node: Node) -> threading.Thread:
    """systemd's part for one connection."""
    listener = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    listener.bind(node.settings["session_socket"])
    listener.listen()

    def accept() -> None:
        link, _ = listener.accept()
        with link, listener:
            process = node.process("session", stdin=link)
        process.communicate(timeout=30)

    thread = threading.Thread(target=accept)
    thread.start()
    return thread


def test_forced_command_passes_its_streams_and_exit_code(node: Node) -> None:
    node.application.answer = run("/bin/sh", "-c", "cat; echo $GIT_PROTOCOL; exit 5")
    thread = accept_one(node)
    process = node.process(
        "command",
        "12",
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        env={
            "PATH": "/usr/bin:/bin",
            "SSH_ORIGINAL_COMMAND": "git-upload-pack 'alice/project'",
            "GIT_PROTOCOL": "version=2",
        },
    )
    out, error = process.communicate(b"words", timeout=30)
    thread.join()
    assert (process.returncode, out, error) == (5, b"wordsversion=2\n", b"")
    assert node.application.asked[0]["command"] == "git-upload-pack 'alice/project'"


def test_closed_session_socket_is_reported(node: Node) -> None:
    listener = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    listener.bind(node.settings["session_socket"])
    listener.listen()
    process = node.process("command", "12", env={"PATH": "/usr/bin:/bin"})
    listener.accept()[0].close()
    listener.close()
    _, error = process.communicate(timeout=30)
    assert process.returncode == 1
    assert b"too many sessions" in error


@pytest.mark.parametrize("arguments", [["command", "-1"], ["command", "1;sh"], ["command"], ["sh"], []])
def test_invalid_arguments_are_refused(node: Node, arguments: list[str]) -> None:
    process = node.process(*arguments)
    assert process.communicate(timeout=30)[1]
    assert process.returncode == 1
    assert node.application.asked == []


def test_overlong_command_is_refused(node: Node) -> None:
    command = "git-upload-pack '" + "a" * 5000 + "'"
    process = node.process("command", "12", env={"PATH": "/usr/bin:/bin", "SSH_ORIGINAL_COMMAND": command})
    assert b"Only git and hg" in process.communicate(timeout=30)[1]
    assert process.returncode == 1
