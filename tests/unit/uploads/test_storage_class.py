"""bulkhead_storage.Storage on a real Garage, beside Django's FileSystemStorage."""

import json
import shutil
import subprocess
from pathlib import Path

import pytest

from bulkhead.config import uploads
from bulkhead.node.object_stores import bucket
from tests import loopback
from tests.scenario import only_long
from tests.unit.config.test_overlay import as_release

pytestmark = pytest.mark.real_programs

HERE = Path(__file__).parent
KEY = uploads.access_key("password")


@pytest.fixture
def options(tmp_path):
    settings = uploads.application_settings(KEY, "127.0.0.1", "", "")
    with loopback.garage(tmp_path / "garage", KEY) as endpoint:
        yield json.loads(settings["UPLOADS_S3_OPTIONS"]) | {"endpoint_url": endpoint, "verify": None}


@pytest.fixture
def django(options, tmp_path):
    requirements = ("tests/django-requirements.txt", "templates/uploads-requirements.txt")
    python = as_release(loopback.virtualenv(tmp_path / "venv", *requirements))
    shutil.copy(HERE / "storage_cases.py", tmp_path)
    shutil.copy(HERE / "storage-0.4.0.txt", tmp_path / "old_storage.py")
    environment = {"UPLOADS_S3_OPTIONS": json.dumps(options), "AWS_EC2_METADATA_DISABLED": "true"}
    return lambda *arguments: loopback.run(python, *arguments, cwd=tmp_path, env=environment)


def test_bucket_behaves_like_a_disk(django):
    django("-m", "unittest", "storage_cases.Disk", "storage_cases.Bucket")


@only_long
def test_accepted_names_are_mirrored_and_restored_without_claims(django, options, tmp_path, monkeypatch):
    def cases(code):
        return django("-c", f"from storage_cases import *; {code}")

    saved = json.loads(cases("save_unusual_names(); print_digests()"))
    assert len(saved) == 64
    for location in ("", "prefix"):
        cases(f"Storage(location={location!r}).save('a', Interrupted(lambda: os._exit(0)))")
    with loopback.debian("rclone") as (root, _), monkeypatch.context() as patch:
        run, rclone = subprocess.run, root / "usr/bin/rclone"
        patch.setattr(subprocess, "run", lambda command, **rest: run([rclone, *command[1:]], **rest))
        patch.setattr(bucket, "OPTIONS", (*bucket.OPTIONS, f"--s3-endpoint={options['endpoint_url']}"))
        store = bucket.Bucket(KEY)
        store.mirror(tmp_path / "mirror")
        store.delete_all()
        assert store.is_empty()
        store.add(tmp_path / "mirror")
    assert json.loads(cases("print_digests()")) == saved
