"""Today's code reads what formats 1 and 2 stored. README.md describes the files."""

from dataclasses import replace
from pathlib import Path

import pytest
from cluster_fakes import inventory

from bulkhead.cluster import history
from bulkhead.config import secrets
from bulkhead.node import layers
from bulkhead.operations.commands.deploy import resume
from bulkhead.operations.releases.store.local import manifest_of
from bulkhead.operations.tiers.databases.restore import history as restores

FORMAT_1, FORMAT_2 = (Path(__file__).with_name(f"format-{number}") for number in (1, 2))
OLD, NEW = "ba9876543210", "0123456789ab"
both_formats = pytest.mark.parametrize("directory", [FORMAT_1, FORMAT_2], ids=["format 1", "format 2"])


def ledger(directory, suffix=""):
    # Without databases, the ledger comes from the file instead of etcd.
    environment = replace(inventory(release_store=str(directory)), groups={})
    return history.of_application(history.past_operations(environment, None), suffix)


@both_formats
def test_ledger_lists_each_operation_with_its_result(directory):
    operations = [history.operation(entries, running=False) for entries in ledger(directory)]
    assert [(operation.name, operation.result, operation.open) for operation in operations] == [
        ("deploy", "done", False),
        ("rollback", "done", False),
        ("db.restore", "done", False),
        ("deploy", "interrupted", True),
        ("db.restore", history.ENDS["CancelledError"], True),
    ]


@both_formats
def test_killed_deploy_can_be_resumed_or_rolled_back(directory):
    left = history.last_rollout(ledger(directory))
    assert (left.migrated, left.options) == (True, {"bake": 0})
    assert resume.to_resume(left).release == NEW
    assert resume.release_before(ledger(directory), []) == OLD


def test_each_application_has_its_own_last_deploy():
    left = history.last_rollout(ledger(FORMAT_2, "-blog"))
    assert (left.release, left.served, left.open) == (NEW, True, False)


@both_formats
def test_interrupted_restore_keeps_its_plan_and_progress(directory):
    progress = restores.progress(ledger(directory))
    assert progress.open
    assert (progress.plan.members, progress.plan.backup) == (("db2", "db3", "db1"), "first")
    assert [host for host in progress.plan.others if progress.has(restores.CLONED, host)] == ["db3"]
    assert not progress.can_return


@both_formats
def test_manifest_is_read(directory):
    manifest = manifest_of(directory, NEW)
    assert (manifest.application, manifest.system, manifest.bytes) == ("shop", "debian-13-x86_64", 563722)


def test_stored_layers_keep_their_names():
    name = layers.name_of([layers.Entry("app/café.py", "x", 1, "0" * 64), layers.Entry("app/a", "l", 0, "b")])
    assert name == "3902e986744471ca215de0261764bae37163cd3323387777ab7bbdf622510f51"
    assert (
        layers.identity([name, "0" * 64])
        == "58b9c38e66799acd8623c483292ee17de609be8645a14b2853ac46c837a95fd2"
    )


@pytest.mark.real_programs
@pytest.mark.parametrize(("directory", "suffix"), [(FORMAT_1, ""), (FORMAT_2, ""), (FORMAT_2, "-blog")])
def test_secrets_are_decrypted_and_keep_their_values(directory, suffix, tmp_path, monkeypatch):
    (password := tmp_path / "password").write_text("not-a-secret\n")
    monkeypatch.setenv("ANSIBLE_VAULT_PASSWORD_FILE", str(password))
    stored = secrets.read(directory / "secrets.vault")
    assert stored["postgres_backup_key"].startswith("not-a-secret-")

    completed = secrets.complete(stored, "production", ["SECRET_KEY"], suffix)
    assert stored.items() <= completed.items()
    # A later tier may add secrets of its own, but an application must find the ones that it has.
    assert completed.keys() - stored.keys() <= {secret.name for secret in secrets.SECRETS}

    rotated = secrets.rotated(completed)
    assert rotated["login_suffix"] == "_3"
    assert rotated["previous_passwords"]["etcd_root_password_2"] == stored["etcd_root_password"]
