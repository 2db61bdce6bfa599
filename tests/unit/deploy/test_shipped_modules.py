"""A release gets the current storage and Celery modules, whatever copy its project has."""

import pytest

from bulkhead.config.description.application import Application
from bulkhead.config.places import FILES
from bulkhead.operations.releases.build import inputs, modules
from tests.sources import write

STORAGE = FILES / "examples/hello/bulkhead_storage.py"
OLD = (FILES / "tests/unit/uploads/storage-0.4.0.txt").read_text()
SETTINGS = {"src/bulkhead_settings.py": "BACKEND = 'bulkhead_storage.Storage'"}
COPY = "src/bulkhead_storage.py"


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    monkeypatch.setattr(inputs.places, "project", lambda: tmp_path)


def release_files(root, overlay):
    """What the release's id is computed from."""
    write(root / "shop", {"requirements.txt": "django"})
    write(root / "overlay", overlay)
    description = {"name": "shop", "wsgi": "shop:app", "source": f"{root}/shop", "overlay": "overlay"}
    return inputs.read(Application.model_validate(description)).files


@pytest.mark.parametrize(
    "copy",
    [{}, {COPY: OLD}, {COPY: OLD.replace("\n", "\r\n")}, {COPY: STORAGE.read_text()}],
    ids=["none", "0.4.0", "crlf", "current"],
)
def test_release_has_the_current_storage(tmp_path, copy):
    files = release_files(tmp_path, SETTINGS | copy)
    assert [file.content for file in files if file.path == COPY] == [STORAGE.read_bytes()]
    assert not modules.warnings(files), f"Add {modules._digest(STORAGE.read_bytes())} to _STORAGE_DIGESTS."


def test_edited_copy_is_kept_with_a_warning(tmp_path):
    edited = OLD + "    location = 'own'\n"
    files = release_files(tmp_path, SETTINGS | {COPY: edited})
    assert [file.content.decode() for file in files if file.path == COPY] == [edited]
    assert COPY in modules.warnings(files)[0]


def test_only_named_modules_are_added(tmp_path):
    files = release_files(tmp_path, {"shop/settings.py": "import bulkhead_celery"})
    assert [file.path for file in files] == ["bulkhead_celery.py", "requirements.txt", "shop/settings.py"]
