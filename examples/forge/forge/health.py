"""Liveness and readiness: the registry of checks and the two endpoints.

A check is a function that returns a short message for the operator, or raises. It runs in a separate thread,
one run at a time. A dependency that hangs (a black hole, a dead NFS server) therefore blocks one thread, but
not the response to the load balancer.
"""

import enum
import math
import secrets
import threading
import time
from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass

from django.conf import settings
from django.http import HttpRequest, HttpResponse, JsonResponse

# A check that takes longer counts as failed. Load balancers wait only a few seconds.
DEADLINE_SECONDS = 1.0
# Requests are refused only after this longer time, because a briefly slow dependency still serves them.
GONE_SECONDS = 3.0
# Each load balancer checks each pool about once a second. These checks share one result.
FRESH_SECONDS = 1.0
# How long a failure stays valid without a newer result.
BELIEVED_SECONDS = 5.0


class Scope(enum.StrEnum):
    NODE = "node"  # a fault of this host: the load balancer must send requests elsewhere
    SHARED = "shared"  # a dependency of all hosts: sending requests elsewhere does not help
    # Affects part of the work on all hosts. The rest continues, and a release with a fix must be accepted.
    PART = "part"


@dataclass(frozen=True)
class Result:
    ok: bool
    detail: str
    milliseconds: int
    finished_at: float


class Check:
    def __init__(self, name: str, scope: Scope, probe: Callable[[], str]) -> None:
        self.name = name
        self.scope = scope
        self._probe = probe
        self._lock = threading.Lock()
        self._idle = threading.Event()
        self._idle.set()
        # In an outage, half of the threads wait for a result. The rest serve health checks and fail fast.
        self._waiting = threading.BoundedSemaphore(max(1, settings.POOL_THREADS // 2))
        # By the length of the wait: a short one that failed does not show that a longer one will.
        self._fail_fast_until: dict[float, float] = defaultdict(lambda: -math.inf)
        self._started_at = 0.0
        self._result: Result | None = None

    def ask(self, max_age_seconds: float = FRESH_SECONDS) -> None:
        """Starts the probe, unless one is running or the last result is recent enough."""
        with self._lock:
            if not self._idle.is_set():
                return
            if self._result and time.monotonic() - self._result.finished_at < max_age_seconds:
                return
            self._idle.clear()
            self._started_at = time.monotonic()
        threading.Thread(target=self._run, name=f"check {self.name}", daemon=True).start()

    def wait(self) -> Result:
        """Returns the latest result. Waits for a running probe until its deadline."""
        self._idle.wait(max(0.0, self._started_at + DEADLINE_SECONDS - time.monotonic()))
        return self._latest()

    def is_known_to_fail(self) -> bool:
        """Returns whether the last result is a recent failure. Never blocks."""
        latest = self._latest()
        if latest.ok:
            return False
        self.ask()
        return time.monotonic() - latest.finished_at < BELIEVED_SECONDS

    def still_fails(self, wait_seconds: float = DEADLINE_SECONDS) -> bool:
        """Returns whether the dependency is still down. For requests that cannot succeed without it.

        Requests wait for a new result, up to `wait_seconds`: after a switchover, the load balancers release
        them all before the probe has reconnected. Once a wait has failed, only a few requests at a time wait,
        and the others use the last known result.
        """
        if self._latest(unless_slow=True).ok:
            return False
        has_slot = self._waiting.acquire(blocking=False)
        if not has_slot and time.monotonic() < self._fail_fast_until[wait_seconds]:
            return self.is_known_to_fail()
        try:
            started_at = time.monotonic()
            deadline = started_at + wait_seconds
            for _ in range(2):  # a running probe may have started before the recovery
                self.ask(max_age_seconds=0)
                self._idle.wait(max(0.0, deadline - time.monotonic()))
                if self._latest(unless_slow=True).ok:
                    return False
            now = time.monotonic()
            waited = now - started_at
            self._fail_fast_until[wait_seconds] = now + waited + DEADLINE_SECONDS  # outlasts the next wait
            return True
        finally:
            if has_slot:
                self._waiting.release()

    @property
    def detail(self) -> str:
        return self._latest().detail

    def forget(self) -> None:
        self._result = None

    def _latest(self, *, unless_slow: bool = False) -> Result:
        now = time.monotonic()
        with self._lock:
            pending_seconds = 0.0 if self._idle.is_set() else now - self._started_at
            if pending_seconds >= (GONE_SECONDS if unless_slow else DEADLINE_SECONDS):
                return Result(
                    False, f"no answer for {pending_seconds:.1f} s", int(pending_seconds * 1000), now
                )
            return self._result or Result(True, "not asked yet", 0, now)

    def _run(self) -> None:
        try:
            ok, detail = True, self._probe()
        except Exception as error:  # any exception is a failed check
            ok, detail = False, f"{type(error).__name__}: {' '.join(str(error).split())}"
        finished_at = time.monotonic()
        with self._lock:
            elapsed = int((finished_at - self._started_at) * 1000)
            self._result = Result(ok, detail, elapsed, finished_at)
            self._idle.set()


registry: list[Check] = []


def check(name: str, scope: Scope) -> Callable[[Callable[[], str]], Check]:
    """Decorator that registers the function as a check for /readyz."""

    def register(probe: Callable[[], str]) -> Check:
        registry.append(Check(name, scope, probe))
        return registry[-1]

    return register


def live(request: HttpRequest) -> HttpResponse:
    return JsonResponse({"status": "live"})


def ready(request: HttpRequest) -> HttpResponse:
    strict = request.GET.get("strict") == "1"
    for health_check in registry:
        health_check.ask(max_age_seconds=0 if strict else FRESH_SECONDS)
    results = [(health_check, health_check.wait()) for health_check in registry]
    failed = {health_check.scope for health_check, result in results if not result.ok}
    status = "unready" if Scope.NODE in failed else "degraded" if failed else "ready"
    body: dict[str, object] = {"status": status}
    if _is_operator(request):
        body |= {
            "node": settings.NODE_NAME,
            "release": settings.RELEASE_ID,
            "checks": [
                {
                    "name": health_check.name,
                    "scope": health_check.scope,
                    "ok": result.ok,
                    "detail": result.detail,
                    "milliseconds": result.milliseconds,
                }
                for health_check, result in results
            ],
        }
    refused = status == "unready" or (strict and Scope.SHARED in failed)
    return JsonResponse(body, status=503 if refused else 200)


def _is_operator(request: HttpRequest) -> bool:
    if request.META.get("REMOTE_ADDR") == "":
        return True  # the request came through the instance's private socket, which only root can open
    token = request.headers.get("X-Forge-Operator", "")
    return bool(settings.OPERATOR_TOKEN) and secrets.compare_digest(
        token.encode(), settings.OPERATOR_TOKEN.encode()
    )


ENDPOINTS = {"/livez": live, "/readyz": ready}


def endpoints(get_response: Callable[[HttpRequest], HttpResponse]) -> Callable[[HttpRequest], HttpResponse]:
    def middleware(request: HttpRequest) -> HttpResponse:
        endpoint = ENDPOINTS.get(request.path)
        if endpoint is None:
            return get_response(request)
        response = endpoint(request)
        response["Cache-Control"] = "no-store"
        return response

    return middleware
