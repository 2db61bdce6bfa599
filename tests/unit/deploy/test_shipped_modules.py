"""A release has Bulkhead's own modules, and its project no copy of them."""

import pytest

from bulkhead.config.description.application import Application
from bulkhead.errors import SettingsError
from bulkhead.operations.releases.build import inputs, modules
from bulkhead.operations.releases.manifest import Platform
from tests.sources import write

DESCRIPTION = {"name": "shop", "wsgi": "shop:app", "source": "shop", "overlay": "overlay"}


@pytest.mark.parametrize("place", ["shop", "overlay"])
def test_copy_of_the_storage_class_is_refused(tmp_path, monkeypatch, place):
    monkeypatch.setattr(inputs.places, "project", lambda: tmp_path)
    write(tmp_path, {"shop/requirements.txt": "", "overlay/a.py": "", f"{place}/src/bulkhead_storage.py": ""})
    with pytest.raises(SettingsError, match=f"src/bulkhead_storage.py in {tmp_path / place} ") as error:
        inputs.read(Application.model_validate(DESCRIPTION | {"source": f"{tmp_path}/shop"}))
    assert "subclass" in error.value.hint


def test_changed_module_gives_a_new_release(monkeypatch):
    arguments = (Application.model_validate(DESCRIPTION), [], Platform("cp313", "debian-13"))
    before = inputs.release_id(*arguments)
    monkeypatch.setattr(modules, "files", lambda: {"bulkhead_storage.py": ""})
    assert inputs.release_id(*arguments) != before
