"""Watches the owner and the outages of each virtual IP from outside the hosts."""

import contextlib
import ctypes
import os
import socket
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from types import TracebackType
from typing import Any

from bulkhead.config.inventory import VirtualAddress
from bulkhead.node.load_balancers.address_guard import Kernel

SAMPLE_SECONDS = 0.02
NETWORK_NAMESPACE = 0x40000000  # CLONE_NEWNET
LOOPBACK = 1  # the index of lo: an address there only serves older connections
TRY_SECONDS = 0.3


def kernel_of(process: str) -> Any:
    """Reads the kernel's addresses in this process's network namespace, even while the process is frozen."""
    libc = ctypes.CDLL(None, use_errno=True)
    kernels: list[Any] = []

    def enter() -> None:
        with open(f"/proc/{process}/ns/net", "rb") as place:
            if libc.setns(place.fileno(), NETWORK_NAMESPACE):
                raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
        kernels.append(Kernel())  # a socket stays in its namespace after the thread exits

    thread = threading.Thread(target=enter)
    thread.start()
    thread.join()
    return kernels[0]


class Beside:
    """Threads that run while a `with` block does."""

    def __init__(self, *loops: Callable[[], None]) -> None:
        self._stop = threading.Event()
        self._problems: list[Exception] = []
        self._threads = [threading.Thread(target=self._turn, args=(loop,), daemon=True) for loop in loops]

    def _turn(self, loop: Callable[[], None]) -> None:
        try:
            while not self._stop.is_set():
                loop()
                self._stop.wait(SAMPLE_SECONDS)
        except Exception as problem:  # reported at the end: a failed watcher misses events
            self._problems.append(problem)

    def __enter__(self) -> "Beside":
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        self._stop.set()
        for thread in self._threads:
            thread.join()
        if self._problems and error is None:
            raise self._problems[0]


class Owners(Beside):
    """Records each change of an address's owner. `processes`: one process of each load balancer."""

    def __init__(self, processes: Mapping[str, str], addresses: Sequence[VirtualAddress]) -> None:
        super().__init__(self._look)
        self._kernels = {host: kernel_of(process) for host, process in processes.items()}
        self._names = {vip.address: vip.name for vip in addresses}
        self.changes: dict[str, list[tuple[float, tuple[str, ...]]]] = {vip.name: [] for vip in addresses}
        self.samples = 0

    def _look(self) -> None:
        seen = {
            host: {address for number, address in kernel.present() if number != LOOPBACK}
            for host, kernel in self._kernels.items()
        }
        now = time.monotonic()
        self.samples += 1
        for address, name in self._names.items():
            owners = tuple(host for host, present in seen.items() if address in present)
            if not self.changes[name] or self.changes[name][-1][1] != owners:
                self.changes[name].append((now, owners))

    def now(self, name: str) -> tuple[str, ...]:
        return self.changes[name][-1][1] if self.changes[name] else ()

    def moved(self) -> bool:
        """Whether any address has changed its owner since the watcher started."""
        return any(len(changes) > 1 for changes in self.changes.values())

    def both_seconds(self, name: str) -> float:
        """The total time for which the address had more than one owner."""
        changes = self.changes[name]
        ends = [at for at, _ in changes[1:]] + [time.monotonic()]
        return sum(end - at for (at, owners), end in zip(changes, ends, strict=True) if len(owners) > 1)

    def summary(self, since: float) -> str:
        return "\n".join(
            f"  {name}: "
            + ", ".join(f"{at - since:+.2f} s {'+'.join(owners) or 'nobody'}" for at, owners in changes)
            for name, changes in self.changes.items()
        )


class Gaps(Beside):
    """Opens one connection after another to each address, and measures the longest time without a response.

    It uses port 80, where the load balancer itself responds, so back ends do not affect the result.
    """

    def __init__(self, addresses: Sequence[VirtualAddress]) -> None:
        super().__init__(*(lambda vip=vip: self._ask(vip) for vip in addresses))
        started = time.monotonic()
        self.answers = {vip.name: 0 for vip in addresses}
        self.longest = {vip.name: 0.0 for vip in addresses}
        self._last = {vip.name: started for vip in addresses}

    def _ask(self, address: VirtualAddress) -> None:
        with (
            contextlib.suppress(OSError),
            socket.create_connection((address.address, 80), timeout=TRY_SECONDS) as connection,
        ):
            connection.sendall(b"GET / HTTP/1.0\r\nHost: probe\r\n\r\n")
            if connection.recv(64).startswith(b"HTTP/1."):
                now = time.monotonic()
                self.answers[address.name] += 1
                self.longest[address.name] = max(self.longest[address.name], now - self._last[address.name])
                self._last[address.name] = now

    def longest_of(self, name: str) -> float:
        return max(self.longest[name], time.monotonic() - self._last[name])
