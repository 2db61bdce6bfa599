"""Directories and programs that role release gives to the application's services."""

import re
import subprocess
from pathlib import Path
from typing import Any

import pytest
import yaml
from jinja2 import ChainableUndefined, Environment, StrictUndefined
from jinja2.nativetypes import NativeEnvironment

ROOT = Path(__file__).resolve().parents[3]


def variables(path: str) -> dict[str, Any]:
    return dict(yaml.safe_load((ROOT / path).read_text(encoding="utf-8")))


def test_missing_writable_directories_are_created(tmp_path: Path) -> None:
    """systemd starts no service of the application while one is missing."""
    (tmp_path / "etc").mkdir()
    (tmp_path / "etc/passwd").write_text("shop:x:4711:4711::/:/bin/false\n")
    (tmp_path / "etc/group").write_text("shop:x:4711:\n")
    (tmp_path / "srv/old").mkdir(parents=True, mode=0o700)
    template = (ROOT / "roles/release/templates/tmpfiles.conf.j2").read_text(encoding="utf-8")
    environment = Environment(trim_blocks=True, undefined=StrictUndefined)  # noqa: S701 - no page
    written = environment.from_string(template).render(
        release_application="shop", __release_created_paths=["/srv/old", "/srv/exports/reports"]
    )
    (tmp_path / "shop.conf").write_text(written + "\n")
    command = ["systemd-tmpfiles", f"--root={tmp_path}", "--create", str(tmp_path / "shop.conf")]
    subprocess.run(command, check=True)
    new, old = (tmp_path / "srv/exports/reports").stat(), (tmp_path / "srv/old").stat()
    assert (new.st_uid, oct(new.st_mode)) == (4711, "0o40750")
    assert oct(old.st_mode) == "0o40700"


def test_builder_has_the_libraries_of_application_hosts() -> None:
    """Django loads GDAL for `collectstatic` too."""
    template = variables("inventories/shared/group_vars/builders/builder.yml")["builder_packages"]
    application = {"packages": ["gdal-bin"], "build_packages": ["npm"]}
    rendered = NativeEnvironment().from_string(template).render(application=application)
    assert rendered == ["gdal-bin", "npm"]


METADATA = ["ip daddr 169.254.0.0/16", "ip6 daddr fd00:ec2::254"]


@pytest.mark.parametrize(
    ("inventory", "expected"),
    [
        ({}, METADATA),
        ({"uploads_s3": {"bucket": "b", "key": "k"}}, METADATA),
        ({"uploads_s3": {"bucket": "b"}}, []),
    ],
)
def test_metadata_service_is_denied_unless_uploads_need_it(
    inventory: dict[str, Any], expected: list[str]
) -> None:
    environment = NativeEnvironment(undefined=ChainableUndefined)
    template = variables("inventories/shared/group_vars/all/release.yml")["release_denied_addresses"]
    denied = environment.from_string(template).render(inventory)
    table = (ROOT / "roles/release/templates/egress.nft.j2").read_text(encoding="utf-8")
    rules = environment.from_string(table).render(release_denied_addresses=denied, release_user_id=4711)
    assert re.findall("skuid 4711 (.*) reject", rules) == expected
