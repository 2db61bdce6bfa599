import shutil

import pytest

from tests.tutorial import ROOT, SERVERS, reader_for


@pytest.fixture(scope="session")
def reader(tmp_path_factory):
    home = tmp_path_factory.mktemp("reader")
    shutil.copytree(ROOT / "examples/hello", home / "shop", ignore=shutil.ignore_patterns("inventory"))
    # The brokers allow only exchanges that are named after the application.
    celery = home / "shop/hello/celery.py"
    celery.write_text(celery.read_text().replace('Exchange("hello"', 'Exchange("shop"'))
    return reader_for(home, SERVERS)
