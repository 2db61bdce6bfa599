"""Runs without a cluster: SQLite instead of PostgreSQL, and tasks run inline instead of on a worker."""

import datetime
import tempfile
from unittest import mock

from django.core.files.uploadedfile import SimpleUploadedFile
from django.db import OperationalError
from django.test import TestCase, override_settings

from hello.management.commands import beat

NOON = datetime.datetime(2026, 1, 1, 12, tzinfo=datetime.UTC)
SCHEDULES = [{"name": "answer_rest", "task": "hello.answer_rest", "queue": "default", "every_seconds": 3600}]


@override_settings(DEBUG=True, ALLOWED_HOSTS=["testserver"])  # static file names without digests
class Hello(TestCase):
    def test_task_answers_greeting(self) -> None:
        with self.captureOnCommitCallbacks(execute=True):
            self.client.post("/", {"name": "Ada"})
        self.assertContains(self.client.get("/"), "Ada: hello from localhost")

    def test_upload_can_be_downloaded(self) -> None:
        with tempfile.TemporaryDirectory() as directory, override_settings(MEDIA_ROOT=directory):
            self.client.post("/", {"name": "Ada", "file": SimpleUploadedFile("note.txt", b"hi")})
            self.assertContains(self.client.get("/"), '<a href="/files/1">note.txt</a>')
            self.assertEqual(self.client.get("/files/1").getvalue(), b"hi")

    def test_page_works_without_brokers_and_scheduled_task_catches_up(self) -> None:
        with (
            mock.patch("hello.urls.send", side_effect=OSError),
            self.assertLogs("django"),
            self.captureOnCommitCallbacks(execute=True),
        ):
            self.assertRedirects(self.client.post("/", {"name": "Ada"}), "/")
        self.assertContains(self.client.get("/"), "Ada: waits for a worker")
        self.assertEqual(beat.tick(SCHEDULES), "holds the lease")
        self.assertContains(self.client.get("/"), "Ada: hello, later")

    def test_schedule_runs_once_with_two_schedulers(self) -> None:
        with (
            mock.patch.object(beat, "send") as send,
            mock.patch.object(beat.timezone, "now", return_value=NOON),
        ):
            beat.tick(SCHEDULES)
            beat.tick(SCHEDULES)
            with override_settings(NODE_NAME="worker2"):
                self.assertEqual(beat.tick(SCHEDULES), "standby: localhost holds the lease")
        send.assert_called_once()

    def test_database_outage_fails_only_strict_readiness(self) -> None:
        self.assertEqual(self.client.get("/readyz?strict=1").status_code, 200)
        with mock.patch("hello.health.Greeting.objects.exists", side_effect=OperationalError):
            response = self.client.get("/readyz", headers={"host": "198.51.100.1"})
            self.assertEqual((response.status_code, response["X-Served-By"]), (200, "localhost"))
            self.assertEqual(self.client.get("/readyz?strict=1").status_code, 503)
