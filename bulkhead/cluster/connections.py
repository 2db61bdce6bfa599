"""Runs commands and copies files on many hosts in parallel, over SSH.

Commands use the SSH channel directly, because Fabric's runner sends standard input one character per 10 ms.
"""

import bisect
import contextlib
import logging
import os
import queue
import shlex
import threading
import time
from collections import defaultdict, deque
from collections.abc import Callable, Iterable, Iterator, Mapping
from concurrent.futures import Future
from dataclasses import dataclass
from pathlib import Path
from typing import IO, Any

import paramiko
from fabric import Connection

from bulkhead.cluster import archive
from bulkhead.cluster.ssh import (
    CONNECT_TIMEOUT_SECONDS,
    NO_SESSION,
    connect,
    message_of,
)
from bulkhead.cluster.ssh_settings import ssh_command
from bulkhead.config.inventory import Host, Inventory, Select, load
from bulkhead.config.role import is_restricted
from bulkhead.errors import (
    CommandError,
    CutOffError,
    Error,
    FailedError,
    ForbiddenError,
    HostError,
    LateError,
    TimedOutError,
    UnreachableError,
)
from bulkhead.node.errors import Forbidden

COMMAND_TIMEOUT_SECONDS = 60.0
PARALLEL_HOSTS = 20
# A call that takes longer than this, and this many times as long as the median, yields to the next host.
STRAGGLER_SECONDS = 1.0
STRAGGLER_FACTOR = 3
LOAD_FILE = Path("/proc/loadavg")
POLL_SECONDS = 0.05
# Parallel sessions on one connection. OpenSSH refuses more than MaxSessions, 10 by default, and a command
# that timed out here may still use one.
SESSIONS = 8
KEEPALIVE_SECONDS = 1
RECONNECT_SECONDS = 1.0
CHUNK_BYTES = 64 * 1024
ARCHIVE_ATTEMPTS = 3

# With a Future, a command starts at once and gets its standard input later.
Input = str | bytes | IO[bytes] | Future[str] | None

# paramiko logs errors that it also raises; we report the exceptions.
logging.getLogger("paramiko").setLevel(logging.CRITICAL + 1)


@dataclass(frozen=True)
class Result:
    stdout: str
    stderr: str
    code: int


class Connections:
    """One connection per host, opened on first use. Thread-safe."""

    def __init__(self, *, connect_timeout_seconds: float = CONNECT_TIMEOUT_SECONDS) -> None:
        self._connect_timeout_seconds = connect_timeout_seconds
        self._open: dict[str, Connection] = {}
        self._locks: dict[str, threading.Lock] = {}
        # The commands of each host, in order of arrival. The first SESSIONS run, and the others wait.
        self._queues: defaultdict[str, list[object]] = defaultdict(list)
        self._queue_moved = threading.Condition()
        self._guard = threading.Lock()
        self._down: dict[str, UnreachableError] = {}
        self._responded: dict[str, float] = {}  # by host: when it last accepted a login or a session
        # For work that goes on without a dead host: only its first command waits for the timeout. Later ones
        # fail at once, until a connection in the background succeeds.
        self.fail_fast = False
        self.ticket = ""  # shows the hosts that a deployer holds the lock
        self._archives: dict[str, str] = {}  # by host: the directory of this version's programs
        self._uploads: defaultdict[str, threading.Lock] = defaultdict(threading.Lock)
        self._outdated: dict[str, Host] = {}

    def __enter__(self) -> Connections:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self, *hosts: str) -> None:
        """Closes the connections to these hosts, or to all. The next command connects again."""
        with self._guard:
            connections = [self._open.pop(name) for name in hosts or [*self._open] if name in self._open]
            self._down.clear()
        for connection in connections:
            connection.close()

    def run(
        self,
        host: Host,
        command: str,
        *,
        sudo: bool = True,
        input: Input = None,
        shown: str = "",
        timeout_seconds: float = COMMAND_TIMEOUT_SECONDS,
        check: bool = True,
    ) -> Result:
        """Runs a shell command, as root by default. Pass secrets in `input` (standard input), never in the
        command, which errors show. They show `shown` instead, if given. With `check`, an exit code other than
        0 raises an error."""
        full = f"sudo -n -- sh -c {shlex.quote(command)}" if sudo and not is_restricted() else command
        stdout = bytearray()
        stderr, code = self._exchange(host, full, shown or command, input, stdout.extend, timeout_seconds)
        result = Result(stdout.decode(errors="replace"), stderr.decode(errors="replace"), code)
        if check and code != 0:
            raise self._failure(host, shown or command, result)
        return result

    def follow(
        self,
        host: Host,
        command: str,
        receive: Callable[[bytes], Any],
        *,
        input: str | IO[bytes],
        seconds: float,
        shown: str = "",
    ) -> None:
        """Runs a command as the SSH user and streams its output, until it exits or close() is called."""
        # Without keepalives, a host that crashes would leave this waiting forever.
        self._connection(host).transport.set_keepalive(KEEPALIVE_SECONDS)
        stderr, code = self._exchange(host, command, shown or command, input, receive, seconds)
        if code != 0:
            raise self._failure(host, shown or command, Result("", stderr.decode(errors="replace"), code))

    def put(
        self,
        host: Host,
        source: Path | bytes,
        target: str,
        *,
        owner: str = "root",
        group: str = "root",
        mode: int = 0o644,
        timeout_seconds: float = 300,
    ) -> None:
        """Writes a file on a host atomically."""
        # For `cat`, a lost connection is the end of the file.
        script = (
            'set -e; umask 077; new=$(mktemp -- "$1.XXXXXX"); trap \'rm -f -- "$new"\' EXIT; '
            'cat > "$new"; got=$(stat -c %s -- "$new"); '
            '[ "$got" = "$4" ] || { echo "only $got of $4 bytes arrived" >&2; exit 1; }; '
            'chown -- "$2" "$new"; chmod -- "$3" "$new"; mv -fT -- "$new" "$1"'
        )
        size = len(source) if isinstance(source, bytes) else source.stat().st_size
        arguments = shlex.join([target, f"{owner}:{group}", f"{mode:04o}", str(size)])
        full = f"sudo -n -- sh -c {shlex.quote(script)} put {arguments}"
        shown = f"write {target}"
        if isinstance(source, bytes):
            stderr, code = self._exchange(host, full, shown, source, _ignore, timeout_seconds)
        else:
            with source.open("rb") as file:
                stderr, code = self._exchange(host, full, shown, file, _ignore, timeout_seconds)
        if code != 0:
            raise self._failure(host, shown, Result("", stderr.decode(errors="replace"), code))

    def get(self, host: Host, source: str, target: Path, *, timeout_seconds: float = 300) -> None:
        """Copies a file from a host atomically."""
        part = target.with_name(f".{target.name}.{os.getpid()}.part")
        try:
            with part.open("wb") as file:
                stderr, code = self._exchange(
                    host,
                    f"sudo -n -- cat -- {shlex.quote(source)}",
                    f"read {source}",
                    None,
                    file.write,
                    timeout_seconds,
                )
            if code != 0:
                raise self._failure(host, f"read {source}", Result("", stderr.decode(errors="replace"), code))
            part.replace(target)
        finally:
            part.unlink(missing_ok=True)

    def map_hosts[T](
        self,
        hosts: Iterable[Host],
        function: Callable[[Host], T],
        *,
        timeout_seconds: float | None = None,
        max_wait_seconds: float | None = None,
        connected_seconds: float | None = None,
    ) -> dict[str, T | Error]:
        """Calls the function for all hosts in parallel. Returns the results by host name, in the given order.
        The result of a call that failed or took too long is an Error.

        An old connection does not show that its host is alive, so only a host that responds during this call
        gets `connected_seconds`."""
        started = time.monotonic()

        def is_connected(name: str) -> bool:
            return self._responded.get(name, 0) >= started if connected_seconds else name in self._open

        return map_hosts(
            hosts,
            function,
            timeout_seconds=timeout_seconds,
            max_wait_seconds=max_wait_seconds,
            is_connected=is_connected,
            connected_seconds=connected_seconds,
        )

    def outdated(self) -> list[Host]:
        """The hosts that have run a program or probe, and that another version of Bulkhead has converged."""
        # Asks those again, because a converge may have run since. A host that has died does not count.
        hosts = list(self._outdated.values())
        results = self.map_hosts(hosts, self.require_archive)
        return [host for host in hosts if host.name in self._outdated and results[host.name] is None]

    def _failure(self, host: Host, command: str, result: Result) -> HostError:
        if "sudo:" in result.stderr and "password is required" in result.stderr:
            return HostError(
                host.name,
                "sudo asks for a password, which operations cannot enter.",
                hint="Allow sudo without a password for the SSH user. "
                f"Test it: `{ssh_command(host)} sudo -n id`.",
            )
        return CommandError(host.name, command, result.code, result.stderr or result.stdout)

    def _connection(self, host: Host) -> Connection:
        with self._guard:
            lock = self._locks.setdefault(host.name, threading.Lock())
        with lock:
            connection = self._open.get(host.name)
            if connection is None or not connection.is_connected:
                if known := self._down.get(host.name):
                    raise known.with_traceback(None)
                try:
                    connection = connect(host, timeout_seconds=self._connect_timeout_seconds)
                except UnreachableError as error:
                    # Not after a rejected login or key: repeating those could get this machine banned.
                    if self.fail_fast and error.reason.startswith(NO_SESSION):
                        self._down[host.name] = error
                        threading.Thread(target=self._await_return, args=(host,), daemon=True).start()
                    raise
                with self._guard:
                    self._open[host.name] = connection
                    self._responded[host.name] = time.monotonic()
            return connection

    def _await_return(self, host: Host) -> None:
        while host.name in self._down:
            try:
                connect(host, timeout_seconds=self._connect_timeout_seconds).close()
            except UnreachableError:
                time.sleep(RECONNECT_SECONDS)  # retry interval
            else:
                self._down.pop(host.name, None)

    @contextlib.contextmanager
    def _session(self, host: Host, shown: str, timeout_seconds: float) -> Iterator[paramiko.Channel]:
        """Waits for one of the host's SESSIONS and opens it.

        A semaphore would not do: threads that run commands in a loop would starve the one that waits."""
        ticket = object()
        with self._queue_moved:
            tickets = self._queues[host.name]
            tickets.append(ticket)
        try:
            with self._queue_moved:
                admitted = self._queue_moved.wait_for(lambda: ticket in tickets[:SESSIONS], timeout_seconds)
            if not admitted:
                raise TimedOutError(
                    host.name,
                    f"`{shown}` did not start within {timeout_seconds:g} s: {SESSIONS} others are running.",
                )
            with contextlib.closing(
                self._connection(host).transport.open_session(timeout=timeout_seconds)
            ) as channel:
                self._responded[host.name] = time.monotonic()
                yield channel
        finally:
            with self._queue_moved:
                tickets.remove(ticket)
                self._queue_moved.notify_all()

    def _exchange(
        self,
        host: Host,
        full: str,
        shown: str,
        input: Input,
        receive: Callable[[bytes], Any],
        timeout_seconds: float,
    ) -> tuple[bytes, int]:
        """Like _execute(). If the command needs the archive and the host lacks it, uploads that first."""
        if is_restricted():
            full = f"--ticket {self.ticket} {full}" if self.ticket else full
            stderr, code = self._execute(host, full, shown, input, receive, timeout_seconds)
            _require_allowed(host, stderr, code)
            return stderr, code
        if archive.directory() not in full:
            return self._execute(host, full, shown, input, receive, timeout_seconds)
        if not isinstance(input, str | bytes | Future | None):
            self.require_archive(host)  # a stream cannot be sent twice
        place = self._archives.get(host.name)
        for _ in range(ARCHIVE_ATTEMPTS):
            command = archive.guarded(full, place or archive.directory())
            stderr, code = self._execute(host, command, shown, input, receive, timeout_seconds)
            report = archive.Report.parse(stderr)
            if report.is_outdated:
                self._outdated[host.name] = host
            else:
                self._outdated.pop(host.name, None)
            if report.is_in_memory:
                place = self._archives[host.name] = archive.volatile_directory()
            elif report.is_missing:
                place = self._upload(host, place)
            else:
                return report.stderr, code
        raise HostError(
            host.name, f"Bulkhead's programs were uploaded, but the SSH user cannot read {place}."
        )

    def require_archive(self, host: Host) -> None:
        """Uploads this version's programs if the host lacks them, and notes whether it is outdated."""
        self.run(host, f"test -d {archive.directory()}", sudo=False)

    def _upload(self, host: Host, lacking: str | None) -> str:
        """Returns the archive's directory on the host. Threads that miss it together upload it once."""
        with self._guard:
            lock = self._uploads[host.name]
        with lock:
            if self._archives.get(host.name) == lacking:
                program = archive.upload("store")
                output = self.run(
                    host, archive.RECEIVE, input=program, shown="upload Bulkhead's programs"
                ).stdout
                is_volatile = archive.volatile_directory() in output
                self._archives[host.name] = (
                    archive.volatile_directory() if is_volatile else archive.directory()
                )
            return self._archives[host.name]

    def _execute(
        self,
        host: Host,
        full: str,
        shown: str,
        input: Input,
        receive: Callable[[bytes], Any],
        timeout_seconds: float,
    ) -> tuple[bytes, int]:
        """Runs a command, streams its output, and returns standard error and exit code. The
        timeout starts when a session is free."""
        stderr = bytearray()
        lost = f"the connection was lost while `{shown}` ran"
        try:
            with self._session(host, shown, timeout_seconds) as channel:
                deadline = time.monotonic() + timeout_seconds
                channel.settimeout(timeout_seconds)
                channel.exec_command(full)
                # All three streams need a thread: a command blocks forever if nothing reads its output.
                threads = [
                    threading.Thread(target=_feed, args=(channel, input), daemon=True),
                    threading.Thread(target=_drain, args=(channel, stderr), daemon=True),
                ]
                for thread in threads:
                    thread.start()
                while True:
                    channel.settimeout(max(0.001, deadline - time.monotonic()))
                    data = channel.recv(CHUNK_BYTES)
                    if not data:
                        break
                    receive(data)
                if not channel.status_event.wait(max(0.001, deadline - time.monotonic())):
                    raise TimeoutError
                threads[1].join(max(0.001, deadline - time.monotonic()))
                code = channel.recv_exit_status()
        except TimeoutError:
            message = f"`{shown}` did not finish within {timeout_seconds:g} s and may still be running."
            raise TimedOutError(host.name, message) from None
        except (paramiko.SSHException, OSError, EOFError) as error:
            raise CutOffError(
                host.name,
                f"{lost} ({message_of(error)}). The command may still be running.",
                hint=f"Check the host: `{ssh_command(host)}`.",
            ) from None
        if code == -1:
            raise CutOffError(host.name, f"{lost}. The command may still be running.")
        return bytes(stderr), code


def _require_allowed(host: Host, stderr: bytes, code: int) -> None:
    _, prefix, reason = stderr.decode(errors="replace").partition(Forbidden.PREFIX)
    if prefix and code == Forbidden.code:
        raise ForbiddenError(f"{host.name} refuses: {reason.strip()}.", hint="See docs/team.md for roles.")


@contextlib.contextmanager
def cluster(select: Select | None = None) -> Iterator[tuple[Inventory, Connections]]:
    """The inventory and the connections for one operation."""
    inventory = load(select)
    with Connections() as connections:
        yield inventory, connections


def map_hosts[T](
    hosts: Iterable[Host],
    function: Callable[[Host], T],
    *,
    timeout_seconds: float | None = None,
    max_wait_seconds: float | None = None,
    is_connected: Callable[[str], bool] = lambda _: False,
    connected_seconds: float | None = None,
) -> dict[str, T | Error]:
    """Calls `function` for every host, PARALLEL_HOSTS at a time, not counting stragglers.

    A host's timeout starts with its call. Slow hosts get until `max_wait_seconds` if one is connected,
    and so merely busy, or if more than a quarter are slow, because this machine is then the bottleneck.
    `connected_seconds` replaces that limit for the connected hosts themselves."""
    targets = list(hosts)
    waiting = deque(targets)
    outcomes: queue.SimpleQueue[tuple[str, T | Exception]] = queue.SimpleQueue()
    results: dict[str, T | Error] = {}
    calls = _Calls(timeout_seconds, max_wait_seconds, is_connected, connected_seconds)

    def call(host: Host) -> None:
        try:
            outcomes.put((host.name, function(host)))
        except Exception as error:  # the caller's thread raises it unless it is an Error
            outcomes.put((host.name, error))

    while True:
        now = time.monotonic()
        results |= calls.expire(now)
        for _ in range(min(len(waiting), calls.free_slots(now))):
            host = waiting.popleft()
            calls.start(host.name, now)
            # Daemon threads, so that a hanging host cannot keep the program from exiting.
            threading.Thread(target=call, args=(host,), daemon=True).start()
        if not calls.running:
            return {host.name: results[host.name] for host in targets}
        try:
            name, outcome = outcomes.get(timeout=POLL_SECONDS)
        except queue.Empty:
            continue
        if isinstance(outcome, Exception) and not isinstance(outcome, Error):
            raise outcome
        if isinstance(outcome, ForbiddenError):  # it must not look like a dead host
            raise outcome
        results[name] = outcome
        calls.finish(name, time.monotonic(), succeeded=not isinstance(outcome, Error))


class _Calls:
    """The running calls of map_hosts(): which of them are stragglers, and which have timed out."""

    def __init__(
        self,
        timeout: float | None,
        max_wait: float | None,
        is_connected: Callable[[str], bool],
        connected: float | None = None,
    ) -> None:
        self.running: dict[str, float] = {}  # start times, by host
        self._timeout, self._max_wait, self._is_connected = timeout, max_wait, is_connected
        self._connected = connected
        self._started = 0
        self._extended: set[str] = set()
        self._durations: list[float] = []  # of successful calls, sorted

    def start(self, name: str, now: float) -> None:
        self.running[name] = now
        self._started += 1

    def finish(self, name: str, now: float, *, succeeded: bool) -> None:
        started = self.running.pop(name, None)
        if started is not None and succeeded:
            bisect.insort(self._durations, now - started)

    def free_slots(self, now: float) -> int:
        stragglers = sum(self._straggles(name, now - at) for name, at in self.running.items())
        return PARALLEL_HOSTS - len(self.running) + (0 if stragglers and _is_overloaded() else stragglers)

    def _straggles(self, name: str, seconds: float) -> bool:
        """Relative to the other hosts: if all are slow, more calls at once would only slow them further."""
        if not self._durations:
            return seconds > STRAGGLER_SECONDS and not self._is_connected(name)
        median = self._durations[len(self._durations) // 2]
        return seconds > max(STRAGGLER_SECONDS, STRAGGLER_FACTOR * median)

    def expire(self, now: float) -> dict[str, LateError]:
        """Stops waiting for the calls that have timed out, and returns their errors."""
        if self._timeout is None:
            return {}
        slow = [name for name, started in self.running.items() if now - started >= self._timeout]
        if 4 * len(slow) > self._started or any(map(self._is_connected, slow)):
            self._extended.update(slow)
        late = {}
        for name in slow:
            limit = (self._max_wait if name in self._extended else None) or self._timeout
            if self._connected and self._is_connected(name):
                limit = self._connected
            if now - self.running[name] >= limit:
                del self.running[name]
                late[name] = LateError(name, limit)
        return late


def _is_overloaded() -> bool:
    """Whether processes queue for this machine's cores, as those of a lab do. Hosts then seem slow, and more
    calls would make their logins time out."""
    try:
        runnable = int(LOAD_FILE.read_text().split()[3].partition("/")[0])
    except OSError:  # not Linux
        return False
    return runnable > 2 * (os.cpu_count() or 1)


def require_all[T](outcomes: Mapping[str, T | Error], *, activity: str) -> dict[str, T]:
    """The results of all hosts. Raises one error that names every host that failed."""
    failures = {name: outcome for name, outcome in outcomes.items() if isinstance(outcome, Error)}
    if failures:
        hints = list(dict.fromkeys(error.hint for error in failures.values() if error.hint))
        lines = "".join(f"\n  {error.message}" for error in failures.values())
        message = f"{activity} failed on {len(failures)} of {len(outcomes)} hosts:{lines}"
        raise FailedError(message, hint="\n  ".join(hints))
    return {name: outcome for name, outcome in outcomes.items() if not isinstance(outcome, Error)}


def _feed(channel: paramiko.Channel, input: Input) -> None:
    if isinstance(input, Future):
        input = input.result()
    try:
        if isinstance(input, str):
            channel.sendall(input.encode())
        elif isinstance(input, bytes):
            channel.sendall(input)
        elif input is not None:
            while chunk := input.read(CHUNK_BYTES):
                channel.sendall(chunk)
        channel.shutdown_write()
    except OSError, ValueError, EOFError, paramiko.SSHException:
        # The command exited and the caller closed `input`, or the connection is lost: the reader reports it.
        return


def _drain(channel: paramiko.Channel, into: bytearray) -> None:
    try:
        while data := channel.recv_stderr(CHUNK_BYTES):
            into.extend(data)
    except OSError:
        return


def _ignore(data: bytes) -> None:
    """Discards output."""
