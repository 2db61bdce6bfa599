"""Commands on many hosts at once: limits, order, and one typed error for every failure."""

import os
import subprocess
import threading
import time
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from bulkhead.cluster import connections
from bulkhead.cluster.connections import Connections, map_hosts, require_all
from bulkhead.cluster.waiting import retry_until
from bulkhead.config.inventory import Host
from bulkhead.errors import (
    CommandError,
    Error,
    FailedError,
    TimedOutError,
    UnreachableError,
)
from bulkhead.node.waiting import poll_until


def host(name: str = "app1", address: str = "127.0.0.1", **variables: Any) -> Host:
    return Host(name, address, address, variables)


# --- many hosts ----------------------------------------


def hosts(count: int) -> list[Host]:
    return [host(f"app{number}") for number in range(count)]


def test_each_keeps_host_order_and_separates_errors() -> None:
    def inspect(target: Host) -> str:
        if target.name == "app1":
            raise UnreachableError(target.name, "it is down")
        return target.name.upper()

    results = map_hosts(hosts(3), inspect)
    assert list(results) == ["app0", "app1", "app2"]
    assert results["app2"] == "APP2"
    assert isinstance(results["app1"], UnreachableError)


def test_each_runs_in_parallel_up_to_its_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(connections, "STRAGGLER_SECONDS", 60)
    now = most = 0
    guard = threading.Lock()
    together = threading.Barrier(connections.PARALLEL_HOSTS, timeout=10)

    def inspect(_one: Host) -> None:
        nonlocal now, most
        with guard:
            now += 1
            most = max(most, now)
        together.wait()
        with guard:
            now -= 1

    map_hosts(hosts(3 * connections.PARALLEL_HOSTS), inspect)
    assert most == connections.PARALLEL_HOSTS


def test_each_does_not_wait_for_a_host_that_hangs() -> None:
    hanging = threading.Event()
    results = map_hosts(
        hosts(2), lambda target: hanging.wait() if target.name == "app1" else True, timeout_seconds=1
    )
    hanging.set()
    assert results["app0"] is True
    assert isinstance(results["app1"], UnreachableError)
    assert "within 1 s" in str(results["app1"])


def test_each_waits_longer_when_over_a_quarter_are_late() -> None:
    """This indicates a slow controller rather than many dead hosts."""
    late = threading.Event()
    threading.Timer(0.5, late.set).start()
    results = map_hosts(
        hosts(7),
        lambda target: late.wait() if target.name in ("app1", "app4") else True,
        timeout_seconds=0.1,
        max_wait_seconds=30,
    )
    assert results == dict.fromkeys((host.name for host in hosts(7)), True)


def test_each_does_not_wait_longer_for_a_few_hosts() -> None:
    hanging = threading.Event()
    started = time.monotonic()
    results = map_hosts(
        hosts(7),
        lambda target: hanging.wait() if target.name == "app1" else True,
        timeout_seconds=1,
        max_wait_seconds=300,
    )
    assert time.monotonic() - started < 100
    hanging.set()
    assert isinstance(results["app1"], UnreachableError)


@pytest.fixture(autouse=True)
def load_file(monkeypatch: pytest.MonkeyPatch, tmp_path_factory: pytest.TempPathFactory) -> Path:
    file = tmp_path_factory.mktemp("proc") / "loadavg"
    file.write_text("0.20 0.10 0.05 1/312 4711\n")
    monkeypatch.setattr(connections, "LOAD_FILE", file)
    return file


@pytest.mark.parametrize("are_connected", [False, True])
def test_stragglers_do_not_block_queued_hosts(monkeypatch: pytest.MonkeyPatch, are_connected: bool) -> None:
    monkeypatch.setattr(connections, "STRAGGLER_SECONDS", 0.05)
    targets, last_was_called = hosts(200), threading.Event()
    # A connected host is slow only in comparison with one that has finished.
    stragglers = targets[int(are_connected) : 2 * connections.PARALLEL_HOSTS]

    def call(target: Host) -> bool:
        if target == targets[-1]:
            last_was_called.set()
        return last_was_called.wait(20) if target in stragglers else True

    assert all(map_hosts(targets, call, is_connected=lambda _: are_connected).values())


@pytest.mark.parametrize(
    ("is_connected", "runnable"), [(True, 1), (False, 9000)], ids=["all are slow", "overloaded machine"]
)
def test_slow_hosts_keep_their_slots(monkeypatch, load_file, is_connected, runnable):
    load_file.write_text(f"0.20 0.10 0.05 {runnable}/9312 4711\n")
    monkeypatch.setattr(connections, "STRAGGLER_SECONDS", 0.01)
    monkeypatch.setattr(connections, "PARALLEL_HOSTS", 1)
    second_was_called = threading.Event()
    results = map_hosts(
        hosts(2),
        lambda target: second_was_called.wait(0.3) if target.name == "app0" else second_was_called.set(),
        is_connected=lambda _: is_connected,
    )
    assert results["app0"] is False


def test_only_connected_hosts_get_the_longest_timeout() -> None:
    finished = threading.Event()
    results = map_hosts(
        hosts(2),
        # app1 must outlast a stall of this process, or it would respond before its timeout is checked.
        lambda target: finished.wait(1 if target.name == "app0" else 30),
        timeout_seconds=0.01,
        max_wait_seconds=0.02,
        is_connected=lambda name: name == "app0",
        connected_seconds=60,
    )
    finished.set()
    assert results["app0"] is False
    assert isinstance(results["app1"], UnreachableError)


def test_old_connection_gets_the_longest_timeout_only_if_its_host_responds() -> None:
    finished = threading.Event()
    channel = SimpleNamespace(close=lambda: None)
    sessions = {"app0": lambda **_: channel, "app1": lambda timeout: finished.wait(timeout) and channel}
    pool = Connections()
    for name, open_session in sessions.items():
        pool._open[name] = SimpleNamespace(
            is_connected=True, transport=SimpleNamespace(open_session=open_session)
        )
        pool._responded[name] = time.monotonic() - 1

    def slow_command(target: Host) -> bool:
        with pool._session(target, "probe", 30):
            return finished.wait(2)

    results = pool.map_hosts(hosts(2), slow_command, timeout_seconds=1, connected_seconds=60)
    finished.set()
    assert results["app0"] is False
    assert isinstance(results["app1"], UnreachableError)


def test_time_in_the_queue_does_not_count_toward_the_timeout(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(connections, "PARALLEL_HOSTS", 1)
    hanging = threading.Event()
    results = map_hosts(hosts(2), lambda target: target.name == "app1" or hanging.wait(), timeout_seconds=1)
    hanging.set()
    assert isinstance(results["app0"], UnreachableError)
    assert results["app1"] is True


def test_unexpected_exception_is_not_a_host_error() -> None:
    with pytest.raises(ZeroDivisionError):
        map_hosts(hosts(2), lambda _one: 1 // 0)


def test_answers_of_names_every_host_that_failed() -> None:
    outcomes = {
        "app1": UnreachableError("app1", "it is down", hint="ssh app1"),
        "app2": "fine",
        "app3": CommandError("app3", "true", 3, "one\ntwo\n"),
    }
    with pytest.raises(FailedError) as caught:
        require_all(outcomes, activity="Shipping")
    assert "Shipping failed on 2 of 3 hosts" in caught.value.message
    assert all(
        text in str(caught.value) for text in ("app1: it is down", "app3: `true` exited with code 3", "two")
    )
    assert "app2" not in str(caught.value)
    assert require_all({"app2": "fine"}, activity="Shipping") == {"app2": "fine"}


# --- commands ----------------------------------------


class Exchanging(Connections):
    """Records the data that would be sent to a host."""

    def __init__(self, code: int = 0, stderr: bytes = b"") -> None:
        super().__init__()
        self.sent: list[tuple[str, Any]] = []
        self._answer = stderr, code

    def _exchange(self, *arguments: Any) -> Any:
        _host, full, _shown, given, _receive, _timeout = arguments
        self.sent.append((full, given))
        return self._answer


class Meeting(Connections):
    """Each session lasts until so many are open at once."""

    def __init__(self, parties: int) -> None:
        super().__init__()
        self.now = self.most = 0
        self._all = threading.Barrier(parties, timeout=10)
        self._counting = threading.Lock()

    def _connection(self, _host: Host) -> Any:
        return SimpleNamespace(transport=SimpleNamespace(open_session=self._open_session))

    def _open_session(self, **_: Any) -> Any:
        self._count(1)
        return SimpleNamespace(close=lambda: self._count(-1))

    def _count(self, more: int) -> None:
        with self._counting:
            self.now += more
            self.most = max(self.most, self.now)

    def meet(self, host: Host) -> None:
        with self._session(host, "id", 10):
            self._all.wait()


def test_concurrent_sessions_stay_within_openssh_limit() -> None:
    meeting = Meeting(connections.SESSIONS)
    target = host()
    commands = [threading.Thread(target=meeting.meet, args=(target,)) for _ in range(24)]
    for command in commands:
        command.start()
    for command in commands:
        command.join()
    assert meeting.now == 0
    assert meeting.most == connections.SESSIONS < 10


def test_commands_in_a_loop_do_not_starve_a_waiting_one(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(connections, "SESSIONS", 1)
    meeting, target = Meeting(1), host()
    waiting = threading.Thread(target=meeting.meet, args=(target,))
    with meeting._session(target, "first", 10):
        waiting.start()
        poll_until(lambda: len(meeting._queues[target.name]), lambda n: n == 2, seconds=10, poll_seconds=0.01)
    with meeting._session(target, "third", 10):
        waiting.join(timeout=10)
        assert not waiting.is_alive()


def test_command_reports_that_no_session_is_free(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(connections, "SESSIONS", 0)
    meeting = Meeting(1)
    with pytest.raises(TimedOutError, match="`id` did not start within"):
        meeting.run(host(), "id", timeout_seconds=0.01)
    monkeypatch.setattr(connections, "SESSIONS", 1)
    meeting.meet(host())  # the command that gave up has left the queue


def test_commands_use_passwordless_sudo() -> None:
    exchanging = Exchanging()
    exchanging.run(host(), "echo 'a b'; id")
    exchanging.run(host(), "id", sudo=False)
    assert [full for full, _ in exchanging.sent] == ["sudo -n -- sh -c 'echo '\"'\"'a b'\"'\"'; id'", "id"]


def test_input_is_not_in_the_command_nor_in_an_error() -> None:
    exchanging = Exchanging(code=1, stderr=b"no\n")
    with pytest.raises(CommandError) as caught:
        exchanging.run(host(), "cat > file", input="TOP SECRET")
    assert "TOP SECRET" not in str(caught.value)
    assert "TOP SECRET" not in exchanging.sent[0][0]


def test_exit_code_can_be_accepted() -> None:
    assert Exchanging(code=3).run(host(), "false", check=False).code == 3


def test_sudo_password_prompt_is_explained() -> None:
    exchanging = Exchanging(code=1, stderr=b"sudo: a password is required\n")
    with pytest.raises(Error, match="sudo asks for a password"):
        exchanging.run(host(), "id")


def test_file_names_are_quoted() -> None:
    exchanging = Exchanging()
    exchanging.put(host(), b"x", "/tmp/a b; rm -rf x", mode=0o600)
    assert exchanging.sent[0][0].endswith("put '/tmp/a b; rm -rf x' root:root 0600 1")


def test_partial_upload_replaces_nothing(tmp_path: Path) -> None:
    """Simulates a dropped connection: the host's shell reaches the end of its input too early."""
    target = tmp_path / "file"
    target.write_text("before")
    exchanging = Exchanging()
    exchanging.put(host(), b"after", str(target), owner=str(os.getuid()), group=str(os.getgid()))
    command = exchanging.sent[0][0].removeprefix("sudo -n -- ")
    cut = subprocess.run(["sh", "-c", command], input=b"aft", capture_output=True, check=False)
    assert (cut.returncode, cut.stderr) == (1, b"only 3 of 5 bytes arrived\n")
    assert [file.read_text() for file in tmp_path.iterdir()] == ["before"]
    subprocess.run(["sh", "-c", command], input=b"after", check=True)
    assert [file.read_text() for file in tmp_path.iterdir()] == ["after"]


def test_failed_copy_keeps_the_existing_file(tmp_path: Path) -> None:
    target = tmp_path / "file"
    target.write_text("before")
    with pytest.raises(CommandError):
        Exchanging(code=1, stderr=b"no such file").get(host(), "/nowhere", target)
    assert target.read_text() == "before"
    assert [file.name for file in tmp_path.iterdir()] == ["file"]


def test_dead_host_delays_only_one_command_and_is_used_again(monkeypatch: pytest.MonkeyPatch) -> None:
    is_up, callers = threading.Event(), []

    def connect(target: Host, **_options: Any) -> Any:
        callers.append(threading.current_thread())
        if not is_up.is_set():
            raise UnreachableError(target.name, "no SSH session with it")
        return SimpleNamespace(close=lambda: None, is_connected=True)

    monkeypatch.setattr(connections, "connect", connect)
    with Connections() as pool:
        pool.fail_fast = True
        for _ in range(3):
            with pytest.raises(UnreachableError):
                pool.run(host(), "true")
        assert callers.count(threading.current_thread()) == 1
        is_up.set()
        assert retry_until(lambda: pool._connection(host()), seconds=30, poll_seconds=0.1)
