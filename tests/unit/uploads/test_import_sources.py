"""What `uploads.import` reads from a directory, and from a bucket of the emulator."""

import gzip
import io
import tarfile
import unicodedata

import boto3
import pytest
from moto import mock_aws

from bulkhead.cluster.bucket import SourceBucket
from bulkhead.config.backups import UploadsBucket
from bulkhead.errors import FailedError, SettingsError
from bulkhead.operations.commands.uploads.sources import BucketSource, DirectorySource

SVG = b"<svg/>"
PACKED = gzip.compress(SVG)


@pytest.fixture
def bucket():
    """Stores an object, and returns what the import would send, with its warnings."""
    with mock_aws():
        client = boto3.client("s3", "us-east-1", aws_access_key_id="a", aws_secret_access_key="b")
        client.create_bucket(Bucket="old")
        described = UploadsBucket(bucket="old", region="us-east-1", path="/media")

        def imported(name, body, **headers):
            client.put_object(Bucket="old", Key=f"media/{name}", Body=body, **headers)
            warnings, buffer = [], io.BytesIO()
            source = BucketSource(SourceBucket("URL", described, ["a", "b"]), warnings.append)
            with tarfile.open(fileobj=buffer, mode="w") as archive:
                for listed in source.files():
                    source.add_to(archive, listed)
            with tarfile.open(fileobj=io.BytesIO(buffer.getvalue())) as archive:
                return archive.extractfile(name).read(), warnings

        yield imported


@pytest.mark.parametrize(
    ("name", "encoding", "stored", "expected"),
    [
        ("logo.svg", "gzip", PACKED, SVG),
        ("logo.svg", "GZIP", PACKED, SVG),
        ("logo.svg", "gzip,aws-chunked", PACKED, SVG),
        ("logo", "x-gzip", PACKED, SVG),
        ("logo.svg", "gzip", SVG, SVG),
        ("logo.svg", "utf-8", SVG, SVG),
        ("logo.svg", "gzip", gzip.compress(PACKED), PACKED),
        ("logo.svg.gz", "gzip", PACKED, PACKED),
        ("logo.svgz", "gzip", PACKED, PACKED),
        ("backup.tgz", "gzip", PACKED, PACKED),
        ("logo.svg.br", "br", b"\x0b", b"\x0b"),
        ("empty.css", "gzip", b"", b""),
    ],
)
def test_object_reads_as_through_django_storages(bucket, name, encoding, stored, expected):
    assert bucket(name, stored, ContentEncoding=encoding) == (expected, [])


def test_compressed_object_without_a_label_stays_compressed(bucket):
    assert bucket("data.bin", PACKED) == (PACKED, [])


def test_encoding_that_django_cannot_unpack_is_named(bucket):
    content, (warning,) = bucket("site.css", b"\x0b", ContentEncoding="br")
    assert content == b"\x0b"
    assert "site.css" in warning


def test_damaged_gzip_stops_the_import(bucket):
    with pytest.raises(FailedError, match=r"logo\.svg"):
        bucket("logo.svg", PACKED[:-6], ContentEncoding="gzip")


@pytest.mark.parametrize("name", ["a//b", "../b", "a\\b", "x" * 256, "a/" * 240 + "b", "a\u201bb"])
def test_key_that_cannot_be_stored_is_refused(bucket, name):
    with pytest.raises(SettingsError, match="cannot be stored"):
        bucket(name, b"")


def test_key_below_a_file_is_refused(bucket):
    bucket("a", b"")
    with pytest.raises(SettingsError, match="a/b"):
        bucket("a/b", b"")


def directory_warnings(directory, files):
    for name, content in files.items():
        (directory / name).write_bytes(content)
    warnings = []
    assert DirectorySource(str(directory), warnings.append).files() == {n: len(c) for n, c in files.items()}
    return warnings


@pytest.mark.parametrize(
    ("name", "content"), [(unicodedata.normalize("NFD", "é.pdf"), b""), ("a.svg", PACKED)]
)
def test_file_that_a_copy_may_have_changed_is_named(tmp_path, name, content):
    (warning,) = directory_warnings(tmp_path, {name: content, "ü.pdf": b"", "b.svg": SVG, "c.gz": PACKED})
    assert f": {name}." in warning


def test_all_names_that_cannot_be_stored_are_listed_at_once(tmp_path):
    with pytest.raises(SettingsError, match=r"Icon\\r and caf\\udce9"):
        directory_warnings(tmp_path, {"Icon\r": b"", "caf\udce9": b""})


def test_empty_directory_is_refused(tmp_path):
    with pytest.raises(SettingsError, match="no files"):
        directory_warnings(tmp_path, {})


def test_link_is_refused(tmp_path):
    (tmp_path / "key").symlink_to("/etc/hostname")
    with pytest.raises(SettingsError, match="link"):
        directory_warnings(tmp_path, {})
