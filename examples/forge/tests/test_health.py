import socket
import threading
from unittest import mock

from django.conf import settings
from django.db import OperationalError, connection, connections
from django.http import HttpResponse
from django.test import RequestFactory, SimpleTestCase, TestCase, override_settings

from forge import checks, health, standby
from forge.health import Check, Scope
from forge.middleware import database_gate

OPERATOR = {"X-Forge-Operator": "the operators' secret"}


class Health(SimpleTestCase):
    def setUp(self):
        self.answers = {"disk": "fine", "database": "fine"}
        self.checks = [
            Check("disk", Scope.NODE, lambda: self.ask("disk")),
            Check("database", Scope.SHARED, lambda: self.ask("database")),
        ]
        self.enterContext(mock.patch.object(health, "registry", self.checks))
        # Long enough for a loaded machine to start a thread, short enough to wait for in a test.
        self.enterContext(mock.patch.object(health, "DEADLINE_SECONDS", 1))
        self.enterContext(mock.patch.object(health, "GONE_SECONDS", 1))

    def ask(self, name):
        outcome = self.answers[name]
        if isinstance(outcome, Exception):
            raise outcome
        if isinstance(outcome, threading.Event):
            outcome.wait(10)
        return str(outcome)

    def ready(self, query="", **headers):
        # Like a load balancer's check: no TLS, and an address that is not in ALLOWED_HOSTS.
        return self.client.get(f"/readyz{query}", headers={"Host": "198.51.100.21", **headers})

    def test_liveness_runs_no_checks(self):
        self.answers = {"disk": OSError("gone"), "database": OperationalError("gone")}
        response = self.client.get("/livez", headers={"Host": "198.51.100.21"})
        self.assertEqual((response.status_code, response.json()), (200, {"status": "live"}))

    def test_ready(self):
        response = self.ready()
        self.assertEqual((response.status_code, response.json()), (200, {"status": "ready"}))
        self.assertEqual((response["X-Served-By"], response["X-Release"]), ("app7", "release-of-the-tests"))
        self.assertEqual(response["Cache-Control"], "no-store")

    def test_host_fault_fails_readiness(self):
        self.answers["disk"] = OSError("read-only file system")
        response = self.ready()
        self.assertEqual((response.status_code, response.json()), (503, {"status": "unready"}))

    def test_shared_fault_degrades_and_fails_only_when_strict(self):
        self.answers["database"] = OperationalError("connection refused")
        response = self.ready()
        self.assertEqual((response.status_code, response.json()), (200, {"status": "degraded"}))
        self.assertEqual(self.ready("?strict=1").status_code, 503)

    def test_host_fault_takes_precedence_over_shared_fault(self):
        self.answers = {"disk": OSError("gone"), "database": OperationalError("gone")}
        self.assertEqual(self.ready().json(), {"status": "unready"})

    def test_strict_bypasses_the_cache(self):
        self.assertEqual(self.ready().json(), {"status": "ready"})
        self.answers["database"] = OperationalError("connection refused")
        self.assertEqual(self.ready("?strict=1").json(), {"status": "degraded"})

    def test_details_are_for_operators_only(self):
        self.answers["database"] = OperationalError("connection to 198.51.100.40\nrefused")
        detail = self.ready(**OPERATOR).json()
        self.assertEqual((detail["node"], detail["release"]), ("app7", "release-of-the-tests"))
        self.assertEqual(
            detail["checks"][1] | {"milliseconds": 0},
            {
                "name": "database",
                "scope": "shared",
                "ok": False,
                "detail": "OperationalError: connection to 198.51.100.40 refused",
                "milliseconds": 0,
            },
        )
        for guess in ("", "the operators' secre", "ü"):
            self.assertEqual(self.ready(**{"X-Forge-Operator": guess}).json(), {"status": "degraded"})

    def test_details_are_shown_on_the_private_socket(self):
        self.answers["disk"] = OSError("read-only file system")
        body = self.client.get("/readyz?strict=1", REMOTE_ADDR="").json()
        self.assertEqual(
            [check["detail"] for check in body["checks"] if not check["ok"]],
            ["OSError: read-only file system"],
        )

    @override_settings(OPERATOR_TOKEN="")
    def test_without_a_secret_nobody_is_an_operator(self):
        self.assertEqual(self.ready(**{"X-Forge-Operator": ""}).json(), {"status": "ready"})

    def test_hung_check_costs_one_thread_and_one_deadline(self):
        release = self.answers["database"] = threading.Event()
        self.addCleanup(release.set)
        idle = self.checks[1]._idle
        with mock.patch.object(idle, "wait", wraps=idle.wait) as waits:
            statuses = [self.ready().json()["status"] for _ in range(5)]
        self.assertEqual(statuses, ["degraded"] * 5)
        self.assertLess(sum(call.args[0] for call in waits.mock_calls), 1.5 * health.DEADLINE_SECONDS)
        self.assertEqual(sum(thread.name == "check database" for thread in threading.enumerate()), 1)
        self.assertIn("no answer for", self.ready(**OPERATOR).json()["checks"][1]["detail"])

    def test_recovery_is_detected_immediately(self):
        database = self.checks[1]
        self.answers["database"] = OperationalError("connection refused")
        self.ready()
        self.assertTrue(database.still_fails())
        self.answers["database"] = "fine"
        self.assertFalse(database.still_fails())

    def test_slow_dependency_is_reported_but_still_used(self):
        database = self.checks[1]
        unblock = self.answers["database"] = threading.Event()
        self.addCleanup(unblock.set)
        self.enterContext(mock.patch.object(health, "GONE_SECONDS", 60))
        self.assertEqual(self.ready().json(), {"status": "degraded"})
        self.assertFalse(database.still_fails())

    def test_request_waits_for_a_running_probe(self):
        database = self.checks[1]
        unblock = self.answers["database"] = threading.Event()
        self.addCleanup(unblock.set)
        self.ready()  # waits until the deadline, after which the check fails
        threading.Timer(health.DEADLINE_SECONDS / 4, unblock.set).start()
        self.assertFalse(database.still_fails())

    def test_every_request_waits_after_a_switchover(self):
        database = self.checks[1]
        unblock = self.answers["database"] = threading.Event()
        self.addCleanup(unblock.set)
        self.ready()
        self.enterContext(mock.patch.object(database, "_waiting", threading.Semaphore(0)))  # no free slot
        threading.Timer(health.DEADLINE_SECONDS / 4, unblock.set).start()
        self.assertFalse(database.still_fails())

    def test_write_waits_for_a_probe_that_a_read_gave_up_on(self):
        database = self.checks[1]
        unblock = self.answers["database"] = threading.Event()
        self.addCleanup(unblock.set)
        self.ready()
        self.assertTrue(database.still_fails())
        self.enterContext(mock.patch.object(database, "_waiting", threading.Semaphore(0)))  # no free slot
        self.enterContext(mock.patch.object(checks, "database", database))
        threading.Timer(1.5 * health.DEADLINE_SECONDS, unblock.set).start()
        gate = database_gate(lambda _: HttpResponse(status=201))
        self.assertEqual(gate(RequestFactory().post("/api/repositories")).status_code, 201)

    def test_only_writes_get_the_connect_timeout_for_a_switchover(self):
        self.enterContext(mock.patch.object(checks, "database", self.checks[1]))
        self.enterContext(mock.patch.object(connections["default"], "settings_dict", settings.POSTGRESQL))
        gate = database_gate(lambda _: connection.settings_dict["OPTIONS"]["connect_timeout"])
        timeouts = [gate(RequestFactory().generic(method, "/")) for method in ("GET", "POST", "GET")]
        self.assertEqual(timeouts, [2, 10, 2])

    def test_probe_from_before_a_recovery_is_repeated(self):
        database = self.checks[1]
        outcomes = [OperationalError("connection refused"), OperationalError("connection refused"), "fine"]
        with mock.patch.object(database, "_probe", side_effect=outcomes):
            self.ready()
            self.assertFalse(database.still_fails())

    def test_other_requests_fail_fast_after_a_failed_wait(self):
        database = self.checks[1]
        unblock = self.answers["database"] = threading.Event()
        self.addCleanup(unblock.set)
        self.ready()
        self.assertTrue(database.still_fails())
        only_slot = self.enterContext(mock.patch.object(database, "_waiting", threading.Lock()))
        waiter = threading.Thread(target=database.still_fails)
        waiter.start()
        self.addCleanup(waiter.join)
        while not only_slot.locked():
            self.assertTrue(waiter.is_alive(), "no request waits for the answer")
        self.assertTrue(database.still_fails())
        self.assertTrue(waiter.is_alive(), "the second one waited as well")


class RealChecksTest(TestCase):
    def test_this_process_is_ready(self):
        self.assertEqual(self.client.get("/readyz?strict=1").json(), {"status": "ready"})

    @override_settings(RUNTIME_DIRECTORY="/nonexistent/forge")
    def test_readiness_fails_with_an_unwritable_runtime_directory(self):
        self.addCleanup(checks.runtime_directory.forget)
        self.assertEqual(self.client.get("/readyz?strict=1").status_code, 503)


class SilentDatabaseTest(SimpleTestCase):
    """A real PostgreSQL client against a server that accepts connections but never responds."""

    databases = {"default"}  # otherwise Django itself forbids the connection

    def test_pages_fail_fast_and_readiness_does_not_block(self):
        from django.db.backends.postgresql.base import DatabaseWrapper
        from django.db.utils import load_backend

        server = socket.create_server(("127.0.0.1", 0))
        self.addCleanup(server.close)
        defaults = {"AUTOCOMMIT": True, "ATOMIC_REQUESTS": False, "TIME_ZONE": None}
        address = {"HOST": "127.0.0.1", "PORT": server.getsockname()[1]}
        load_backend("django.db.backends.postgresql")
        silent = DatabaseWrapper({**defaults, **settings.POSTGRESQL, **address})
        silent.inc_thread_sharing()
        self.enterContext(mock.patch.object(checks, "_kept_connection", silent))
        checks.database.forget()
        self.addCleanup(checks.database.forget)

        probe_finished = checks.database._idle
        self.assertEqual(self.client.get("/readyz").json(), {"status": "degraded"})
        self.assertFalse(probe_finished.is_set(), "readiness waited for it")
        self.assertTrue(probe_finished.wait(10), "the probe outlived its connect timeout")
        # Simulates a request whose wait has failed, and another one that still waits.
        self.enterContext(mock.patch.dict(checks.database._fail_fast_until, {health.DEADLINE_SECONDS: 1e99}))
        only_slot = self.enterContext(mock.patch.object(checks.database, "_waiting", threading.Lock()))
        only_slot.acquire()
        checks.database.ask(max_age_seconds=0)
        self.enterContext(mock.patch.object(standby, "is_there", return_value=False))
        page = self.client.get("/", headers={"Host": "forge.example"}, secure=True)
        api = self.client.get("/api/repositories", headers={"Host": "forge.example"}, secure=True)
        self.assertFalse(probe_finished.is_set(), "these two waited for the next one")
        self.assertEqual((page.status_code, api.status_code), (503, 503))
        self.assertEqual((page["Retry-After"], page["X-Served-By"]), ("5", "app7"))
        self.assertIn("The database does not answer", api.json()["error"])
        self.assertTrue(probe_finished.wait(10))  # the probe uses objects that the cleanup removes
