"""The environment of each release on a host, across deploys, rollbacks, converges and rotations."""

import grp
import json
import os

import pytest

from bulkhead.node.application.service_environment import read, text_of
from bulkhead.node.release import settings
from bulkhead.node.release.application import as_application
from bulkhead.node.release.host import ApplicationHost
from bulkhead.node.release.instances import move

OLD, NEW = "a" * 12, "b" * 12
CONVERGED = {"values": {"COLOUR": "red"}, "secrets": {"KEY": "1"}, "aliases": {"DB_PORT": "DATABASE_PORT"}}
DEPLOYED = {
    "values": {"SIZE": "large"},
    "secrets": {"TOKEN": "2"},
    "aliases": {"PORT": "DATABASE_PORT", "DB_PASSWORD": "DATABASE_PASSWORD"},
}


@pytest.fixture
def node(tmp_path):
    (tmp_path / "etc").mkdir()
    for release in (OLD, NEW):
        (tmp_path / "releases" / release).mkdir(parents=True)
        (tmp_path / "releases" / release / "received.json").write_text('{"sha256": "", "received": 0}')
    given = {"directory": tmp_path, "environment_file": str(tmp_path / "etc/environment")}
    given |= {"migrate": [], "migrate_deadline_seconds": 1, "groups": []}
    node = ApplicationHost({"application": grp.getgrgid(os.getgid()).gr_name, **given}, [])
    move(node.current_link, OLD)
    converge(node, CONVERGED, "first")
    return node


def converge(node, own, password):
    """As role release does it, with PgBouncer."""
    etc = node.directory / "etc"
    common = {"DATABASE_PORT": "6432", "DATABASE_PASSWORD": password, **own["values"], **own["secrets"]}
    for name, values in (("environment", common), ("environment.direct", {"DATABASE_PORT": "5432"})):
        aliases = {alias: values[source] for alias, source in own["aliases"].items() if source in values}
        (etc / name).write_text(text_of(values | aliases))
    (etc / "settings.json").write_text(json.dumps(own))
    for file in (etc / "settings.deployed.json", node.current_link / "settings.json"):
        file.unlink(missing_ok=True)
    settings.discard_staged(node)
    settings.install(node)


def switch(node, release, staged):
    settings.stage(node, release, staged)
    settings.commit(node, release, leaving=node.current)
    move(node.current_link, release)
    settings.discard(node, release)


def environment(node, release, name="environment"):
    return read(node.releases / release / "etc" / name)


def test_a_deploy_replaces_settings_secrets_and_aliases(node):
    before = environment(node, OLD)
    settings.stage(node, NEW, DEPLOYED)
    settings.install(node)
    assert environment(node, OLD) == before
    assert environment(node, NEW) == {
        **dict.fromkeys(("DATABASE_PORT", "PORT"), "6432"),
        **dict.fromkeys(("DATABASE_PASSWORD", "DB_PASSWORD"), "first"),
        "SIZE": "large",
        "TOKEN": "2",
    }
    assert environment(node, NEW, "environment.direct") == {"DATABASE_PORT": "5432", "PORT": "5432"}


def test_a_rollback_still_has_a_secret_that_the_new_release_dropped(node):
    before = environment(node, OLD)
    switch(node, NEW, DEPLOYED)
    switch(node, OLD, {"secrets": DEPLOYED["secrets"]})
    assert environment(node, OLD) == before


def test_a_rollback_after_a_rotation_has_the_new_passwords(node):
    switch(node, NEW, DEPLOYED)
    converge(node, {**DEPLOYED, "secrets": {"KEY": "rotated", "TOKEN": "2"}}, "second")
    assert (node.releases / NEW / "etc").readlink() == node.directory / "etc"
    assert environment(node, OLD) == {
        **dict.fromkeys(("DATABASE_PORT", "DB_PORT"), "6432"),
        "DATABASE_PASSWORD": "second",
        "COLOUR": "red",
        "KEY": "rotated",
    }


def test_a_deploy_of_the_converged_settings_leaves_nothing_for_the_next_converge(node):
    switch(node, NEW, CONVERGED)
    assert not (node.directory / "etc/settings.deployed.json").exists()
    assert not (node.current_link / "settings.json").exists()


def test_the_settings_of_a_refused_deploy_are_never_applied(node):
    settings.stage(node, OLD, DEPLOYED)
    settings.stage(node, NEW, CONVERGED)
    assert not settings.would_change(node, OLD)
    assert "SIZE" not in environment(node, OLD)


def test_etcd_password_stays_out_of_the_common_environment(node):
    direct = node.directory / "etc/environment.direct"
    direct.write_text(text_of({"ETCD_PASSWORD": "lease"}))
    switch(node, NEW, DEPLOYED)
    assert "lease" not in environment(node, NEW).values()
    assert environment(node, NEW, "environment.direct") == {"ETCD_PASSWORD": "lease"}
    assert (node.releases / NEW / "etc/environment.direct").stat().st_mode & 0o777 == 0o600
    assert "ETCD_PASSWORD" not in as_application(node, NEW)["env"]


def test_alias_passes_the_etcd_password_to_all_services(node):
    (node.directory / "etc/environment.direct").write_text(text_of({"ETCD_PASSWORD": "lease"}))
    switch(node, NEW, {**DEPLOYED, "aliases": {"LOCK_PASSWORD": "ETCD_PASSWORD"}})
    assert environment(node, NEW)["LOCK_PASSWORD"] == "lease"
