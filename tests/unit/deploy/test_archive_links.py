"""Root unpacks what a build has packed, so its links must not lead root elsewhere."""

from pathlib import Path

import pytest

from bulkhead.node.errors import Refusal
from bulkhead.node.release.receive import INTERPRETER, require_inside

RELEASE = "0123456789ab"


def check(top: Path, links: dict[str, str]) -> None:
    for directory in ("app/static", "venv/bin"):
        (top / RELEASE / directory).mkdir(parents=True)
    for name, target in links.items():
        (top / RELEASE / name).symlink_to(target)
    require_inside(top, RELEASE)


def test_links_within_the_release_are_accepted(tmp_path: Path) -> None:
    links = {"venv/bin/python": INTERPRETER, "app/up": "..", "app/static/bin": "../static/../up/venv/bin"}
    check(tmp_path, links)


@pytest.mark.parametrize(
    "links",
    [
        {"app/out": "../../other"},
        {"app/out": "/srv"},
        {"app/static/up": "../..", "app/out": "static/up/../other"},
        {"received.json": INTERPRETER},
        {"venv/bin/python": INTERPRETER, "received.json": "venv/bin/python"},
    ],
)
def test_links_that_would_redirect_root_are_refused(tmp_path: Path, links: dict[str, str]) -> None:
    with pytest.raises(Refusal, match=list(links)[-1]):
        check(tmp_path, links)
