"""What an application expects of its storage. test_storage_class.py runs these in a Python with Django."""

# ruff: noqa: PT009, PT027, S301 - that Python has only unittest

import contextlib
import hashlib
import io
import json
import multiprocessing
import os
import pickle
import threading
import time
import urllib.request
import uuid
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import bulkhead_storage
from bulkhead_storage import Storage
from django.conf import settings
from django.core.exceptions import SuspiciousFileOperation
from django.core.files.base import ContentFile, File
from django.core.files.storage import FileSystemStorage
from django.core.files.uploadedfile import TemporaryUploadedFile
from django.test import SimpleTestCase
from old_storage import Storage as OldStorage

OPTIONS = json.loads(os.environ["UPLOADS_S3_OPTIONS"])
PROCESSES = multiprocessing.get_context("fork")
ANOTHER_BUCKET = {
    "AWS_STORAGE_BUCKET_NAME": "other",
    "AWS_LOCATION": "prefix",
    "AWS_S3_CUSTOM_DOMAIN": "cdn.invalid",
    "AWS_DEFAULT_ACL": "public-read",
    "AWS_S3_OBJECT_PARAMETERS": {"ServerSideEncryption": "aws:kms"},
    "AWS_S3_SESSION_PROFILE": "other",
    "AWS_SESSION_TOKEN": "other",
    "AWS_IS_GZIPPED": True,
}
if not settings.configured:
    settings.configure(USE_TZ=True)  # without a database: a save needs none


class Interrupted(io.BytesIO):
    """Calls a function in the middle of its own upload."""

    def __init__(self, function, content=b"first"):
        super().__init__(content)
        self.pending = [function]

    def read(self, *args):
        if self.pending:
            self.result = self.pending.pop()()
        return super().read(*args)


class Contract:
    def setUp(self):
        self.directory = uuid.uuid4().hex
        self.storage = self.storage_class(location=self.directory)

    def save(self, name, content=b"content", **options):
        return self.storage.save(name, ContentFile(content), **options)

    def read(self, name):
        with self.storage.open(name) as file:
            return file.read()

    def test_free_name_is_kept_also_after_a_delete(self):
        for content in (b"one", b""):
            assert self.save("a/b c+é.tar.gz", content) == "a/b c+é.tar.gz"
            assert self.read("a/b c+é.tar.gz") == content
            self.assertRegex(self.save("a/b c+é.tar.gz"), r"^a/b c\+é_\w{7}\.tar\.gz$")
            self.storage.delete("a/b c+é.tar.gz")

    def test_concurrent_processes_keep_all_files_and_one_gets_the_name(self):
        barrier, results = PROCESSES.Barrier(4), PROCESSES.Queue()
        names = [f"avatars/a-long-name-{number}.jpg" for number in range(5)]

        def upload():
            for name in names:
                content = os.urandom(5000)
                barrier.wait(60)
                results.put((self.save(name, content, max_length=25), content))

        for _ in range(4):
            PROCESSES.Process(target=upload, daemon=True).start()
        saved = [results.get(timeout=60) for _ in range(20)]
        assert all(self.read(name) == content for name, content in saved)
        # FileSystemStorage forgets max_length when it loses a race.
        assert self.storage_class is FileSystemStorage or max(map(len, dict(saved))) == 25
        assert set(names) <= dict(saved).keys()

    def test_large_upload_in_progress_blocks_no_other(self):
        large = Interrupted(lambda: [self.save("a/one"), self.save("a/two")], os.urandom(9_000_000))
        assert self.storage.save("a/one", large) == "a/one"
        assert large.result[1] == "a/two"
        assert self.read(large.result[0]) == b"content"
        assert self.read("a/one") == large.getvalue()

    def test_text_and_temporary_files_are_saved(self):
        assert self.read(self.save("text", "é")) == "é".encode()
        with contextlib.closing(TemporaryUploadedFile("upload", "text/html", 3, None)) as file:
            file.write(b"abc")
            file.flush()
            assert self.read(self.storage.save(None, file)) == b"abc"

    def test_file_is_saved_from_its_start_and_stays_open(self):
        file = File(io.BytesIO(b"content"))
        file.read()
        assert self.read(self.storage.save("a", file)) == b"content"
        assert not file.closed

    def test_names_stay_within_max_length(self):
        assert len(self.save("x" * 50 + ".png", max_length=20)) == 20
        self.assertRaises(SuspiciousFileOperation, self.save, "directory/name.png", max_length=12)

    def test_file_and_directory_never_share_a_name(self):
        self.save("a/b")
        assert all(map(self.storage.exists, ("", "a", "a/", "a/b")))
        other = self.save("a")
        self.assertRaises(OSError, self.save, "a/b/c/d")
        for name in ("a", "a/b/c", "x" * 256):
            self.assertRaises(OSError, self.storage.open, name, "wb")
        assert self.storage.listdir("") == (["a"], [other])

    def test_upload_in_progress_reserves_its_path(self):
        inner = Interrupted(lambda: self.save("a"))
        assert self.storage.save("a/b", inner) == "a/b"
        assert inner.result != "a"
        outer = Interrupted(lambda: self.assertRaises(OSError, self.save, "c/d"))
        with mock.patch.object(bulkhead_storage, "_TIE_SECONDS", 0):
            assert self.storage.save("c", outer) == "c"

    def test_traversal_is_refused(self):
        for name in ("../a", "a/../b", "a\\..\\b", "/a", "a/", "..", ".", ""):
            self.assertRaises(SuspiciousFileOperation, self.save, name)
        assert self.save("a//./b") == "a/b"

    def test_open_for_writing_replaces_the_file(self):
        with self.storage.open(self.save("a"), "wb") as file:
            file.write(b"new")
        assert self.read("a") == b"new"
        self.assertRaises(FileNotFoundError, self.read, "missing")

    def test_serialized_storage_finds_the_files(self):
        self.save("a")
        assert self.storage.deconstruct()[1:] == ((), {"location": self.directory})
        assert pickle.loads(pickle.dumps(self.storage)).size("a") == 7


class Disk(Contract, SimpleTestCase):
    storage_class = FileSystemStorage


class Bucket(Contract, SimpleTestCase):
    storage_class = Storage

    def test_threads_share_one_client(self):
        def connections():
            return id(self.storage.connection), id(self.storage.unsigned_connection)

        with ThreadPoolExecutor() as pool:
            assert connections() == pool.submit(connections).result()

    def test_tie_has_one_winner(self):
        barrier, write = threading.Barrier(2), bulkhead_storage._Claim._write

        def write_together(claim):
            write(claim)
            if claim.name == "a":
                barrier.wait(60)

        with (
            mock.patch.object(bulkhead_storage._Claim, "_write", write_together),
            ThreadPoolExecutor() as pool,
        ):
            names = list(pool.map(self.save, "aa", (b"1", b"2")))
        assert "a" in names
        assert list(map(self.read, names)) == [b"1", b"2"]

    def test_failed_save_leaves_nothing(self):
        self.assertRaises(ZeroDivisionError, self.storage.save, "a", Interrupted(lambda: 1 / 0))
        assert list(self.storage.bucket.objects.filter(Prefix=self.directory)) == []

    def test_dead_process_leaves_no_file_and_its_claim_expires(self):
        process = PROCESSES.Process(target=self.storage.save, args=("a", Interrupted(lambda: os._exit(1))))
        process.start()
        process.join()
        assert self.storage.listdir("") == ([], [])
        assert self.save("a") != "a"
        with mock.patch.object(bulkhead_storage, "_CLAIM_SECONDS", 0.001):
            assert self.save("a") == "a"

    def test_stalled_upload_fails_if_its_name_was_taken(self):
        with mock.patch.multiple(bulkhead_storage, _CLAIM_SECONDS=0.001, _RENEW_SECONDS=0):
            self.assertRaises(FileExistsError, self.storage.save, "a", Interrupted(lambda: self.save("a")))
        assert self.read("a") == b"content"

    def test_host_with_a_slow_clock_takes_no_claimed_name(self):
        def save_earlier():
            with mock.patch.object(time, "time_ns", return_value=10**18):
                return self.save("a")

        with mock.patch.object(bulkhead_storage, "_TIE_SECONDS", 0):
            self.storage.save("a", first := Interrupted(save_earlier))
        assert (self.read("a"), self.read(first.result)) == (b"first", b"content")

    def test_long_names_are_shortened(self):
        names = {self.save("報" * 86 + ".pdf") for _ in range(2)}
        assert [len(name.encode()) <= 255 and name[-4:] for name in names] == [".pdf"] * 2
        longest = "a/" * 23 + "a" * 200 + "/" + "b" * 198
        assert self.save(longest) == longest != self.save(longest)
        for name in ("a/" * 25 + "b", longest + "b", ".bulkhead-claims/a"):
            self.assertRaises(SuspiciousFileOperation, self.save, name)

    def test_overwriting_on_request_still_works(self):
        class Overwriting(Storage):
            location = self.directory

            def get_available_name(self, name, **_options):
                return name

        self.save("a")
        for storage in (Overwriting(), Storage(location=self.directory, file_overwrite=True)):
            assert storage.save("a", ContentFile(repr(storage))) == "a"
            assert self.read("a").decode() == repr(storage)

    def test_new_project_inherits_no_aws_setting(self):
        with self.settings(UPLOADS_INHERIT_AWS_SETTINGS=False, **ANOTHER_BUCKET):
            name = Storage().save(f"{self.directory}/a.css", ContentFile(b"content"))
            url = Storage(**OPTIONS).url(name)
            with mock.patch.dict(os.environ, AWS_ENDPOINT_URL="https://other.invalid"):
                assert "other" not in Storage(endpoint_url=None).url(name)
        assert url.startswith(f"{OPTIONS['endpoint_url']}/uploads/{name}?")
        with urllib.request.urlopen(url) as response:
            assert response.read() == b"content"

    def test_existing_project_keeps_keys_and_urls_across_rollbacks(self):
        options = OPTIONS | {"querystring_auth": False}
        with (
            self.settings(AWS_LOCATION=self.directory, STORAGES={"default": {"OPTIONS": options}}),
            mock.patch.dict(os.environ, UPLOADS_URL="/media/"),
        ):
            storages = OldStorage(**options), Storage(**options), Storage()
            for name in [storage.save("a", ContentFile(b"content")) for storage in storages]:
                assert {(storage.url(name), storage.size(name)) for storage in storages} == {
                    (f"/media/{self.directory}/{name}", 7)
                }
            assert storages[1].size(storages[0].save("報" * 86, ContentFile(b"long"))) == 4

    def test_existing_library_keeps_the_bucket_of_the_settings(self):
        with self.settings(AWS_STORAGE_BUCKET_NAME="other"):
            assert (Storage().bucket_name, Storage().endpoint_url) == ("other", None)


def save_unusual_names():
    storage = Storage()
    codes = (0, 1, 9, 10, 13, 0x7F, 0x85, 0x201B, 0x2028, 0x2400, 0x2401, 0x2420, 0x2421, 0xDC80, 0xFFFF)
    for text in (*map(chr, codes), *"\uff0e\uff0f\uff3c %+&<?#*:😀", "%2F", "e\u0301", "...", "報" * 86):
        for name in (f"{text}/{text[:3] * 2}", f"a{text}b.pdf"):
            storage.save(name, ContentFile(ascii(name)))


def print_digests():
    rows = Storage().bucket.objects.all()
    print(json.dumps({row.key: hashlib.sha256(row.get()["Body"].read()).hexdigest() for row in rows}))
