"""Decisions about the object store. The scenario `uploads` runs the real one."""

from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest
from cluster_fakes import HOSTS, facts, inventory
from finding_checks import finding

from bulkhead.cluster.garage import SERVE_ALONE, GarageMember
from bulkhead.config.uploads import stored_volume
from bulkhead.errors import RefusedError
from bulkhead.node.errors import Refusal
from bulkhead.node.object_stores import garage_member, setup
from bulkhead.node.object_stores.garage import Peer, is_full
from bulkhead.node.object_stores.names import key_of, path_of
from bulkhead.node.object_stores.probe import _worker_errors
from bulkhead.node.object_stores.setup import plan_layout
from bulkhead.operations.commands.databases.promote import _uploads_advice
from bulkhead.operations.commands.uploads.run import BATCH_BYTES, batches
from bulkhead.operations.tiers.object_stores import ObjectStoreMembership, ObjectStoreService
from bulkhead.status.audit import Audit
from bulkhead.status.host_facts import HostFacts
from bulkhead.status.tiers.object_stores import object_stores

LAYOUT = {"a": "1", "b": "2", "c": "3"}
GROUPS = {**HOSTS, "object_stores": list(LAYOUT)}


def member(*, down="", is_syncing=False):
    return GarageMember({name: name not in down for name in LAYOUT}, True, False, is_syncing, 0, 10**10)


@pytest.mark.parametrize(
    ("media", "volumes", "bucket", "expected"),
    [
        ({"volume": "uploads"}, [], None, "uploads"),
        ({"volume": "uploads"}, [{"id": "uploads", "state": "retired"}], None, "uploads"),
        ({"volume": "uploads"}, [{"id": "uploads", "state": "active"}], None, ""),
        ({"volume": "uploads"}, [], {"bucket": "shop"}, ""),
        ({"path": "/mnt/uploads"}, [], None, ""),
        (None, [], None, ""),
    ],
)
def test_existing_volumes_and_buckets_keep_the_uploads(media, volumes, bucket, expected):
    assert stored_volume(media, volumes, bucket, list(LAYOUT)) == expected


@pytest.mark.parametrize(
    ("free", "expected"),
    [
        ((9, 9, 1), False),
        ((9, 9, None), False),
        ((9, 1, 1), True),
        ((9, 1, None), True),
        ((9, None, None), False),
    ],
)
def test_store_is_full_unless_two_members_have_space(free, expected):
    assert is_full(free, 5) is expected


def test_dead_member_keeps_its_place_and_a_rebuilt_one_is_replaced():
    assert plan_layout(LAYOUT, {"a": "1", "b": "9"}, "abc", accept_loss=False) == {**LAYOUT, "b": "9"}


def test_new_cluster_needs_all_members():
    with pytest.raises(Refusal, match="needs c"):
        plan_layout({}, {"a": "1", "b": "2"}, "abc", accept_loss=True)


def test_two_members_leave_only_on_request():
    reported = {"a": "1", "d": "4", "e": "5"}
    with pytest.raises(Refusal, match="b, c"):
        plan_layout(LAYOUT, reported, "ade", accept_loss=False)
    assert plan_layout(LAYOUT, reported, "ade", accept_loss=True) == reported


@pytest.mark.parametrize("members", [{"b": member()}, {"b": member(down="c"), "c": member()}])
def test_member_stays_in_service_unless_the_others_are_connected(members):
    with pytest.raises(RefusedError, match="Down or not responding: c"):
        ObjectStoreService("abc", SimpleNamespace(members=lambda _: members)).require_spare("a")


def test_member_is_not_removed_while_another_syncs():
    nodes = [SimpleNamespace(host=name, object_store=member(is_syncing=name == "c")) for name in LAYOUT]
    membership = ObjectStoreMembership(
        SimpleNamespace(names=lambda _: list(LAYOUT), nodes_of=lambda _: nodes)
    )
    membership.check_data(["c"])
    with pytest.raises(RefusedError, match="a and c"):
        membership.check_data(["a"])


def test_large_file_is_a_batch_of_its_own():
    sizes = {"a": 1, "b": 1, "c": 2 * BATCH_BYTES, "d": 1}
    assert list(map(len, batches(sizes))) == [2, 1, 1]


def judged(**members):
    nodes = {
        name: HostFacts(name, None if name in members else "no route", object_store=members.get(name))
        for name in LAYOUT
    }
    audit = Audit(inventory(GROUPS), facts(GROUPS, **nodes))
    object_stores(audit)
    return audit


def test_status_offers_serving_alone_to_a_survivor_but_not_in_a_partition():
    a, b = (replace(member(down=down), has_quorum=False) for down in ("bc", "ac"))
    assert SERVE_ALONE in judged(a=a).findings[0].hint
    assert SERVE_ALONE not in judged(a=a, b=b).findings[0].hint


def test_lowered_quorum_is_reported_after_the_others_return():
    report = judged(a=replace(member(), is_alone=True), b=member(), c=member())
    assert "converge" in finding(report, "object_store_disconnected", "a").hint


def test_promotion_names_the_survivor_only_without_a_quorum():
    assert _uploads_advice(inventory(GROUPS), ["a"])[-1].endswith(SERVE_ALONE)
    assert _uploads_advice(inventory(GROUPS), ["a", "b"]) == _uploads_advice(inventory(), ["db1"]) == []


def test_only_persistent_worker_errors_are_reported():
    workers = [
        ("block_ref GC", 11, "Timeout"),
        ("version GC", 2, "Timeout"),
        ("key sync", 30, "Not connected"),
    ]
    errors = _worker_errors(
        [
            {"name": name, "consecutiveErrors": count, "lastError": {"message": error}}
            for name, count, error in workers
        ]
    )
    assert errors == {"block_ref GC": "Timeout"}
    finding(
        judged(a=replace(member(), worker_errors=errors)), "object_store_unresponsive", "a", "block_ref GC"
    )


def test_quorum_is_lowered_only_without_two_members_and_restored_with_them(tmp_path, monkeypatch):
    def run(command, down):
        peers = [Peer(name, id, name not in down, None) for name, id in LAYOUT.items()]
        garage_member.run(SimpleNamespace(name="a", peers=lambda: peers), SimpleNamespace(command=command))
        return garage_member.ALONE.exists()

    for name, value in {
        "ALONE": tmp_path / "garage.service.d/alone.conf",
        "_CONFIG": Path("roles/garage/templates/garage.toml.j2"),
        "_ALONE_CONFIG": tmp_path / "alone.toml",
        "SETTLE_SECONDS": 0,
        "_systemctl": print,
    }.items():
        monkeypatch.setattr(garage_member, name, value)
    monkeypatch.setattr(setup, "verify", print)
    with pytest.raises(Refusal):
        run("serve-alone", down="b")
    assert run("serve-alone", down="bc")
    assert 'consistency_mode = "dangerous"' in (tmp_path / "alone.toml").read_text()
    assert run("restore-quorum", down="bc")
    assert not run("restore-quorum", down="b")


def test_every_key_has_its_own_path_in_the_mirror(tmp_path):
    keys = [
        "報" * 86 + ".pdf",
        "😀" * 200 + "/a",
        "x" * 300 + "..",
        "a.bulkhead-split/b",
        "ab",
        "dir",
        "dir/a",
    ]
    for key in keys:
        file = tmp_path / path_of(key, is_also_directory=key == "dir")
        file.parent.mkdir(parents=True, exist_ok=True)
        file.touch(exist_ok=False)
        assert key_of(str(file.relative_to(tmp_path))) == key


def test_paths_of_existing_backups_stay_the_same():
    assert path_of("a/" + "x" * 255) == "a/" + "x" * 255
    assert (
        path_of("報" * 86 + ".pdf") == f"{'報' * 50}.bulkhead-split/{'報' * 30}.bulkhead-split/{'報' * 6}.pdf"
    )
