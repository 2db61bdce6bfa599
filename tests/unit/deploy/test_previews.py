"""Previews: their settings, names, slots and reports. The scenario `previews` runs them."""

import json
import time
from pathlib import Path

import pytest

from bulkhead.config.description.application import Application
from bulkhead.config.previews import Previews, host_settings
from bulkhead.node.access import entry
from bulkhead.node.access.caller import Caller
from bulkhead.node.app_check.cookies import covering
from bulkhead.node.errors import Forbidden, Refusal
from bulkhead.node.preview import slots
from bulkhead.node.preview.environment import filled
from bulkhead.node.preview.slots import Preview, Slot
from bulkhead.operations.commands.previews import screen
from tests.unit.config.test_preflight import World
from tests.unit.plugins.restricted_keys import APPLICATIONS

APPLICATION = {
    "name": "shop",
    "source": "../shop",
    "wsgi": "shop.wsgi:application",
    "environment": {"SITE_URL": "https://shop.example.org/", "SENDER": "team@shop.example.org"},
    "secrets": ["SECRET_KEY", "STRIPE_KEY", "MAPS_KEY", "EMAIL_URL", "DATABASE_URL"],
    "aliases": {"DB_PASSWORD": "DATABASE_PASSWORD", "PAYMENT_KEY": "STRIPE_KEY"},
}
SECRETS = {name: f"production's {name}" for name in APPLICATION["secrets"]}
BUILDER_SECRETS = {"PIP_INDEX_URL": "production's index", "NPM_TOKEN": "production's token"}


@pytest.fixture(autouse=True)
def host(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "previews.json").write_text(
        json.dumps({"application": "shop", "domain": "previews.example.net", "slots": 2})
    )
    for name, path in (("SETTINGS", "previews.json"), ("STATE", ""), ("LOCKS", "locks"), ("MOUNTS", "disks")):
        monkeypatch.setattr(slots, name, tmp_path / path)
    slots.settings.cache_clear()


def settings(varying=None, **fields):
    return host_settings(
        Previews.model_validate({"domain": "*.previews.example.net", **fields}),
        Application.model_validate(APPLICATION),
        environment={"ALLOWED_HOSTS": "shop.example.org,.example.org,192.0.2.1", **(varying or {})},
        secrets=SECRETS,
        builder_secrets=BUILDER_SECRETS,
        public_hosts=["shop.example.org", ".example.org", "192.0.2.1"],
        has_cache=True,
        has_standbys=True,
    )


def environment(preview: Preview, **fields) -> dict[str, str]:
    return {name: filled(value, preview) for name, value in settings(**fields)["environments"][0].items()}


def test_host_gets_only_the_listed_secrets():
    varying = {"WEBHOOK": f"https://example.com/?key={SECRETS['STRIPE_KEY']}"}
    assert "production's" not in str(settings(varying))
    listed = str(settings(varying, secrets=["MAPS_KEY", "PIP_INDEX_URL"]))
    given = [name for name, value in (SECRETS | BUILDER_SECRETS).items() if value in listed]
    assert given == ["MAPS_KEY", "PIP_INDEX_URL"]


def test_public_names_become_the_previews():
    values = environment(Preview("fix", "fix", 0))
    assert set(values["ALLOWED_HOSTS"].split(",")) == {"fix.previews.example.net"}
    assert values["SITE_URL"] == "https://fix.previews.example.net/"
    assert values["SENDER"] == "team@shop.example.org"


def test_own_environment_replaces_settings_and_secrets():
    own = {"SITE_URL": "https://example.com/", "STRIPE_KEY": "test key"}
    values = environment(Preview("fix", "fix", 0), environment=own)
    assert {name: values[name] for name in (*own, "PAYMENT_KEY")} == {**own, "PAYMENT_KEY": "test key"}


def test_database_is_the_slots_even_if_productions_url_is_listed():
    preview = Preview("fix", "fix", 0)
    values = environment(preview, secrets=["DATABASE_URL"])
    assert values["DATABASE_URL"].startswith(f"postgresql://shop:{preview.password}@127.0.0.1:15010/shop?")
    assert values["DB_PASSWORD"] == preview.password


def test_generated_secrets_are_stable_and_differ_between_previews():
    first, second = Preview("a", "a", 0), Preview("b", "b", 0)
    values = environment(first)
    assert values == environment(first)
    assert len({values["STRIPE_KEY"], values["MAPS_KEY"], environment(second)["STRIPE_KEY"]}) == 3
    assert values["PAYMENT_KEY"] == values["STRIPE_KEY"]
    assert (len(values["SECRET_KEY"]), values["EMAIL_URL"][:7]) == (64, "smtp://")


@pytest.mark.parametrize(
    ("branch", "name"),
    [
        ("feature/Login_page", "feature-login-page"),
        ("taken", "taken-"),
        ("x" * 200, "x" * 50 + "-"),
        ("修正", ""),
    ],
)
def test_name_is_a_free_dns_label(branch, name):
    label = slots.name_of(branch, ["taken"])
    assert label.startswith(name)
    assert len(label) - len(name) == (0 if name[-1:].isalpha() else 6)


def test_branch_keeps_its_slot_and_a_freed_one_is_reused():
    for branch in ("a/b", "a-b", "a/b"):
        slots.claim(branch)
    assert len({preview.name for preview in slots.occupied().values()}) == 2
    assert all(preview.expires < time.time() + 601 for preview in slots.occupied().values())
    with pytest.raises(Refusal):
        slots.claim("c")
    Slot(1).record.unlink()
    slots.claim("c")
    assert (slots.find("c"), slots.find("a-b")) == (Slot(1), Slot(2))


@pytest.mark.parametrize(
    ("cookie_domain", "is_covered"),
    [
        (".example.org", True),
        ("Example.org", True),
        ("previews.example.org", True),
        ("shop.example.org", False),
        ("ample.org", False),
        (None, False),
        ("", False),
    ],
)
def test_cookie_domains(cookie_domain, is_covered):
    assert bool(covering({"SESSION_COOKIE_DOMAIN": cookie_domain}, "previews.example.org")) is is_covered


@pytest.mark.parametrize(
    ("files", "changed"),
    [({"0001_a": "a", "0002_b": "b"}, ""), ({"0001_a": "edited"}, "0001_a"), ({"0001_b": "a"}, "0001_a")],
)
def test_only_a_rewritten_migration_starts_over(files, changed):
    slot = Slot(1)
    for release, texts in (("old", {"0001_a": "a"}), ("new", files)):
        (directory := slot.releases / release / "app/shop/migrations").mkdir(parents=True)
        for name, text in texts.items():
            (directory / f"{name}.py").write_text(text)
    slot.save(Preview("fix", "fix", 0, migrations=slot.migrations("old")))
    assert Path(slot.load().changed_migration(slot.migrations("new"))).stem == changed


def test_rehearsal_shows_a_branchs_text_as_text():
    row = {"name": "shop.0002\x1b[2J", "seconds": 1.25, "locks": {"a": "writes", "b": "reads and writes"}}
    lines = list(screen.rehearsal({"migrations": [row], "pauses": ["the reason"], "losses": ["the loss"]}))
    assert "\x1b" not in "".join(lines)
    for fact in ("1.25 s", "reads and writes of b", "writes of a", "the reason", "the loss"):
        assert fact in "\n".join(lines)


@pytest.mark.parametrize(
    ("role", "applications", "command"),
    [
        *(("previewer", None, command) for command in ("node", "journal", "etcd", "release list", "fence")),
        *(("previewer", None, f"preview {action}") for action in ("tend", "clear", "step 1 scrub")),
        *(("viewer", None, command) for command in ("preview down main", "build-preview build")),
        *(("deployer", ["blog"], command) for command in ("preview list", "build-preview about")),
    ],
)
def test_restricted_key_is_refused(role, applications, command):
    host_file = {
        "keys": {"key": {"name": "ann", "role": role, "applications": applications}},
        "applications": APPLICATIONS,
    }
    with pytest.raises(Forbidden):
        entry.run(Caller.of("key", host_file), command)


@pytest.mark.parametrize(
    ("fields", "where"),
    [
        ({}, None),
        ({"domain": "example.org"}, "previews.domain"),
        ({"domain": "Previews.example.net"}, "previews.domain"),
        ({"host": "db1"}, "previews.host"),
        ({"slots": 3}, "previews.slots"),
        ({"secrets": ["STRIPE_KEY"]}, "previews.secrets"),
        ({"production_data": {}}, "previews.production_data"),
    ],
)
def test_preflight_names_the_field(fields, where):
    world = World()
    world.common |= {"public_names": ["shop.example.org"], "previews_password": "x" * 20}
    world.common["previews"] = {"domain": "previews.example.net", "slots": 2, **fields}
    assert [line.startswith(where) for line in world.lines()] == ([True] if where else [])
