"""Hanging volumes, and holding back output until a push is recorded. Needs no repository."""

import gzip
import os
import tempfile
import threading
from unittest import mock

from django.test import SimpleTestCase, override_settings

from forge.repositories import browse, commands, exchange, holders, volumes
from forge.repositories.holdback import HoldBack
from forge.repositories.models import Repository
from forge.repositories.volumes import Unavailable

TWO = [
    {"id": name, "path": f"/nonexistent/{name}", "state": "active", "quota_gigabytes": 1}
    for name in ("a", "b")
]


@override_settings(VOLUMES=TWO, POOL_THREADS=6)
class PlacesTest(SimpleTestCase):
    def setUp(self):
        self.enterContext(mock.patch.object(volumes, "QUEUE_SECONDS", 0.1))
        self.enterContext(mock.patch.object(volumes, "PATIENCE_SECONDS", 0.1))

    def test_all_volumes_together_leave_a_thread(self):
        held = []
        for name in ("a", "b"):
            with self.assertRaisesRegex(Unavailable, f"{name} is busy"):
                while True:
                    held.append(volumes.get(name).enter())
        self.assertEqual(len(held), 4)
        self.assertLess(len(held), 6)
        for place in held:
            place.leave()
            place.leave()  # a second call releases nothing
        self.assertEqual([volumes.get(name).holders for name in ("a", "b")], [0, 0])

    @override_settings(POOL_THREADS=2)
    def test_more_volumes_than_threads_leave_a_thread_too(self):
        with volumes.get("a").enter(), self.assertRaisesRegex(Unavailable, "b is busy"):
            volumes.get("b").enter()
        with volumes.get("b").enter():
            self.assertEqual(volumes.get("b").holders, 1)

    def test_who_waits_for_a_place_gets_the_next_one(self):
        with mock.patch.object(volumes, "QUEUE_SECONDS", 10):
            held = [volumes.get("a").enter(), volumes.get("a").enter()]
            got = []
            waiting = threading.Thread(target=lambda: got.append(volumes.get("a").enter()))
            waiting.start()
            held[0].leave()
            waiting.join(10)
            self.assertEqual(len(got), 1)
            got[0].leave()
            held[1].leave()

    def test_one_that_does_not_answer_gives_its_places_back(self):
        silent = mock.patch.object(volumes.Volume, "is_known_to_fail", return_value=True)
        with silent, self.assertRaisesRegex(Unavailable, "does not answer"):
            volumes.get("a").enter()
        self.assertEqual(volumes.get("a").holders, 0)
        with volumes.get("b").enter():
            self.assertEqual(volumes.get("b").holders, 1)

    def test_numbers_are_directories_and_nothing_else_is(self):
        self.assertEqual(volumes.get("a").directory(7), "/nonexistent/a/repositories/07/7")
        self.assertEqual(volumes.get("a").directory(12345), "/nonexistent/a/repositories/45/12345")
        for name in ("", "c", "../a"):
            with self.assertRaises(Unavailable):
                volumes.get(name)


class RoomTest(SimpleTestCase):
    def setUp(self):
        described = []
        for name in ("a", "b"):
            path = self.enterContext(tempfile.TemporaryDirectory())
            described.append({"id": name, "path": path, "state": "active", "quota_gigabytes": 10**6})
            os.mkdir(f"{path}/{volumes.REPOSITORIES}")
        self.enterContext(override_settings(VOLUMES=described))
        for name in ("a", "b"):
            volumes.get(name).probe()

    def test_inodes_are_those_of_the_file_system(self):
        volume = volumes.get("a")
        self.assertEqual(volume.inodes, os.statvfs(volume.path).f_files)
        self.assertLessEqual(volume.used_inodes, volume.inodes)

    def test_a_new_repository_goes_where_inodes_are_left(self):
        a, b = volumes.get("a"), volumes.get("b")
        a.used_bytes, b.used_bytes = 0, 10**9
        a.inodes, a.used_inodes = 1000, 500
        self.assertIs(volumes.with_room(), a)
        a.used_inodes = 950
        self.assertIs(volumes.with_room(), b)
        b.inodes, b.used_inodes = 1000, 1000
        self.assertIsNone(volumes.with_room())

    def test_a_file_system_without_a_fixed_number_of_inodes_has_room(self):
        a = volumes.get("a")
        a.inodes = a.used_inodes = 0
        self.assertTrue(a.has_room)


class HoldersTest(SimpleTestCase):
    databases = {"default"}

    def test_a_process_is_dead_when_its_number_means_another_one(self):
        mine = holders.holder()
        self.assertFalse(holders.is_dead(mine))
        node, boot, processes = mine.split(" ")
        pid = processes.split(":")[0]
        self.assertTrue(holders.is_dead(f"{node} {boot} {pid}:1"))
        self.assertTrue(holders.is_dead(f"{node} earlier {processes}"))
        self.assertFalse(holders.is_dead(f"{node} {boot} 999999:1,{processes}"), "one of two lives")
        self.assertTrue(holders.is_dead(holders.NOBODY))
        self.assertTrue(holders.is_dead("app9 boot 1:1", gone=frozenset({"app9"})))


def packet(data):
    return f"{len(data) + 4:04x}".encode() + data


class LateTest(SimpleTestCase):
    def test_a_program_that_is_late_is_told_from_one_that_fails(self):
        for most_bytes in (None, 10):
            with self.subTest(most_bytes=most_bytes), self.assertRaises(commands.Late):
                commands.run(["/bin/sleep", "60"], timeout_seconds=0.1, most_bytes=most_bytes)
        with self.assertRaises(commands.Failed) as failed:
            commands.run(["/bin/false"], timeout_seconds=10)
        self.assertNotIsInstance(failed.exception, commands.Late)

    @override_settings(VOLUMES=TWO)
    def test_a_page_says_that_the_volume_is_late_and_not_that_there_is_nothing(self):
        repository = Repository(pk=7, volume="a", kind=Repository.Kind.GIT)
        for error, told in (
            (commands.Late("late"), Unavailable),
            (commands.Failed("no"), browse.NothingError),
        ):
            with mock.patch.object(commands, "run", side_effect=error), self.assertRaises(told):
                browse.Reader(repository, "main")


class HoldBackTest(SimpleTestCase):
    def test_progress_passes_and_the_report_waits(self):
        progress, report = packet(b"\x02counting"), packet(b"\x01ok refs/heads/main")
        held = HoldBack()
        passed = b"".join(
            held.feed(bytes([byte])) for byte in progress + report + progress + packet(b"\x03no") + b"0000"
        )
        self.assertEqual(passed, progress + progress + packet(b"\x03no"))
        self.assertEqual(held.release(), report + b"0000")

    def test_a_client_without_bands_gets_nothing_before(self):
        held = HoldBack()
        plain = packet(b"unpack ok\n") + packet(b"ok refs/heads/main\n") + b"0000"
        self.assertEqual(held.feed(plain), b"")
        self.assertEqual(held.release(), plain)


class BodyTest(SimpleTestCase):
    def test_packed_bodies_come_in_pieces_of_a_bounded_size(self):
        body = gzip.compress(b"x" * 1_000_000)
        pieces = list(exchange.unpacked(iter([body[:100], body[100:]])))
        self.assertEqual(b"".join(pieces), b"x" * 1_000_000)
        self.assertLessEqual(max(map(len, pieces)), exchange.CHUNK_BYTES)

    def test_what_is_not_gzip_or_has_no_end_is_refused(self):
        body = gzip.compress(b"x" * 1000)
        for pieces in ([b"not gzip at all"], [body[:20]], []):
            with self.assertRaises(exchange.BodyError):
                list(exchange.unpacked(iter(pieces)))
        with mock.patch.object(exchange, "LARGEST_UNPACKED_BYTES", 10), self.assertRaises(exchange.BodyError):
            list(exchange.unpacked(iter([body])))
