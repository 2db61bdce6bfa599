"""`static` and `media` in the description of an application."""

from typing import Any

import pytest
from pydantic import ValidationError

from bulkhead.config.description.files import Media, Static


@pytest.mark.parametrize("url", ["/static/", "static/", "/static", "static"])
def test_urls_are_normalised_as_in_django(url: str) -> None:
    assert Static(url=url, directory="staticfiles").url == "/static/"


@pytest.mark.parametrize(
    "fields",
    [
        {"url": "/", "directory": "staticfiles"},
        {"url": "https://cdn.example.com/static/", "directory": "staticfiles"},
        {"url": "/a/../b/", "directory": "staticfiles"},
        {"url": "/static/", "directory": "/srv/static"},
        {"url": "/static/", "directory": "../static"},
        {"url": "/static/", "directory": 'static"; autoindex on; #'},
        {"url": "/static/", "directory": "$host"},
        {"url": "/static/", "directory": "."},
        {"url": "/static/", "directory": "/"},
    ],
)
def test_invalid_static_locations_are_refused(fields: dict[str, Any]) -> None:
    with pytest.raises(ValidationError):
        Static(**fields)


@pytest.mark.parametrize("path", ["/", "//", "/.", "/mnt/../etc", "uploads", "/home/ada/media", "/tmp"])
def test_uploads_are_in_a_directory_that_services_share(path: str) -> None:
    with pytest.raises(ValidationError):
        Media(url="/media/", path=path)


def test_directories_may_end_with_a_slash() -> None:
    assert Static(url="/static/", directory="public/assets/").directory == "public/assets"
    assert Media(url="/media/", path="/mnt/uploads/").root == "/mnt/uploads"


def test_uploads_on_a_volume_have_their_own_directory() -> None:
    assert Media(url="/media/", volume="volume1").root == "/srv/volumes/volume1/media"
