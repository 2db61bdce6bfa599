"""The hosts accept the commands and ledger entries of a deployer's deploys and rollbacks."""

import pytest
from rollout_fakes import NEW, OLD

from bulkhead.cluster import ledger
from bulkhead.config.inventory import store_of
from bulkhead.errors import RefusedError
from bulkhead.node.access import entries
from bulkhead.node.access.caller import Application, Caller
from bulkhead.node.schema.plan import PAUSE, SchemaPlan
from bulkhead.operations.commands.deploy.verification.analysis import TASKS
from bulkhead.operations.tiers import certificates
from tests.unit.deploy.simulated_hosts import Cluster, Verifier

CALLER = Caller("id", "ci", True, [Application("shop", "", ["web"])], False, {"applications": ["shop"]})


@pytest.fixture
def cluster(tmp_path, monkeypatch):
    monkeypatch.setenv("BULKHEAD_ROLE", "deployer")
    cluster = Cluster(tmp_path, monkeypatch, after=["notify"])
    monkeypatch.setattr(certificates, "renew", None)
    monkeypatch.setattr(Verifier, "summaries", {"web": "good: 50 requests", TASKS: "good"}, raising=False)
    yield cluster
    for entry in ledger.written_in(store_of(cluster.inventory)):
        stored = entries.checked(CALLER, entry)
        assert not entry.pop("keeps_release", False)
        assert stored == entry | {"by": "ci", "at": stored["at"]}


@pytest.mark.parametrize("pauses", [False, True])
def test_deploy_and_rollback(cluster, pauses):
    if pauses:
        cluster.database.migration = SchemaPlan(PAUSE, ["it renames a column"], ["shop.0002_more"])
    cluster.succeeds("deploy --batches 1,100% --bake 5")
    assert cluster.runs_only(NEW)
    cluster.succeeds("deploy")
    cluster.succeeds("rollback")
    assert cluster.runs_only(OLD)


@pytest.mark.parametrize("on_failure", ["rollback", "hold"])
def test_bad_release(cluster, on_failure):
    cluster.worse.add(("host1", NEW))
    assert cluster.bulkhead(f"deploy --on-failure {on_failure}")
    assert cluster.runs_only(OLD) == (on_failure == "rollback")


def test_dead_host_is_skipped(cluster):
    cluster.dead.add("host3")
    cluster.succeeds("deploy --skip host3")
    assert "host1 mark" in cluster.calls


def test_admins_change_of_settings_is_not_resumed(tmp_path, monkeypatch):
    cluster = Cluster(tmp_path, monkeypatch)
    ledger.write(cluster.inventory, "deploy", "began", release=OLD, keeps_release=True)
    monkeypatch.setenv("BULKHEAD_ROLE", "deployer")
    assert "settings.apply" in cluster.fails("deploy --resume", RefusedError.exit_code).hint
